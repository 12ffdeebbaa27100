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

// wireBytes is what a wire writes or reads at a time, in bytes.
const wireBytes = 128 << 10

// wire is a connection under TLS. TLS reads and writes a record at a time, 16 KiB at most, and each is a
// call of the system. A wire makes few large ones, once it is told that the other side is a node: before
// that it takes no memory.
type wire struct {
	net.Conn
	in *bufio.Reader // used by who reads from TLS; nil: nothing is read ahead

	mu  sync.Mutex
	out *protocol.Frame // what is held back; nil: nothing is
	n   int             // bytes of out
}

// readAhead is called before anybody else reads.
func (w *wire) readAhead() { w.in = bufio.NewReaderSize(w.Conn, wireBytes) }

func (w *wire) Read(b []byte) (int, error) {
	if w.in == nil {
		return w.Conn.Read(b)
	}
	return w.in.Read(b)
}

// hold has what is written wait for more, until flush.
func (w *wire) hold() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.out = protocol.GetFrame(wireBytes)
}

func (w *wire) flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	err := w.flushLocked()
	w.out.Release()
	w.out = nil
	return err
}

// flushLocked writes the buffered bytes. It times out only if none is accepted for stallTimeout.
func (w *wire) flushLocked() error {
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

func (w *wire) Write(b []byte) (int, error) {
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
