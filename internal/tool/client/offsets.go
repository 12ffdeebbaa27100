package client

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Special timestamps for ListOffsets.
const (
	AtLatest        int64 = -1
	AtEarliest      int64 = -2
	AtMaxTimestamp  int64 = -3
	AtEarliestLocal int64 = -4
)

// ReadCommitted is the isolation level that hides open and aborted transactions.
const ReadCommitted int8 = 1

// A FoundTopic is an existing topic with some of its partitions.
type FoundTopic struct {
	Name       string
	ID         kadm.TopicID
	Partitions []int32
}

// LookupTopics returns the topic of each scope, in their order, with the scope's partitions or else with all of them, sorted. It
// sends one request. It fails with kerr.UnknownTopicOrPartition for a missing topic or partition, or with the error of the request
// or of a topic.
func LookupTopics(ctx context.Context, adm Client, scopes []TopicScope) ([]FoundTopic, error) {
	if len(scopes) == 0 {
		return nil, nil // a request without topics would list all
	}
	meta, err := adm.Metadata(ctx, listScopeTopics(scopes)...)
	if err != nil {
		return nil, err
	}
	return findScopes(meta.Topics, scopes)
}

// LookupTopic is LookupTopics for one topic. A nil only selects all partitions.
func LookupTopic(ctx context.Context, adm Client, topic string, only []int32) (kadm.TopicID, []int32, error) {
	found, err := LookupTopics(ctx, adm, []TopicScope{{topic, only}})
	if err != nil {
		return kadm.TopicID{}, nil, err
	}
	return found[0].ID, found[0].Partitions, nil
}

// listScopeTopics returns each topic once.
func listScopeTopics(scopes []TopicScope) []string {
	names := make([]string, len(scopes))
	for i, s := range scopes {
		names[i] = s.Topic
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// findScopes is LookupTopics for metadata that has the scopes' topics.
func findScopes(topics kadm.TopicDetails, scopes []TopicScope) ([]FoundTopic, error) {
	found := make([]FoundTopic, len(scopes))
	for i, s := range scopes {
		t := topics[s.Topic]
		if t.Err != nil {
			return nil, fmt.Errorf("topic %s: %w", s.Topic, t.Err)
		}
		for _, p := range s.Partitions {
			if _, exists := t.Partitions[p]; !exists {
				return nil, fmt.Errorf("topic %s has %s; partition %d does not exist: %w",
					s.Topic, Plural(int64(len(t.Partitions)), "partition"), p, kerr.UnknownTopicOrPartition)
			}
		}
		found[i] = FoundTopic{s.Topic, t.ID, s.Partitions}
		if s.Partitions == nil {
			found[i].Partitions = slices.Sorted(maps.Keys(t.Partitions))
		}
	}
	return found, nil
}

// Offsets holds an offset for each of some partitions.
type Offsets map[protocol.TopicPartition]int64

// FlattenPartitions returns the partitions of a map from topics to partition numbers, sorted.
func FlattenPartitions(byTopic map[string][]int32) (list []protocol.TopicPartition) {
	for _, topic := range slices.Sorted(maps.Keys(byTopic)) {
		for _, p := range slices.Sorted(slices.Values(byTopic[topic])) {
			list = append(list, protocol.TopicPartition{Topic: topic, Partition: p})
		}
	}
	return list
}

// ListOffsets returns each partition's offset for a timestamp, which may be a special one. It sends one request to each leader.
// It is for callers that need every offset: unlike ListLeaderOffsets, it waits for an election, and fails if any partition does.
func ListOffsets(ctx context.Context, wire *kgo.Client, partitions []protocol.TopicPartition, timestamp int64, isolation int8,
) (Offsets, error) {
	listing := requestOffsets(ctx, wire, partitions, timestamp, isolation)
	return listing.offsets, listing.check(partitions)
}

// An offsetListing has either the offset or the error of each requested partition.
type offsetListing struct {
	offsets Offsets
	errs    map[protocol.TopicPartition]error
}

func requestOffsets(ctx context.Context, wire *kgo.Client, partitions []protocol.TopicPartition, timestamp int64, isolation int8,
) offsetListing {
	l := offsetListing{make(Offsets, len(partitions)), make(map[protocol.TopicPartition]error)}
	if len(partitions) == 0 {
		return l
	}
	for _, shard := range wire.RequestSharded(ctx, newListOffsetsRequest(partitions, timestamp, isolation)) {
		if shard.Err != nil {
			for _, t := range shard.Req.(*kmsg.ListOffsetsRequest).Topics {
				for _, p := range t.Partitions {
					l.errs[protocol.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = shard.Err
				}
			}
			continue
		}
		for _, t := range shard.Resp.(*kmsg.ListOffsetsResponse).Topics {
			for _, p := range t.Partitions {
				id := protocol.TopicPartition{Topic: t.Topic, Partition: p.Partition}
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					l.errs[id] = err
				} else {
					l.offsets[id] = p.Offset
				}
			}
		}
	}
	return l
}

// newListOffsetsRequest names each partition once, because a broker rejects duplicates.
func newListOffsetsRequest(partitions []protocol.TopicPartition, timestamp int64, isolation int8) *kmsg.ListOffsetsRequest {
	byTopic := make(map[string][]int32)
	for _, p := range partitions {
		byTopic[p.Topic] = append(byTopic[p.Topic], p.Partition)
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = isolation
	for topic, ids := range byTopic {
		t := kmsg.ListOffsetsRequestTopic{Topic: topic}
		slices.Sort(ids)
		for _, id := range slices.Compact(ids) {
			p := kmsg.NewListOffsetsRequestTopicPartition()
			p.Partition, p.Timestamp = id, timestamp
			t.Partitions = append(t.Partitions, p)
		}
		req.Topics = append(req.Topics, t)
	}
	return req
}

// check returns the error of the first of the partitions that has no offset, with a name such as "orders-3 and 2 more".
func (l offsetListing) check(partitions []protocol.TopicPartition) error {
	failed := slices.DeleteFunc(slices.Clone(partitions), func(p protocol.TopicPartition) bool {
		_, isListed := l.offsets[p]
		return isListed
	})
	if len(failed) == 0 {
		return nil
	}
	name := PartitionName(failed[0].Topic, failed[0].Partition)
	if len(failed) > 1 {
		name += fmt.Sprintf(" and %d more", len(failed)-1)
	}
	return fmt.Errorf("%s: %w", name, cmp.Or(l.errs[failed[0]], errOmitted))
}

// wrapBrokerError prefixes err with the ID of the broker that returned it.
func wrapBrokerError(id int32, err error) error { return fmt.Errorf("broker %d: %w", id, err) }

// PartitionOffset is one element of `partition offsets --format json`.
type PartitionOffset struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	// At is the requested position: earliest, latest, max-timestamp or a time.
	At     string `json:"at"`
	Offset int64  `json:"offset"` // -1: there is no such record
	// Timestamp is that of the record at Offset in Unix milliseconds, or -1 if not reported.
	Timestamp   int64  `json:"timestamp"`
	LeaderEpoch int32  `json:"leader_epoch"`
	Error       string `json:"error,omitempty"`
}
