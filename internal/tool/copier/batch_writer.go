package copier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/records"
)

const (
	retryTimeout = 30 * time.Second // how long requests may fail without progress
	retryBackoff = 100 * time.Millisecond
	// maxRequestBytes limits a request with several batches, because socket.request.max.bytes may be far below a round.
	maxRequestBytes = maxBatchBytes
	scanBytes       = 4 << 20
)

// retry calls f until it succeeds, fails permanently, or has failed for retryTimeout.
func retry(ctx context.Context, f func() error) error {
	for began := time.Now(); ; timing.Sleep(ctx, retryBackoff) {
		err := f()
		switch {
		case err == nil || ctx.Err() != nil || !records.IsRetriable(err):
			return err
		case time.Since(began) > retryTimeout:
			return fmt.Errorf("gave up after %v: %w", retryTimeout, err)
		}
	}
}

// batchWriter sends finished batches to a topic. kgo's producer cannot, and it cannot continue the sequences of an earlier process.
type batchWriter struct {
	adm   client.Client
	topic kadm.TopicDetail // its leaders may be outdated
	// ends has, for each partition, an offset that is at most that of the next batch.
	ends []int64
}

// refresh looks up the leaders again. It fails permanently if the topic was replaced.
func (w *batchWriter) refresh(ctx context.Context) error {
	_, topic, err := lookUpTopic(ctx, w.adm, w.topic.Topic)
	if err == nil && topic.ID != w.topic.ID {
		return fmt.Errorf("the topic %s was deleted and created again during the copy: %w", topic.Topic, kerr.InvalidTopicException)
	}
	if err == nil {
		w.topic = topic
	}
	return err
}

// withLeaders is retry for a function that uses the leaders.
func (w *batchWriter) withLeaders(ctx context.Context, f func() error) error {
	isFirst := true
	return retry(ctx, func() error {
		if !isFirst {
			if err := w.refresh(ctx); err != nil {
				return err
			}
		}
		isFirst = false
		return f()
	})
}

// listOffsets returns each partition's offset for a special timestamp.
func (w *batchWriter) listOffsets(ctx context.Context, at int64) ([]int64, error) {
	offsets := make([]int64, len(w.topic.Partitions))
	return offsets, retry(ctx, func() error {
		partitions := client.FlattenPartitions(map[string][]int32{w.topic.Topic: w.topic.Partitions.Numbers()})
		listed, err := client.ListOffsets(ctx, w.adm.Wire, partitions, at, 0)
		for id, offset := range listed {
			offsets[id.Partition] = offset
		}
		return err
	})
}

// newProducer returns a plan that has only a new producer ID.
func newProducer(ctx context.Context, target *TopicTarget) (plan roundPlan, _ error) {
	err := retry(ctx, func() error {
		response, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, target.Admin.Wire)
		if err != nil {
			return err
		}
		plan.ProducerID, plan.ProducerEpoch = response.ProducerID, response.ProducerEpoch
		return kerr.ErrorForCode(response.ErrorCode)
	})
	if err != nil {
		return plan, fmt.Errorf("cannot get a producer ID for the topic %s, which needs WRITE on it: %w", target.Name, err)
	}
	return plan, nil
}

