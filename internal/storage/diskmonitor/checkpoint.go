package diskmonitor

import (
	"bytes"
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
	"github.com/travisjeffery/jocko/internal/storage/retention"
)

// checkpointFile is stored in the first log directory of each disk. It is optional: without it, the
// baseline is the size of the logs at startup, so losing it deletes nothing.
const checkpointFile = "jocko-disk-state.json"

// checkpoint is the part of a diskState that survives restarts.
type checkpoint struct {
	Settings            settings                   `json:"settings"`
	Baseline            int64                      `json:"baseline,omitempty"`
	Overdraft           int64                      `json:"overdraft,omitempty"`
	Growth              map[string]int64           `json:"growth,omitempty"`
	Debts               map[string]int64           `json:"debts,omitempty"`
	Reduction           int64                      `json:"reduction,omitempty"`
	LimitAtLastDeletion int64                      `json:"limit_at_last_deletion,omitempty"`
	NewReplicas         []string                   `json:"new_replicas,omitempty"`
	Deletions           []retention.TopicDeletions `json:"early_deletions,omitempty"`
}

func encodeJSON(v any) []byte {
	data, err := json.Marshal(v)
	if err != nil {
		panic("BUG: " + err.Error())
	}
	return data
}

// restore loads the checkpoints and registers the logs that exist at startup.
func (m *Monitor) restore(disks []commitlog.Disk) {
	newReplicas := make(map[string]bool)
	for _, disk := range disks {
		d := m.trackDisk(disk)
		dir := disk.Dirs[0]
		var c checkpoint
		data, err := vfs.ReadFile(m.FS, filepath.Join(dir, checkpointFile))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		d.saved = data
		if err == nil {
			err = json.Unmarshal(data, &c)
		}
		if err != nil {
			m.Logger.Warn("ignoring unreadable disk state", "dir", dir, "file", checkpointFile, "error", err)
			continue
		}
		d.settings = c.Settings
		d.model.Baseline = c.Baseline
		d.limitAtLastDeletion = c.LimitAtLastDeletion
		d.overdraft = c.Overdraft
		d.reduction = c.Reduction
		maps.Copy(d.growth, c.Growth)
		for topic, debt := range c.Debts {
			d.writers[topic] = writer{debt: debt}
		}
		for _, name := range c.NewReplicas {
			newReplicas[name] = true
		}
		for _, t := range c.Deletions {
			m.history.entries[historyKey{dir, t.TopicID, t.Reason}] = &historyEntry{TopicDeletions: t}
		}
	}
	for _, l := range m.Dirs.Logs() {
		m.logs[l] = &logState{
			Log: l, dir: l.Dir(), usage: l.Space().Measure(), isNew: l.Size() == 0 || newReplicas[l.TP().String()],
		}
	}
}

// saveCheckpoints writes the checkpoints that have changed. A failed write is retried by the next call.
func (m *Monitor) saveCheckpoints() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, disk := range m.Report().Disks {
		dir := disk.Dirs[0]
		d := m.disks[dir]
		c := checkpoint{Settings: d.settings, LimitAtLastDeletion: d.limitAtLastDeletion, Deletions: m.listDeletions(dir)}
		// Well below the ceiling these change constantly and have no effect.
		if d.size+d.size/20 > d.model.Thresholds().Ceiling {
			c.Baseline = d.model.Baseline
			c.Overdraft = d.overdraft
			c.Growth = d.growth
			c.Reduction = d.reduction
			c.Debts = make(map[string]int64)
			for topic, w := range d.writers {
				if w.debt != 0 {
					c.Debts[topic] = w.debt
				}
			}
		}
		for _, l := range m.logs {
			if !l.isNew || !slices.Contains(d.Dirs, l.dir) {
				continue
			}
			if size, ok := callDir(m, l.Health(), l.Size); size > 0 || !ok {
				c.NewReplicas = append(c.NewReplicas, l.TP().String())
			}
		}
		slices.Sort(c.NewReplicas)
		data := encodeJSON(c)
		if bytes.Equal(data, d.saved) {
			continue
		}
		err, ok := callDir(m, m.healthOf(dir), func() error {
			return vfs.WriteAtomic(m.FS, filepath.Join(dir, checkpointFile), data)
		})
		switch {
		case !ok:
			d.saved = nil // the write may still complete
		case err == nil:
			d.saved = data
		case !vfs.IsNoSpace(err):
			m.Logger.Warn("saving disk state failed", "dir", dir, "error", err)
		}
	}
}
