package rpc

import (
	"bufio"
	"errors"
	"net"
	"os"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// connBufferSize is the size of a bufferedConn's read and write buffers, in bytes.
const connBufferSize = 128 << 10

// bufferedConn is the connection beneath TLS. TLS makes a system call for each record of at most 16 KiB;
// bufferedConn batches them. It allocates no buffers until the peer is authenticated.
type bufferedConn struct {
	net.Conn
	in *bufio.Reader // used only by the reading goroutine; nil if unbuffered

	mu  sync.Mutex
	out *protocol.Frame // write buffer; nil if unbuffered
	n   int             // bytes buffered in out
}

// enableReadBuffer must not be called concurrently with Read.
func (w *bufferedConn) enableReadBuffer() { w.in = bufio.NewReaderSize(w.Conn, connBufferSize) }

func (w *bufferedConn) Read(b []byte) (int, error) {
	if w.in == nil {
		return w.Conn.Read(b)
	}
	return w.in.Read(b)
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

// flushLocked writes the buffered bytes. It times out only if none is accepted for stallTimeout.
func (w *bufferedConn) flushLocked() error {
	b := w.out.Bytes()[:w.n]
	w.n = 0
	for len(b) > 0 {
		_ = w.SetWriteDeadline(time.Now().Add(stallTimeout)) // Write reports a closed connection
		n, err := w.Conn.Write(b)
		if err != nil && (n == 0 || !errors.Is(err, os.ErrDeadlineExceeded)) {
			return err
		}
		b = b[n:]
	}
	return nil
}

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
