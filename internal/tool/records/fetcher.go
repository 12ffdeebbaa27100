package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	fetchMaxBytes     = 16 << 20
	fetchRetryTimeout = 30 * time.Second // how long fetches may fail without progress
	retryBackoff      = 100 * time.Millisecond
	fetchQueueBatches = 4 // capacity of fetcher.out
)

// batches holds the complete batches of one partition from one fetch response, in order. The first may start before
// from, and the last may extend past end.
type batches struct {
	topic     string
	partition int32
	end       int64 // exclusive; -1 if unbounded
	from      int64
	next      int64 // offset after the last batch
	records   []byte
	stable    bool // they were fetched with read_committed, so aborted is complete
	aborted   []kmsg.FetchResponseTopicPartitionAbortedTransaction
}

// fetcher reads raw batches from the leaders of partitions. Unlike kgo's consumer, it lets the caller bound the bytes
// that are fetched and decoded, as pages and probes require.
type fetcher struct {
	wire              *kgo.Client
	isolation         int8
	maxWait           time.Duration
	timeout           time.Duration // for metadata requests
	maxBytes          int32         // of a response; 0 selects fetchMaxBytes
	partitionMaxBytes int32

	// out is the output of fetchFrom. A position advances only when its batches are sent to out, so fetching resumes
	// correctly after a connection failure.
	out chan batches
	// onPartitionError, if not nil, receives the errors of single partitions, which then do not fail the fetch.
	onPartitionError func(*position, error)

	onNoResponse func()
	unresponsive bool // onNoResponse was called and no broker has responded since
}

func newFetcher(wire *kgo.Client, committed bool, timeout time.Duration) *fetcher {
	return &fetcher{wire: wire, isolation: isolationLevel(committed), timeout: timeout}
}

func isolationLevel(committed bool) int8 {
	if committed {
		return client.ReadCommitted
	}
	return 0
}