// send writes each partition's batches in order, with acks=all, and calls onAck for each. It consumes queues. A partition has at most one
// batch in flight, so a failure leaves no gap.
func (w *batchWriter) send(ctx context.Context, queues map[int32][]record.Batch, onAck func(record.Batch)) error {
	for len(queues) > 0 {
		err := w.withLeaders(ctx, func() error {
			acknowledged, err := w.sendFirst(ctx, queues)
			for _, partition := range acknowledged {
				onAck(queues[partition][0])
				if queues[partition] = queues[partition][1:]; len(queues[partition]) == 0 {
					delete(queues, partition)
				}
			}
			if err != nil && len(acknowledged) > 0 && records.IsRetriable(err) { // Progress restarts the timeout.
				return nil
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// sendFirst sends the first batch of each queue once. Its error is one that retrying cannot fix, if there is such an error.
func (w *batchWriter) sendFirst(ctx context.Context, queues map[int32][]record.Batch) (acknowledged []int32, failure error) {
	var mu sync.Mutex
	var requests sync.WaitGroup
	for leader, batches := range w.pack(queues) {
		requests.Go(func() {
			results := w.produce(ctx, leader, batches)
			mu.Lock()
			defer mu.Unlock()
			for partition, err := range results {
				if err == nil {
					acknowledged = append(acknowledged, partition)
				} else if failure == nil || records.IsRetriable(failure) {
					failure = fmt.Errorf("%s: %w", client.PartitionName(w.topic.Topic, partition), err)
				}
			}
		})
	}
	requests.Wait()
	return acknowledged, failure
}

type partitionBatch = kmsg.ProduceRequestTopicPartition

// pack yields the leader and the contents of each request for the first batches of the queues.
func (w *batchWriter) pack(queues map[int32][]record.Batch) iter.Seq2[int32, []partitionBatch] {
	return func(yield func(int32, []partitionBatch) bool) {
		open, sizes := map[int32][]partitionBatch{}, map[int32]int{}
		for partition, queue := range queues {
			leader := w.topic.Partitions[partition].Leader
			if sizes[leader] > 0 && sizes[leader]+queue[0].Size() > maxRequestBytes {
				if !yield(leader, open[leader]) {
					return
				}
				open[leader], sizes[leader] = nil, 0
			}
			open[leader] = append(open[leader], partitionBatch{Partition: partition, Records: queue[0]})
			sizes[leader] += queue[0].Size()
		}
		maps.All(open)(yield)
	}
}

// produce sends one request, and returns the result of each partition.
func (w *batchWriter) produce(ctx context.Context, leader int32, batches []partitionBatch) map[int32]error {
	request := kmsg.NewPtrProduceRequest()
	request.Acks, request.TimeoutMillis = -1, int32(retryTimeout.Milliseconds())
	request.Topics = []kmsg.ProduceRequestTopic{{Topic: w.topic.Topic, TopicID: w.topic.ID, Partitions: batches}}
	response, err := kmsg.Response(nil), error(kerr.LeaderNotAvailable)
	if leader >= 0 {
		response, err = w.adm.Wire.Broker(int(leader)).Request(ctx, request)
	}
	results := make(map[int32]error)
	for _, b := range batches {
		results[b.Partition] = cmp.Or(err, client.ErrOmitted)
	}
	if err != nil {
		return results
	}
	for _, t := range response.(*kmsg.ProduceResponse).Topics {
		for _, p := range t.Partitions {
			if _, wasSent := results[p.Partition]; !wasSent {
				continue
			}
			if results[p.Partition] = explainProduceError(&p); results[p.Partition] == nil {
				w.ends[p.Partition] = max(w.ends[p.Partition], p.BaseOffset)
			}
		}
	}
	return results
}

func explainProduceError(p *kmsg.ProduceResponseTopicPartition) error {
	switch err := kerr.ErrorForCode(p.ErrorCode); {
	case err == nil, errors.Is(err, kerr.DuplicateSequenceNumber):
		return nil
	case errors.Is(err, kerr.OutOfOrderSequenceNumber):
		return fmt.Errorf("another process is running the same copy, or the partition has lost records: %w", err)
	case p.ErrorMessage != nil:
		return client.WithMessage(err, *p.ErrorMessage)
	default:
		return err
	}
}

// countWritten returns how many records of a write are in the target. It reads the partition from a valid offset at or before the write.
func (w *batchWriter) countWritten(ctx context.Context, plan *roundPlan, wanted write, offset int64) (count int32, _ error) {
	for end := w.ends[wanted.Partition]; offset < end && count < wanted.Count; {
		var fetched []byte
		err := w.withLeaders(ctx, func() error {
			position := client.FetchPosition{Topic: w.topic.Topic, TopicID: w.topic.ID, Partition: wanted.Partition, Offset: offset}
			options := client.FetchOptions{MaxWait: retryBackoff, MaxBytes: scanBytes, PartitionMaxBytes: scanBytes}
			results, err := client.Fetch(ctx, w.adm.Wire, w.topic.Partitions[wanted.Partition].Leader, options, position)
			if err == nil {
				err = results[0].Err
			}
			if err != nil {
				return err
			}
			if fetched = results[0].RecordBatches; len(fetched) == 0 { // A new leader does not serve the offset yet.
				return kerr.OffsetNotAvailable
			}
			return nil
		})
		if err != nil {
			return 0, fmt.Errorf("cannot find what the last run wrote to %s: %w", client.PartitionName(w.topic.Topic, wanted.Partition), err)
		}
		batch, rest, err := record.Next(fetched)
		if err != nil {
			return 0, fmt.Errorf("%s at offset %d: %w", client.PartitionName(w.topic.Topic, wanted.Partition), offset, err)
		}
		for ; err == nil; batch, rest, err = record.Next(rest) { // The last batch may be incomplete.
			offset = max(offset+1, int64(batch.NextOffset()))
			upToBatch := (batch.LastSequence() - wanted.Sequence + 1) & math.MaxInt32
			if int64(batch.ProducerID()) == plan.ProducerID && upToBatch <= wanted.Count {
				count = max(count, upToBatch)
			}
		}
	}
	return count, nil
}
