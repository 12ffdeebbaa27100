package client

import (
	"context"
	"crypto/rand"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/config"
)

// topicsPerConfigRequest keeps a response with all configs of its topics small.
const topicsPerConfigRequest = 200

// readTopicConfigs returns the given configs, or all of them, of each topic whose configs it can read.
func readTopicConfigs(ctx context.Context, adm Client, topics []string, keys ...string) map[string][]ConfigEntry {
	found := make(map[string][]ConfigEntry)
	for chunk := range slices.Chunk(topics, topicsPerConfigRequest) {
		described, _ := DescribeConfigs(ctx, adm, topicResources(chunk), keys, false) // the caller handles an omitted topic
		for _, topic := range described {
			if len(topic.Configs) > 0 {
				found[topic.Name] = topic.Configs
			}
		}
	}
	return found
}

// TopicsWithRecords returns the topics that are not known to be empty. A topic whose offsets cannot be read counts as having records.
func TopicsWithRecords(ctx context.Context, adm Client, topics []string) []string {
	if len(topics) == 0 {
		return nil // kadm would list all topics
	}
	meta, err := adm.Metadata(ctx, topics...)
	if err != nil {
		return topics
	}
	// These omit the partitions of an unavailable leader, instead of waiting for it.
	starts, _ := ListLeaderOffsets(ctx, adm, PartitionsOf(meta.Topics), At(AtEarliest), 0)
	ends, _ := ListLeaderOffsets(ctx, adm, PartitionsOf(meta.Topics), At(AtLatest), 0)
	return slices.DeleteFunc(slices.Clone(topics), func(topic string) bool {
		for partition := range meta.Topics[topic].Partitions {
			start, hasStart := starts.Lookup(topic, partition)
			end, hasEnd := ends.Lookup(topic, partition)
			if !hasStart || !hasEnd || start.Err != nil || end.Err != nil || start.Offset < end.Offset {
				return false
			}
		}
		return len(meta.Topics[topic].Partitions) > 0
	})
}

// DefaultDiscardsRecords reports whether a topic that has records would keep fewer of them after a change of the configs of a
// broker, or of the cluster if the ID is empty. It also returns true if it cannot rule that out.
func DefaultDiscardsRecords(ctx context.Context, adm Client, brokerID string, changes []ConfigChange) bool {
	current := readBrokerConfigs(ctx, adm, brokerID)
	listed, err := adm.ListTopics(ctx)
	if current == nil || err != nil || !mayDescribeAllTopics(ctx, adm) {
		return true
	}
	before, after := previewChanges(config.Brokers, current, changes)
	ceiling := config.LogRetentionDiskUsagePercent.In(after)
	if ceiling < config.LogRetentionDiskUsagePercent.In(before) && mayExceedCeiling(ctx, adm, int64(ceiling)) {
		return true
	}
	withRecords := TopicsWithRecords(ctx, adm, listed.Names())
	configs := readTopicConfigs(ctx, adm, withRecords, RetentionConfigs...)
	return slices.ContainsFunc(withRecords, func(topic string) bool {
		overrides := make(config.Map)
		for _, e := range configs[topic] {
			if e.Value != nil && e.Source == kmsg.ConfigSourceDynamicTopicConfig.String() {
				overrides[e.Key] = *e.Value
			}
		}
		now, next := config.Inherited{Overrides: overrides, Broker: before}, config.Inherited{Overrides: overrides, Broker: after}
		return len(listDeletions(now.Enforced(), next.Enforced(), false)) > 0
	})
}

// mayExceedCeiling returns false if every disk's logs are known to use at most a percentage of the space that other files leave.
func mayExceedCeiling(ctx context.Context, adm Client, percent int64) bool {
	type disk struct{ broker, number int32 }
	dirs, err := DescribeLogDirs(ctx, adm, nil, nil)
	logBytes := make(map[disk]int64)
	for _, dir := range dirs {
		onDisk := disk{dir.Broker, dir.disk.number}
		for _, p := range dir.Partitions {
			logBytes[onDisk] += p.Size
		}
		if dir.Usable == nil || logBytes[onDisk] > (logBytes[onDisk]+*dir.Usable)/100*percent {
			return true
		}
	}
	return err != nil
}

// mayDescribeAllTopics reports whether the user's ACLs cover a topic of any name. Otherwise, a listing may omit topics silently.
func mayDescribeAllTopics(ctx context.Context, adm Client) bool {
	_, err := adm.Metadata(ctx, rand.Text()) // kadm fails for a denied topic, but not for a missing one
	return err == nil
}
