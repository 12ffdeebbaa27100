package record

import (
	"errors"
	"io"

	"github.com/travisjeffery/jocko/internal/base/pool"
)

// A decoder decompresses one payload into a stream. It is pooled and does not copy src. maxSize limits the
// decompressed size.
type decoder interface {
	reset(src []byte, maxSize int64) error
	// decode writes the next bytes into space reserved from s and returns their count. It reserves only what those
	// bytes need, regardless of sizes declared in src. It returns io.EOF with or after the last bytes.
	decode(s *stream) (int, error)
	release()
}

func newDecoder(c Codec) decoder {
	switch c {
	case Gzip:
		return gzipDecoders.Get()
	case Snappy:
		return snappyDecoders.Get()
	case LZ4:
		return lz4Decoders.Get()
	case Zstd:
		return zstdDecoders.Get()
	}
	panic("BUG: no decoder for codec " + c.String())
}

var errOverLimit = &Error{
	Kind:    TooLarge,
	Message: "decompressed records exceed the size limit",
}

func undecodable(c Codec, err error) error {
	var e *Error
	if errors.As(err, &e) {
		return err
	}
	if err == io.ErrUnexpectedEOF || err == io.EOF {
		err = errTruncated
	}
	return &Error{
		Kind: Undecodable, Message: "invalid " + c.String() + " compressed data",
		Err: err,
	}
}

var errTruncated = errors.New("truncated input")

// stream is a sliding window over a batch's records. For an uncompressed batch the window is the payload itself.
type stream struct {
	codec     Codec
	dec       decoder   // nil: not compressed
	window    []byte    // the unread bytes are window[r:w]
	r, w      int       //
	remaining int64     // decompressed bytes still allowed
	tee       io.Writer // gets every decompressed byte, if set
	err       error     // io.EOF at the end
	buf       []byte    // backing memory of the window; pooled with the stream
}

const (
	// windowSize is the initial window size and the granularity of its growth.
	windowSize = 64 << 10
	// maxPooledWindow is the largest window returned to the pool. It fits the largest LZ4 block after a partial
	// record.
	maxPooledWindow = 4<<20 + 2*windowSize
	// maxEmptyReads limits consecutive decodes that return no data and no error.
	maxEmptyReads = 100
)

var streams = pool.NewPool(nil, (*stream).poison)

func newStream() *stream { return streams.Get() }

// open starts reading a batch.
func (s *stream) open(b Batch, l Limits) error {
	*s = stream{codec: b.Codec(), buf: s.buf}
	if s.codec == None {
		s.window = b.Payload()
		s.w = len(b) - HeaderSize
		s.err = io.EOF
		return nil
	}
	if !s.codec.Valid() {
		s.err = errorf(Undecodable, "unknown compression type %d", s.codec)
		return s.err
	}
	if s.buf == nil {
		s.buf = make([]byte, windowSize)
	}
	s.window = s.buf
	s.remaining = l.maxDecompressed(len(b) - HeaderSize)
	s.dec = newDecoder(s.codec)
	if err := s.dec.reset(b.Payload(), s.remaining); err != nil {
		s.err = undecodable(s.codec, err)
	}
	return s.fatal()
}

// fatal returns the stream's error, ignoring io.EOF.
func (s *stream) fatal() error {
	if s.err == io.EOF {
		return nil
	}
	return s.err
}

// release returns the stream to the pool, invalidating its window.
func (s *stream) release() {
	if s.dec != nil {
		s.dec.release()
	}
	buf := s.buf
	if len(buf) > maxPooledWindow {
		s.poison()
		buf = nil
	}
	*s = stream{buf: buf}
	streams.Put(s)
}

func (s *stream) poison() { pool.PoisonBytes(s.buf) }

// unread returns the unread bytes in the window.
func (s *stream) unread() []byte { return s.window[s.r:s.w] }

// fill appends more decoded bytes to the unread ones.
func (s *stream) fill() error {
	if s.err != nil {
		return s.fatal()
	}
	if s.r > 0 {
		copy(s.window, s.window[s.r:s.w])
		s.r, s.w = 0, s.w-s.r
	}
	return s.read()
}

// reserve returns the free part of the window, which has at least n bytes. If necessary, the window grows by at
// least half.
func (s *stream) reserve(n int) []byte {
	if n > len(s.window)-s.w {
		size := max(s.w+n, len(s.window)+len(s.window)/2)
		grown := make([]byte, (size+windowSize-1)/windowSize*windowSize)
		copy(grown, s.window[:s.w])
		s.window = grown
		s.buf = grown
	}
	return s.window[s.w:]
}

func (s *stream) read() error {
	for range maxEmptyReads {
		n, err := s.dec.decode(s)
		if int64(n) > s.remaining {
			err = errOverLimit
		} else if s.tee != nil && n > 0 {
			if _, err := s.tee.Write(s.window[s.w : s.w+n]); err != nil {
				s.err = err
				return err
			}
		}
		s.remaining -= int64(n)
		s.w += n
		if err == io.EOF {
			s.err = io.EOF
			return nil
		}
		if err != nil {
			s.err = undecodable(s.codec, err)
			return s.err
		}
		if n > 0 {
			return nil
		}
	}
	s.err = undecodable(s.codec, io.ErrNoProgress)
	return s.err
}

// atEOF reports whether all remaining bytes are in the window.
func (s *stream) atEOF() bool { return s.err == io.EOF }

// drain reads to the end of the stream, which verifies the codec's checksum. If it finds unread bytes, it stops and
// returns their count.
func (s *stream) drain() (remaining int, err error) {
	for s.r == s.w && !s.atEOF() {
		if err := s.fill(); err != nil {
			return 0, err
		}
	}
	return s.w - s.r, nil
}

// The next three methods serve records larger than the window. They discard the bytes they consume.

// varint reads a 32 bit varint.
func (s *stream) varint() (v int32, size int, ok bool, err error) {
	if err := s.fillTo(maxVarint32Size); err != nil {
		return 0, 0, false, err
	}
	v, n := varint32(s.unread(), 0)
	if n < 0 {
		return 0, 0, false, nil
	}
	s.r += n
	return v, n, true, nil
}

// skip discards n bytes. ok is false if the stream ends first.
func (s *stream) skip(n int) (ok bool, err error) {
	for {
		have := min(n, s.w-s.r)
		s.r += have
		n -= have
		if n == 0 {
			return true, nil
		}
		if s.atEOF() {
			return false, nil
		}
		if err := s.fill(); err != nil {
			return false, err
		}
	}
}

// fillTo fills the window until it has n unread bytes or the stream ends.
func (s *stream) fillTo(n int) error {
	for s.w-s.r < n && !s.atEOF() {
		if err := s.fill(); err != nil {
			return err
		}
	}
	return nil
}
