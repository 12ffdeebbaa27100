package rpc

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

const (
	minFrame   = 8        // bytes of the shortest header
	firstPiece = 1 << 20  // what is allocated of a request before any of it has come
	sendPiece  = 64 << 10 // what is read of a file at a time
	maxRecord  = 16 << 10 // the most that TLS encrypts at a time

	// maxFetchFrame replaces Limits.FrameBytes for Fetch responses. The request bounds their size, except
	// that the first batch is always returned whole (KIP-74), whatever limits applied when it was written.
	maxFetchFrame = math.MaxInt32
)

// readSize reads the length that a frame begins with. An error of io.EOF says that the other side
// closed the connection between two frames.
func readSize(r io.Reader, most int32) (int, error) {
	var b [4]byte
	if _, err := io.ReadFull(r, b[:]); err != nil {
		return 0, err
	}
	n := int32(binary.BigEndian.Uint32(b[:]))
	if n < minFrame || n > most {
		return 0, protocol.Malformed(fmt.Sprintf("a frame of %d bytes, not of %d to %d", n,
			minFrame, most))
	}
	return int(n), nil
}

// readBody reads a frame of n bytes. Memory is allocated as they come.
func readBody(r io.Reader, n int) ([]byte, error) {
	b := make([]byte, min(n, firstPiece))
	for at := 0; ; {
		if _, err := io.ReadFull(r, b[at:]); err != nil {
			return nil, fmt.Errorf("within a frame: %w", err)
		}
		if len(b) == n {
			return b, nil
		}
		at = len(b)
		b = append(b, make([]byte, min(n-at, at))...)
	}
}

// newFrame returns an encoder with room for the length, which send fills in.
func newFrame() *protocol.Encoder {
	e := protocol.GetEncoder()
	e.Reserve(4)
	return e
}

// send writes a frame that newFrame began, and gives its encoder back. After an error the
// connection can't be used.
func send(ctx context.Context, conn *tls.Conn, e *protocol.Encoder) error {
	defer e.Put()
	size := e.Size() - 4
	e.PatchInt32(0, int32(size))
	_ = conn.SetWriteDeadline(time.Now().Add(stallTimeout)) // an error shows at the write
	ranges := e.Ranges()
	defer protocol.Records(ranges).Unpin()
	if size < maxRecord {
		return sendRanges(ctx, conn, ranges)
	}
	w := conn.NetConn().(*wire)
	w.hold()
	err := sendRanges(ctx, conn, ranges)
	return errors.Join(err, w.flush())
}

func sendRanges(ctx context.Context, conn *tls.Conn, ranges []protocol.Range) error {
	if len(ranges) == 1 {
		return sendRange(ctx, conn, &ranges[0])
	}
	g := gathered{w: conn, frame: protocol.GetFrame(sendPiece)}
	defer g.frame.Release()
	for i := range ranges {
		if err := sendRange(ctx, &g, &ranges[i]); err != nil {
			return err
		}
	}
	return g.flush()
}

// gathered writes small pieces together: each write of a connection is a call of the system, and
// costs a header and a checksum.
type gathered struct {
	w     io.Writer
	frame *protocol.Frame
	n     int // bytes of frame that wait
}

func (g *gathered) Write(b []byte) (int, error) {
	if len(b) > len(g.frame.Bytes())-g.n {
		if err := g.flush(); err != nil {
			return 0, err
		}
	}
	if len(b) >= len(g.frame.Bytes())/2 {
		if err := g.flush(); err != nil {
			return 0, err
		}
		return g.w.Write(b)
	}
	g.n += copy(g.frame.Bytes()[g.n:], b)
	return len(b), nil
}

func (g *gathered) flush() error {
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
	piece := make([]byte, min(r.Len, sendPiece))
	for at := int64(0); at < r.Len; at += int64(len(piece)) {
		piece = piece[:min(r.Len-at, sendPiece)]
		if err := readFile(ctx, r, piece, at); err != nil {
			return err
		}
		if _, err := w.Write(piece); err != nil {
			return err
		}
	}
	return nil
}

// readFile fills a piece from a range's file. It holds one of the disk's slots meanwhile.
func readFile(ctx context.Context, r *protocol.Range, piece []byte, at int64) error {
	if disk, ok := r.Pin.(protocol.DiskPin); ok {
		slots := disk.Slots()
		select {
		case slots <- struct{}{}:
			defer func() { <-slots }()
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	n, err := r.File.ReadAt(piece, r.Pos+at)
	if n == len(piece) {
		return nil
	}
	return fmt.Errorf("reading records for another node: %w", err)
}
