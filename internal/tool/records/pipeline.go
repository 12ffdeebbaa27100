package records

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/csvjson"
)

// Plan configures how input is split into records and how they are sent.
type Plan struct {
	Topic     string
	Parser    LineParser
	Delimiter []byte
	Raw       int  // if not 0, split the input every Raw bytes instead
	Whole     bool // treat each input as one record instead
	CSV       csvjson.Options
	Skip      int64 // the number of records at the start that an earlier run has sent
	// Partitioner places the records that have a key. If it is empty, a compacted topic keeps the one that has placed its keys, and any
	// other topic gets Murmur2.
	Partitioner Partitioner
	// AllowsExpired permits copied records that the topic's retention would delete at once.
	AllowsExpired bool

	Acks       int16 // -1 (all), 0 or 1
	Idempotent bool  // requires Acks -1
	Codec      kgo.CompressionCodec
	BatchBytes int           // maximum batch size; 0 uses the topic's limit
	InFlight   int           // maximum in-flight requests per broker, unless Idempotent, which always allows 5
	Linger     time.Duration // how long records wait for more input
	Deadline   time.Duration // how long to retry without progress
	Timeout    time.Duration // per request

	// OnTopicCreated, if not nil, is called if the cluster has auto-created the topic.
	OnTopicCreated func(TopicShape)
	// OnNote and OnWarning, if not nil, receive what was assumed about the input or the topic, and what may be a mistake.
	OnNote, OnWarning func(text string)
}

// ParseCodec returns the codec for a name, and fails if that is not none, gzip, snappy, lz4 or zstd. Level 0 selects
// the codec's default.
func ParseCodec(name string, level int) (kgo.CompressionCodec, error) {
	codec, ok := map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(),
		"lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}[name]
	if !ok {
		return codec, fmt.Errorf("unknown codec %q: want none, gzip, snappy, lz4 or zstd", name)
	}
	if level != 0 {
		codec = codec.WithLevel(level)
	}
	return codec, nil
}

// maxRoundAge bounds how long records wait while input keeps arriving, unless the linger is longer.
const maxRoundAge = 100 * time.Millisecond

// Pipeline splits inputs into records and produces them. Its counters may be read while it runs.
type Pipeline struct {
	Plan  *Plan
	Sent  atomic.Int64 // records acknowledged (written, with acks 0)
	Bytes atomic.Int64 // key and value bytes of those records
	// Written has the first and the last offset that those records have in each partition. It is complete when Run has returned, and
	// is empty with acks 0.
	Written map[int32]*OffsetRange

	producer *producer
}

// OpenPipeline looks up the plan's topic, which may auto-create it, and connects a producer. The caller must close the
// pipeline. It returns connect's error, or fails if the topic or the plan's partition does not exist, if that partition has
// no leader within the timeout, or if an idempotent producer gets no producer ID.
func OpenPipeline(ctx context.Context, connect Connect, plan *Plan) (*Pipeline, error) {
	t, err := findTarget(ctx, connect, plan)
	if err != nil {
		return nil, err
	}
	p := &Pipeline{Plan: plan, Written: map[int32]*OffsetRange{}}
	p.producer, err = openProducer(ctx, connect, plan, t, func(r *kgo.Record) {
		p.Sent.Add(1)
		p.Bytes.Add(int64(len(r.Key) + len(r.Value)))
		p.noteOffset(r)
	})
	if err != nil {
		return nil, err
	}
	return p, nil
}

// noteOffset is not called concurrently, because kgo calls one promise at a time.
func (p *Pipeline) noteOffset(r *kgo.Record) {
	if written := p.Written[r.Partition]; written != nil {
		written.To = r.Offset + 1
	} else if p.Plan.Acks != 0 {
		p.Written[r.Partition] = &OffsetRange{r.Offset, r.Offset + 1}
	}
}

// Resume returns the value of Plan.Skip with which a later run continues after Run has failed. That run loses no record. It sends up to
// repeated records again, because they followed one that has failed, or were not acknowledged.
func (p *Pipeline) Resume() (skip, repeated int64) {
	return p.Plan.Skip + p.producer.confirmed, p.producer.count - p.producer.confirmed
}

// Close closes the pipeline's connections.
func (p *Pipeline) Close() { p.producer.close() }

// Run produces the inputs in order. names are their display names.
//
// If an input is unreadable, a record is invalid or too large (kerr.MessageTooLarge), or ctx is canceled, Run still
// sends the preceding records and then returns that error. If a partition rejects a batch, or retries exceed the plan's
// deadline, it stops and returns that error instead.
func (p *Pipeline) Run(ctx context.Context, inputs []io.Reader, names []string) error {
	inputErr := p.addInputs(ctx, inputs, names)
	return cmp.Or(p.producer.flushPartial(), inputErr)
}

// addInputs passes the records of the inputs to the producer, and flushes it when they pause.
func (p *Pipeline) addInputs(ctx context.Context, inputs []io.Reader, names []string) error {
	ctx, stopReading := context.WithCancel(ctx)
	defer stopReading()
	reader := p.Plan.startReading(ctx, &p.producer.target, inputs, names)
	linger := time.NewTimer(p.Plan.Linger)
	defer linger.Stop()
	var roundStart time.Time
	sending := context.WithoutCancel(ctx) // A chunk that was read is sent even after an interrupt.
	add := func(r *kgo.Record) error { return p.producer.add(sending, r) }
	for {
		select {
		case c, ok := <-reader.chunks:
			if !ok {
				return reader.finish()
			}
			if len(p.producer.round) == 0 {
				roundStart = time.Now()
			}
			if err := reader.parse(c, p.producer.retain, add); err != nil {
				return err
			}
			if time.Since(roundStart) > max(p.Plan.Linger, maxRoundAge) {
				if err := p.producer.flush(); err != nil {
					return err
				}
			}
			linger.Reset(p.Plan.Linger)
		case <-linger.C:
			if err := p.producer.flushPartial(); err != nil {
				return err
			}
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
