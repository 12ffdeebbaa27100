package commitlog

import (
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Duplicate logs are logs of the same partition and topic ID in several directories. They result from a crash during
// a move, or from a disk that returns after its replicas were recreated elsewhere. The files do not show which one
// is current: after a truncation, the stale one may be longer. The metadata does, because a move requests the
// assignment before it switches over (see move). Until the assignment is known, all are kept and the longest
// represents the partition.

// ResolveDuplicates keeps the duplicate log in the assigned directory and quarantines the others. It returns the
// partition's log, or nil.
//
// It keeps the longest log instead if assigned is a reserved ID (including zero), if that directory has none of the
// logs, or if DirsOptions.Assign is nil, in which case the assignment may be outdated. The longest log is complete
// unless it was truncated after the move, and a move blocks truncations.
//
// If a duplicate cannot be quarantined durably, it returns the kept log together with a storage error, and leaves the
// remaining duplicates on disk.
func (d *Dirs) ResolveDuplicates(tp TP, assigned protocol.UUID) (*Log, error) {
	d.mu.RLock()
	l := d.logs[tp]
	unique := len(d.duplicates[tp]) == 0
	d.mu.RUnlock()
	if l == nil || unique {
		return l, nil
	}
	kept, rejected := d.chooseDuplicate(tp, assigned)
	for _, duplicate := range rejected {
		d.opt.Logger.Warn("duplicate partition in several log directories; quarantining one copy",
			"topic", tp.Topic, "partition", tp.Partition, "kept", kept.Dir(), "end", int64(kept.End()),
			"quarantined", duplicate.Dir(), "quarantined_end", int64(duplicate.End()), "assigned", assigned)
		dir := duplicate.logDir()
		dir.removeLog(duplicate)
		duplicate.flushMu.Lock()
		err := duplicate.renameDirFlushLocked(dirStray)
		duplicate.flushMu.Unlock()
		if err == nil {
			err = dir.syncRoot()
		}
		if err != nil {
			return kept, dir.ioError("quarantine duplicate log of "+tp.String(), err)
		}
	}
	return kept, nil
}

// chooseDuplicate selects one of a partition's duplicate logs and unregisters the others.
func (d *Dirs) chooseDuplicate(tp TP, assigned protocol.UUID) (kept *Log, rejected []*Log) {
	d.mu.Lock()
	defer d.mu.Unlock()
	first := d.logs[tp]
	candidates := []*Log{first}
	d.duplicates[tp] = slices.DeleteFunc(slices.Clone(d.duplicates[tp]), func(l *Log) bool {
		duplicate := l.TopicID() == first.TopicID()
		if duplicate {
			candidates = append(candidates, l)
		}
		return duplicate
	})
	kept = slices.MaxFunc(candidates, func(a, b *Log) int {
		if isLonger(a, b) {
			return 1
		}
		return 0
	})
	for _, l := range candidates {
		if d.opt.Assign != nil && !isReservedDirID(assigned) && l.DirID() == assigned {
			kept = l // even if it is unreadable, because the others may be stale
		}
	}
	d.logs[tp] = kept
	d.sorted.markChanged(tp)
	if len(d.duplicates[tp]) == 0 {
		delete(d.duplicates, tp)
	}
	return kept, slices.DeleteFunc(candidates, func(l *Log) bool { return l == kept })
}

// isLonger reports whether a is preferable to b: it is readable, and b is unreadable or shorter.
func isLonger(a, b *Log) bool {
	switch {
	case a.Err() != nil:
		return false
	case b.Err() != nil:
		return true
	}
	return a.End() > b.End()
}

// isReservedDirID reports whether id is one of the first 100 IDs, which Kafka reserves for values such as
// UNASSIGNED, LOST and MIGRATING.
func isReservedDirID(id protocol.UUID) bool {
	for _, b := range id[:len(id)-1] {
		if b != 0 {
			return false
		}
	}
	return id[len(id)-1] < 100
}
