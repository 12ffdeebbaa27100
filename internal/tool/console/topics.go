package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// topicView is a row of the topic list.
type topicView struct {
	client.TopicSummary
	Offline         int    `json:"offline"`          // partitions
	UnderReplicated int    `json:"under_replicated"` // partitions
	Bytes           *int64 `json:"bytes"`            // across all replicas; null if the log directories are unavailable
	// BytesPartial is set if Bytes lacks the replicas on an unavailable broker.
	BytesPartial bool `json:"bytes_partial"`
}

func listTopics(ctx context.Context, c *call) ([]topicView, error) {
	details, err := c.adm.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, err
	}
	var incomplete client.Incomplete
	dirs, err := client.DescribeLogs(ctx, c.adm, nil)
	sizesErr := incomplete.Absorb(err) // sizes need a cluster ACL, so they are omitted on error
	sizes := make(map[string]int64, len(details))
	for i := range dirs {
		for _, p := range dirs[i].Partitions {
			sizes[p.Topic] += p.Size
		}
	}
	var topics []topicView
	for _, t := range details.Sorted() {
		view := topicView{TopicSummary: client.SummarizeTopic(t)}
		view.Internal = view.Internal || isInternal(t.Topic)
		for _, p := range t.Partitions {
			if slices.ContainsFunc(incomplete.Missing, func(m client.Missing) bool { return slices.Contains(p.Replicas, m.Broker) }) {
				view.BytesPartial = true
			}
			if p.Leader < 0 {
				view.Offline++
			} else if len(p.ISR) < len(p.Replicas) {
				view.UnderReplicated++
			}
		}
		if sizesErr == nil && len(dirs) > 0 {
			view.Bytes = new(sizes[t.Topic])
		}
		topics = append(topics, view)
	}
	return topics, incomplete.Err()
}

// countRecords returns the number of offsets in each topic, which includes transaction markers and the gaps that
// compaction leaves. It omits the topics that have an unavailable partition.
func countRecords(ctx context.Context, c *call, topics []string) (map[string]int64, error) {
	found, _, err := client.DescribeTopicPartitions(ctx, c.adm, topics)
	counts := make(map[string]int64)
	for _, t := range found {
		for _, p := range t.Partitions {
			if p.Start == nil || p.End == nil {
				delete(counts, t.Topic)
				break
			}
			counts[t.Topic] += *p.End - *p.Start
		}
	}
	return counts, new(client.Incomplete).Absorb(err)
}

// readTopicConfigs returns some configs of each topic, by topic and key. It omits the topics whose configs the user may not describe.
func readTopicConfigs(ctx context.Context, c *call, topics []string, keys ...string) (map[string]config.Map, error) {
	var resources []client.ConfigResource
	for _, topic := range topics {
		resources = append(resources, client.ConfigResource{Kind: kmsg.ConfigResourceTypeTopic, Name: topic})
	}
	found, err := client.DescribeConfigs(ctx, c.adm, resources, keys, false)
	if found == nil {
		return nil, err
	}
	configs := make(map[string]config.Map)
	for _, t := range found {
		values := make(config.Map)
		for _, entry := range t.Configs {
			if entry.Value != nil {
				values[entry.Key] = *entry.Value
			}
		}
		if len(values) > 0 {
			configs[t.Name] = values
		}
	}
	return configs, nil
}

func describeCleanupPolicies(ctx context.Context, c *call, topics []string) (map[string]string, error) {
	configs, err := readTopicConfigs(ctx, c, topics, config.CleanupPolicy.Name)
	policies := make(map[string]string)
	for topic, values := range configs {
		policies[topic] = cmp.Or(values[config.CleanupPolicy.Name], "none")
	}
	return policies, err
}

// describeRetention returns the configured limits of each topic, such as "7 days or 1 GB per partition".
func describeRetention(ctx context.Context, c *call, topics []string) (map[string]string, error) {
	configs, err := readTopicConfigs(ctx, c, topics, client.RetentionConfigs...)
	texts := make(map[string]string)
	for topic, values := range configs {
		texts[topic] = formatRetention(values)
	}
	return texts, err
}

const noRetentionLimit = "no limit"

func formatRetention(values config.Map) string {
	var limits []string
	for _, limit := range []struct{ key, scope string }{
		{config.RetentionMs.Name, ""}, {config.RetentionBytes.Name, " per partition"}, {config.RetentionTopicBytes.Name, " in total"},
	} {
		if value := values[limit.key]; value != "" && !strings.HasPrefix(value, "-") {
			limits = append(limits, cmp.Or(client.FormatConfigValue(limit.key, value), value)+limit.scope)
		}
	}
	if percent := config.RetentionPercent.In(values); percent >= 0 {
		limits = append(limits, fmt.Sprint(percent, "% of a broker's disks"))
	}
	if len(limits) == 0 || !slices.Contains(config.CleanupPolicy.In(values), "delete") {
		return noRetentionLimit
	}
	return strings.Join(limits, " or ")
}

