package connectors

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// findCandidates returns the topics that may be status topics. A worker's config names its topic freely, and no request returns it.
// Reading the beginning of every compacted topic would be slow, and would touch records that nobody has asked for. So the
// candidates are the compacted topics with "status" in their names, as in every common setup, and the topics of the workers' own
// status clients.
func findCandidates(ctx context.Context, adm client.Client, topics []string, workers *workerSet) ([]string, error) {
	if topics == nil {
		meta, err := adm.Metadata(ctx)
		if err != nil {
			return nil, err
		}
		topics = meta.Topics.Names()
	}
	named := slices.DeleteFunc(slices.Clone(topics), func(name string) bool { return !strings.Contains(strings.ToLower(name), "status") })
	candidates := keepCompacted(ctx, adm, named)
	if len(workers.groups) > 0 {
		candidates = append(candidates, listStatusClientTopics(ctx, adm)...)
	}
	return candidates, nil
}

// keepCompacted removes the topics that are known not to be compacted. A worker does not start with such a status topic.
func keepCompacted(ctx context.Context, adm client.Client, topics []string) []string {
	if len(topics) == 0 {
		return nil
	}
	var resources []client.ConfigResource
	for _, topic := range topics {
		resources = append(resources, client.ConfigResource{Kind: kmsg.ConfigResourceTypeTopic, Name: topic})
	}
	described, _ := client.DescribeConfigs(ctx, adm, resources, []string{config.CleanupPolicy.Name}, false) // the others stay candidates
	isExcluded := make(map[string]bool)
	for _, t := range described {
		isExcluded[t.Name] = slices.ContainsFunc(t.Configs, func(e client.ConfigEntry) bool { return e.Value != nil && *e.Value != "compact" })
	}
	return slices.DeleteFunc(topics, func(name string) bool { return isExcluded[name] })
}

// statusClientSuffix ends the client ID with which a worker of Kafka 3.5 or later reads its status topic.
const statusClientSuffix = "-statuses"

// listStatusClientTopics returns the topics that the workers read as status topics. Only Jocko knows them.
func listStatusClientTopics(ctx context.Context, adm client.Client) (topics []string) {
	list, _ := client.ListClients(ctx, adm, client.ClientFilter{}) // without the list, Report.Gap says what is missing
	if list == nil {
		return nil
	}
	for _, c := range list.Clients {
		if strings.HasSuffix(c.ClientID, statusClientSuffix) && len(c.Topics) == 1 {
			topics = append(topics, c.Topics[0].Topic)
		}
	}
	return topics
}
