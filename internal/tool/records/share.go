package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	// shareFetchRecords is how many records one fetch asks for, as with the Java consumer's max.poll.records. The broker adds the
	// rest of the last batch, unless there is a count.
	shareFetchRecords = 500
	// shareRenewInterval is how often the locks of the records that wait for the sink are renewed. By default, a lock lasts at least
	// 15 seconds.
	shareRenewInterval = 4 * time.Second
	// shareStepBytes is how much of a fetch is written before it is flushed and accepted. An interrupt waits for one such step.
	shareStepBytes = 16 << 10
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
		fetches := wire.PollFetches(ctx)
		acquired := fetches.Records()
		stopRenewing := renewLocks(wire, acquired)
		err = cmp.Or(deliverAcquired(ctx, acquired, convert, sink), findPermanentError(fetches))
		stopRenewing()
		wire.MarkAcks(kgo.AckRelease, acquired...) // those that were not accepted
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

// renewLocks keeps the records locked until they are acknowledged or stop is called, however long the sink blocks.
func renewLocks(wire *kgo.Client, acquired []*kgo.Record) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var renewing sync.WaitGroup
	renewing.Go(func() {
		for len(acquired) > 0 && timing.Sleep(ctx, shareRenewInterval) {
			wire.MarkAcks(kgo.AckRenew, acquired...) // It leaves the accepted ones alone.
		}
	})
	return func() {
		cancel()
		renewing.Wait()
	}
}

// deliverAcquired writes records to sink until ctx is canceled, and accepts them once they are flushed.
func deliverAcquired(ctx context.Context, acquired []*kgo.Record, convert func(*kgo.Record, *Record) error, sink Sink) (err error) {
	for len(acquired) > 0 && err == nil {
		var written int
		written, err = writeStep(acquired, convert, sink)
		if err != nil && !errors.Is(err, ErrStop) {
			return err
		}
		if err := sink.Flush(); err != nil {
			return err
		}
		for _, r := range acquired[:written] {
			r.Ack(kgo.AckAccept)
		}
		acquired = acquired[written:]
		err = cmp.Or(err, ctx.Err())
	}
	return err
}

// writeStep writes about shareStepBytes of records to sink, and returns how many it has written.
func writeStep(acquired []*kgo.Record, convert func(*kgo.Record, *Record) error, sink Sink) (written int, err error) {
	const bytesPerRecord = 32 // apart from its key and its value
	var record Record
	for bytes := 0; written < len(acquired) && err == nil && bytes < shareStepBytes; written++ {
		r := acquired[written]
		if err := convert(r, &record); err != nil {
			return written, err
		}
		bytes += bytesPerRecord + len(r.Key) + len(r.Value)
		err = sink.Write(&record)
	}
	return written, err
}

func findPermanentError(fetches kgo.Fetches) error {
	for _, e := range fetches.Errors() {
		if !kerr.IsRetriable(e.Err) {
			return e.Err
		}
	}
	return nil
}
