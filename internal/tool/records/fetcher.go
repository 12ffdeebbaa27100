package records

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	fetchMaxBytes          = 16 << 20
	fetchPartitionMaxBytes = 4 << 20
	fetchRetryTimeout      = 30 * time.Second // how long fetches may fail without progress
	fetchBackoff           = 100 * time.Millisecond
	fetchQueueBatches      = 4 // capacity of Fetcher.Out
)

// Batches holds the complete batches of one partition from one fetch response, in order. The first may start before
// from, and the last may extend past End.
type Batches struct {
	topic     string
	partition int32
	End       int64 // exclusive; -1 if unbounded
	from      int64
	Next      int64 // offset after the last batch
	records   []byte
	aborted   []kmsg.FetchResponseTopicPartitionAbortedTransaction
}

// Fetcher reads partitions from their leaders. A position advances only when its batches are sent to Out, so
// fetching resumes correctly after a leader change or a connection failure.
type Fetcher struct {
	client    *kgo.Client
	isolation int8
	maxWait   time.Duration
	timeout   time.Duration
	positions []*Position
	Out       chan Batches

	partitionMaxBytes int32

	onNoResponse func()
	unresponsive bool // onNoResponse was called and no broker has responded since
}

// FetchOptions configures a Fetcher.
type FetchOptions struct {
	Committed bool          // skip records of open and aborted transactions
	MaxWait   time.Duration // how long a broker waits for records
	Timeout   time.Duration // for metadata requests
	// OnNoResponse, if not nil, is called when no broker has responded for NoResponseDelay. It is not called again
	// until a broker has responded.
	OnNoResponse func()
}

// NewFetcher resolves start and end to offsets and returns a Fetcher for that range.
func NewFetcher(ctx context.Context, wire *kgo.Client, topics []ReadTopic, start Start, end End,
	o FetchOptions,
) (*Fetcher, error) {
	f := newFetcher(wire, o)
	for _, t := range topics {
		l := offsetLister{wire, t.Name, t.Partitions, f.isolation}
		positions, err := startPositions(ctx, &t.TopicRef, l, start, end)
		if err != nil {
			return nil, err
		}
		f.positions = append(f.positions, positions...)
	}
	return f, nil
}

func newFetcher(wire *kgo.Client, o FetchOptions) *Fetcher {
	return &Fetcher{
		client: wire, isolation: o.isolation(), maxWait: o.MaxWait, timeout: o.Timeout,
		Out: make(chan Batches, fetchQueueBatches), onNoResponse: o.OnNoResponse, partitionMaxBytes: fetchPartitionMaxBytes,
	}
}

func (o *FetchOptions) isolation() int8 {
	if o.Committed {
		return client.ReadCommitted
	}
	return 0
}

