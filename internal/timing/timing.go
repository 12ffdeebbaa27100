// Package timing has what a node looks at regularly looked at in the same moments. An idle node spends its
// time on waking up, and hardly more of it when several goroutines have something to do then.
package timing

import "time"

// longest is an interval from which on waking up costs nothing. The nodes of a cluster needn't do their
// long work at the same time.
const longest = time.Minute

// In is for how long to wait for what is done once in an interval: until the next whole multiple of it on
// the clock, which is an eighth of the interval away at least, and nine eighths at most.
func In(interval time.Duration) time.Duration {
	if interval >= longest {
		return interval
	}
	now := time.Now()
	d := interval - now.Sub(now.Truncate(interval))
	if d < interval/8 { // it was woken early, by a clock that is being set
		d += interval
	}
	return d
}
