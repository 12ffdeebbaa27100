package checkpoint

import (
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

func TestLowerRetentionAppliesADayAfterTheLastChange(t *testing.T) {
	const day, week = 24 * time.Hour, 7 * 24 * time.Hour
	b := protocol.BackupRecord{RetentionMs: week.Milliseconds()}
	now := time.Now()
	for i, step := range []struct{ wait, configured, want time.Duration }{
		{0, time.Second, week},
		{day - time.Second, week, week}, // The mistake is corrected in time.
		{2 * day, week, week},
		{0, day, week},
		{day / 2, time.Hour, week}, // A second change does not shorten the wait.
		{day - time.Second, time.Hour, week},
		{time.Second, time.Hour, time.Hour},
		{0, time.Minute, time.Hour},
		{0, day, day}, // A higher value applies at once.
	} {
		now = now.Add(step.wait)
		b = withRetention(b, step.configured, now)
		if got := time.Duration(findKeptMs(&b, now)) * time.Millisecond; got != step.want {
			t.Fatalf("after step %d, checkpoints are kept for %v, want %v", i, got, step.want)
		}
	}
}
