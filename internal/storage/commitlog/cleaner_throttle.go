package commitlog

import (
	"time"

	"github.com/travisjeffery/jocko/internal/base/throttle"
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

// cleanerAmplification is about the bytes that the cleaner reads and writes for each appended byte, at the default
// min.cleanable.dirty.ratio.
const cleanerAmplification = 4

// throttleStep is the number of bytes read or written between calls to the throttle.
const throttleStep = 64 << 10

// throttleIO records n bytes of I/O, and pauses for the configured limit and for producers. It returns an error if the
// job is canceled.
func (j *cleanJob) throttleIO(n int64) error {
	j.ioBytes += n
	j.unthrottled += n
	if j.unthrottled < throttleStep {
		return nil
	}
	delay := j.c.throttle.Reserve(int(j.unthrottled), throttleBurst)
	j.unthrottled = 0
	isGaining := j.backlog.AllowsPause(cleanerAmplification*j.log.env.compactableBytes.Load() - j.ioBytes)
	needsSpace := j.log.currentDir.Load().space.compact.Load()
	if isGaining && !needsSpace {
		return j.pace.Yield(j.ctx, delay)
	}
	return j.pace.Pause(j.ctx, delay)
}
