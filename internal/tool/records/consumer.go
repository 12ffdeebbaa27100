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
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	// idleInterval is how long a consumer waits for records before it checks why there are none.
	idleInterval = 500 * time.Millisecond

	// kgo decodes a whole response at once, so responses are small. A larger batch is still returned whole.
	pollMaxBytes          = 4 << 20
	pollPartitionMaxBytes = 2 << 20
	maxResponseBytes      = 1 << 30
	minFetchWait          = 10 * time.Millisecond // the least that kgo accepts
)

// Connect opens a client with additional options, and returns once a broker has responded.
type Connect func(ctx context.Context, opts ...kgo.Opt) (*kgo.Client, error)

// Sink receives consumed records. A record is committed or accepted only after Write and a later Flush have succeeded.
type Sink interface {
	// Write consumes a record, which is valid only during the call. It returns ErrStop if that was the last one wanted.
	Write(*Record) error
	// Flush writes out any buffered records.
	Flush() error
}

// ConsumeOptions selects the records that a Consumer reads.
type ConsumeOptions struct {
	Topics     TopicSelector
	Partitions []int32 // nil selects all; otherwise there must be a single topic and no group
	// Group, if not nil, is the group to join. Start then applies only to partitions without a valid committed offset,
	// and must be a timestamp, which may be a special one.
	Group *client.GroupOptions
	Start Start
	End   End
	// unread, if not nil, replaces Start and End. It is what a RangeReader has left.
	unread    *unreadRanges
	Committed bool          // skip records of open and aborted transactions
	MaxWait   time.Duration // how long a broker waits for records
	Timeout   time.Duration // per request
	// OnNoResponse, if not nil, is called when no broker has responded for client.NoResponseDelay. It is not called
	// again until a broker has responded.
	OnNoResponse func()
	// OnWait, if not nil, is called when a member without an end starts to wait for a partition or for its coordinator. It
	// is not called concurrently.
	OnWait func(cause error)
}

// waitsIndefinitely reports whether the consumer outlasts every outage. Such a consumer is a service, like Kafka's: if it
// left its group, another member would get the offline partition and leave too.
func (o *ConsumeOptions) waitsIndefinitely() bool { return o.Group != nil && !o.End.isBounded() }

func (o *ConsumeOptions) notifyWait(cause error) {
	if o.OnWait != nil {
		o.OnWait(cause)
	}
}

// Consumer reads a range of each partition with kgo, either directly or as a member of a group.
type Consumer struct {
	opt ConsumeOptions
	// lookup lists offsets and probes partitions. It is separate from wire, whose options depend on its results.
	lookup    *kgo.Client
	wire      *kgo.Client
	budget    decodeBudget
	faults    faultFlag
	transfers transferMonitor

	// These fields change only in OpenConsumer.
	settleBy         time.Time // when the wait for open transactions ends; zero before it begins
	openTransactions []OpenTransaction

	// mu guards the following fields against the group's callbacks. Run releases it only to poll.
	mu         sync.Mutex
	positions  map[protocol.TopicPartition]*position // of the assigned partitions
	member     *member                               // nil without a group
	prober     prober
	timestamps *timestampReader
	record     Record // reused for each call of the sink
}

// OpenConsumer resolves the topics and positions and starts to fetch. The caller must close the consumer.
//
// It returns connect's error, or one that wraps the Kafka error of a lookup, such as kerr.UnknownTopicOrPartition, or
// kerr.OffsetOutOfRange for a start offset outside the log. All lookups precede joining a group, so that their failure
// does not cause a rebalance.
func OpenConsumer(ctx context.Context, connect Connect, o ConsumeOptions) (*Consumer, error) {
	lookup, err := connect(ctx, kgo.BrokerMaxReadBytes(maxResponseBytes))
	if err != nil {
		return nil, err
	}
	c := &Consumer{
		opt: o, lookup: lookup, positions: map[protocol.TopicPartition]*position{},
		budget: decodeBudget{inner: kgo.DefaultDecompressor()}, prober: newProber(lookup, o),
		timestamps: newTimestampReader(lookup, o.Timeout),
	}
	opts, err := c.resolve(ctx)
	if err == nil {
		c.wire, err = connect(ctx, append(opts, c.fetchOptions()...)...)
	}
	if err != nil {
		lookup.Close()
		return nil, err
	}
	return c, nil
}

