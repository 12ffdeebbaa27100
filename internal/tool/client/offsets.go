package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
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

// LookupTopic returns a topic's ID and its sorted partitions. If only is not nil, it checks that those partitions
// exist and returns them instead. It fails with kerr.UnknownTopicOrPartition for a missing topic or partition, or with
// the error of the request or of the topic.
func LookupTopic(ctx context.Context, adm Client, topic string,
	only []int32,
) (kadm.TopicID, []int32, error) {
	meta, err := adm.Metadata(ctx, topic)
	if err != nil {
		return kadm.TopicID{}, nil, err
	}
	t := meta.Topics[topic]
	if t.Err != nil {
		return t.ID, nil, fmt.Errorf("topic %s: %w", topic, t.Err)
	}
	for _, p := range only {
		if _, ok := t.Partitions[p]; !ok {
			return t.ID, nil, fmt.Errorf("topic %s has %s; partition %d does not exist: %w",
				topic, Plural(int64(len(t.Partitions)), "partition"), p,
				kerr.UnknownTopicOrPartition)
		}
	}
	if only == nil {
		only = slices.Sorted(maps.Keys(t.Partitions))
	}
	return t.ID, only, nil
}

// ListOffsets returns each partition's offset for a timestamp, which may be a special one. The results are sorted by
// partition and carry per-partition errors. It fails only if a request does, and then names the partitions of that one.
func ListOffsets(ctx context.Context, client *kgo.Client, topic string, partitions []int32,
	timestamp int64, isolation int8,
) ([]PartitionOffset, error) {
	t := kmsg.NewListOffsetsRequestTopic()
	t.Topic = topic
	for _, id := range partitions {
		p := kmsg.NewListOffsetsRequestTopicPartition()
		p.Partition, p.Timestamp = id, timestamp
		t.Partitions = append(t.Partitions, p)
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = isolation
	req.Topics = append(req.Topics, t)
	var responses []kmsg.ListOffsetsResponseTopic
	for _, shard := range client.RequestSharded(ctx, req) {
		if shard.Err != nil {
			return nil, fmt.Errorf("%s: %w", describeShard(topic, shard), shard.Err)
		}
		responses = append(responses, shard.Resp.(*kmsg.ListOffsetsResponse).Topics...)
	}
	var list []PartitionOffset
	for _, t := range responses {
		for _, p := range t.Partitions {
			o := PartitionOffset{
				Topic: t.Topic, Partition: p.Partition, Offset: p.Offset,
				Timestamp: p.Timestamp, LeaderEpoch: p.LeaderEpoch,
			}
			if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
				o.Error, o.err = err.Error(), err
			}
			list = append(list, o)
		}
	}
	slices.SortFunc(list, func(a, b PartitionOffset) int {
		return cmp.Compare(a.Partition, b.Partition)
	})
	return list, nil
}

// describeShard names the partitions of topic in a part of a ListOffsets request, such as "orders-3 and 2 more".
func describeShard(topic string, shard kgo.ResponseShard) string {
	req, ok := shard.Req.(*kmsg.ListOffsetsRequest)
	if !ok || len(req.Topics) == 0 || len(req.Topics[0].Partitions) == 0 {
		return "topic " + topic
	}
	partitions := req.Topics[0].Partitions
	name := PartitionName(topic, partitions[0].Partition)
	if len(partitions) > 1 {
		return fmt.Sprintf("%s and %d more", name, len(partitions)-1)
	}
	return name
}

// OffsetsByPartition returns the offsets by partition, and the joined per-partition errors.
func OffsetsByPartition(listed []PartitionOffset) (map[int32]int64, error) {
	found := make(map[int32]int64, len(listed))
	var errs []error
	for _, o := range listed {
		found[o.Partition] = o.Offset
		if o.err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", PartitionName(o.Topic, o.Partition), o.err))
		}
	}
	return found, errors.Join(errs...)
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

	err error // the cause of Error
}
