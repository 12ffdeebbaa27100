package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"runtime/debug"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
)

// newEagerProducer returns an idempotent franz-go producer without linger.
func newEagerProducer(addr, topic string) (*kgo.Client, error) {
	return kgo.NewClient(append(idempotent.options(),
		kgo.SeedBrokers(addr), kgo.DefaultProduceTopic(topic), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0), kgo.ProducerBatchMaxBytes(128<<10),
		kgo.MaxBufferedRecords(1<<17),
	)...)
}

// recordSource creates the stamped 1 KiB records of one producer. It reuses them, so that the client's allocations do
// not show up as latency.
type recordSource struct {
	producer uint32
	body     []byte
	sent     [partitions]int64
	free     chan *kgo.Record
}

// newRecordSource returns a source that allocates only while more than inFlight records are unacknowledged.
func newRecordSource(producer, inFlight int) *recordSource {
	s := &recordSource{producer: uint32(producer), body: randomBody(1024, uint64(producer)), free: make(chan *kgo.Record, inFlight)}
	for range inFlight {
		s.free <- &kgo.Record{Value: slices.Clone(s.body)}
	}
	return s
}

func (s *recordSource) next(partition int) *kgo.Record {
	var r *kgo.Record
	select {
	case r = <-s.free:
	default:
		r = &kgo.Record{Value: slices.Clone(s.body)}
	}
	*r = kgo.Record{Partition: int32(partition), Value: r.Value}
	stamp(r.Value, s.producer, uint64(s.sent[partition]))
	s.sent[partition]++
	return r
}

// recycle takes back an acknowledged record. It may run concurrently with next.
func (s *recordSource) recycle(r *kgo.Record) {
	select {
	case s.free <- r:
	default:
	}
}

// verifySources reads the run's topic back and checks that it holds exactly the records of the sources.
func verifySources(ctx context.Context, e *env, sources ...*recordSource) error {
	sent := make([]int64, partitions)
	for _, s := range sources {
		for p, n := range s.sent {
			sent[p] += n
		}
	}
	_, err := readBack(ctx, e.broker.Addr, e.topic, partitions, sent)
	return err
}

// syncProducers measures n franz-go clients that each have one record in flight.
func syncProducers(n int) func(context.Context, *env) (values, error) {
	return func(ctx context.Context, e *env) (values, error) {
		if err := e.create(ctx, partitions, nil); err != nil {
			return nil, err
		}
		defer wire.DeleteTopic(context.WithoutCancel(ctx), e.broker.Addr, e.topic) //nolint:errcheck // the next run has its own topic
		clients, sources := make([]*kgo.Client, n), make([]*recordSource, n)
		for i := range n {
			cl, err := newEagerProducer(e.broker.Addr, e.topic)
			if err != nil {
				return nil, err
			}
			defer cl.Close()
			clients[i], sources[i] = cl, newRecordSource(i, 1)
		}
		hists, errs := make([]histogram, n), make([]error, n)
		produceUntil := func(end time.Time) error {
			clear(hists)
			var wg sync.WaitGroup
			for i, cl := range clients {
				wg.Go(func() {
					for more := true; more; more = errs[i] == nil && time.Now().Before(end) {
						began := time.Now()
						r := sources[i].next(i % partitions)
						errs[i] = cl.ProduceSync(ctx, r).FirstErr()
						sources[i].recycle(r)
						hists[i].add(int64(time.Since(began)))
					}
				})
			}
			wg.Wait()
			return errors.Join(errs...)
		}
		if err := produceUntil(time.Now()); err != nil { // connects and gets the producer IDs
			return nil, err
		}
		m, err := e.meter()
		if err != nil {
			return nil, err
		}
		if err := produceUntil(time.Now().Add(e.length())); err != nil {
			return nil, err
		}
		var h histogram
		for i := range hists {
			h.merge(&hists[i])
		}
		v, err := perSize(m, h.n*1024, h.n)
		if err != nil {
			return nil, err
		}
		h.fill(v, "")
		return v, verifySources(ctx, e, sources...)
	}
}