// Close closes the consumer's connections.
func (c *Consumer) Close() {
	c.wire.CloseAllowingRebalance()
	c.lookup.Close()
}

// resolve looks up what to consume, and returns the options that make kgo do so.
func (c *Consumer) resolve(parent context.Context) ([]kgo.Opt, error) {
	ctx, cancel := c.withLookupTimeout(parent)
	defer cancel()
	topics, err := c.opt.Topics.find(ctx, client.Wrap(c.lookup), c.opt.Partitions)
	if err != nil {
		return nil, err
	}
	if c.opt.Group != nil {
		return c.prepareMember(parent, topics)
	}
	positions, offsets, err := c.resolveTopics(ctx, topics)
	for _, p := range positions {
		c.positions[p.id()] = p
	}
	return []kgo.Opt{kgo.ConsumePartitions(offsets)}, err
}

// resolveTopics returns the positions in the topics, and the same as kgo's offsets.
func (c *Consumer) resolveTopics(ctx context.Context, topics []readTopic) ([]*position, map[string]map[int32]kgo.Offset, error) {
	if c.opt.unread != nil { // A RangeReader has one topic.
		positions, offsets, err := c.opt.unread.resume(&topics[0].topicRef)
		return positions, map[string]map[int32]kgo.Offset{topics[0].name: offsets}, err
	}
	offsets := map[string]map[int32]kgo.Offset{}
	for _, t := range topics {
		offsets[t.name] = map[int32]kgo.Offset{}
	}
	positions, err := c.startPositions(ctx, topics)
	for _, p := range positions {
		offsets[p.topic.name][p.partition] = kgo.NewOffset().At(p.offset)
	}
	return positions, offsets, err
}

func (c *Consumer) withLookupTimeout(ctx context.Context) (context.Context, context.CancelFunc) {
	return client.Wrap(c.lookup).WithRequestTimeout(ctx, c.opt.Timeout)
}

func (c *Consumer) newLister(partitions []protocol.TopicPartition) offsetLister {
	return offsetLister{c.lookup, partitions, isolationLevel(c.opt.Committed)}
}

func (c *Consumer) fetchOptions() []kgo.Opt {
	isolation := kgo.ReadUncommitted()
	if c.opt.Committed {
		isolation = kgo.ReadCommitted()
	}
	return []kgo.Opt{
		kgo.FetchIsolationLevel(isolation),
		kgo.FetchMaxWait(max(c.opt.MaxWait, minFetchWait)),
		kgo.FetchMaxBytes(pollMaxBytes),
		kgo.FetchMaxPartitionBytes(pollPartitionMaxBytes),
		kgo.BrokerMaxReadBytes(maxResponseBytes),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()), // Report an offset out of range instead of skipping records.
		kgo.KeepControlRecords(),                    // A range may end with a transaction marker.
		kgo.KeepRetryableFetchErrors(),
		kgo.DisableFetchSessions(), // Closing a session would delay the exit.
		kgo.RetryBackoffFn(func(tries int) time.Duration { return time.Duration(min(tries, 5)) * retryBackoff }),
		kgo.WithDecompressor(&c.budget),
		kgo.WithHooks(&c.budget, &c.faults),
		c.transfers.dialLike(c.lookup),
	}
}

// Run writes records to sink until the end is reached, sink returns ErrStop or ctx is canceled, and then returns nil.
// A member commits and leaves its group before Run returns, even after an error.
//
// Run fails with sink's error, for a corrupt batch, with kerr.OffsetOutOfRange if its position was deleted or
// truncated, with any other Kafka error that is not retriable, and when a partition has failed for 30 seconds. A member
// without an end instead waits for the partition, unless its topic was deleted.
func (c *Consumer) Run(ctx context.Context, sink Sink) error {
	err := c.consume(ctx, sink)
	interrupted := errors.Is(err, context.Canceled) && ctx.Err() != nil
	if interrupted || errors.Is(err, ErrStop) {
		err = nil
	}
	if c.member != nil {
		return c.commitAndLeave(ctx, err)
	}
	return err
}

