package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/interop/wire"
)

const partitions = 6

// chunk is the number of records in each entry of a producer's free list.
const chunk = 256

// bulk is a closed-loop kgo producer that always has records queued.
type bulk struct {
	addr, topic string
	parts       int // 0 means partitions
	valueSize   int
	batchBytes  int32
	rate        float64 // bytes per second; 0 is unlimited
	ackMode     ackMode
	lz4         bool // compressed JSON events instead of random bytes
	security    []kgo.Opt
}

// ackMode is a producer's delivery guarantee.
type ackMode int

const (
	acksLeader ackMode = iota // acks=1
	acksAll                   // acks=all
	idempotent                // acks=all with idempotence, the clients' default
)

// options returns the kgo options for the mode, with five requests in flight.
func (s ackMode) options() []kgo.Opt {
	switch s {
	case acksAll:
		return []kgo.Opt{
			kgo.RequiredAcks(kgo.AllISRAcks()), kgo.DisableIdempotentWrite(),
			kgo.MaxProduceRequestsInflightPerBroker(5),
		}
	case idempotent:
		return []kgo.Opt{kgo.RequiredAcks(kgo.AllISRAcks())}
	default:
		return []kgo.Opt{
			kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite(),
			kgo.MaxProduceRequestsInflightPerBroker(5),
		}
	}
}

// produce sends n bytes, stopping early if ctx ends, and returns the number of acknowledged records per partition.
// It fails if any record fails.
func (b bulk) produce(ctx context.Context, n int64) ([]int64, error) {
	codec := kgo.NoCompression()
	bodies := [][]byte{randomBody(b.valueSize, 1)}
	if b.lz4 {
		codec = kgo.Lz4Compression()
		bodies = eventBodies(4096, b.valueSize) // enough that a batch rarely has the same one twice
	}
	cl, err := kgo.NewClient(append(slices.Concat(b.ackMode.options(), b.security),
		kgo.SeedBrokers(b.addr), kgo.DefaultProduceTopic(b.topic),
		kgo.ProducerBatchCompression(codec), kgo.ProducerBatchMaxBytes(b.batchBytes),
		kgo.ProducerLinger(5*time.Millisecond), kgo.MaxBufferedRecords(1<<20),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RecordRetries(3),
	)...)
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	perBatch := max(1, int(b.batchBytes)/(b.valueSize+16))
	p := &bulkRun{cl: cl, free: make(chan []*kgo.Record, 1<<14), sent: make([]int64, cmp.Or(b.parts, partitions))}
	p.fill(bodies)
	return p.sent, p.run(ctx, b, n/int64(b.valueSize), perBatch)
}

// bulkRun is the state of one produce call. Records circulate between the free list and the client.
type bulkRun struct {
	cl   *kgo.Client
	free chan []*kgo.Record
	// done holds acknowledged records until they fill a chunk. Only promises access it, and they run serially.
	done   []*kgo.Record
	sent   []int64 // per partition
	failed atomic.Pointer[error]
}

// fill allocates about 48 MiB of records, and at least 4 chunks unless the values are large.
func (r *bulkRun) fill(bodies [][]byte) {
	valueSize := len(bodies[0])
	chunks := max(4, 48*mib/(valueSize+200)/chunk)
	if valueSize > 64<<10 {
		chunks = 1
	}
	for c := range chunks {
		list := make([]*kgo.Record, chunk)
		for i := range list {
			list[i] = &kgo.Record{Value: slices.Clone(bodies[(c*chunk+i)%len(bodies)])}
		}
		r.free <- list
	}
}

func (r *bulkRun) acked(rec *kgo.Record, err error) {
	if err != nil {
		r.failed.CompareAndSwap(nil, &err)
	}
	if r.done = append(r.done, rec); len(r.done) == chunk {
		r.free <- r.done
		r.done = make([]*kgo.Record, 0, chunk)
	}
}

