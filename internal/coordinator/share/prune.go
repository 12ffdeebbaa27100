package share

import (
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
)

// deletionRetention is far longer than a request of the current group coordinator can be in flight. A former
// coordinator, which may have been paused for any time, is fenced by its epoch.
const deletionRetention = 10 * time.Minute

// repeatTask runs task on the shard at the configured interval.
func (m *stateMachine) repeatTask(kind string, interval config.Millis, task func() []coordinator.Record) {
	m.shard.After(coordinator.TimerKey{Kind: kind}, interval.In(m.options.Config()),
		func() ([]coordinator.Record, error) {
			m.repeatTask(kind, interval, task)
			return task(), nil
		})
}

// snapshotIdleKeys rewrites old snapshots, which would otherwise prevent pruning, and deletes the state of deleted
// topics. If nothing has changed since all snapshots were rewritten, it rewrites none.
func (m *stateMachine) snapshotIdleKeys() (records []coordinator.Record) {
	// A key has changed if it has updates or if its snapshot is not a rewrite. Without this check, an idle shard would
	// write snapshots forever.
	changed := false
	for _, s := range m.states {
		changed = changed || s.updates > 0 || s.createdMs == s.writtenMs
	}
	cutoff := m.shard.Now().Add(-config.ShareCoordinatorColdPartitionSnapshotIntervalMs.In(m.options.Config()))
	for key, s := range m.states {
		switch {
		case !m.exists(key):
			records = append(records, coordinator.Tombstone(snapshotKey(key)))
		case changed && s.writtenMs <= cutoff.UnixMilli():
			records = append(records, m.newSnapshot(key, s.State, s.createdMs))
		}
	}
	return records
}

// prune deletes the records before the oldest snapshot or deletion that is still needed. Topic is not compacted,
// because that would keep only the last of a key's updates.
func (m *stateMachine) prune() []coordinator.Record {
	offset := m.end
	for _, s := range m.states {
		offset = min(offset, s.snapshotOffset)
	}
	for key, d := range m.deletions {
		if time.Since(d.replayed) >= deletionRetention {
			delete(m.deletions, key)
			continue
		}
		offset = min(offset, d.offset)
	}
	if offset <= m.pruned {
		return nil
	}
	m.shard.AfterCommit(func() { // until then, the newer snapshots could be truncated
		if err := m.options.Prune(m.shard.Index, offset); err != nil {
			m.options.Logger.Warn("failed to prune share group state", "topic", Topic, "partition", m.shard.Index,
				"error", err)
			return
		}
		m.pruned = offset
	})
	return nil
}
