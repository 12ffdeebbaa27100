package records

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

const (
	// targetBatchBytes is the size of a full batch, if the topic allows it.
	targetBatchBytes = 1 << 20
	// A round is flushed when it has this many bytes or records. It holds several batches, so that requests overlap.
	roundMaxBytes   = 8 << 20
	roundMaxRecords = 1 << 16

	// kgo counts a batch's length prefix, of 1 to 4 bytes, toward its size limit, and rejects a limit below 512.
	minLengthPrefix = 1
	maxLengthPrefix = 4
	minBatchLimit   = 512
	maxKgoBytes     = 1 << 30 // the largest limit of a batch or a request that kgo accepts

	// maxDeltaBytes bounds how much larger a record is later in a batch than at its start: its timestamp delta, offset
	// delta and length are varints.
	maxDeltaBytes = 9 + 2 + 1
	// batchOverhead bounds a batch's header together with its partition's fields in a Produce request.
	batchOverhead = record.HeaderSize + 4 + maxLengthPrefix + 1
	// requestOverhead bounds what a Produce request adds to one batch, including the names of the client and the topic.
	requestOverhead = 1 << 10

	minProduceTimeout = 100 * time.Millisecond // the least that kgo accepts

	// maxTimestamp is in the year 2262. kgo converts timestamps to nanoseconds, so later ones would overflow.
	maxTimestamp = math.MaxInt64 / int64(time.Millisecond)
)

// producer sends records with kgo in rounds: it buffers records, then flushes them and waits for the result. After a
// failure, kgo would go on with the partition's later records and leave a gap; between rounds, there are none. It is
// not safe for concurrent use.
type producer struct {
	connect Connect
	plan    *Plan
	target  target
	wire    *kgo.Client
	// oversize sends the records that do not fit wire's batch limit, one per round. It is opened on first use.
	oversize *kgo.Client
	retries  retryMonitor
	onResult func(*kgo.Record, error) // the promise of every record

	fullBatch  int // bytes
	byKey      func(key []byte) int32
	roundRobin roundRobinPartitioner
	batchBytes []int // estimated size of each partition's last batch

	// pending holds the partitions that have buffered records, and pendingBytes bounds the size of their batches. pending
	// is nil if kgo limits batches and requests. Otherwise wire admits the largest record, and reserve limits them.
	pending      map[int32]bool
	pendingBytes int

	round      []kgo.Record // never reallocated, because kgo writes to the records
	roundBytes int
	roundInput []byte // the input that the round's records alias
	count      int64  // records passed to kgo so far
	confirmed  int64  // the value of count when all of them were last known to be written

	mu      sync.Mutex
	failure error // of the first record that failed
	gaveUp  error // replaces the error of the records that are abandoned after the deadline
}

// openProducer connects a producer that calls onAck, on another goroutine, for each acknowledged record.
func openProducer(ctx context.Context, connect Connect, plan *Plan, t target,
	onAck func(*kgo.Record),
) (p *producer, err error) {
	p = &producer{
		connect: connect, plan: plan, target: t, fullBatch: min(targetBatchBytes, t.maxBytes),
		byKey:      t.partitioner.NewFunc(t.partitions),
		roundRobin: newRoundRobinPartitioner(rand.IntN(t.partitions)), batchBytes: make([]int, t.partitions),
		round: make([]kgo.Record, 0, roundMaxRecords), roundInput: []byte{},
	}
	p.onResult = func(r *kgo.Record, err error) {
		if err != nil {
			p.recordFailure(r.Partition, err)
			return
		}
		p.retries.reset()
		onAck(r)
	}
	batchLimit := p.fullBatch + minLengthPrefix
	// Without acknowledgements, nothing would order the records of two clients.
	if plan.Acks == 0 || p.fullBatch < minBatchLimit {
		p.pending = make(map[int32]bool)
		batchLimit = t.maxBytes + maxLengthPrefix
	}
	p.wire, err = p.openClient(ctx, batchLimit)
	return p, err
}