// fixedRates measures one franz-go producer at each of the rates, in records/s. With several rates, the values of each
// are named by atRate, and "broker CPU %" is their mean.
func fixedRates(rates ...int) func(context.Context, *env) (values, error) {
	return func(ctx context.Context, e *env) (values, error) {
		if err := e.create(ctx, partitions, nil); err != nil {
			return nil, err
		}
		defer wire.DeleteTopic(context.WithoutCancel(ctx), e.broker.Addr, e.topic) //nolint:errcheck // the next run has its own topic
		cl, err := newEagerProducer(e.broker.Addr, e.topic)
		if err != nil {
			return nil, err
		}
		defer cl.Close()
		source := newRecordSource(0, slices.Max(rates)/4)
		for p := range partitions { // connects and gets the producer ID
			if err := cl.ProduceSync(ctx, source.next(p)).FirstErr(); err != nil {
				return nil, err
			}
		}
		all := values{}
		for _, rate := range rates {
			v, err := produceAtRate(ctx, e, cl, source, rate)
			if err != nil {
				return nil, err
			}
			if len(rates) == 1 {
				maps.Copy(all, v)
				break
			}
			for _, name := range []string{"p50 ms", "p99 ms", "records/s", "broker CPU %", "client CPU %"} {
				all[atRate(name, rate)] = v[name]
			}
			all["broker CPU %"] += v["broker CPU %"] / float64(len(rates))
		}
		return all, verifySources(ctx, e, source)
	}
}

// offeredRates are the rates, in records/s, at which latency is measured against load.
var offeredRates = []int{5000, 20_000, 40_000, 80_000}

func atRate(value string, rate int) string { return fmt.Sprintf("%s at %d/s", value, rate) }

// produceAtRate sends records round-robin to the partitions, and measures the latency from each record's scheduled
// send time to its acknowledgement. It wakes up at most once per millisecond.
func produceAtRate(ctx context.Context, e *env, cl *kgo.Client, source *recordSource, rate int) (values, error) {
	// A collection in the client would delay more than 1% of the records.
	runtime.GC()
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	defer preciseSleep()()
	m, err := e.meter()
	if err != nil {
		return nil, err
	}
	var h histogram // h and failed are accessed only by promises, which run serially
	var failed error
	ticks, perTick := int(e.length().Milliseconds()), rate/1000
	start := time.Now()
	for tick := 0; tick < ticks && ctx.Err() == nil; tick++ {
		due := start.Add(time.Duration(tick) * time.Millisecond)
		if d := time.Until(due); d > 0 {
			sleepPrecisely(d)
		}
		acked := func(r *kgo.Record, err error) {
			if err != nil {
				failed = err
			}
			h.add(int64(time.Since(due)))
			source.recycle(r)
		}
		for i := range perTick {
			cl.Produce(ctx, source.next((tick*perTick+i)%partitions), acked)
		}
	}
	if err := cl.Flush(ctx); err != nil {
		return nil, err
	}
	v, err := perSize(m, h.n*1024, h.n)
	if err := errors.Join(err, failed); err != nil {
		return nil, err
	}
	h.fill(v, "")
	return v, nil
}

// recordAge exceeds the 10 s for which Jocko serves records without checking that they are still cached.
const recordAge = 12 * time.Second

// verifiedMB returns the bytes whose checksums Jocko's brokers have verified for reads.
func verifiedMB(ctx context.Context, e *env) (sum float64, _ error) {
	for i := 0; e.kind == brokers.Jocko && i < len(e.brokers); i++ {
		verified, err := scrapeSum(ctx, e.brokers[i], "jocko_log_verified_bytes_total")
		if err != nil {
			return 0, err
		}
		sum += verified / mb
	}
	return sum, nil
}

// readAged measures the first pass over records that have been at rest in the page cache. "disk read MB" shows whether
// they stayed there.
func readAged(ctx context.Context, e *env) (values, error) { return readAtRest(ctx, e, false) }

// readEvicted is like readAged for records that are only on the disk.
func readEvicted(ctx context.Context, e *env) (values, error) { return readAtRest(ctx, e, true) }

// evictTopic removes the synced segments of the run's topic from the page cache.
func evictTopic(e *env) (err error) {
	for _, b := range e.brokers {
		for _, name := range segmentFiles(b, e.topic) {
			err = errors.Join(err, evict(name))
		}
	}
	return err
}

