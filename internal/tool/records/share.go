package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	// shareFetchRecords is how many records one fetch asks for, as with the Java consumer's max.poll.records. The broker adds the
	// rest of the last batch, unless there is a count.
	shareFetchRecords = 500
	// shareSettleInterval is how often a slow sink's records are accepted, and the locks of the remaining ones renewed. By default, a
	// lock lasts at least 15 seconds.
	shareSettleInterval = 2 * time.Second
)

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
	// OnTransaction, if not nil, is called before the first record that belongs to a transaction is written.
	OnTransaction func()
}

// ConsumeShared joins a share group (KIP-932) and writes records to sink until it returns ErrStop or ctx is canceled.
// It fails with the error of connect or of sink, or with a Kafka error that is not retriable.
func ConsumeShared(ctx context.Context, connect Connect, o ShareOptions, sink Sink) error {
	topics, err := prepareSharing(ctx, connect, o)
	if err != nil {
		return err
	}
	var ackErr atomic.Pointer[error]
	opts := []kgo.Opt{
		kgo.ShareGroup(o.Group), kgo.ConsumeTopics(slices.Sorted(maps.Keys(topics))...),
		kgo.FetchMaxWait(max(o.MaxWait, minFetchWait)), kgo.BrokerMaxReadBytes(maxResponseBytes),
		kgo.ShareMaxRecords(shareFetchRecords),
		kgo.MaxConcurrentFetches(0), // Records that were fetched ahead would be locked while the sink is busy.
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			for _, r := range results {
				if r.Err != nil {
					ackErr.Store(&r.Err)
				}
			}
		}),
	}
	if o.Count > 0 { // The strict mode downloads a large batch again for each fetch.
		opts = append(opts, kgo.ShareMaxRecords(int32(min(o.Count, shareFetchRecords))), kgo.ShareMaxRecordsStrict())
	}
	wire, err := connect(ctx, opts...)
	if err != nil {
		return err
	}
	defer wire.Close()
	timestamps := newTimestampReader(wire, o.Timeout)
	convert := func(from *kgo.Record, to *Record) error {
		if o.OnTransaction != nil && from.Attrs.IsTransactional() {
			o.OnTransaction()
			o.OnTransaction = nil
		}
		return timestamps.convert(topics[from.Topic], from, to)
	}
	for err == nil && ctx.Err() == nil {
		err = deliverAcquired(ctx, wire.PollFetches(ctx), convert, sink)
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

// prepareSharing returns the selected topics by name. It fails if the group's ID belongs to another kind of group, because
// franz-go would retry joining that group forever.
func prepareSharing(ctx context.Context, connect Connect, o ShareOptions) (map[string]*topicRef, error) {
	wire, err := connect(ctx)
	if err != nil {
		return nil, err
	}
	defer wire.Close()
	ctx, cancel := context.WithTimeout(ctx, o.Timeout)
	defer cancel()
	topics, err := o.Topics.find(ctx, client.Wrap(wire), nil)
	if err != nil {
		return nil, err
	}
	// If the lookup fails, joining the group reports the cause.
	if found, _, _ := client.LookupGroups(ctx, client.Wrap(wire), []string{o.Group}); len(found) > 0 && found[0].Type != client.GroupShare {
		return nil, fmt.Errorf("group %s is a %s group, not a share group: choose another name, or delete that group", o.Group, found[0].Type)
	}
	return indexTopics(topics), nil
}

// deliverAcquired writes records to sink until ctx is canceled, and accepts them once they are flushed.
func deliverAcquired(ctx context.Context, fetches kgo.Fetches, convert func(*kgo.Record, *Record) error, sink Sink) (err error) {
	for remaining := fetches.Records(); len(remaining) > 0 && err == nil; {
		var written int
		written, err = writeAcquired(remaining, convert, sink)
		if err != nil && !errors.Is(err, ErrStop) {
			return err
		}
		if err := sink.Flush(); err != nil {
			return err
		}
		for _, r := range remaining[:written] {
			r.Ack(kgo.AckAccept)
		}
		remaining = remaining[written:]
		err = cmp.Or(err, ctx.Err())
		for i := 0; err == nil && i < len(remaining); i++ {
			remaining[i].Ack(kgo.AckRenew)
		}
	}
	for _, e := range fetches.Errors() {
		if err == nil && !kerr.IsRetriable(e.Err) {
			err = e.Err
		}
	}
	return err
}

// writeAcquired writes records to sink for at most shareSettleInterval, and returns how many it has written.
func writeAcquired(acquired []*kgo.Record, convert func(*kgo.Record, *Record) error, sink Sink) (written int, err error) {
	var record Record
	began := time.Now()
	for ; written < len(acquired) && err == nil && time.Since(began) < shareSettleInterval; written++ {
		if err := convert(acquired[written], &record); err != nil {
			return written, err
		}
		err = sink.Write(&record)
	}
	return written, err
}