// openClient returns a client with the given batch limit, once it has a producer ID.
func (p *producer) openClient(ctx context.Context, batchLimit int) (*kgo.Client, error) {
	opts := []kgo.Opt{
		kgo.DefaultProduceTopic(p.plan.Topic),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ManualFlushing(),
		kgo.MaxBufferedRecords(roundMaxRecords),
		kgo.ProducerBatchMaxBytes(int32(min(max(batchLimit, minBatchLimit), maxKgoBytes))),
		// A request holds about one full batch, because socket.request.max.bytes may be far below a round.
		kgo.BrokerMaxWriteBytes(int32(min(batchLimit+requestOverhead, maxKgoBytes))),
		kgo.ProducerBatchCompression(p.plan.Codec),
		kgo.ProduceRequestTimeout(max(p.plan.Timeout, minProduceTimeout)),
		kgo.StopProducerOnDataLossDetected(),
		kgo.RetryBackoffFn(func(int) time.Duration { return retryBackoff }),
		kgo.UnknownTopicRetries(-1), // flush limits all retries by time.
		kgo.WithLogger(&p.retries),
	}
	switch p.plan.Acks {
	case 0:
		opts = append(opts, kgo.RequiredAcks(kgo.NoAck()))
	case 1:
		opts = append(opts, kgo.RequiredAcks(kgo.LeaderAck()))
	}
	if !p.plan.Idempotent {
		opts = append(opts, kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(p.plan.InFlight))
	}
	wire, err := p.connect(ctx, opts...)
	if err != nil {
		return nil, err
	}
	if err := awaitProducerID(ctx, wire, p.plan.Timeout); err != nil {
		wire.Close()
		return nil, fmt.Errorf("init producer ID (not needed with --idempotent=false): %w", err)
	}
	return wire, nil
}

// awaitProducerID returns at once for a client that is not idempotent.
func awaitProducerID(ctx context.Context, wire *kgo.Client, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for {
		_, _, err := wire.ProducerID(ctx)
		if err == nil || ctx.Err() != nil || !IsRetriable(err) {
			return err
		}
		timing.Sleep(ctx, retryBackoff)
	}
}

func (p *producer) close() {
	p.wire.Close()
	if p.oversize != nil {
		p.oversize.Close()
	}
}

// retain returns a copy of input that stays valid until the end of the round.
func (p *producer) retain(input []byte) []byte {
	from := len(p.roundInput)
	p.roundInput = append(p.roundInput, input...)
	return p.roundInput[from:]
}

// add adds a record to the round, and flushes the round if it is full. A negative partition is chosen by key, or
// round-robin. The record's data must stay valid until the end of the round.
func (p *producer) add(ctx context.Context, r *kgo.Record) error {
	size := encodedSize(r)
	if r.Partition < 0 {
		r.Partition = int32(p.choosePartition(r, size))
	}
	switch {
	case p.pending != nil:
		if err := p.reserve(r.Partition, size+maxDeltaBytes); err != nil {
			return err
		}
	case record.HeaderSize+size+maxLengthPrefix > p.fullBatch:
		return p.sendAlone(ctx, *r)
	}
	p.round = append(p.round, *r)
	p.roundBytes += size
	p.count++
	p.wire.Produce(ctx, &p.round[len(p.round)-1], p.onResult)
	if len(p.round) == roundMaxRecords || max(p.roundBytes, len(p.roundInput)) >= roundMaxBytes {
		return p.flush()
	}
	return nil
}

// reserve adds size bytes to a partition's pending batch. If the batches of all partitions, which share a request, would
// then exceed one full batch, it first sends the buffered records.
func (p *producer) reserve(partition int32, size int) error {
	if p.pendingBytes > 0 && p.pendingBytes+batchOverhead+size > p.fullBatch {
		// The round continues, because the new record may alias its input.
		if err := p.awaitResults(p.wire); err != nil {
			return err
		}
	}
	if !p.pending[partition] {
		p.pending[partition] = true
		p.pendingBytes += batchOverhead
	}
	p.pendingBytes += size
	return nil
}

// encodedSize returns the size of r as the first record of a batch.
func encodedSize(r *kgo.Record) int {
	// A length of -1, for null, takes one byte like a length of 0.
	withLength := func(n int) int { return record.VarintSize(int64(n)) + n }
	const fixedFields = 3 // attributes, timestamp delta and offset delta
	body := fixedFields + withLength(len(r.Key)) + withLength(len(r.Value)) + record.VarintSize(int64(len(r.Headers)))
	for _, h := range r.Headers {
		body += withLength(len(h.Key)) + withLength(len(h.Value))
	}
	return withLength(body)
}

func (p *producer) choosePartition(r *kgo.Record, size int) int {
	if r.Key != nil {
		return int(p.byKey(r.Key))
	}
	current := p.roundRobin.current
	if p.batchBytes[current] > 0 && p.batchBytes[current]+size > p.fullBatch {
		p.batchBytes[current] = 0
		p.roundRobin.advance(p.target.partitions)
	}
	next := p.roundRobin.next(p.target.partitions)
	for slices.Contains(p.target.offline, int32(next)) {
		p.roundRobin.advance(p.target.partitions)
		next = p.roundRobin.next(p.target.partitions)
	}
	p.batchBytes[next] += size
	return next
}

