package main

import (
	"cmp"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// This file restates the decisions that controller.Decide cannot make, because they depend on what the brokers report
// about their logs and disks. Each function names the code in package controller that it must match.

// isAlive reports whether a broker is neither fenced nor shutting down.
func (v *version) isAlive(id uint8) bool { return !v.brokers[id].fenced && !v.brokers[id].shuttingDown }

// canReportLog reports whether a broker would send the end of its assigned log to the controller.
func (m *model) canReportLog(s *state, id uint8) bool {
	n, v := &s.nodes[id], m.newest(s)
	return n.process == running && v.isAlive(id) && !n.volumes.noLog && v.assigned[id] == n.volumes.attached
}

// canCompareLogs reports whether every replica that had all committed records has returned, as lastISRStatus does
// (decision 0022). The model waits forever for a missing log directory, because the timeout gives up its records.
func (m *model) canCompareLogs(s *state) bool {
	v := m.newest(s)
	members := v.isr | v.elr | v.lastELR
	for id := range uint8(brokers) {
		if members.has(id) && !m.canReportLog(s, id) {
			return false
		}
	}
	return members != 0
}

// findLongestLog returns the replica that electUnclean chooses after crashes. It compares the leader epochs of the last
// records and then the end offsets, and omits the replicas that withoutDiverged omits. canCompareLogs must be true, and
// no clean election may be possible.
func (m *model) findLongestLog(s *state) uint8 {
	var members, others []uint8
	for id := range uint8(brokers) {
		switch {
		case !m.canReportLog(s, id):
		case m.newest(s).lastELR.has(id):
			members = append(members, id)
		default:
			others = append(others, id)
		}
	}
	byLength := func(a, b uint8) int {
		return cmp.Or(cmp.Compare(s.lastWrittenEpoch(a), s.lastWrittenEpoch(b)), cmp.Compare(s.nodes[a].end, s.nodes[b].end))
	}
	if lastEpoch := s.lastWrittenEpoch(slices.MaxFunc(members, byLength)); lastEpoch > 0 && m.durable && !m.disabled.lastKnownELR {
		others = slices.DeleteFunc(others, func(id uint8) bool { return s.lastWrittenEpoch(id) > lastEpoch })
	}
	return slices.MaxFunc(slices.Concat(members, others), byLength)
}

// lastWrittenEpoch returns the leader epoch of a broker's last record, or 0 if its log is empty.
func (s *state) lastWrittenEpoch(id uint8) uint8 {
	n := &s.nodes[id]
	if n.end == 0 {
		return 0
	}
	return s.recordEpochs[n.log[n.end-1]-1]
}

// rankFirst returns an image in which a broker comes first in uncleanOrder. An election that knows no log ends then
// chooses that broker, so the production code still builds the change.
func rankFirst(img *metadata.Image, id uint8) *metadata.Image {
	p := img.TopicByID(topicID).Partitions[0]
	order, dirs := slices.Clone(replicas), slices.Clone(p.Dirs)
	order[0], order[id] = order[id], order[0]
	dirs[0], dirs[id] = dirs[id], dirs[0]
	img, _, _ = img.Apply([]metadata.Record{&protocol.PartitionChangeRecord{
		TopicId: topicID, Leader: int32(metadata.NoLeader), LeaderRecoveryState: -1, Replicas: order, Directories: dirs,
		LastKnownElr: metadata.WireIDs(idsOf(setOf(p.LastKnownELR) | 1<<id)),
	}})
	return img
}

// excludeStalledReplica returns the change that excludeStalledReplicas makes for one stalled broker, or nil if there is
// none. The change starts a new leader epoch, and never shrinks the ISR below minISR.
func (v *version) excludeStalledReplica(stalled uint8, minISR int) []metadata.Record {
	if v.leader == brokers || !v.isr.has(stalled) {
		return nil
	}
	leader, healthy := v.leader, v.isr&^(1<<stalled)
	if leader == stalled {
		leader = v.findFirstAlive(healthy)
	}
	canShrink := v.isr.len() > minISR
	if leader == brokers || leader == v.leader && !canShrink {
		return nil
	}
	change := &protocol.PartitionChangeRecord{TopicId: topicID, Leader: int32(brokerID(leader)), LeaderRecoveryState: -1}
	if canShrink {
		change.Isr = metadata.WireIDs(idsOf(healthy))
	}
	return []metadata.Record{change}
}

// findFirstAlive returns the first live broker of a set, as firstAlive does, or brokers if there is none.
func (v *version) findFirstAlive(among set) uint8 {
	for id := range uint8(brokers) {
		if among.has(id) && v.isAlive(id) {
			return id
		}
	}
	return brokers
}