// consume polls until it fails or ctx is canceled. It returns ErrStop at the end.
func (c *Consumer) consume(ctx context.Context, sink Sink) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	idleSince := time.Now()
	lastCheck := time.Now()
	backOff := false
	for {
		if err := c.checkProgress(ctx); err != nil {
			return err
		}
		fetches := c.poll(ctx, backOff)
		backOff = fetches.Empty() && kerr.IsRetriable(fetches.Err())
		if err := c.deliver(fetches, sink); err != nil {
			return err
		}
		if err := cmp.Or(ctx.Err(), c.checkErrors(ctx, fetches)); err != nil {
			return err
		}
		isReceiving := c.transfers.check()
		if isReceiving || !fetches.Empty() {
			idleSince = time.Now()
		}
		if time.Since(lastCheck) >= idleInterval {
			if err := c.probeIfNeeded(ctx, time.Since(idleSince) >= idleInterval); err != nil {
				return err
			}
			lastCheck = time.Now()
		}
	}
}

// checkProgress returns ErrStop if there is nothing more to wait for.
func (c *Consumer) checkProgress(ctx context.Context) error {
	if c.member != nil {
		return c.checkGroupProgress(ctx)
	}
	if len(c.pendingPositions()) == 0 {
		return ErrStop
	}
	return nil
}

// pendingPositions returns the positions that have not reached their ends.
func (c *Consumer) pendingPositions() []*position {
	return pending(slices.Collect(maps.Values(c.positions)))
}

// poll waits for fetches for up to idleInterval, without holding mu. The group may rebalance only during this wait, so
// the fetches belong to partitions that are still assigned. backOff delays it, because kgo repeats a failed fetch as
// soon as its error is polled.
func (c *Consumer) poll(ctx context.Context, backOff bool) kgo.Fetches {
	ctx, cancel := context.WithTimeout(ctx, idleInterval)
	defer cancel()
	if c.member != nil {
		c.member.endPoll = cancel
	}
	c.mu.Unlock()
	defer c.mu.Lock()
	c.wire.AllowRebalance()
	if backOff {
		timing.Sleep(ctx, retryBackoff)
	}
	fetches := c.wire.PollFetches(ctx)
	c.budget.release(fetches)
	return fetches
}

// deliver writes and flushes the fetched records. Positions advance only if that succeeds, because a failed flush
// loses records of any partition.
func (c *Consumer) deliver(fetches kgo.Fetches, sink Sink) (err error) {
	written := map[*position]int64{}
	fetches.EachPartition(func(fetched kgo.FetchTopicPartition) {
		p := c.positions[protocol.TopicPartition{Topic: fetched.Topic, Partition: fetched.Partition}]
		if err == nil && p != nil && len(fetched.Records) > 0 {
			written[p], err = c.writeRecords(p, fetched.Records, sink)
		}
	})
	if flushErr := sink.Flush(); flushErr != nil {
		return flushErr
	}
	if err != nil && !errors.Is(err, ErrStop) {
		return err
	}
	for p, next := range written {
		p.offset = max(p.offset, next)
		if p.done() {
			c.wire.PauseFetchPartitions(map[string][]int32{p.topic.name: {p.partition}})
		}
	}
	return err
}

// writeRecords writes a partition's records up to its end, and returns the offset to continue from.
func (c *Consumer) writeRecords(p *position, fetched []*kgo.Record, sink Sink) (next int64, err error) {
	for _, r := range fetched {
		if p.end >= 0 && r.Offset >= p.end {
			return p.end, nil
		}
		next = r.Offset + 1
		if r.Attrs.IsControl() {
			continue
		}
		if err := c.timestamps.convert(p.topic, r, &c.record); err != nil {
			return r.Offset, fmt.Errorf("%s: %w", p, err)
		}
		if err := sink.Write(&c.record); err != nil {
			return next, fmt.Errorf("%s: %w", p, err)
		}
	}
	return next, nil
}

