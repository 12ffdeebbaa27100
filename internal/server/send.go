package server

import (
	"encoding/binary"
	"errors"
	"io"
	"math"

	"github.com/travisjeffery/jocko/internal/base/pool"
	"github.com/travisjeffery/jocko/internal/protocol"
)

var (
	// errShortFile means a file range ended early because the log was truncated while the response was being sent.
	errShortFile        = errors.New("file truncated while sending response")
	errResponseTooLarge = errors.New("BUG: response exceeds 2 GiB")
)

// copySize is the size of the buffer that gathers file data for one write.
const copySize = 128 << 10

// send writes a response of size bytes, storing size in the first four bytes of the first range.
func (c *Conn) send(ranges []protocol.Range, size int64) error {
	if size > math.MaxInt32 {
		return errResponseTooLarge
	}
	binary.BigEndian.PutUint32(ranges[0].Bytes, uint32(size))
	var err error
	if c.tls != nil {
		err = c.tls.send(ranges)
	} else {
		err = c.sendRanges(ranges)
	}
	c.writes.end()
	if err == nil {
		c.listener.stats.BytesOut.Add(int(size) + sizePrefix)
	}
	return err
}

// withDiskSlot runs read while holding an I/O slot of the range's disk, because each uncached file read blocks an OS
// thread.
func withDiskSlot(r *protocol.Range, read func() (int, error)) (int, error) {
	if p, ok := r.Pin.(protocol.DiskPin); ok {
		slots := p.Slots()
		slots <- struct{}{}
		defer func() { <-slots }()
	}
	return read()
}

// readFull reads len(p) bytes of a file range.
func readFull(r *protocol.Range, p []byte, off int64) error {
	n, err := withDiskSlot(r, func() (int, error) { return r.File.ReadAt(p, off) })
	switch {
	case n == len(p):
		return nil
	case err == nil || errors.Is(err, io.EOF):
		return errShortFile
	}
	return err
}

var copyPool = pool.NewPool(nil, func(b *[copySize]byte) { pool.PoisonBytes(b[:]) })

// copier writes ranges to a connection without sendfile support: TLS, in-memory, or a socket on another OS. It
// buffers them to minimize writes.
type copier struct {
	dst io.Writer
	buf *[copySize]byte
	n   int
}

func (c *Conn) sendCopied(ranges []protocol.Range) error {
	return copyRanges(monitoredWriter{c}, ranges)
}

func copyRanges(dst io.Writer, ranges []protocol.Range) error {
	w := copier{dst: dst, buf: copyPool.Get()}
	defer copyPool.Put(w.buf)
	for _, r := range ranges {
		var err error
		if r.File == nil {
			err = w.bytes(r.Bytes)
		} else {
			err = w.file(&r)
		}
		if err != nil {
			return err
		}
	}
	return w.flush()
}

func (w *copier) bytes(p []byte) error {
	if len(p) >= copySize/2 { // large enough to be written without a copy
		if err := w.flush(); err != nil {
			return err
		}
		_, err := w.dst.Write(p)
		return err
	}
	for len(p) > 0 {
		n := copy(w.buf[w.n:], p)
		w.n += n
		p = p[n:]
		if err := w.flushFull(); err != nil {
			return err
		}
	}
	return nil
}

func (w *copier) file(r *protocol.Range) error {
	for pos, end := r.Pos, r.Pos+r.Len; pos < end; {
		n := min(end-pos, int64(copySize-w.n))
		if err := readFull(r, w.buf[w.n:w.n+int(n)], pos); err != nil {
			return err
		}
		w.n += int(n)
		pos += n
		if err := w.flushFull(); err != nil {
			return err
		}
	}
	return nil
}

func (w *copier) flushFull() error {
	if w.n < copySize {
		return nil
	}
	return w.flush()
}

func (w *copier) flush() error {
	p := w.buf[:w.n]
	w.n = 0
	if len(p) == 0 {
		return nil
	}
	_, err := w.dst.Write(p)
	return err
}

// maxWrite limits each write, because progress is only visible when a write returns.
const maxWrite = 32 << 10

// monitoredWriter writes to a connection and reports progress to its stall monitor.
type monitoredWriter struct{ c *Conn }

func (w monitoredWriter) Write(p []byte) (written int, err error) {
	for written < len(p) {
		w.c.writes.wait(w.c.srv.clock.now())
		n, err := w.c.nc.Write(p[written:min(len(p), written+maxWrite)])
		written += n
		if err != nil {
			return written, err
		}
		w.c.writes.progress(w.c.srv.clock.now(), n)
	}
	return written, nil
}
