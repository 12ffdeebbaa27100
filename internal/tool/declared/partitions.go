package declared

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// addPartitions plans the new partitions of existing topics. A starting broker withholds those of a compacted topic that has
// records.
func (p *Plan) addPartitions(ctx context.Context, growing []Topic, existing map[string]client.TopicSummary) {
	var names []string
	for _, t := range growing {
		names = append(names, t.Name)
	}
	compacted := client.CompactedTopics(ctx, p.adm, names)
	isCompacted := func(t Topic) bool { return slices.Contains(compacted, t.Name) }
	if p.isForStartingBroker() {
		hasRecords := p.broker.TopicsWithRecords(ctx, compacted)
		for _, name := range slices.Sorted(maps.Keys(hasRecords)) {
			p.Withheld = append(p.Withheld, fmt.Sprintf("topic %s is compacted, and the file's partitions would move keys away from "+
				"their old values; correct the file or, to add the partitions, run `jocko apply` with the file", name))
		}
		growing = slices.DeleteFunc(growing, func(t Topic) bool { return hasRecords[t.Name] })
	}
	addBatches(p, growing, topicBatchSize(growing), func(t Topic) Change {
		growth := client.PartitionGrowth{Topic: t.Name, From: int32(existing[t.Name].Partitions), To: *t.Partitions}
		c := Change{
			Action: Alter, Kind: "topic", Name: t.Name, Detail: fmt.Sprintf("partitions=%d -> %d", growth.From, growth.To),
			fields: []string{partitionsField},
		}
		if isCompacted(t) {
			c.Warning = "the topic is compacted. " + growth.ExplainMovedKeys()
		}
		return c
	}, retryThrottled(p.createPartitions))
}

// AddsPartitions reports whether the change adds partitions to an existing topic.
func (c Change) AddsPartitions() bool {
	return c.Action == Alter && slices.Contains(c.fields, partitionsField)
}
