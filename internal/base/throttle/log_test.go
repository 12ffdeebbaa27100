package throttle

import (
	"strconv"
	"testing"
	"time"
)

func TestLogLimiter(t *testing.T) {
	l := NewLogLimiter(2, time.Second)
	for i, step := range []struct {
		key        string
		ms         int64
		suppressed int
		ok         bool
	}{
		{"a", 0, 0, true},
		{"a", 1, 0, true},
		{"a", 2, 0, false}, // the burst is used up
		{"b", 3, 0, true},
		{"a", 999, 0, false},
		{"a", 1000, 2, true},
		{"a", 1001, 0, false},
		{"a", 60_000, 1, true}, // an idle period restores the burst, and no more
		{"a", 60_000, 0, true},
		{"a", 60_000, 0, false},
	} {
		suppressed, ok := l.Allow(step.key, time.UnixMilli(step.ms))
		if suppressed != step.suppressed || ok != step.ok {
			t.Errorf("step %d: got %d, %t, want %d, %t", i, suppressed, ok, step.suppressed, step.ok)
		}
	}
}

// TestLogLimiterStateIsBounded checks that distinct keys cannot grow the limiter without bound.
func TestLogLimiterStateIsBounded(t *testing.T) {
	l := NewLogLimiter(1, time.Second)
	for i := range 10 * maxLogKeys {
		l.Allow(strconv.Itoa(i), time.Unix(0, 0))
	}
	if len(l.byKey) > maxLogKeys {
		t.Errorf("tracking %d keys, want at most %d", len(l.byKey), maxLogKeys)
	}
}