// Run fetches until every position has reached its end, then closes Out.
func (f *Fetcher) Run(ctx context.Context) error {
	defer close(f.Out)
	lastProgress := time.Now()
	for {
		todo := pending(f.positions)
		if len(todo) == 0 {
			return nil
		}
		before := sumOffsets(f.positions)
		began := time.Now()
		err := f.fetchRound(ctx, todo)
		switch {
		case err == nil:
			continue
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case !retriable(err) && !errors.Is(err, context.Canceled):
			// Canceling a request closes its connection and fails the other requests on it. This fetcher's context
			// is still live, so context.Canceled came from another request and is retriable.
			return err
		}
		// A long round counts as progress even if no new records arrived.
		if sumOffsets(f.positions) > before || time.Since(began) > fetchRetryTimeout {
			lastProgress = time.Now()
		}
		if time.Since(lastProgress) > fetchRetryTimeout {
			return fmt.Errorf("gave up after %v: %w", fetchRetryTimeout, err)
		}
		select {
		case <-time.After(fetchBackoff):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func pending(positions []*Position) []*Position {
	var list []*Position
	for _, p := range positions {
		if !p.done() {
			list = append(list, p)
		}
	}
	return list
}

func sumOffsets(positions []*Position) (sum int64) {
	for _, p := range positions {
		sum += p.offset
	}
	return sum
}

// fetchRound looks up the leaders and fetches from them until all positions are done or an error occurs.
func (f *Fetcher) fetchRound(ctx context.Context, todo []*Position) error {
	leaders, err := f.leaders(ctx, todo)
	if err != nil {
		return err
	}
	byLeader := map[int32][]*Position{}
	for _, p := range todo {
		leader, ok := leaders[protocol.TopicPartition{Topic: p.topic.Name, Partition: p.partition}]
		if !ok || leader < 0 {
			return fmt.Errorf("%s: %w", p, kerr.LeaderNotAvailable)
		}
		byLeader[leader] = append(byLeader[leader], p)
	}
	g, ctx := errgroup.WithContext(ctx)
	for leader, positions := range byLeader {
		g.Go(func() error { return f.fetchFrom(ctx, f.client.Broker(int(leader)), positions) })
	}
	return g.Wait()
}

// leaders returns the leader of each partition of the topics in todo.
func (f *Fetcher) leaders(ctx context.Context, todo []*Position) (map[protocol.TopicPartition]int32, error) {
	ctx, cancel := context.WithTimeout(ctx, f.timeout)
	defer cancel()
	var names []string
	for _, p := range todo {
		if !slices.Contains(names, p.topic.Name) {
			names = append(names, p.topic.Name)
		}
	}
	waiting := client.Options{Timeout: f.timeout, OnNoResponse: f.notifyNoResponse}
	stopWatch := waiting.WatchNoResponse()
	topics, err := requestTopics(ctx, f.client, names, false)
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

func (f *Fetcher) notifyNoResponse() {
	if f.onNoResponse != nil && !f.unresponsive {
		f.unresponsive = true
		f.onNoResponse()
	}
}

// fetchFrom fetches from one broker until all of its positions reach their ends.
func (f *Fetcher) fetchFrom(ctx context.Context, broker *kgo.Broker, positions []*Position) error {
	for {
		positions = pending(positions)
		if len(positions) == 0 {
			return nil
		}
		resp, err := f.request(positions).RequestWith(ctx, broker)
		if err != nil {
			return err
		}
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return err
		}
		if err := f.handleResponse(ctx, positions, resp); err != nil {
			return err
		}
		// Rotate the partitions, because the response size limit favors the first.
		positions = append(positions[1:], positions[0])
	}
}

func (f *Fetcher) request(positions []*Position) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	at := make(map[*TopicRef]int, 1)
	for _, p := range positions {
		i, ok := at[p.topic]
		if !ok {
			t := kmsg.NewFetchRequestTopic()
			t.Topic, t.TopicID = p.topic.Name, p.topic.id
			i = len(req.Topics)
			at[p.topic], req.Topics = i, append(req.Topics, t)
		}
		t := &req.Topics[i]
		rp := kmsg.NewFetchRequestTopicPartition()
		rp.Partition, rp.FetchOffset, rp.PartitionMaxBytes = p.partition, p.offset, f.partitionMaxBytes
		t.Partitions = append(t.Partitions, rp)
	}
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = int32(f.maxWait.Milliseconds()), 1,
		fetchMaxBytes
	req.IsolationLevel = f.isolation
	return req
}

// handleResponse delivers each partition of a fetch response. Topics are matched by ID, or by name before Fetch v13.
func (f *Fetcher) handleResponse(ctx context.Context, positions []*Position,
	resp *kmsg.FetchResponse,
) error {
	type key struct {
		id        [16]byte
		name      string
		partition int32
	}
	waiting := make(map[key]*Position, len(positions))
	byName := resp.Version < 13
	for _, p := range positions {
		k := key{id: p.topic.id, partition: p.partition}
		if byName {
			k.id, k.name = [16]byte{}, p.topic.Name
		}
		waiting[k] = p
	}
	for i := range resp.Topics {
		t := &resp.Topics[i]
		k := key{id: t.TopicID}
		if byName {
			k.name = t.Topic
		}
		for j := range t.Partitions {
			k.partition = t.Partitions[j].Partition
			if p := waiting[k]; p != nil {
				if err := f.handlePartition(ctx, p, &t.Partitions[j]); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// handlePartition sends a partition's batches to Out and advances its position past them.
func (f *Fetcher) handlePartition(ctx context.Context, p *Position,
	part *kmsg.FetchResponseTopicPartition,
) error {
	if err := kerr.ErrorForCode(part.ErrorCode); err != nil {
		if errors.Is(err, kerr.OffsetOutOfRange) {
			return fmt.Errorf(
				"%s has no offset %d (its log starts at %d, its high watermark is %d): %w", p,
				p.offset, part.LogStartOffset, part.HighWatermark, err)
		}
		return fmt.Errorf("%s: %w", p, err)
	}
	complete, next, err := completeBatches(part.RecordBatches, p.offset)
	if err != nil {
		return fmt.Errorf("%s at offset %d: %w", p, p.offset, err)
	}
	if len(complete) == 0 {
		return nil
	}
	select {
	case f.Out <- Batches{
		p.topic.Name, p.partition, p.end, p.offset, next, complete, part.AbortedTransactions,
	}:
		p.offset = next
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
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