// peek fetches once at each position, without waiting for records and without advancing. The result omits the
// positions that have no batches.
func (f *fetcher) peek(ctx context.Context, positions []*position) (map[*position]batches, error) {
	byLeader, err := f.groupByLeader(ctx, positions)
	if err != nil {
		return nil, err
	}
	found := map[*position]batches{}
	for leader, positions := range byLeader {
		err := f.fetchOnce(ctx, leader, positions, func(p *position, in batches) error {
			found[p] = in
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return found, nil
}

func pending(positions []*position) []*position {
	var list []*position
	for _, p := range positions {
		if !p.done() {
			list = append(list, p)
		}
	}
	return list
}

// groupByLeader looks up the leader of each position. It fails if one has none.
func (f *fetcher) groupByLeader(ctx context.Context, positions []*position) (map[int32][]*position, error) {
	leaders, err := f.findLeaders(ctx, positions)
	if err != nil {
		return nil, err
	}
	byLeader := map[int32][]*position{}
	for _, p := range positions {
		leader, ok := leaders[p.id()]
		if !ok || leader < 0 {
			return nil, fmt.Errorf("%s: %w", p, kerr.LeaderNotAvailable)
		}
		byLeader[leader] = append(byLeader[leader], p)
	}
	return byLeader, nil
}

// findLeaders returns the leader of each partition of the topics in todo.
func (f *fetcher) findLeaders(ctx context.Context, todo []*position) (map[protocol.TopicPartition]int32, error) {
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	var names []string
	for _, p := range todo {
		if !slices.Contains(names, p.topic.name) {
			names = append(names, p.topic.name)
		}
	}
	waiting := client.Options{Timeout: f.timeout, OnNoResponse: f.notifyNoResponse}
	stopWatch := waiting.WatchNoResponse()
	topics, err := requestTopics(ctx, f.wire, names, false)
	stopWatch()
	if err != nil {
		return nil, err
	}
	f.unresponsive = false
	leaders := map[protocol.TopicPartition]int32{}
	for i, t := range topics {
		for _, p := range t.Partitions {
			leaders[protocol.TopicPartition{Topic: names[i], Partition: p.Partition}] = p.Leader
		}
	}
	return leaders, nil
}

func (f *fetcher) notifyNoResponse() {
	if f.onNoResponse != nil && !f.unresponsive {
		f.unresponsive = true
		f.onNoResponse()
	}
}

// fetchFrom fetches from one broker until all of its positions reach their ends.
func (f *fetcher) fetchFrom(ctx context.Context, leader int32, positions []*position) error {
	send := func(p *position, in batches) error {
		select {
		case f.out <- in:
			p.offset = in.next
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	for {
		positions = pending(positions)
		if len(positions) == 0 {
			return nil
		}
		if err := f.fetchOnce(ctx, leader, positions, send); err != nil {
			return err
		}
		// Rotate the partitions, because the response size limit favors the first.
		positions = append(positions[1:], positions[0])
	}
}

// fetchOnce sends one request, and calls deliver for each position that has batches.
func (f *fetcher) fetchOnce(ctx context.Context, leader int32, positions []*position,
	deliver func(*position, batches) error,
) error {
	wanted := make([]client.FetchPosition, len(positions))
	for i, p := range positions {
		wanted[i] = client.FetchPosition{Topic: p.topic.name, TopicID: p.topic.id, Partition: p.partition, Offset: p.offset}
	}
	results, err := client.Fetch(ctx, f.wire, leader, client.FetchOptions{
		IsolationLevel: f.isolation, MaxWait: f.maxWait, MaxBytes: cmp.Or(f.maxBytes, fetchMaxBytes), PartitionMaxBytes: f.partitionMaxBytes,
	}, wanted...)
	if err != nil {
		return err
	}
	for i, p := range positions {
		if err := f.handlePartition(p, results[i], deliver); err != nil {
			return err
		}
	}
	return nil
}

// handlePartition delivers a partition's complete batches, if there are any.
func (f *fetcher) handlePartition(p *position, part client.FetchResult, deliver func(*position, batches) error) error {
	codeErr := part.Err
	if errors.Is(codeErr, client.ErrOmitted) { // the next request includes the partition again
		return nil
	}
	complete, next, framingErr := completeBatches(part.RecordBatches, p.offset)
	switch err := cmp.Or(codeErr, framingErr); {
	case err != nil && f.onPartitionError != nil:
		f.onPartitionError(p, err)
		return nil
	case errors.Is(codeErr, kerr.OffsetOutOfRange) && part.LogStartOffset < 0:
		return fmt.Errorf("%s has no offset %d; its records may have been deleted: %w", p, p.offset, codeErr)
	case errors.Is(codeErr, kerr.OffsetOutOfRange):
		return fmt.Errorf("%s has no offset %d (its log starts at %d, its high watermark is %d): %w",
			p, p.offset, part.LogStartOffset, part.HighWatermark, codeErr)
	case codeErr != nil:
		return fmt.Errorf("%s: %w", p, codeErr)
	case framingErr != nil:
		return fmt.Errorf("%s at offset %d: %w", p, p.offset, framingErr)
	case len(complete) == 0:
		return nil
	}
	return deliver(p, batches{
		topic: p.topic.name, partition: p.partition, end: p.end, from: p.offset, next: next, records: complete,
		stable: f.isolation == client.ReadCommitted, aborted: part.AbortedTransactions,
	})
}

// completeBatches returns the complete batches in b and the offset after them. A broker may truncate the last batch.
func completeBatches(b []byte, offset int64) (complete []byte, next int64, err error) {
	rest := b
	for len(rest) > 0 {
		batch, after, err := record.Next(rest)
		if isIncomplete(err) && len(rest) < len(b) {
			break
		}
		if err != nil {
			return nil, 0, err
		}
		offset = max(offset, int64(batch.NextOffset()))
		rest = after
	}
	return b[:len(b)-len(rest)], offset, nil
}

func isIncomplete(err error) bool {
	var e *record.Error
	return errors.As(err, &e) && e.Kind == record.Incomplete
}
