package records

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Plan configures how input is split into records and how they are sent.
type Plan struct {
	Topic     string
	Parser    LineParser
	Delimiter []byte
	Raw       int  // if not 0, split the input every Raw bytes instead
	Whole     bool // treat each input as one record instead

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
	p := &Pipeline{Plan: plan}
	p.producer, err = openProducer(ctx, connect, plan, t, func(r *kgo.Record) {
		p.Sent.Add(1)
		p.Bytes.Add(int64(len(r.Key) + len(r.Value)))
	})
	if err != nil {
		return nil, err
	}
	return p, nil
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
	reader := p.Plan.newReader(p.producer.target.maxBytes)
	go reader.run(ctx, inputs)
	linger := time.NewTimer(p.Plan.Linger)
	defer linger.Stop()
	at := inputPosition{names: names}
	var roundStart time.Time
	for {
		select {
		case c, ok := <-reader.chunks:
			if !ok {
				return reader.err
			}
			if len(p.producer.round) == 0 {
				roundStart = time.Now()
			}
			// A chunk that was read is sent even after an interrupt.
			if err := p.addChunk(context.WithoutCancel(ctx), reader, c, &at); err != nil {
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

func (p *Pipeline) addChunk(ctx context.Context, reader *chunkReader, c chunk, at *inputPosition) error {
	defer reader.release(c)
	p.Plan.Parser.now = time.Now()
	var r kgo.Record
	return reader.split(c, func(text []byte) error {
		at.next(c.input)
		if p.Plan.Parser.JSON {
			var isRecord bool
			if text, isRecord = trimJSONLine(text); !isRecord {
				return nil
			}
		}
		if err := p.Plan.Parser.parse(p.producer.retain(text), &r); err != nil {
			return fmt.Errorf("%s: %w", at, err)
		}
		return p.producer.add(ctx, &r)
	})
}

// inputPosition locates a record in the inputs.
type inputPosition struct {
	names []string // of the inputs
	input int
	line  int64 // 1-based; 0 before the first record
}

func (p *inputPosition) next(input int) {
	if input != p.input {
		p.input = input
		p.line = 0
	}
	p.line++
}

func (p inputPosition) String() string {
	return fmt.Sprintf("%s, line %d", p.names[p.input], p.line)
}

// newReader returns a reader that splits inputs for a topic whose batches have at most maxBytes.
func (p *Plan) newReader(maxBytes int) *chunkReader {
	if p.Parser.JSON || p.Parser.EncodeKey != nil || p.Parser.EncodeValue != nil {
		maxBytes *= 8 // An escape takes up to six bytes, and a decoded record also has its original bytes in base64.
	}
	switch {
	case p.Raw > 0:
		return newChunkReader(nil, p.Raw)
	case p.Whole:
		return newWholeReader(maxBytes)
	case p.Parser.JSON:
		return newChunkReader([]byte("\n"), maxBytes)
	}
	return newChunkReader(p.Delimiter, maxBytes)
}