func readAtRest(ctx context.Context, e *env, fromDisk bool) (values, error) {
	addr := e.broker.Addr
	if err := e.create(ctx, partitions, nil); err != nil {
		return nil, err
	}
	defer wire.DeleteTopic(context.WithoutCancel(ctx), addr, e.topic) //nolint:errcheck // the next run has its own topic
	b := bulk{addr: addr, topic: e.topic, valueSize: 1024, batchBytes: 128 << 10, ackMode: idempotent}
	sent, err := b.produce(ctx, e.size())
	if err != nil {
		return nil, err
	}
	leaders, err := wire.Leaders(ctx, addr, e.topic, partitions)
	if err != nil {
		return nil, err
	}
	if e.warming {
		for range warmUpPasses {
			if _, err := readPass(ctx, e, leaders, sent, fromDisk); err != nil {
				return nil, err
			}
		}
		return values{}, nil
	}
	aged := time.Now().Add(recordAge)
	syscall.Sync() // otherwise the measurement includes the writeback of these records
	sleepUntil(ctx, aged)
	return readPass(ctx, e, leaders, sent, fromDisk)
}

// warmUpPasses is how often a warm-up reads its records. One pass has too few requests for the JVM to compile their path.
const warmUpPasses = 20

// readPass measures one read of the run's topic, whose partitions hold the given numbers of records.
func readPass(ctx context.Context, e *env, leaders []string, sent []int64, fromDisk bool) (values, error) {
	if fromDisk {
		if err := evictTopic(e); err != nil {
			return nil, err
		}
	}
	verifiedBefore, err := verifiedMB(ctx, e)
	if err != nil {
		return nil, err
	}
	diskBefore := diskReadMB(e.brokers...)
	jvmBefore := readJVMTimes(e.brokers)
	m, err := e.meter()
	if err != nil {
		return nil, err
	}
	errs := make([]error, len(e.brokers))
	var wg sync.WaitGroup
	for i, b := range e.brokers {
		wg.Go(func() { errs[i] = readFromLeader(ctx, b.Addr, e.topic, leaders, sent) })
	}
	wg.Wait()
	v, err := perSize(m, sumOf(sent)*1024, sumOf(sent))
	if err := errors.Join(append(errs, err)...); err != nil {
		return nil, err
	}
	v["disk read MB"] = diskReadMB(e.brokers...) - diskBefore
	if e.kind == brokers.Kafka {
		v[jitPercent] = readJVMTimes(e.brokers).jitPercentSince(jvmBefore) // most of the run is preparation
		return v, nil
	}
	verified, err := verifiedMB(ctx, e)
	v["verified MB"] = verified - verifiedBefore
	return v, err
}

// readFromLeader reads the partitions that the broker at addr leads, up to ends.
func readFromLeader(ctx context.Context, addr, topic string, leaders []string, ends []int64) error {
	r, err := newReader(addr, topic, partitions)
	if err != nil {
		return err
	}
	defer r.close()
	r.skipped = map[int]bool{}
	for p, leader := range leaders {
		r.skipped[p] = leader != addr
	}
	return r.readToEnds(ctx, ends)
}

// loadedMemory measures the largest broker's resident memory after small and large requests, and its peak since the
// start. The throughputs show whether Kafka's heap was large enough.
func loadedMemory(ctx context.Context, e *env) (values, error) {
	own := *e
	own.topic += "-unbatched"
	small, err := replicatedUnbatched.run(ctx, &own)
	if err != nil {
		return nil, err
	}
	large, err := replicatedProduce.run(ctx, e)
	if err != nil {
		return nil, err
	}
	v := values{"MB/s": large["MB/s"], "CPU s/GB": large["CPU s/GB"], "unbatched records/s": small["records/s"]}
	for _, b := range e.brokers {
		u, err := b.Usage()
		if err != nil {
			return nil, err
		}
		v["RSS MiB"] = max(v["RSS MiB"], float64(u.RSS)/mib)
		v["peak RSS MiB"] = max(v["peak RSS MiB"], float64(u.Peak)/mib)
	}
	return v, nil
}
