package rpc

import (
	"bufio"
	"context"
	"errors"
	"net"
	"os"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/admission"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// connBufferSize is the size of a bufferedConn's read and write buffers, in bytes.
const connBufferSize = 128 << 10

// bufferedConn is the connection beneath TLS. TLS makes a system call for each record of at most 16 KiB;
// bufferedConn batches them. It allocates no buffers until the peer is authenticated.
type bufferedConn struct {
	net.Conn
	in *bufio.Reader // used only by the reading goroutine; nil if unbuffered

	slot *admission.Slot // set only for accepted connections

	mu  sync.Mutex
	out *protocol.Frame // write buffer; nil if unbuffered
	n   int             // bytes buffered in out
}

// enableReadBuffer must not be called concurrently with Read.
func (w *bufferedConn) enableReadBuffer() { w.in = bufio.NewReaderSize(w.Conn, connBufferSize) }

func (w *bufferedConn) Read(b []byte) (int, error) {
	if w.in != nil {
		return w.in.Read(b)
	}
	n, err := w.Conn.Read(b)
	w.slot.Charge(n)
	return n, err
}

// bufferWrites buffers writes until flush.
func (w *bufferedConn) bufferWrites() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.out = protocol.GetFrame(connBufferSize)
}

func (w *bufferedConn) flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	err := w.flushLocked()
	w.out.Release()
	w.out = nil
	return err
}

// flushLocked writes the buffered bytes.
func (w *bufferedConn) flushLocked() error {
	b := net.Buffers{w.out.Bytes()[:w.n]}
	if w.n == 0 {
		return nil
	}
	w.n = 0
	return w.writeBuffers(b)
}

// writeBuffers writes to the socket. It times out only if no byte is accepted for stallTimeout.
func (w *bufferedConn) writeBuffers(b net.Buffers) error {
	for len(b) > 0 {
		_ = w.SetWriteDeadline(time.Now().Add(stallTimeout)) // WriteTo reports a closed connection
		if n, err := b.WriteTo(w.Conn); err != nil && (n == 0 || !errors.Is(err, os.ErrDeadlineExceeded)) {
			return err
		}
	}
	return nil
}

// writeRanges writes an unencrypted frame. Ranges in memory are not copied.
func (w *bufferedConn) writeRanges(ctx context.Context, ranges []protocol.Range) error {
	pending := make(net.Buffers, 0, len(ranges))
	flushWith := writerFunc(func(chunk []byte) (int, error) {
		err := w.writeBuffers(append(pending, chunk))
		pending = pending[:0]
		return len(chunk), err
	})
	for i := range ranges {
		if r := &ranges[i]; r.File == nil {
			pending = append(pending, r.Bytes)
		} else if err := sendRange(ctx, flushWith, r); err != nil {
			return err
		}
	}
	return w.writeBuffers(pending)
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(b []byte) (int, error) { return f(b) }

func (w *bufferedConn) Write(b []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.out == nil {
		return w.Conn.Write(b)
	}
	if len(b) > len(w.out.Bytes())-w.n {
		if err := w.flushLocked(); err != nil {
			return 0, err
		}
		if len(b) > len(w.out.Bytes()) {
			return w.Conn.Write(b)
		}
	}
	w.n += copy(w.out.Bytes()[w.n:], b)
	return len(b), nil
}
