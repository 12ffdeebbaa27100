package perf

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// Load describes the records to produce.
type Load struct {
	Topic     string
	Partition int32         // -1: all
	Records   int64         // 0: as many as are due within Duration
	Duration  time.Duration // ignored unless Records is 0
	Rate      int64         // records per second; 0: as fast as possible
	Size      int           // bytes per value
	Timeout   time.Duration // how long to wait for acknowledgements after an interrupt
}

// valuePool provides random, incompressible record values as slices of one buffer, to avoid an allocation per
// record.
type valuePool struct {
	pool []byte
	size int
}

// distinctValues is the number of different values in a valuePool.
const distinctValues = 4096

func newValuePool(size int) *valuePool {
	pool := make([]byte, size+8*distinctValues)
	random := rand.NewPCG(1, 2)
	for i := 0; i+8 <= len(pool); i += 8 {
		binary.LittleEndian.PutUint64(pool[i:], random.Uint64())
	}
	return &valuePool{pool, size}
}

func (v *valuePool) at(i int64) []byte {
	from := int(i%distinctValues) * 8
	return v.pool[from : from+v.size : from+v.size]
}

// Producer produces records on schedule and measures their acknowledgement.
type Producer struct {
	load  Load
	wire  *kgo.Client
	value func(i int64, due time.Time) []byte

	mu      sync.Mutex
	latency histogram // from a record's due time to its acknowledgement
	late    histogram
	acked   int64
	failed  int64
	failure error // first error
	last    time.Time
}

// NewProducer returns a producer of random values. The options of wire must name load.Topic as the default topic, and
// select the manual partitioner if load.Partition is set.
func NewProducer(wire *kgo.Client, load Load) *Producer {
	values := newValuePool(load.Size)
	return &Producer{load: load, wire: wire, value: func(i int64, _ time.Time) []byte { return values.at(i) }}
}

// Run produces the load. It always returns a result, and also an error if any record was not acknowledged.
func (r *Producer) Run(ctx context.Context) (*Result, error) {
	took := r.produce(ctx)
	result := newResult("produce", r.load.Topic, r.acked, r.acked*int64(r.load.Size), took)
	result.Failed = r.failed
	result.Latency = newPercentiles(&r.latency)
	if r.load.Rate > 0 {
		result.Late = newPercentiles(&r.late)
	}
	return result, r.describeFailure()
}

// describeFailure returns an error if any record was not acknowledged.
func (r *Producer) describeFailure() error {
	if r.failure == nil {
		return nil
	}
	return fmt.Errorf("%s not acknowledged: %w", client.Plural(r.failed, "record"), r.failure)
}

// produce sends all records, waits for their acknowledgements and returns the elapsed time. If ctx is canceled, it stops
// sending, and fails the records that are not acknowledged within the request timeout.
func (r *Producer) produce(ctx context.Context) time.Duration {
	sleep, done := preciseSleeper()
	defer done()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(r.load.Timeout, r.wire.Close) })()
	p := pacer{start: time.Now(), rate: r.load.Rate, sleep: sleep}
	for i := int64(0); r.load.Records == 0 || i < r.load.Records; i++ {
		due, err := p.wait(ctx, i)
		if err != nil || r.load.Records == 0 && due.Sub(p.start) >= r.load.Duration {
			break
		}
		r.mu.Lock()
		r.late.record(time.Since(due))
		failed := r.failure != nil
		r.mu.Unlock()
		if failed {
			break
		}
		rec := &kgo.Record{Value: r.value(i, due), Partition: r.load.Partition}
		r.wire.Produce(context.WithoutCancel(ctx), rec, func(_ *kgo.Record, err error) {
			r.countResult(due, err)
		})
	}
	_ = r.wire.Flush(context.WithoutCancel(ctx))
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last.IsZero() {
		return time.Since(p.start)
	}
	return r.last.Sub(p.start)
}

func (r *Producer) countResult(due time.Time, err error) {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if err != nil {
		r.failed++
		if r.failure == nil {
			r.failure = err
		}
		return
	}
	r.acked++
	r.last = now
	r.latency.record(now.Sub(due))
}

// Progress returns the records acknowledged so far.
func (r *Producer) Progress() Progress {
	r.mu.Lock()
	defer r.mu.Unlock()
	return Progress{
		Records: r.acked, Bytes: r.acked * int64(r.load.Size),
		P50: r.latency.quantile(0.5), P99: r.latency.quantile(0.99),
	}
}
