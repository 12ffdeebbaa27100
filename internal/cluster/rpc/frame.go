package rpc

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

const (
	minFrame          = 8             // size of the shortest header
	initialReadSize   = 1 << 20       // bytes allocated for a request before any of it arrives
	sendChunkSize     = 128 << 10     // bytes read from a file at a time
	maxRecord         = 16 << 10      // maximum TLS record payload
	coalesceThreshold = maxRecord / 4 // smallest range of a large frame that is not combined with its neighbors

	// maxFetchFrame replaces Limits.FrameBytes for Fetch responses. The request bounds their size, except
	// that the first batch is always returned whole (KIP-74), whatever limits applied when it was written.
	maxFetchFrame = math.MaxInt32
)

// readSize reads a frame's length prefix. io.EOF means that the peer closed the connection between frames.
func readSize(r io.Reader, maxSize int32) (int, error) {
	var b [4]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return 0, err
	}
	n := int32(binary.BigEndian.Uint32(b[:]))
	if n < minFrame || n > maxSize {
		return 0, protocol.Malformed(fmt.Sprintf("frame size %d is outside the range %d to %d", n,
			minFrame, maxSize))
	}
	return int(n), nil
}

// readBody reads a frame of n bytes, growing the buffer as data arrives.
func readBody(r io.Reader, n int) ([]byte, error) {
	b := make([]byte, min(n, initialReadSize))
	for at := 0; ; {
		if _, err := io.ReadFull(r, b[at:]); err != nil {
			return nil, fmt.Errorf("read frame body: %w", err)
		}
		if len(b) == n {
			return b, nil
		}
		at = len(b)
		b = append(b, make([]byte, min(n-at, at))...)
	}
}

// newFrame returns an encoder with space reserved for the length prefix, which send fills in.
func newFrame() *protocol.Encoder {
	e := protocol.GetEncoder()
	e.Reserve(4)
	return e
}

// frameConn is an authenticated connection that carries RPC frames.
type frameConn struct {
	net.Conn // a *tls.Conn, or socket if the connection is unencrypted
	socket   *bufferedConn
}

// unencrypted reports whether frames bypass TLS.
func (c *frameConn) unencrypted() bool { return c.Conn == net.Conn(c.socket) }

// send writes a frame created by newFrame and releases its encoder. After an error the connection is unusable.
func (c *frameConn) send(ctx context.Context, e *protocol.Encoder) error {
	defer e.Put()
	size := e.Size() - 4
	e.PatchInt32(0, int32(size))
	_ = c.SetWriteDeadline(time.Now().Add(stallTimeout)) // Write reports a closed connection
	ranges := e.Ranges()
	defer protocol.Records(ranges).Unpin()
	switch {
	case size < maxRecord:
		return sendRanges(ctx, c.Conn, ranges, maxRecord)
	case c.unencrypted():
		return c.socket.writeRanges(ctx, ranges)
	}
	c.socket.bufferWrites()
	err := sendRanges(ctx, c.Conn, ranges, coalesceThreshold)
	return errors.Join(err, c.socket.flush())
}

// sendRanges writes ranges to w, combining those below threshold bytes.
func sendRanges(ctx context.Context, w io.Writer, ranges []protocol.Range, threshold int) error {
	if len(ranges) == 1 {
		return sendRange(ctx, w, &ranges[0])
	}
	g := coalescingWriter{w: w, frame: protocol.GetFrame(maxRecord), threshold: threshold}
	defer g.frame.Release()
	for i := range ranges {
		if err := sendRange(ctx, &g, &ranges[i]); err != nil {
			return err
		}
	}
	return g.flush()
}

// coalescingWriter combines small writes, each of which would cost a system call and TLS record overhead.
type coalescingWriter struct {
	w         io.Writer
	frame     *protocol.Frame
	n         int // bytes buffered in frame
	threshold int // writes of this size are passed through; at most the size of frame
}

func (g *coalescingWriter) Write(b []byte) (int, error) {
	if len(b) > len(g.frame.Bytes())-g.n {
		if err := g.flush(); err != nil {
			return 0, err
		}
	}
	if len(b) >= g.threshold {
		if err := g.flush(); err != nil {
			return 0, err
		}
		return g.w.Write(b)
	}
	g.n += copy(g.frame.Bytes()[g.n:], b)
	return len(b), nil
}

func (g *coalescingWriter) flush() error {
	if g.n == 0 {
		return nil
	}
	_, err := g.w.Write(g.frame.Bytes()[:g.n])
	g.n = 0
	return err
}

func sendRange(ctx context.Context, w io.Writer, r *protocol.Range) error {
	if r.File == nil {
		_, err := w.Write(r.Bytes)
		return err
	}
	buf := protocol.GetFrame(int(min(r.Len, sendChunkSize)))
	defer buf.Release()
	chunk := buf.Bytes()
	for at := int64(0); at < r.Len; at += int64(len(chunk)) {
		chunk = chunk[:min(r.Len-at, sendChunkSize)]
		if err := readFile(ctx, r, chunk, at); err != nil {
			return err
		}
		if _, err := w.Write(chunk); err != nil {
			return err
		}
	}
	return nil
}

// readFile fills chunk from a range's file while holding one of the disk's I/O slots.
func readFile(ctx context.Context, r *protocol.Range, chunk []byte, at int64) error {
	if disk, ok := r.Pin.(protocol.DiskPin); ok {
		slots := disk.Slots()
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	n, err := r.File.ReadAt(chunk, r.Pos+at)
	if n == len(chunk) {
		return nil
	}
	return fmt.Errorf("read records for peer: %w", err)
}
