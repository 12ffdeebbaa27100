package record

import (
	"bytes"

	"github.com/klauspost/compress/gzip"

	"github.com/travisjeffery/jocko/internal/base/pool"
)

type gzipDecoder struct {
	src bytes.Reader
	gzip.Reader
}

var gzipDecoders = pool.NewPool[gzipDecoder](nil, noPoison)

// noPoison is the poison function for codec libraries, whose buffers are inaccessible. Their output is copied into a
// stream or sink, which is poisoned.
func noPoison[T any](*T) {}

func (d *gzipDecoder) reset(src []byte, _ int64) error {
	d.src.Reset(src)
	return d.Reader.Reset(&d.src)
}

func (d *gzipDecoder) decode(s *stream) (int, error) { return d.Read(s.reserve(1)) }

func (d *gzipDecoder) release() {
	d.src.Reset(nil)
	gzipDecoders.Put(d)
}

// gzipEncoder is pooled per compression level.
type gzipEncoder struct {
	*gzip.Writer
	pool *pool.Pool[gzipEncoder]
}

// gzipEncoders holds the levels -1 (the codec's default) to 9.
var gzipEncoders = func() (pools [gzip.BestCompression + 2]*pool.Pool[gzipEncoder]) {
	for i := range pools {
		pools[i] = pool.NewPool(func() *gzipEncoder {
			return makeGzipEncoder(i - 1)
		}, noPoison)
	}
	return pools
}()

func makeGzipEncoder(level int) *gzipEncoder {
	w, err := gzip.NewWriterLevel(nil, level)
	if err != nil {
		panic("BUG: gzip level: " + err.Error())
	}
	return &gzipEncoder{Writer: w}
}

func newGzipEncoder(level int, out *sink) *gzipEncoder {
	if level < gzip.BestSpeed || level > gzip.BestCompression {
		level = gzip.DefaultCompression
	}
	pool := gzipEncoders[level+1]
	e := pool.Get()
	e.pool = pool
	e.Reset(out)
	return e
}

func (e *gzipEncoder) release() {
	e.Reset(nil)
	e.pool.Put(e)
}
