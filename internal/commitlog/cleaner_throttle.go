package commitlog

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/throttle"
)

// throttleBurst is the burst allowance after an idle period.
const throttleBurst = 100 * time.Millisecond

// resetThrottle applies a limit in bytes per second, where 0 means unlimited. It discards the accumulated delay, which
// can be years after a very low limit.
func (c *cleaner) resetThrottle(limit float64) {
	if limit <= 0 || limit > 1<<50 {
		limit = throttle.Unbounded
	}
	c.throttle.Reset(limit)
}

// awaitThrottle blocks until the limit allows n more bytes. It returns an error if ctx ends.
func (c *cleaner) awaitThrottle(ctx context.Context, n int64) error {
	if delay := c.throttle.Reserve(int(n), throttleBurst); delay > 0 {
		return sleep(ctx, delay)
	}
	return ctx.Err()
}

// sleep returns early, with an error, when ctx ends.
func sleep(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-timer.C:
		return nil
	}
}
