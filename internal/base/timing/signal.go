package timing

import (
	"context"
	"math"
	"time"
)

// Forever is the timeout of a wait that only a notification or a context ends.
const Forever = time.Duration(math.MaxInt64)

// A Signal wakes up one goroutine. Notifications coalesce.
type Signal chan struct{}

// NewSignal returns a Signal without a notification.
func NewSignal() Signal { return make(Signal, 1) }

// Notify does not block.
func (s Signal) Notify() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// Wait returns after a notification or the timeout, or when ctx ends.
func (s Signal) Wait(ctx context.Context, timeout time.Duration) {
	select {
	case <-s:
	case <-time.After(timeout):
	case <-ctx.Done():
	}
}

// Sleep returns after d, or when ctx ends. It returns false if ctx has ended.
func Sleep(ctx context.Context, d time.Duration) bool {
	if d > 0 {
		Signal(nil).Wait(ctx, d)
	}
	return ctx.Err() == nil
}
