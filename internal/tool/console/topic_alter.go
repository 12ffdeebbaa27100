package console

import (
	"cmp"
	"context"
	"net/http"
	"strings"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// topicAlteration is the body of the call that alters a topic.
type topicAlteration struct {
	topicChange
	Force bool `json:"force"` // also if the change deletes records, or moves the keys of a compacted topic
}

// listConsequences returns what the user must confirm before a change, from the functions that `jocko topic alter` uses. It fails
// if the broker would reject the configs.
func listConsequences(ctx context.Context, adm client.Client, in topicChange, configs map[string]string) (consequences []string, err error) {
	if changes := client.ConfigChanges(configs, in.Unset); len(changes) > 0 {
		const isDryRun = true
		rejected, err := client.AlterTopicConfigs(ctx, adm, []string{in.Topic}, configs, in.Unset, isDryRun)
		if err = cmp.Or(err, rejected[in.Topic]); err != nil {
			return nil, err
		}
		if deletion := client.PredictDeletions(ctx, adm, map[string][]client.ConfigChange{in.Topic: changes})[in.Topic]; deletion != "" {
			consequences = append(consequences, "In topic "+in.Topic+", "+deletion+".")
		}
	}
	if in.Partitions == 0 {
		return consequences, nil
	}
	plans, err := adm.PlanPartitionGrowth(ctx, in.Partitions, in.Topic)
	for _, plan := range plans {
		if plan.Consequence != "" {
			consequences = append(consequences, plan.Consequence)
		}
	}
	return consequences, err
}

// alterTopic changes the configs and then adds partitions. The two requests are not atomic, so the one that cannot be
// undone comes last. If the change needs Force, it changes nothing, and fails with status 409 and the consequences.
func alterTopic(ctx context.Context, c *call, in topicAlteration) (*changeResult, error) {
	configs, err := parseTopicChange(in.topicChange)
	if err != nil {
		return nil, err
	}
	if !in.Force {
		consequences, err := listConsequences(ctx, c.adm, in.topicChange, configs)
		if err != nil {
			return nil, err
		}
		if len(consequences) > 0 {
			return nil, statusErrorf(http.StatusConflict, "%s", strings.Join(consequences, " "))
		}
	}
	alteration := client.TopicAlteration{Partitions: in.Partitions, Set: configs, Unset: in.Unset}
	failed, warnings, err := alteration.Execute(ctx, c.adm, []string{in.Topic}, false)
	return &changeResult{warnings[in.Topic]}, cmp.Or(err, failed[in.Topic])
}
