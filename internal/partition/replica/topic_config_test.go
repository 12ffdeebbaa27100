package replica

import (
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
)

// A jitter above the segment's age would roll a segment at nearly every append.
func TestJitterIsCappedAtSegmentAge(t *testing.T) {
	broker := config.Map{"log.roll.jitter.hours": "1"}
	for age, want := range map[string]time.Duration{"60000": time.Minute, "86400000": time.Hour} {
		got := logConfig(config.Inherited{Overrides: config.Map{"segment.ms": age}, Broker: broker}).SegmentJitter
		if got != want {
			t.Errorf("segment.ms=%s: got a jitter of %v, want %v", age, got, want)
		}
	}
}
