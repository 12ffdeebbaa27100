package throttle

import (
	"sync"
	"time"
)

// maxLogKeys limits the keys that a LogLimiter tracks, because libraries and remote peers can vary them without bound.
const maxLogKeys = 1000

// LogLimiter limits the rate of log lines, separately for each key. It is safe for concurrent use.
type LogLimiter struct {
	burst    int
	interval time.Duration

	mu    sync.Mutex
	byKey map[string]*logState
}

type logState struct {
	due        time.Time // when the lines allowed so far would end at one per interval
	suppressed int       // lines since the last one that was allowed
}

// NewLogLimiter returns a limiter that allows each key burst lines at once, and then one line per interval. burst must
// be at least 1.
func NewLogLimiter(burst int, interval time.Duration) *LogLimiter {
	return &LogLimiter{burst: burst, interval: interval, byKey: make(map[string]*logState)}
}

// Allow reports whether a line may be logged at now and, if so, how many lines with the same key were suppressed since
// the last one. A new key beyond the first 1,000 resets the limits and counts of all keys.
func (l *LogLimiter) Allow(key string, now time.Time) (suppressed int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	state := l.byKey[key]
	if state == nil {
		if len(l.byKey) >= maxLogKeys {
			clear(l.byKey)
		}
		state = new(logState)
		l.byKey[key] = state
	}
	if state.due.Before(now) {
		state.due = now
	}
	if state.due.Sub(now) > time.Duration(l.burst-1)*l.interval {
		state.suppressed++
		return 0, false
	}
	state.due = state.due.Add(l.interval)
	suppressed = state.suppressed
	state.suppressed = 0
	return suppressed, true
}
