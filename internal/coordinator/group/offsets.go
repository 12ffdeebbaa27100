package group

import (
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// offset is a committed offset.
type offset struct {
	offset      int64
	leaderEpoch int32 // epoch of the last consumed record, or -1
	metadata    string
	committed   int64         // commit time in ms
	expires     int64         // expiry time in ms, or -1 for the broker's retention
	topicID     protocol.UUID // zero if unknown
	at          record.Offset // log offset of the commit record
}

// groupOffsets are the offsets of one group.
type groupOffsets map[protocol.TopicPartition]offset

// offsets holds the committed offsets of all groups and the pending offsets of open transactions.
type offsets struct {
	byGroup map[string]groupOffsets
	count   int
	// pending holds transactional offsets by producer and group. producers indexes it by group.
	pending   map[record.ProducerID]map[string]groupOffsets
	producers map[string]map[record.ProducerID]struct{}
}

func newOffsets() offsets {
	return offsets{
		byGroup:   make(map[string]groupOffsets),
		pending:   make(map[record.ProducerID]map[string]groupOffsets),
		producers: make(map[string]map[record.ProducerID]struct{}),
	}
}

// put stores a committed offset.
func (o *offsets) put(group string, p protocol.TopicPartition, v offset) {
	g := o.byGroup[group]
	if g == nil {
		g = make(groupOffsets)
		o.byGroup[group] = g
	}
	before := len(g)
	g[p] = v
	o.count += len(g) - before
}

// putPending stores an offset that takes effect when its transaction commits.
func (o *offsets) putPending(id record.ProducerID, group string, p protocol.TopicPartition, v offset) {
	groups := o.pending[id]
	if groups == nil {
		groups = make(map[string]groupOffsets)
		o.pending[id] = groups
	}
	if groups[group] == nil {
		groups[group] = make(groupOffsets)
	}
	groups[group][p] = v
	if o.producers[group] == nil {
		o.producers[group] = make(map[record.ProducerID]struct{})
	}
	o.producers[group][id] = struct{}{}
}

// remove deletes a partition's committed offset and its pending transactional offsets.
func (o *offsets) remove(group string, p protocol.TopicPartition) {
	if g := o.byGroup[group]; g != nil {
		before := len(g)
		delete(g, p)
		o.count += len(g) - before
		if len(g) == 0 {
			delete(o.byGroup, group)
		}
	}
	for id := range o.producers[group] {
		delete(o.pending[id][group], p)
	}
}

// endTxn commits or aborts a producer's pending offsets. If an offset was also committed outside the transaction,
// the later record wins, because compaction may remove the earlier one.
func (o *offsets) endTxn(id record.ProducerID, commit bool) {
	groups := o.pending[id]
	delete(o.pending, id)
	for group, held := range groups {
		delete(o.producers[group], id)
		if len(o.producers[group]) == 0 {
			delete(o.producers, group)
		}
		if !commit {
			continue
		}
		for p, v := range held {
			if old, ok := o.byGroup[group][p]; !ok || v.at > old.at {
				o.put(group, p, v)
			}
		}
	}
}

// hasPending reports whether an open transaction has a pending offset for the partition.
func (o *offsets) hasPending(group string, p protocol.TopicPartition) bool {
	for id := range o.producers[group] {
		if _, ok := o.pending[id][group][p]; ok {
			return true
		}
	}
	return false
}

// exists reports whether the partition has a committed or pending offset.
func (o *offsets) exists(group string, p protocol.TopicPartition) bool {
	_, ok := o.byGroup[group][p]
	return ok || o.hasPending(group, p)
}

// all returns the sorted partitions for which a group has a committed or pending offset.
func (o *offsets) all(group string) []protocol.TopicPartition {
	all := slices.Collect(maps.Keys(o.byGroup[group]))
	for id := range o.producers[group] {
		all = slices.AppendSeq(all, maps.Keys(o.pending[id][group]))
	}
	slices.SortFunc(all, protocol.TopicPartition.Compare)
	return slices.Compact(all)
}

// replayOffset applies an offset record, creating a simple group if the group does not exist.
func (m *StateMachine) replayOffset(at coordinator.Position, k *protocol.OffsetCommitKey,
	v *protocol.OffsetCommitValue,
) {
	p := protocol.TopicPartition{Topic: k.Topic, Partition: k.Partition}
	if v == nil {
		m.offsets.remove(k.Group, p)
		return
	}
	if m.groups[k.Group] == nil {
		m.ensureSimpleGroup(k.Group)
	}
	o := offset{
		offset: v.Offset, leaderEpoch: v.LeaderEpoch, metadata: v.Metadata,
		committed: v.CommitTimestamp,
		expires:   v.ExpireTimestamp, topicID: v.TopicId, at: at.Offset,
	}
	if at.ProducerID < 0 {
		m.offsets.put(k.Group, p, o)
	} else {
		m.offsets.putPending(at.ProducerID, k.Group, p, o)
	}
}

// offsetTombstone returns the record that deletes an offset.
func offsetTombstone(group string, p protocol.TopicPartition) coordinator.Record {
	return coordinator.Tombstone(&protocol.OffsetCommitKey{
		Group: group, Topic: p.Topic,
		Partition: p.Partition,
	})
}
