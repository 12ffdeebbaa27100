package cluster

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"time"
)

// stallTimeout is how long a frame may be in transit without any of its bytes moving.
const stallTimeout = 10 * time.Second

var errNoProgress = fmt.Errorf("no progress: %w", context.DeadlineExceeded)

// progressKey is the context key of a *progress.
type progressKey struct{}

// progress links a call's timeout to the connection that carries the call.
type progress struct {
	conn atomic.Pointer[outgoing] // nil until the call has a connection
}

// WithProgressTimeout returns a context for one call whose response may be arbitrarily large. It is
// canceled after a whole period of length timeout in which the call's connection received no part of a
// large response; any such response counts, because the call's own may be queued behind it.
// Limits.CallTimeout then bounds only the remote handler. The caller must call the returned function.
func WithProgressTimeout(ctx context.Context, timeout time.Duration) (context.Context, context.CancelFunc) {
	p := new(progress)
	ctx, cancel := context.WithCancelCause(context.WithValue(ctx, progressKey{}, p))
	timer := time.AfterFunc(timeout, func() {
		for o := p.conn.Load(); o != nil && ctx.Err() == nil; {
			idle := time.Since(o.opened) - time.Duration(o.lastTransfer.Load())
			if idle >= timeout {
				break
			}
			select {
			case <-time.After(timeout - idle):
			case <-ctx.Done():
			}
		}
		cancel(errNoProgress)
	})
	return ctx, func() {
		timer.Stop()
		cancel(nil)
	}
}

// transferReader reads a large response and records the time of each read.
type transferReader struct{ conn *outgoing }

func (r transferReader) Read(b []byte) (int, error) {
	n, err := r.conn.Read(b)
	r.conn.lastTransfer.Store(int64(time.Since(r.conn.opened)))
	return n, err
}

// stallReader allows each read stallTimeout. It leaves the read deadline set.
type stallReader struct{ conn net.Conn }

func (r stallReader) Read(b []byte) (int, error) {
	_ = r.conn.SetReadDeadline(time.Now().Add(stallTimeout)) // Read reports a closed connection
	return r.conn.Read(b)
}
