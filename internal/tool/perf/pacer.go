package perf

import (
	"context"
	"time"
)

// pacer schedules the records of a run. A record's due time depends only on its index, so time spent queued behind a
// slow response counts as latency (no coordinated omission).
type pacer struct {
	start time.Time
	rate  int64               // records per second; 0 means unlimited
	sleep func(time.Duration) // precise sleep for the final interval
}

// preciseSleepWindow is how long before the due time the pacer switches from a timer to a precise sleep. Go's timers
// can be a millisecond late.
const preciseSleepWindow = 2 * time.Millisecond

// due returns the scheduled send time of record i, counting from 0.
func (p pacer) due(i int64) time.Time {
	if p.rate <= 0 {
		return p.start
	}
	whole, remainder := i/p.rate, i%p.rate
	return p.start.Add(time.Duration(whole)*time.Second +
		time.Duration(remainder*int64(time.Second)/p.rate))
}

// wait blocks until record i is due and returns its due time. Without a rate, it returns the current time.
func (p pacer) wait(ctx context.Context, i int64) (time.Time, error) {
	if p.rate <= 0 {
		return time.Now(), ctx.Err()
	}
	due := p.due(i)
	if remaining := time.Until(due) - preciseSleepWindow; remaining > 0 {
		t := time.NewTimer(remaining)
		defer t.Stop()
		select {
		case <-t.C:
		case <-ctx.Done():
			return due, ctx.Err()
		}
	}
	if remaining := time.Until(due); remaining > 0 {
		p.sleep(remaining)
	}
	return due, ctx.Err()
}
