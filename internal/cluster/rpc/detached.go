package rpc

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// RunDetached runs f on another goroutine, which holds one of the slots until f returns. It is for the part of a handler
// that can block indefinitely, as on a stalled disk, and must not hold one of the connection's handlers meanwhile. It fails
// with REQUEST_TIMED_OUT if no slot is free or ctx ends first.
func RunDetached[T any](ctx context.Context, slots chan struct{}, f func() T) (result T, err error) {
	select {
	case slots <- struct{}{}:
	default:
		return result, protocol.ErrRequestTimedOut
	}
	done := make(chan T, 1)
	go func() {
		done <- f()
		<-slots
	}()
	select {
	case result = <-done:
		return result, nil
	case <-ctx.Done():
		return result, protocol.ErrRequestTimedOut
	}
}
