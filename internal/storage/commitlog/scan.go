package commitlog

import (
	"errors"
	"hash/crc32"
	"io"

	"github.com/travisjeffery/jocko/internal/base/pool"
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// scanBufferSize typically covers the distance between two index entries, so that finding a batch takes one read.
const scanBufferSize = 16 << 10

// checkBufferSize is the buffer size for checksum verification.
const checkBufferSize = 256 << 10

var (
	scanBuffers  = newBuffers(scanBufferSize)
	checkBuffers = newBuffers(checkBufferSize)
)

func newBuffers(size int) *pool.Pool[[]byte] {
	return pool.NewPool(func() *[]byte {
		b := make([]byte, size)
		return &b
	}, func(b *[]byte) { pool.PoisonBytes(*b) })
}

// scan iterates over the batches of a .log file, reading as little as possible. It stops at limit, which is the file
// size or the end of the known complete batches.
type scan struct {
	file  vfs.File
	limit int64
	pool  *pool.Pool[[]byte]
	buf   *[]byte
	at    int64 // file position of the buffer's first byte
	n     int   // bytes in the buffer
	chunk int   // size of the next read
}

// firstChunk is the size of a scan's first read, which suffices if batches are large or the index entry is close.
// Each further read doubles, up to the buffer size.
const firstChunk = 4 << 10

func newScan(f vfs.File, limit int64) scan {
	return scan{file: f, limit: limit, pool: scanBuffers, buf: scanBuffers.Get(), chunk: firstChunk}
}

// newCheckedScan returns a scan with a larger buffer, for verifying checksums.
func newCheckedScan(f vfs.File, limit int64) scan {
	return scan{
		file: f, limit: limit, pool: checkBuffers, buf: checkBuffers.Get(),
		chunk: checkBufferSize,
	}
}

func (s *scan) close() { s.pool.Put(s.buf) }

// errTorn means that the bytes at a position are not a valid, complete batch.
var errTorn = errors.New("invalid or incomplete batch")

// bytes returns the n bytes at pos, which are valid until the next call. n must not exceed the buffer size. It
// returns io.EOF if the range extends beyond the limit.
func (s *scan) bytes(pos int64, n int) ([]byte, error) {
	if pos < s.at || pos+int64(n) > s.at+int64(s.n) {
		if err := s.fill(pos, n); err != nil {
			return nil, err
		}
	}
	i := int(pos - s.at)
	return (*s.buf)[i : i+n], nil
}

func (s *scan) fill(pos int64, n int) error {
	want := int(min(int64(max(s.chunk, n)), s.limit-pos))
	if want < n {
		return io.EOF
	}
	s.chunk = min(2*s.chunk, len(*s.buf))
	got, err := s.file.ReadAt((*s.buf)[:want], pos)
	s.at, s.n = pos, got
	if got >= n {
		return nil // a persistent error recurs on the next read
	}
	if err == nil || errors.Is(err, io.EOF) {
		return io.EOF
	}
	return err
}

// header returns the header and size of the batch at pos. It returns io.EOF at the limit, errTorn if there is no
// valid header, or an I/O error.
func (s *scan) header(pos int64) (record.Batch, int64, error) {
	if pos >= s.limit {
		return nil, 0, io.EOF
	}
	b, err := s.bytes(pos, record.HeaderSize)
	if errors.Is(err, io.EOF) {
		return nil, 0, errTorn
	}
	if err != nil {
		return nil, 0, err
	}
	h := record.Batch(b)
	size := int64(batchSize(h))
	if b[16] != record.Magic || size < record.HeaderSize || size > s.limit-pos ||
		h.LastOffsetDelta() < 0 || h.BaseOffset() < 0 {
		return nil, 0, errTorn
	}
	return h, size, nil
}

// crcOffset is the position in a batch of the first byte covered by its checksum.
const crcOffset = 21

// check reports whether the checksum of the batch with the given position and size equals want.
func (s *scan) check(pos, size int64, want uint32) (bool, error) {
	var crc uint32
	end := pos + size
	for pos += crcOffset; pos < end; {
		n := int(min(end-pos, int64(len(*s.buf))))
		if buffered := s.at + int64(s.n) - pos; pos >= s.at && buffered > 0 {
			n = int(min(int64(n), buffered)) // consume the buffered bytes first
		}
		b, err := s.bytes(pos, n)
		if errors.Is(err, io.EOF) {
			return false, nil
		}
		if err != nil {
			return false, err
		}
		crc = crc32.Update(crc, castagnoli, b)
		pos += int64(n)
	}
	return crc == want, nil
}
