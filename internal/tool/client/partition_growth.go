package client

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/config"
)

// PartitionGrowth is the plan for adding partitions to one topic.
type PartitionGrowth struct {
	Topic    string
	From, To int32
	// Consequence explains why the user must confirm the change. It is "" unless the topic is compacted and has records,
	// or the cluster did not report whether it is.
	Consequence string
}

// PlanPartitionGrowth returns the plans for increasing the partitions of topics to a total, sorted by topic. It omits the
// topics that are missing or have that many partitions already, because the broker rejects their change. It fails if the
// request for metadata does.
func (c Client) PlanPartitionGrowth(ctx context.Context, total int32, topics ...string) ([]PartitionGrowth, error) {
	meta, err := c.Metadata(ctx, topics...)
	if err != nil {
		return nil, err
	}
	maps.DeleteFunc(meta.Topics, func(_ string, t kadm.TopicDetail) bool { return t.Err != nil || len(t.Partitions) >= int(total) })
	affected := TopicsWithRecords(ctx, c, CompactedTopics(ctx, c, meta.Topics.Names()))
	var plans []PartitionGrowth
	for _, t := range meta.Topics.Sorted() {
		plan := PartitionGrowth{Topic: t.Topic, From: int32(len(t.Partitions)), To: total}
		if slices.Contains(affected, t.Topic) {
			plan.Consequence = fmt.Sprintf("Topic %s is compacted and has records. %s", t.Topic, plan.ExplainMovedKeys())
		}
		plans = append(plans, plan)
	}
	return plans, nil
}

// ExplainMovedKeys says what the growth does to the records of a compacted topic.
func (g PartitionGrowth) ExplainMovedKeys() string {
	return fmt.Sprintf("With %d partitions instead of %d, producers send many keys to another partition than before. "+
		"A new value or a tombstone then no longer replaces the key's old value, which stays in the old partition, "+
		"and a consumer can read the old value last. Partitions cannot be removed again.", g.To, g.From)
}

// CompactedTopics returns the topics that are compacted. A topic whose configs cannot be read counts as compacted.
func CompactedTopics(ctx context.Context, adm Client, topics []string) []string {
	configs := readTopicConfigs(ctx, adm, topics, config.CleanupPolicy.Name)
	return slices.DeleteFunc(slices.Clone(topics), func(topic string) bool {
		return slices.ContainsFunc(configs[topic], func(e ConfigEntry) bool { return e.Value != nil && !strings.Contains(*e.Value, "compact") })
	})
}
