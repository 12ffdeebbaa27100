package replica

import (
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// A topic changes its name when it is hidden or shown (see metadata.HiddenName). Its Partitions then end, and new ones with the new name
// take over their logs. The topic ID decides whose log a directory is, and the directory is renamed to match. That usually happens as the
// old Partition ends, but a broker that was down, or whose rename has failed, catches up when it opens a Partition with either name.

// otherTP returns the name that the partition's log has before or after its topic is hidden.
func (p *Partition) otherTP() commitlog.TP {
	if p.IsHidden() {
		return commitlog.TP{Topic: p.config.Load().knownName, Partition: p.Index}
	}
	return commitlog.TP{Topic: metadata.HiddenName(p.Topic, p.TopicID), Partition: p.Index}
}

// IsHidden reports whether the partition's topic is hidden from clients.
func (p *Partition) IsHidden() bool { return metadata.IsHiddenName(p.Topic) }

// IsDeleted reports whether the partition's topic was deleted, and waits for the backup. It does not block.
func (p *Partition) IsDeleted() bool { return p.config.Load().isDeleted }

// VisibleByID is ByID for a client's request, for which a hidden topic does not exist.
func (r *Replicas) VisibleByID(id metadata.TopicID, index int32) (*Partition, error) {
	r.mu.RLock()
	t := r.byID[id]
	r.mu.RUnlock()
	if t != nil && t.isHidden {
		t = nil
	}
	return t.partition(index, protocol.ErrUnknownTopicId)
}

// deletionHeadStart delays the flushes and renames of a deleted topic, which would otherwise compete with the response to its deletion.
const deletionHeadStart = 20 * time.Millisecond

// endRenamed ends the partitions of a topic that has another name now, and returns them by index.
func (r *Replicas) endRenamed(img *metadata.Image, before *metadata.Topic) []*Partition {
	t := r.forget(before.ID)
	if t == nil {
		return nil
	}
	renaming := &target{end: endRename}
	if img.IsDeleted(before.ID) && !img.Hidden(before.ID).WasReplaced { // The producers of a replaced topic wait for the renames.
		renaming.awaitsResponse = true
		r.headStartEnd.Store(new(time.Now().Add(deletionHeadStart)))
	}
	for _, p := range t.partitions {
		if p != nil {
			r.end(p, renaming)
		}
	}
	r.metrics.ReleaseTopic(t.traffic)
	return t.partitions
}

// mayHaveRecords reports whether the partition has a log with records, or has lost one.
func (p *Partition) mayHaveRecords() bool {
	_, end := p.Bounds()
	return end > 0 || p.Offline()
}

// renameLog renames a log, after it has chosen among the copies that several log directories may have.
func (r *Replicas) renameLog(log *commitlog.Log, name string) error {
	tp := log.TP()
	if t := r.store.Image().TopicByID(log.TopicID()); t != nil && int(tp.Partition) < len(t.Partitions) && r.dirs.Get(tp) == log {
		if kept := r.resolveDuplicates(tp, t.Partitions[tp.Partition]); kept != nil && kept.TopicID() == log.TopicID() {
			log = kept
		}
	}
	return r.dirs.Rename(log, name)
}

// findRenamedLog returns the partition's log if that still has its other name, and otherwise nil.
func (r *Replicas) findRenamedLog(p *Partition) *commitlog.Log {
	if log := r.dirs.Get(p.otherTP()); log != nil && log.TopicID() == p.TopicID {
		return log
	}
	return nil
}

// MayHaveOpenTransaction reports whether a deleted partition may need the marker of a producer. A replica whose log is lost needs none.
func (p *Partition) MayHaveOpenTransaction(id record.ProducerID) bool {
	log, err := p.leaderLog(-1)
	if err != nil {
		return !p.Offline()
	}
	// A marker that an earlier attempt has appended counts only once it is replicated. Until then, the last stable offset stays below it.
	_, isAnyUnstable := log.FirstUnstable()
	return isAnyUnstable && slices.ContainsFunc(log.Producers(), func(s commitlog.ProducerState) bool { return s.ID == id })
}
