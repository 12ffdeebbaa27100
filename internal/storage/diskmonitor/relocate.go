package diskmonitor

import (
	"slices"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/storage/retention"
)

// relocatePaused moves each new replica that does not fit on its disk to the disk with the most space, if it fits there.
// A replica's size is unknown when its log directory is chosen. A paused one is usually still empty.
func (m *Monitor) relocatePaused(s *snapshot, plan *retention.Plan) {
	if len(plan.Paused) == 0 || len(s.disks) < 2 {
		return
	}
	dirs := make([]string, len(s.disks))
	budgets := make([]int64, len(s.disks))
	for i, d := range s.disks {
		if dirs[i] = findUncordoned(m.Broker(s.image), d.Dirs); dirs[i] != "" {
			budgets[i] = plan.Disks[i].CopyBudget
		}
	}
	for _, p := range plan.Paused {
		log := &s.state.Logs[p.Log]
		to := slices.Index(budgets, slices.Max(budgets))
		needed := log.Bytes + log.Lag
		fitsOwnDisk := log.Lag <= plan.Disks[log.Disk].CopyBudget // its topic's share pauses it
		if log.Role != retention.New || fitsOwnDisk || needed > budgets[to] {
			continue
		}
		budgets[to] -= needed
		l := s.logs[p.Log].Log
		dir := dirs[to]
		m.runOnDir(m.healthOf(dir), func() {
			err := m.Dirs.Move(l, dir) // the next pass retries
			m.Logger.Info("moving new replica to a log directory with enough space", "topic", l.TP().Topic,
				"partition", l.TP().Partition, "dir", dir, "error", err)
		})
	}
}

// findUncordoned returns the first of dirs that may receive new replicas, or "".
func findUncordoned(broker *config.Broker, dirs []string) string {
	for _, dir := range dirs {
		if !config.IsCordoned(broker, dir) {
			return dir
		}
	}
	return ""
}