func (r *bulkRun) run(ctx context.Context, b bulk, records int64, perBatch int) error {
	began := time.Now()
	for i := int64(0); i < records && ctx.Err() == nil && r.failed.Load() == nil; {
		var list []*kgo.Record
		select {
		case list = <-r.free:
		case <-ctx.Done():
			continue
		}
		for _, rec := range list {
			p := i / int64(perBatch) % int64(len(r.sent))
			*rec = kgo.Record{Partition: int32(p), Value: rec.Value}
			stamp(rec.Value, 0, uint64(r.sent[p]))
			r.sent[p]++
			r.cl.Produce(context.Background(), rec, r.acked)
			i++
		}
		if b.rate > 0 {
			due := began.Add(time.Duration(float64(i*int64(b.valueSize)) / b.rate * 1e9))
			sleepUntil(ctx, due)
		}
	}
	flush, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Minute)
	defer cancel()
	if err := r.cl.Flush(flush); err != nil {
		return err
	}
	if err := r.failed.Load(); err != nil {
		return *err
	}
	return nil
}

func sleepUntil(ctx context.Context, t time.Time) {
	d := time.Until(t)
	if d <= 0 {
		return
	}
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}

// readBack reads the whole topic with kgo and verifies every record. sent is the expected record count per
// partition, or nil to trust the broker's end offsets.
func readBack(ctx context.Context, addr, topic string, n int32, sent []int64) (*checker, error) {
	ends, err := wire.EndOffsets(ctx, addr, topic, n)
	if err != nil {
		return nil, err
	}
	from := map[int32]kgo.Offset{}
	remaining := n
	for p, end := range ends {
		if sent != nil && end != sent[p] {
			return nil, fmt.Errorf("partition %d ends at %d, want %d", p, end, sent[p])
		}
		if end == 0 {
			remaining--
			continue
		}
		from[int32(p)] = kgo.NewOffset().At(0)
	}
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: from}),
		kgo.FetchMaxBytes(16*mib), kgo.FetchMaxPartitionBytes(4*mib))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	c := newChecker()
	ctx, cancel := context.WithTimeout(ctx, 5*time.Minute)
	defer cancel()
	next := make([]int64, n)
	for remaining > 0 {
		fetches := cl.PollFetches(ctx)
		if errs := fetches.Errors(); len(errs) > 0 {
			return nil, fmt.Errorf("read back %s/%d: %w", errs[0].Topic, errs[0].Partition,
				errs[0].Err)
		}
		var bad error
		fetches.EachRecord(func(r *kgo.Record) {
			if bad != nil {
				return
			}
			if r.Offset != next[r.Partition] {
				bad = fmt.Errorf("partition %d: offset %d, want %d", r.Partition, r.Offset,
					next[r.Partition])
				return
			}
			bad = c.check(r.Partition, r.Offset, r.Value)
			if next[r.Partition]++; next[r.Partition] == ends[r.Partition] {
				remaining--
			}
		})
		if bad != nil {
			return nil, fmt.Errorf("VOID: %w", bad)
		}
	}
	return c, nil
}

func produceRun(valueSize int, batchBytes int32, acks ackMode) func(context.Context, *env) (values, error) {
	return bulk{valueSize: valueSize, batchBytes: batchBytes, ackMode: acks}.run
}

// run measures producing a fixed number of bytes to a new topic, and verifies them by reading them back.
func (b bulk) run(ctx context.Context, e *env) (values, error) {
	b.addr = cmp.Or(b.addr, e.broker.Addr)
	b.topic = e.topic
	if err := e.create(ctx, partitions, map[string]string{"max.message.bytes": "4194304"}); err != nil {
		return nil, err
	}
	defer wire.DeleteTopic(context.WithoutCancel(ctx), e.broker.Addr, e.topic) //nolint:errcheck // the next run has its own topic
	m, err := e.meter()
	if err != nil {
		return nil, err
	}
	sent, err := b.produce(ctx, e.size())
	if err != nil {
		return nil, err
	}
	records := sumOf(sent)
	bytes := records * int64(b.valueSize)
	v, err := perSize(m, bytes, records)
	if err != nil {
		return v, err
	}
	v["client CPU s/GB"] = (selfCPU() - m.client).Seconds() / (float64(bytes) / gb)
	if b.lz4 {
		v["compression ratio"] = float64(bytes) / float64(logBytes(e.broker, e.topic))
	}
	// Not sampled during the run, because walking a JVM's page tables takes CPU time from it.
	usage, err := e.broker.Usage()
	if err != nil {
		return nil, err
	}
	v["PSS MiB"] = float64(usage.PSS) / mib
	_, err = readBack(ctx, e.broker.Addr, e.topic, partitions, sent)
	return v, err
}

func sumOf(counts []int64) (sum int64) {
	for _, n := range counts {
		sum += n
	}
	return sum
}
