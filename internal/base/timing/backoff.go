package timing

import "time"

// Backoff is an exponential backoff policy without jitter. The caller keeps the current delay.
type Backoff struct {
	Min time.Duration // the first delay
	Max time.Duration // the longest delay; Min takes precedence if it is longer
}

// Next returns the delay that follows previous: twice as long, within the bounds. Pass 0 for the first delay.
func (b Backoff) Next(previous time.Duration) time.Duration {
	return max(min(2*previous, b.Max), b.Min)
}
