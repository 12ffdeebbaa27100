package client

import (
	"context"
	"iter"
	"maps"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/monitor/health"
)

// scanFetchBytes is small, because the caller of ScanTopic may stop at the first record.
const scanFetchBytes = 256 << 10

// ScanTopic passes the records of a small topic to visit, one partition after another, and stops at visit's first error. It needs no
// consumer, so it can share the console's client. It returns an *Incomplete if partitions are unavailable. It fails if the topic does not
// exist, and with kerr.TopicAuthorizationFailed, but without causing a denial, if the user may only describe it.
func ScanTopic(ctx context.Context, adm Client, topic string, visit func(*kgo.Record) error) error {
	if err := CheckTopic(ctx, adm, topic, kmsg.ACLOperationRead); err != nil {
		return err
	}
	meta, err := adm.Metadata(ctx, topic)
	if err != nil {
		return err
	}
	detail := meta.Topics[topic]
	var incomplete Incomplete
	starts, err := ListLeaderOffsets(ctx, adm, PartitionsOf(meta.Topics), At(AtEarliest), 0)
	if err := incomplete.Absorb(err); err != nil {
		return err
	}
	for _, index := range slices.Sorted(maps.Keys(starts[topic])) {
		start, leader := starts[topic][index], detail.Partitions[index].Leader
		if start.Err != nil {
			return start.Err
		}
		for r, err := range scanPartition(ctx, adm, leader, FetchPosition{topic, detail.ID, index, start.Offset}) {
			if isUnavailable(err) {
				incomplete.add(Missing{What: "records", Broker: leader, Partitions: []health.PartitionID{{Topic: topic, Partition: index}}}, err)
				break
			}
			if err == nil {
				err = visit(r)
			}
			if err != nil {
				return err
			}
		}
	}
	return incomplete.Err()
}

// scanPartition yields the records from a position up to the high watermark in the first response. It ends after an error.
func scanPartition(ctx context.Context, adm Client, leader int32, at FetchPosition) iter.Seq2[*kgo.Record, error] {
	return func(yield func(*kgo.Record, error) bool) {
		for end := int64(math.MaxInt64); at.Offset < end; {
			fetched, next := fetchDecoded(ctx, adm, leader, at)
			for _, r := range fetched.Records {
				if !yield(r, nil) {
					return
				}
			}
			if fetched.Err != nil {
				yield(nil, fetched.Err)
				return
			}
			if next <= at.Offset { // compaction can leave no batch at the end of a log
				return
			}
			at.Offset, end = next, min(end, fetched.HighWatermark)
		}
	}
}

// fetchDecoded returns the records at a position, or an error in the result, and the next offset.
func fetchDecoded(ctx context.Context, adm Client, leader int32, at FetchPosition) (kgo.FetchPartition, int64) {
	results, err := Fetch(ctx, adm.Wire, leader, FetchOptions{PartitionMaxBytes: scanFetchBytes}, at)
	if err == nil {
		err = results[0].Err
	}
	if err != nil {
		return kgo.FetchPartition{Err: err}, at.Offset
	}
	options := kgo.ProcessFetchPartitionOpts{Topic: at.Topic, Partition: at.Partition, Offset: at.Offset}
	return kgo.ProcessFetchPartition(options, results[0].FetchResponseTopicPartition, kgo.DefaultDecompressor(), nil)
}
