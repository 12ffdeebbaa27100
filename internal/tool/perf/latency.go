package perf

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/records"
)

// StampBytes is the size of the value prefix that holds the run ID and the record's due time.
const StampBytes = 16

// arrivalTimeout is how long to wait for acknowledged records to be consumed.
const arrivalTimeout = 5 * time.Second

// LatencyTest produces at a fixed rate, consumes the same records and measures their end-to-end latency.
type LatencyTest struct {
	producer *Producer
	source   *records.Consumer
	arrivals *arrivals
}

// NewLatencyTest returns a test that produces with wire, as NewProducer does. source must start at the end of the
// topic, and load.Size must be at least StampBytes.
func NewLatencyTest(wire *kgo.Client, source *records.Consumer, load Load) *LatencyTest {
	a := &arrivals{run: rand.Uint64(), epoch: time.Now(), changed: make(chan struct{}, 1)}
	values := newValuePool(load.Size)
	stamp := func(i int64, due time.Time) []byte { return a.stamp(values.at(i), due) }
	return &LatencyTest{producer: &Producer{load: load, wire: wire, value: stamp}, source: source, arrivals: a}
}

// Run produces the load and waits for it to arrive. It always returns a result, and also an error if consuming
// failed, or if a record was not acknowledged or did not arrive in time.
func (t *LatencyTest) Run(ctx context.Context) (*Result, error) {
	a, producer := t.arrivals, t.producer
	// Keep consuming the records already sent, even after an interrupt.
	readCtx, stopReading := context.WithCancel(context.WithoutCancel(ctx))
	defer stopReading()
	failed := make(chan error, 1)
	var reading sync.WaitGroup
	reading.Go(func() { failed <- t.source.Run(readCtx, a) })

	took := producer.produce(ctx)
	err := a.await(producer.acked, failed)
	stopReading()
	reading.Wait()
	result := newResult("latency", producer.load.Topic, a.count, a.count*int64(producer.load.Size), took)
	result.Failed = producer.failed
	result.Latency = newPercentiles(&a.latency)
	result.Late = newPercentiles(&producer.late)
	return result, cmp.Or(producer.describeFailure(), err)
}

// Progress returns the records consumed so far.
func (t *LatencyTest) Progress() Progress {
	a := t.arrivals
	a.mu.Lock()
	defer a.mu.Unlock()
	return Progress{
		Records: a.count, Bytes: a.count * int64(t.producer.load.Size),
		P50: a.latency.quantile(0.5), P99: a.latency.quantile(0.99),
	}
}

// arrivals is a records.Sink that records the end-to-end latency of a run's records as they are consumed.
type arrivals struct {
	run     uint64    // distinguishes this run's records from others in the topic
	epoch   time.Time // origin of the stamped times
	changed chan struct{}
	polled  time.Duration // when the records being written were polled, since epoch; 0 between polls

	mu      sync.Mutex
	latency histogram
	count   int64
}

// stamp returns a copy of value that starts with the run ID and the due time.
func (a *arrivals) stamp(value []byte, due time.Time) []byte {
	v := append([]byte(nil), value...)
	binary.BigEndian.PutUint64(v, a.run)
	binary.BigEndian.PutUint64(v[8:], uint64(due.Sub(a.epoch)))
	return v
}

// Write measures a record's latency if it belongs to this run. It never fails.
func (a *arrivals) Write(r *records.Record) error {
	if a.polled == 0 {
		a.polled = time.Since(a.epoch)
	}
	if len(r.Value) < StampBytes || binary.BigEndian.Uint64(r.Value) != a.run {
		return nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.latency.record(a.polled - time.Duration(binary.BigEndian.Uint64(r.Value[8:])))
	a.count++
	return nil
}

// Flush wakes await at the end of a poll. It never fails.
func (a *arrivals) Flush() error {
	a.polled = 0
	select {
	case a.changed <- struct{}{}:
	default:
	}
	return nil
}

// await waits until count records have arrived.
func (a *arrivals) await(count int64, failed <-chan error) error {
	timeout := time.NewTimer(arrivalTimeout)
	defer timeout.Stop()
	for {
		a.mu.Lock()
		have := a.count
		a.mu.Unlock()
		if have >= count {
			return nil
		}
		select {
		case <-a.changed:
		case err := <-failed:
			return err
		case <-timeout.C:
			return fmt.Errorf("%s acknowledged but not read back within %v",
				client.Plural(count-have, "record"), arrivalTimeout)
		}
	}
}
