package records

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// shareFetchRecords is the most records that one fetch acquires, as with the Java consumer's max.poll.records.
const shareFetchRecords = 500

// ShareOptions configures ConsumeShared.
type ShareOptions struct {
	Group  string
	Topics TopicSelector
	// Count, if not 0, is the most records that the sink wants. A record that is acquired but not written uses up a
	// delivery attempt, so no fetch acquires more.
	Count   int64
	MaxWait time.Duration // how long a broker waits for records
	Timeout time.Duration // per request
	// OnAckError is called when records that were written may be delivered again.
	OnAckError func(error)
}

// ConsumeShared joins a share group (KIP-932) and writes records to sink until it returns ErrStop or ctx is canceled.
// It fails with the error of connect or of sink, or with a Kafka error that is not retriable.
func ConsumeShared(ctx context.Context, connect Connect, o ShareOptions, sink Sink) error {
	topics, err := findTopicNames(ctx, connect, o)
	if err != nil {
		return err
	}
	limit := int64(shareFetchRecords)
	if o.Count > 0 {
		limit = min(limit, o.Count)
	}
	var ackErr atomic.Pointer[error]
	wire, err := connect(ctx, kgo.ShareGroup(o.Group), kgo.ConsumeTopics(topics...),
		kgo.FetchMaxWait(max(o.MaxWait, minFetchWait)), kgo.BrokerMaxReadBytes(maxResponseBytes),
		kgo.ShareMaxRecords(int32(limit)), kgo.ShareMaxRecordsStrict(),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			for _, r := range results {
				if r.Err != nil {
					ackErr.Store(&r.Err)
				}
			}
		}))
	if err != nil {
		return err
	}
	defer wire.Close()
	for err == nil && ctx.Err() == nil {
		err = deliverAcquired(wire.PollFetches(ctx), sink)
		wire.MarkAcks(kgo.AckRelease) // those that were not accepted
		flushCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), o.Timeout)
		if flushErr := wire.FlushAcks(flushCtx); flushErr != nil {
			ackErr.Store(&flushErr)
		}
		cancel()
		if failed := ackErr.Swap(nil); failed != nil {
			o.OnAckError(*failed)
		}
	}
	if errors.Is(err, ErrStop) || errors.Is(err, context.Canceled) {
		return nil
	}
	return err
}

func findTopicNames(ctx context.Context, connect Connect, o ShareOptions) (names []string, err error) {
	wire, err := connect(ctx)
	if err != nil {
		return nil, err
	}
	defer wire.Close()
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	topics, err := o.Topics.find(ctx, client.Wrap(wire), nil)
	for _, t := range topics {
		names = append(names, t.name)
	}
	return names, err
}

// deliverAcquired writes records to sink, and accepts them once they are flushed.
func deliverAcquired(fetches kgo.Fetches, sink Sink) (err error) {
	acquired := fetches.Records()
	var record Record
	written := 0
	for ; written < len(acquired) && err == nil; written++ {
		record.set(acquired[written])
		err = sink.Write(&record)
	}
	if err != nil && !errors.Is(err, ErrStop) {
		return err
	}
	if err := sink.Flush(); err != nil {
		return err
	}
	for _, r := range acquired[:written] {
		r.Ack(kgo.AckAccept)
	}
	for _, e := range fetches.Errors() {
		if err == nil && !kerr.IsRetriable(e.Err) {
			err = e.Err
		}
	}
	return err
}
