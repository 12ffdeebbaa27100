// Package timing sleeps and signals, computes retry backoffs, parses ISO durations, extends deadlines on progress, and aligns
// periodic timers so that an idle node wakes up less often.
// Wakeups dominate an idle node's CPU time, and one wakeup can serve several goroutines.
package timing

import "time"

// maxAlignedInterval is the interval at or above which timers are not aligned. Such wakeups are too rare to matter, and
// nodes should not run their heavy periodic work simultaneously.
const maxAlignedInterval = time.Minute

// UntilNextTick returns the delay until the next wall-clock multiple of interval. The result is between 1/8 and 9/8
// of the interval.
func UntilNextTick(interval time.Duration) time.Duration {
	if interval >= maxAlignedInterval {
		return interval
	}
	now := time.Now()
	d := interval - now.Sub(now.Truncate(interval))
	if d < interval/8 { // the timer fired early because the clock was adjusted
		d += interval
	}
	return d
}