func describePartitions(ctx context.Context, c *call) (*client.Topic, error) {
	found, failed, err := client.DescribeTopicPartitions(ctx, c.adm, []string{c.param("topic")})
	if len(found) == 0 {
		return nil, cmp.Or(err, failed)
	}
	found[0].Internal = found[0].Internal || isInternal(found[0].Topic)
	client.AddTiers(ctx, c.adm, found)
	return &found[0], err
}

// topicSizes holds the bytes that a topic takes on the disks of the brokers that responded.
type topicSizes struct {
	Bytes      int64           `json:"bytes"`      // across all replicas
	Partitions map[int32]int64 `json:"partitions"` // the largest replica of each partition
}

// describeTopicSizes is separate from describePartitions because it needs DESCRIBE on the cluster.
func describeTopicSizes(ctx context.Context, c *call) (*topicSizes, error) {
	partitions, err := client.LookupScopes(ctx, c.adm, []client.TopicScope{{Topic: c.param("topic")}})
	if err != nil {
		return nil, err
	}
	dirs, err := client.DescribeLogs(ctx, c.adm, partitions)
	sizes := &topicSizes{Partitions: make(map[int32]int64)}
	for i := range dirs {
		for _, p := range dirs[i].Partitions {
			sizes.Bytes += p.Size
			sizes.Partitions[p.Partition] = max(sizes.Partitions[p.Partition], p.Size)
		}
	}
	return sizes, err
}

func describeTopicConfigs(ctx context.Context, c *call) ([]configView, error) {
	resource := client.ConfigResource{Kind: kmsg.ConfigResourceTypeTopic, Name: c.param("topic")}
	found, err := client.DescribeConfigs(ctx, c.adm, []client.ConfigResource{resource}, nil, true)
	if err != nil {
		return nil, err
	}
	return newConfigViews(found[0].Configs), nil
}

// topicChange is the body of the calls that create, alter or delete a topic. Zero counts select the default, or no
// change.
type topicChange struct {
	Topic      string   `json:"topic"`
	Partitions int32    `json:"partitions"`
	Replicas   int16    `json:"replicas"`
	Configs    []string `json:"configs"` // key=value
	Unset      []string `json:"unset"`
}

// parseTopicChange validates the request and returns its configs.
func parseTopicChange(in topicChange) (map[string]string, error) {
	configs, err := client.ParseSettings(in.Configs)
	if err != nil {
		return nil, invalidf("%v", err)
	}
	return configs, checkNotInternal(in.Topic)
}

// isInternal includes the schema registry's topic, which Metadata reports as an ordinary one.
func isInternal(topic string) bool { return client.IsInternalTopic(topic) || topic == "_schemas" }

// checkNotInternal rejects changes to internal topics. One can destroy every group, transaction or schema, and the
// console has no equivalent of --force.
func checkNotInternal(topic string) error {
	if isInternal(topic) {
		return invalidf("%s is an internal topic: changing it requires the command line", topic)
	}
	return nil
}

// changeResult is the result of a change. A broker may return a warning although the change succeeded.
type changeResult struct {
	Warning string `json:"warning,omitempty"`
}

func createTopic(ctx context.Context, c *call, in topicChange) (*changeResult, error) {
	settings, err := parseTopicChange(in)
	if err != nil {
		return nil, err
	}
	configs := make(map[string]*string)
	for key, value := range settings {
		configs[key] = &value
	}
	created, err := c.adm.CreateTopic(ctx, cmp.Or(in.Partitions, -1), cmp.Or(in.Replicas, -1), configs, in.Topic)
	return &changeResult{created.ErrMessage}, client.WithMessage(err, created.ErrMessage)
}

// deletionResult is empty unless the topic was deleted although the backup may lack its last records.
type deletionResult struct {
	Warning string `json:"warning,omitempty"`
	Undo    string `json:"undo,omitempty"` // what a restore still brings back
}

func deleteTopic(ctx context.Context, c *call, in topicChange) (*deletionResult, error) {
	if _, err := parseTopicChange(in); err != nil {
		return nil, err
	}
	undo, err := readUndo(ctx, c, in.Topic) // The status no longer has the topic after its deletion.
	if err != nil {
		undo = new(undoView) // An unavailable status must not prevent a deletion.
	}
	failed, warnings, err := client.DeleteTopics(ctx, c.adm, []string{in.Topic})
	if err = cmp.Or(err, failed[in.Topic]); err != nil {
		return nil, err
	}
	switch {
	case warnings[in.Topic] != "": // The disks have not kept the records.
		return &deletionResult{Warning: warnings[in.Topic], Undo: undo.ifUnsaved}, nil
	case undo.Deletion != "" && !undo.IsAssured:
		return &deletionResult{Warning: "The backup may not have its last records yet.", Undo: undo.Deletion}, nil
	}
	return &deletionResult{}, nil
}
