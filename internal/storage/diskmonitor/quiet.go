package diskmonitor

import (
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
	"github.com/travisjeffery/jocko/internal/storage/retention"
)

// quietTimePerLog is the length of a quiet period per log. A pass takes about 1.5 us per log, so quiet periods hold
// the monitor to 0.5% of a core. There are none with 10,000 logs or fewer.
const quietTimePerLog = 300 * time.Microsecond

const maxQuietTime = 30 * time.Second

// quietPeriod is a time after a pass in which periodic passes are skipped, because they would have nothing to do. It
// ends early if the metadata, the number of logs or a disk's free space changes. Passes that appends trigger are
// never skipped. The zero value skips no passes.
type quietPeriod struct {
	until time.Time
	image *metadata.Image
	logs  int
	// minFree holds, for each disk, the free bytes at which its logs have half of their headroom below the ceiling left.
	minFree []int64
}

// newQuietPeriod returns the quiet period after a pass. There is none if a disk is at its ceiling, a topic has a size
// limit or a replica is catching up.
func newQuietPeriod(s *snapshot) quietPeriod {
	length := min(time.Duration(len(s.logs))*quietTimePerLog, maxQuietTime)
	if length <= passInterval || slices.ContainsFunc(s.disks, (*diskState).underPressure) || s.state.OverLimit() ||
		slices.ContainsFunc(s.state.Topics, func(t retention.Topic) bool { return t.Limit >= 0 }) ||
		slices.ContainsFunc(s.logs, func(l *logState) bool { return !l.inISR || l.policyPending }) {
		return quietPeriod{}
	}
	q := quietPeriod{until: time.Now().Add(length), image: s.image, logs: s.logCount}
	for _, d := range s.disks {
		q.minFree = append(q.minFree, d.Free-(d.model.Thresholds().Pressure()-d.size-d.expired)/2)
	}
	return q
}

// canSkipPass reports whether the last pass's quiet period still lasts.
func (m *Monitor) canSkipPass() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Now().Before(m.quiet.until) && m.quiet.isUnchanged(m.Store.Image(), m.Dirs.LogCount(), m.Dirs.Disks())
}

// isUnchanged reports whether nothing has changed that ends the period early.
func (q *quietPeriod) isUnchanged(image *metadata.Image, logs int, disks []commitlog.Disk) bool {
	return image == q.image && logs == q.logs &&
		slices.EqualFunc(disks, q.minFree, func(d commitlog.Disk, minFree int64) bool { return d.Free > minFree && !d.NoInodes })
}
