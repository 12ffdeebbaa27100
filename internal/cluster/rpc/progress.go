package rpc

import (
	"context"
	"fmt"
	"net"
	"time"
)

// stallTimeout is how long a frame may be in transit without any of its bytes moving.
const stallTimeout = 10 * time.Second

// transferReader reads a large response and records the time of each read.
type transferReader struct{ conn *outgoing }

func (r transferReader) Read(b []byte) (int, error) {
	n, err := r.conn.Read(b)
	r.conn.lastTransfer.Store(r.conn.now())
	return n, err
}

// stallReader allows each read stallTimeout. It leaves the read deadline set.
type stallReader struct{ conn net.Conn }

func (r stallReader) Read(b []byte) (int, error) {
	_ = r.conn.SetReadDeadline(time.Now().Add(stallTimeout)) // Read reports a closed connection
	return r.conn.Read(b)
}

var errStalled = fmt.Errorf("no progress for %v", stallTimeout)

// withStallTimeout returns a context that ends after stallTimeout in which no part of a large response has arrived.
func (o *outgoing) withStallTimeout(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	go func() {
		for left := stallTimeout; left > 0; left = stallTimeout - time.Duration(o.now()-o.lastTransfer.Load()) {
			select {
			case <-ctx.Done():
				return
			case <-time.After(left):
			}
		}
		cancel(errStalled)
	}()
	return ctx, func() { cancel(nil) }
}
