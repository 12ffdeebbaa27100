package main

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// idempotentInFlight is the number of in-flight requests per broker of an idempotent kgo producer. It cannot be
// configured.
const idempotentInFlight = 5

// perfLoad holds the flags of the perf commands that produce.
type perfLoad struct {
	conn       connection
	format     outputFormat
	records    int64
	duration   time.Duration
	rate       int64
	size       int
	partition  int32
	codec      string
	acks       string
	idempotent bool
	batchBytes int32
	linger     time.Duration
	inFlight   int
	buffered   int
	force      force
}

func (l *perfLoad) addFlags(cmd *cobra.Command, linger time.Duration) {
	f := cmd.Flags()
	f.Int64VarP(&l.records, "records", "n", 0, "stop after this many records (0: after --duration)")
	f.DurationVarP(&l.duration, "duration", "d", 10*time.Second,
		"stop after this long, unless --records is given")
	f.Int64VarP(&l.rate, "rate", "r", l.rate,
		"records per second, on a fixed schedule (0: as fast as possible)")
	f.IntVarP(&l.size, "size", "s", 1024, "size of each record's value in bytes")
	f.Int32VarP(&l.partition, "partition", "p", -1, "produce to this partition only (-1: all)")
	f.StringVarP(&l.codec, "codec", "z", "none", "compression: `none`, gzip, snappy, lz4 or zstd")
	addFlagAliases(cmd, "codec", "compression", "compression-codec")
	f.StringVarP(&l.acks, "acks", "a", "all", "required acks: `all`, 1 or 0")
	f.BoolVar(&l.idempotent, "idempotent", true, "use an idempotent producer; requires --acks all")
	f.Int32Var(&l.batchBytes, "batch-bytes", 1<<20, "maximum batch size in bytes")
	f.DurationVar(&l.linger, "linger", linger, "how long to wait for a batch to fill")
	f.IntVar(&l.inFlight, "in-flight", idempotentInFlight,
		"maximum in-flight requests per broker; other values require --idempotent=false, or --acks 1 or 0")
	f.IntVar(&l.buffered, "buffered", 100_000,
		"maximum records buffered in the client before producing blocks")
	completeValues(cmd, "codec", "none", "gzip", "snappy", "lz4", "zstd")
	completeValues(cmd, "acks", "all", "1", "0")
	l.force.addFlag(cmd)
	l.conn.addFlags(cmd)
	l.format.addFlag(cmd)
}

// check validates the flags. minSize is the smallest allowed --size.
func (l *perfLoad) check(minSize int) error {
	switch {
	case l.size < minSize:
		return fmt.Errorf("--size: want at least %d", minSize)
	case l.records < 0 || l.rate < 0:
		return errors.New("--records and --rate can't be negative")
	case l.inFlight < 1:
		return errors.New("--in-flight: want at least 1")
	case l.records == 0 && l.duration <= 0:
		return errors.New("a positive --records or --duration is required")
	}
	return nil
}

// options returns the options of the producer client.
func (l *perfLoad) options(cmd *cobra.Command, topic string) ([]kgo.Opt, error) {
	if err := l.force.check("produce to", topic); err != nil {
		return nil, err
	}
	acks, err := parseAcks(l.acks)
	if err != nil {
		return nil, fmt.Errorf("--acks: %w", err)
	}
	codecs := map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(),
		"snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(),
		"zstd": kgo.ZstdCompression(),
	}
	codec, ok := codecs[l.codec]
	if !ok {
		return nil, fmt.Errorf("--codec %s: want none, gzip, snappy, lz4 or zstd", l.codec)
	}
	opts := []kgo.Opt{
		kgo.DefaultProduceTopic(topic), kgo.AllowAutoTopicCreation(),
		kgo.ProducerBatchCompression(codec),
		kgo.ProducerBatchMaxBytes(l.batchBytes), kgo.ProducerLinger(l.linger),
		kgo.MaxBufferedRecords(l.buffered),
		kgo.RecordDeliveryTimeout(30 * time.Second), kgo.RecordRetries(1 << 20),
	}
	if l.partition >= 0 {
		opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	switch {
	case acks != -1 && cmd.Flags().Changed("idempotent") && l.idempotent:
		return nil, errors.New("--idempotent requires --acks all")
	case acks == 0:
		opts = append(opts, kgo.RequiredAcks(kgo.NoAck()))
	case acks == 1:
		opts = append(opts, kgo.RequiredAcks(kgo.LeaderAck()))
	}
	if acks != -1 || !l.idempotent {
		opts = append(opts, kgo.DisableIdempotentWrite(),
			kgo.MaxProduceRequestsInflightPerBroker(l.inFlight))
	} else if l.inFlight != idempotentInFlight {
		return nil, fmt.Errorf("--in-flight %d requires --idempotent=false: the idempotent producer always allows %d",
			l.inFlight, idempotentInFlight)
	}
	return opts, nil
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

// loadRun produces records on schedule and collects the results.
type loadRun struct {
	load   *perfLoad
	client *kgo.Client
	value  func(i int64, due time.Time) []byte

	mu      sync.Mutex
	latency histogram // from a record's due time to its acknowledgement
	late    histogram
	acked   int64
	failed  int64
	failure error // first error
	last    time.Time
}

// run sends all records, waits for their acknowledgements and returns the elapsed time. If ctx is canceled, it stops
// sending, and fails the records that are not acknowledged within the request timeout.
func (r *loadRun) run(ctx context.Context) time.Duration {
	sleep, done := preciseSleeper()
	defer done()
	defer context.AfterFunc(ctx, func() { time.AfterFunc(r.load.conn.timeout, r.client.Close) })()
	p := pacer{start: time.Now(), rate: r.load.rate, sleep: sleep}
	for i := int64(0); r.load.records == 0 || i < r.load.records; i++ {
		due, err := p.wait(ctx, i)
		if err != nil || r.load.records == 0 && due.Sub(p.start) >= r.load.duration {
			break
		}
		r.mu.Lock()
		r.late.record(time.Since(due))
		failed := r.failure != nil
		r.mu.Unlock()
		if failed {
			break
		}
		rec := &kgo.Record{Value: r.value(i, due), Partition: r.load.partition}
		r.client.Produce(context.WithoutCancel(ctx), rec, func(_ *kgo.Record, err error) {
			r.done(due, err)
		})
	}
	_ = r.client.Flush(context.WithoutCancel(ctx))
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last.IsZero() {
		return time.Since(p.start)
	}
	return r.last.Sub(p.start)
}

func (r *loadRun) done(due time.Time, err error) {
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

func (r *loadRun) progress(started time.Time) func() string {
	return func() string {
		r.mu.Lock()
		defer r.mu.Unlock()
		bytes := r.acked * int64(r.load.size)
		return fmt.Sprintf("%s, %s (%s), p99 %.2f ms", client.Plural(r.acked, "record"),
			config.HumanBytes(bytes), formatRate(r.acked, bytes, time.Since(started)),
			float64(r.latency.quantile(0.99))/1e6)
	}
}
