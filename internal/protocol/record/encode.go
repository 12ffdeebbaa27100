package record

import (
	"io"
	"math"

	"github.com/travisjeffery/jocko/internal/base/pool"
)

// An encoder compresses its input into a sink until Close. Encoders are pooled.
type encoder interface {
	io.WriteCloser
	release()
}

func newEncoder(c Codec, level int, out *sink) encoder {
	switch c {
	case None:
		return plainEncoder{out}
	case Gzip:
		return newGzipEncoder(level, out)
	case Snappy:
		return newSnappyEncoder(out)
	case LZ4:
		return newLZ4Encoder(level, out)
	case Zstd:
		return newZstdEncoder(level, out)
	}
	panic("BUG: no encoder for codec " + c.String())
}

type plainEncoder struct{ *sink }

func (plainEncoder) Close() error { return nil }
func (plainEncoder) release()     {}

// sink accumulates a batch in pooled memory: a header, patched at the end, followed by an encoder's output.
type sink struct {
	b       []byte
	maxSize int
}

// maxPooledSink is the largest buffer that is returned to the pool.
const maxPooledSink = 1 << 20

var sinks = pool.NewPool(nil, (*sink).poison)

// newSink starts a batch of at most limit bytes (0 for no limit) with a copy of b's header.
func newSink(b Batch, limit int) *sink {
	s := sinks.Get()
	s.maxSize = limit
	if limit <= 0 {
		s.maxSize = math.MaxInt32
	}
	s.b = append(s.b[:0], b[:HeaderSize]...)
	return s
}

func (s *sink) Write(p []byte) (int, error) {
	if len(p) > s.maxSize-len(s.b) {
		return 0, errorf(TooLarge,
			"recompressed record batch too large: over %d bytes, limit is %d", len(s.b), s.maxSize)
	}
	s.b = append(s.b, p...)
	return len(p), nil
}

// batch returns a copy of the batch with length, codec and CRC updated.
func (s *sink) batch(c Codec) Batch {
	b := make(Batch, len(s.b))
	copy(b, s.b)
	b.put32(posLength, int32(len(b)-LengthOverhead))
	b.put16(posAttributes, b.Attributes()&^attrCodec|int16(c))
	b.seal()
	return b
}

func (s *sink) release() {
	if cap(s.b) > maxPooledSink {
		s.poison()
		return
	}
	sinks.Put(s)
}

func (s *sink) poison() { pool.PoisonBytes(s.b) }
