package records

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/travisjeffery/jocko/internal/base/pool"
)

// chunkBytes is the read size. A chunk grows to fit a longer record.
const chunkBytes = 1 << 20

// chunkDepth is the number of chunk buffers, so that reading overlaps with batching.
const chunkDepth = 3

// chunk is a piece of input that contains only complete records. Each ends with the delimiter, except the last of an
// input.
type chunk struct {
	data  []byte
	buf   []byte // backing buffer of data, for reuse
	input int    // index of the input
}

// chunkReader splits input into chunks on its own goroutine, so that a slow input neither blocks batching nor delays
// the handling of an interrupt.
type chunkReader struct {
	delimiter  []byte // if empty, input is split every max bytes, or not at all
	wholeInput bool   // each input is one record
	max        int    // maximum record size, excluding the delimiter
	chunks     chan chunk
	free       chan []byte
	err        error // nil at EOF; valid once chunks is closed
}

func newChunkReader(delimiter []byte, max int) *chunkReader {
	r := &chunkReader{
		delimiter: delimiter, max: max, chunks: make(chan chunk),
		free: make(chan []byte, chunkDepth),
	}
	for range chunkDepth {
		r.free <- nil
	}
	return r
}

// newWholeReader returns a reader that treats each input as one record.
func newWholeReader(max int) *chunkReader {
	r := newChunkReader(nil, max)
	r.wholeInput = true
	return r
}

// run reads the inputs in order. A record never spans two inputs.
func (r *chunkReader) run(ctx context.Context, inputs []io.Reader) {
	defer close(r.chunks)
	for i, in := range inputs {
		if r.err = r.read(ctx, i, in); r.err != nil {
			return
		}
	}
}

func (r *chunkReader) read(ctx context.Context, input int, in io.Reader) error {
	buf, err := r.buffer(ctx)
	if err != nil {
		return err
	}
	pending := 0 // unsent bytes at the start of buf: a partial record
	for {
		n, err := in.Read(buf[pending:])
		complete := r.completeBytes(buf[:pending+n], pending)
		pending += n
		switch {
		case err == io.EOF:
			return r.send(ctx, chunk{buf[:pending], buf, input})
		case errors.As(err, new(conversionError)):
			return err
		case err != nil:
			return fmt.Errorf("read input: %w", err)
		case complete > 0:
			next, err := r.buffer(ctx)
			if err != nil {
				return err
			}
			next = ensureSpace(next, pending-complete)
			copy(next, buf[complete:pending])
			if err := r.send(ctx, chunk{buf[:complete], buf, input}); err != nil {
				return err
			}
			buf, pending = next, pending-complete
		case pending == len(buf):
			if pending > r.max+len(r.delimiter) {
				return fmt.Errorf("a record is longer than %d bytes: %w", r.max, errRecordTooLong)
			}
			buf = append(buf, make([]byte, len(buf))...)
			buf = buf[:cap(buf)]
		}
	}
}

// errRecordTooLong suggests remedies for a record above the topic's limit.
var errRecordTooLong = errors.New(
	"raise the topic's max.message.bytes or --batch-bytes, or split the input with another --delimiter or --raw",
)

// completeBytes returns the length of the prefix of b that consists of complete records. The first pending bytes are
// known to contain no delimiter.
func (r *chunkReader) completeBytes(b []byte, pending int) int {
	n := len(r.delimiter)
	if r.wholeInput {
		return 0
	}
	if n == 0 {
		return len(b) / r.max * r.max
	}
	from := max(pending-n+1, 0) // A delimiter may span two reads.
	at := bytes.LastIndex(b[from:], r.delimiter)
	if at < 0 {
		return 0
	}
	return from + at + n
}

// ensureSpace returns buf, or a new buffer if buf is not longer than pending bytes.
func ensureSpace(buf []byte, pending int) []byte {
	if len(buf) > pending {
		return buf
	}
	return make([]byte, 2*pending)
}

func (r *chunkReader) buffer(ctx context.Context) ([]byte, error) {
	select {
	case buf := <-r.free:
		if buf == nil {
			buf = make([]byte, chunkBytes)
		}
		return buf, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

func (r *chunkReader) send(ctx context.Context, c chunk) error {
	select {
	case r.chunks <- c:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// release returns a chunk's buffer for reuse. The caller must not retain references into it.
func (r *chunkReader) release(c chunk) {
	pool.PoisonBytes(c.buf)
	r.free <- c.buf
}

// split calls f with each record of a chunk, without the delimiter.
func (r *chunkReader) split(c chunk, f func(record []byte) error) error {
	data := c.data
	if r.wholeInput {
		return f(data)
	}
	for len(data) > 0 {
		record := data
		if len(r.delimiter) == 0 {
			record = data[:min(r.max, len(data))]
			data = data[len(record):]
		} else if at := bytes.Index(data, r.delimiter); at >= 0 {
			record, data = data[:at], data[at+len(r.delimiter):]
		} else {
			data = nil
		}
		if err := f(record); err != nil {
			return err
		}
	}
	return nil
}
