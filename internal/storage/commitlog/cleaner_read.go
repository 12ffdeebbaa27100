package commitlog

import (
	"errors"
	"fmt"
	"io"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// batchReader reads a segment's batches in order and verifies their checksums. Compaction computes new checksums,
// which would otherwise hide existing corruption.
type batchReader struct {
	seg    *segment
	handle *handle
	limit  int64         // size of the segment
	end    record.Offset // exclusive bound of its offsets
	after  record.Offset // the offset after the previous batch
	pos    int64         // position of the next batch
	buf    []byte        // grows to the largest batch
	at, n  int64         // the buffer holds file bytes [at, at+n)
}

// next returns the next batch and its position, or io.EOF after the last one. The batch is valid until the next
// call.
func (r *batchReader) next() (record.Batch, int64, error) {
	pos := r.pos
	if pos >= r.limit {
		return nil, pos, io.EOF
	}
	b, _, err := record.Next(r.buffered())
	if kind := (*record.Error)(nil); errors.As(err, &kind) && kind.Kind == record.Incomplete {
		if err := r.fill(); err != nil {
			return nil, pos, err
		}
		b, _, err = record.Next(r.buffered())
	}
	if err == nil && (b.LastOffsetDelta() < 0 || b.BaseOffset() < max(r.seg.base, r.after) ||
		b.BaseOffset() >= r.end || b.LastOffset() >= r.end) {
		err = errTorn // the checksum does not cover the base offset
	}
	if err == nil {
		err = b.CheckCRC()
	}
	if err != nil {
		return nil, pos, r.corruptError(err)
	}
	r.pos += int64(len(b))
	r.after = b.NextOffset()
	return b, pos, nil
}

func (r *batchReader) buffered() []byte {
	if r.pos < r.at || r.pos > r.at+r.n {
		return nil
	}
	return r.buf[r.pos-r.at : r.n]
}

// fill loads the batch at pos into the buffer, or as much of it as exists.
func (r *batchReader) fill() error {
	if err := r.read(); err != nil {
		return err
	}
	size, err := record.PeekSize(r.buffered())
	if err != nil || size <= r.n {
		return nil // next reports the error
	}
	if size > r.limit-r.pos {
		return r.corruptError(errTorn)
	}
	// The batch exceeds the buffer. Verify its checksum before allocating, in case the length is corrupt.
	sc := newCheckedScan(r.handle.file, r.limit)
	defer sc.close()
	b, size, err := sc.header(r.pos)
	if err != nil {
		return r.corruptError(err)
	}
	if ok, err := sc.check(r.pos, size, b.CRC()); err != nil {
		return err
	} else if !ok {
		return r.corruptError(errTorn)
	}
	r.buf = make([]byte, size)
	return r.read()
}

func (r *batchReader) read() error {
	want := min(int64(len(r.buf)), r.limit-r.pos)
	n, err := r.handle.file.ReadAt(r.buf[:want], r.pos)
	r.at, r.n = r.pos, int64(n)
	if int64(n) < want && !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// corruptError wraps an invalid batch error in CORRUPT_MESSAGE. It returns I/O errors unchanged.
func (r *batchReader) corruptError(err error) error {
	if e := (*record.Error)(nil); !errors.As(err, &e) && !errors.Is(err, errTorn) {
		return err
	}
	return fmt.Errorf("%w: %s: no valid batch at position %d: %w", protocol.ErrCorruptMessage,
		offsetFile(r.seg.base, logSuffix), r.pos, err)
}
