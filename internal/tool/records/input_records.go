package records

import (
	"context"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// recordReader turns the inputs of a plan into records that the topic accepts and keeps.
type recordReader struct {
	*chunkReader
	plan   *Plan
	target *target
	inputs []*input

	input            int   // of the last line
	line             int64 // 1-based in that input
	count            int64 // records so far, including the skipped ones
	hasWarnedExpired bool
}

// startReading reads the inputs on another goroutine until ctx ends. names are their display names.
func (p *Plan) startReading(ctx context.Context, t *target, sources []io.Reader, names []string) *recordReader {
	r := &recordReader{chunkReader: p.newReader(t.maxBytes), plan: p, target: t}
	readers := make([]io.Reader, len(sources))
	for i, source := range sources {
		r.inputs = append(r.inputs, &input{ctx: ctx, name: names[i], source: source, plan: p, maxBytes: r.max})
		readers[i] = r.inputs[i]
	}
	go r.run(ctx, readers)
	return r
}

// newReader returns a reader that splits inputs for a topic whose batches have at most maxBytes.
func (p *Plan) newReader(maxBytes int) *chunkReader {
	if p.Parser.Syntax.IsStructured() || p.Parser.EncodeKey != nil || p.Parser.EncodeValue != nil {
		maxBytes *= 8 // An escape takes up to six bytes, and a decoded record also has its original bytes in base64.
	}
	switch {
	case p.Raw > 0:
		return newChunkReader(nil, p.Raw)
	case p.Whole:
		return newWholeReader(maxBytes)
	case p.Parser.Syntax != SyntaxBytes:
		return newChunkReader([]byte("\n"), maxBytes)
	}
	return newChunkReader(p.Delimiter, maxBytes)
}

// parse calls f with each record of a chunk, and releases the chunk. The record aliases the result of retain for its text.
func (r *recordReader) parse(c chunk, retain func([]byte) []byte, f func(*kgo.Record) error) error {
	defer r.release(c)
	parser := &r.plan.Parser
	parser.now = time.Now()
	if c.input != r.input {
		r.input, r.line = c.input, 0
	}
	var record kgo.Record
	return r.split(c, func(text []byte) error {
		r.line++
		text, isRecord := parser.trimLine(text)
		if !isRecord {
			return nil
		}
		if r.count++; r.count <= r.plan.Skip {
			return nil
		}
		err := parser.parse(retain(text), &record)
		if err == nil {
			err = r.check(&record)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", r.describePosition(), err)
		}
		return f(&record)
	})
}

func (r *recordReader) describePosition() string {
	in := r.inputs[r.input]
	return fmt.Sprintf("%s, %s %d", in.name, in.unit, r.line)
}

// check returns an error if the topic would reject a record, or would delete a copied one at once. A timestamp that the user has
// written is deliberate, as in a test, so it causes only a warning.
func (r *recordReader) check(record *kgo.Record) error {
	if err := r.target.check(record, r.count); err != nil {
		return err
	}
	if r.plan.AllowsExpired || r.hasWarnedExpired || r.plan.Parser.Syntax != SyntaxRecords {
		return nil
	}
	err := r.target.retention.CheckAge(record.Timestamp.UnixMilli(), r.plan.Parser.now)
	switch {
	case err == nil:
		return nil
	case r.plan.Parser.isCopy:
		return fmt.Errorf("%w: raise the retention with `jocko config set topic %s retention.ms=...`, or add --allow-expired", err, r.plan.Topic)
	}
	r.hasWarnedExpired = true
	if r.plan.OnWarning != nil {
		r.plan.OnWarning(fmt.Sprintf("%s: %v", r.describePosition(), err))
	}
	return nil
}

// finish returns the result of reading, once the channel of chunks is closed.
func (r *recordReader) finish() error {
	if r.err == nil && r.count < r.plan.Skip {
		return fmt.Errorf("--skip %d: the input has only %s", r.plan.Skip, client.Plural(r.count, "record"))
	}
	return r.err
}
