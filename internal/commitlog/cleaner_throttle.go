package commitlog

import (
	"context"
	"sync"
	"time"
)

// cleanerThrottle limits the combined I/O rate of all cleaner threads.
type cleanerThrottle struct {
	mu   sync.Mutex
	free time.Time // time at which the bytes admitted so far are within the rate
}

// throttleBurst is the burst allowance after an idle period.
const throttleBurst = 100 * time.Millisecond

// wait blocks until n bytes are allowed at rate bytes per second. A rate of 0 means unlimited.
func (t *cleanerThrottle) wait(ctx context.Context, n int64, rate float64) error {
	if rate <= 0 || rate > 1<<50 {
		return ctx.Err()
	}
	t.mu.Lock()
	now := time.Now()
	if earliest := now.Add(-throttleBurst); t.free.Before(earliest) {
		t.free = earliest
	}
	t.free = t.free.Add(time.Duration(float64(n) / rate * float64(time.Second)))
	delay := t.free.Sub(now)
	t.mu.Unlock()
	if delay <= 0 {
		return ctx.Err()
	}
	return sleep(ctx, delay)
}

// reset discards the accumulated delay, which can be years after a very low rate.
func (t *cleanerThrottle) reset() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.free = time.Time{}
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
