package node

import (
	"context"
	"errors"
	"fmt"
)

// Running is a node that runs in a background goroutine. Every test harness starts its in-process brokers this way.
// Its methods are safe for concurrent use.
type Running struct {
	*Node
	cancel context.CancelFunc
	done   chan struct{}
	err    error // the result of Run, set before done is closed
}

// ErrNotStarted is wrapped by the error of AwaitReady if the node exited before it served clients.
var ErrNotStarted = errors.New("broker exited during startup")

// Launch calls Run in a new goroutine and returns immediately. The caller must call Stop, or Cancel and Wait.
func (n *Node) Launch() *Running {
	ctx, cancel := context.WithCancel(context.Background())
	r := &Running{Node: n, cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(r.done)
		defer cancel()
		r.err = n.Run(ctx)
	}()
	return r
}

// AwaitReady waits until the node serves clients. If the node exits first, the error wraps ErrNotStarted and the
// result of Run. If ctx ends first, the error wraps its cause and names the startup step, and the node keeps running.
func (r *Running) AwaitReady(ctx context.Context) error {
	select {
	case <-r.Ready():
		return nil
	case <-r.done:
		if r.err == nil {
			return ErrNotStarted
		}
		return fmt.Errorf("%w: %w", ErrNotStarted, r.err)
	case <-ctx.Done():
		return fmt.Errorf("broker is not ready (%s): %w", r.StartupStep(), context.Cause(ctx))
	}
}

// Cancel begins a clean shutdown without waiting for it.
func (r *Running) Cancel() { r.cancel() }

// Done is closed when the node has exited.
func (r *Running) Done() <-chan struct{} { return r.done }

// Wait waits for the node to exit and returns the error of Run. It may be called more than once.
func (r *Running) Wait() error {
	<-r.done
	return r.err
}

// Stop shuts the node down cleanly and returns the error of Run. It may be called more than once.
func (r *Running) Stop() error {
	r.Cancel()
	return r.Wait()
}