// sendAlone sends a record in a batch of its own, after the records before it. The client's limit admits the largest
// valid record, and so would let a batch of several exceed the topic's limit.
func (p *producer) sendAlone(ctx context.Context, r kgo.Record) (err error) {
	if err := p.flush(); err != nil {
		return err
	}
	if p.oversize == nil {
		if p.oversize, err = p.openClient(ctx, p.target.maxBytes+maxLengthPrefix); err != nil {
			return err
		}
	}
	p.count++
	p.oversize.Produce(ctx, &r, p.onResult)
	return p.awaitResults(p.oversize)
}

// flushPartial ends a round that is not full, because the input has paused or ended.
func (p *producer) flushPartial() error {
	p.roundRobin.onFlush(p.target.partitions)
	clear(p.batchBytes)
	return p.flush()
}

// flush sends the round and waits for its result. After an error, it only returns that error again.
func (p *producer) flush() error {
	err := p.awaitResults(p.wire)
	p.round = p.round[:0]
	p.roundBytes = 0
	p.roundInput = p.roundInput[:0]
	return err
}

// awaitResults flushes a client and returns the first failure. It closes the client to abandon the remaining records
// after a failure or at the deadline. kgo's own delivery timeout is of no use here: it counts from a record's
// timestamp, and does not apply to an idempotent batch that may have been written.
func (p *producer) awaitResults(wire *kgo.Client) error {
	clear(p.pending)
	p.pendingBytes = 0
	p.retries.reset()
	for {
		ctx, cancel := context.WithTimeout(context.Background(), retryBackoff)
		flushErr := wire.Flush(ctx)
		cancel()
		if flushErr == nil {
			err := p.firstFailure()
			if err == nil {
				p.confirmed = p.count
			}
			return err
		}
		if cause := p.retries.causeAfter(p.plan.Deadline); cause != nil {
			p.mu.Lock()
			p.gaveUp = fmt.Errorf("gave up after %v: %w", p.plan.Deadline, cause)
			p.mu.Unlock()
			wire.Close()
		} else if p.firstFailure() != nil {
			wire.Close()
		}
	}
}

func (p *producer) recordFailure(partition int32, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.failure != nil {
		return
	}
	var code *kerr.Error
	switch {
	case p.gaveUp != nil:
		err = p.gaveUp
	case errors.As(err, &code):
		err = code // without kgo's annotations
	}
	p.failure = fmt.Errorf("%s: %w", client.PartitionName(p.plan.Topic, partition), err)
}

func (p *producer) firstFailure() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.failure
}

// retryMonitor tracks why and since when kgo has been retrying. It is a kgo.Logger, because kgo reports the errors that
// it retries nowhere else, and the user needs them: the ISR may be too small, or a disk full.
type retryMonitor struct {
	failing atomic.Bool // false after an acknowledgement; atomic because reset runs for every record

	mu    sync.Mutex
	since time.Time
	cause error
}

// retriedBatch matches a retried batch in kgo's summary of a Produce response, and captures the name of the error.
var retriedBatch = regexp.MustCompile(`\{retrying@[-\d,]+\(([A-Z_]+)`)

// Level implements kgo.Logger.
func (m *retryMonitor) Level() kgo.LogLevel { return kgo.LogLevelDebug }

// Log implements kgo.Logger.
func (m *retryMonitor) Log(_ kgo.LogLevel, message string, fields ...any) {
	for _, field := range fields {
		switch field := field.(type) {
		case error:
			m.observe(field)
		case string:
			if message != "produced" {
				continue
			}
			if match := retriedBatch.FindStringSubmatch(field); match != nil {
				m.observe(findErrorCode(match[1]))
			}
		}
	}
}

// findErrorCode returns the Kafka error with the given name.
func findErrorCode(name string) error {
	for code := range int16(math.MaxUint8) {
		if e := kerr.TypedErrorForCode(code); e != nil && e.Message == name {
			return e
		}
	}
	return errors.New(name)
}

func (m *retryMonitor) observe(err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.failing.Swap(true) {
		m.since = time.Now()
	}
	m.cause = err
}

func (m *retryMonitor) reset() {
	if m.failing.Load() {
		m.failing.Store(false)
	}
}

// causeAfter returns the latest error if the first one since the last reset is older than d, and otherwise nil.
func (m *retryMonitor) causeAfter(d time.Duration) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.failing.Load() || time.Since(m.since) <= d {
		return nil
	}
	return m.cause
}