// checkErrors returns the first error of fetches that retrying cannot fix, and raises the fault flag for the others.
func (c *Consumer) checkErrors(ctx context.Context, fetches kgo.Fetches) error {
	for _, e := range fetches.Errors() {
		p := c.positions[protocol.TopicPartition{Topic: e.Topic, Partition: e.Partition}]
		var session *kgo.ErrGroupSession
		var loss *kgo.ErrDataLoss
		switch {
		case errors.As(e.Err, &session):
			if err := c.member.checkSessionError(session, &c.opt); err != nil {
				return err
			}
		case errors.Is(e.Err, context.DeadlineExceeded), errors.Is(e.Err, context.Canceled):
			// The poll ended without records.
		case errors.Is(e.Err, errOverBudget):
			// kgo fetches the batch again.
		case p != nil && p.done():
			// The error concerns records after the end.
		case kerr.IsRetriable(e.Err):
			c.faults.raised.Store(true)
		case p == nil && e.Topic == "":
			return e.Err
		case p == nil:
			return fmt.Errorf("topic %s: %w", e.Topic, e.Err)
		case errors.As(e.Err, &loss) && loss.ResetTo >= p.offset:
			// No record that was written is affected. kgo also reports this after it has skipped aborted records of a
			// later leader epoch, and it continues at ResetTo.
		case errors.As(e.Err, &loss):
			return fmt.Errorf("%s was truncated to offset %d after it was read up to %d: %w",
				p, loss.ResetTo, loss.ConsumedTo, kerr.OffsetOutOfRange)
		case p.isUnresolved():
			return fmt.Errorf("%s: %w", p, e.Err)
		default:
			// A probe of the same offset fails with more detail.
			return cmp.Or(c.prober.probe(ctx, []*position{p}), fmt.Errorf("%s: %w", p, e.Err))
		}
	}
	return nil
}

// probeIfNeeded probes the partitions if the silence of one may mean something other than that no records were
// produced. After a fault it does so even while other partitions deliver records, which would hide an offline one.
func (c *Consumer) probeIfNeeded(ctx context.Context, idle bool) error {
	faulted := c.faults.raised.Swap(false) || !c.prober.failingSince.IsZero()
	mayHaveEnded := idle && c.opt.End.isBounded()
	if !faulted && !mayHaveEnded {
		return nil
	}
	return c.prober.probe(ctx, slices.DeleteFunc(c.pendingPositions(), (*position).isUnresolved))
}

const (
	// maxDecodedBytes is roughly how much memory the records that wait for a poll may take before decompression stops.
	maxDecodedBytes = 64 << 20
	// decodedRecordBytes is the size of a kgo.Record and of a pointer to it.
	decodedRecordBytes = 160
)

var errOverBudget = errors.New("too many decoded records are waiting")

// decodeBudget bounds the memory of decompressed records, because a response may expand by any factor. When a batch
// fails to decompress, kgo returns the records before it and fetches that batch again.
type decodeBudget struct {
	inner kgo.Decompressor
	used  atomic.Int64 // bytes that were decoded and not yet polled, at least
}

// Decompress implements kgo.Decompressor. It returns errOverBudget once maxDecodedBytes are used.
func (b *decodeBudget) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if b.used.Load() >= maxDecodedBytes {
		return nil, errOverBudget
	}
	return b.inner.Decompress(src, codec)
}

// OnFetchBatchRead implements kgo.HookFetchBatchRead.
func (b *decodeBudget) OnFetchBatchRead(_ kgo.BrokerMetadata, _ string, _ int32, m kgo.FetchBatchMetrics) {
	b.used.Add(int64(m.UncompressedBytes) + int64(m.NumRecords)*decodedRecordBytes)
}

// release returns the bytes of polled records to the budget. What a poll never returns, such as aborted records,
// stays counted until the budget is exhausted, which resets it.
func (b *decodeBudget) release(polled kgo.Fetches) {
	var bytes int64
	polled.EachRecord(func(r *kgo.Record) { bytes += int64(len(r.Key) + len(r.Value) + decodedRecordBytes) })
	exhausted := slices.ContainsFunc(polled.Errors(), func(e kgo.FetchError) bool {
		return errors.Is(e.Err, errOverBudget)
	})
	if b.used.Add(-bytes) < 0 || exhausted {
		b.used.Store(0)
	}
}
