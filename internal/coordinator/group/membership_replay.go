package group

import "github.com/travisjeffery/jocko/internal/protocol"

// replayEpochGroup applies a record of a consumer, share or streams group. It does not assume any earlier record,
// because compaction may have removed it.
func (m *StateMachine) replayEpochGroup(key, value protocol.Record) {
	switch t := key.RecordType(); {
	case t >= firstShareRecord && t <= lastShareRecord:
		m.replayShare(key, value)
	case t >= firstStreamsRecord:
		m.replayStreams(key, value)
	default:
		m.replayConsumer(key, value)
	}
}

// replayInto calls apply with the group of type G that a record belongs to, and updates the group's metrics. A
// tombstone of a missing group is ignored. Any other record creates the group. That replaces a group of another
// kind, which may exist because compaction has removed its tombstone or moved the offsets ahead.
func replayInto[G epochGroup](m *StateMachine, id string, value protocol.Record, create func(string) G,
	apply func(G),
) {
	g, ok := m.groups[id].(G)
	if !ok && value == nil {
		return
	}
	if !ok {
		g = create(id)
		m.groups[id] = g
	}
	apply(g)
	switch {
	case !m.loaded:
	case m.groups[id] == nil:
		m.updateGroupMetrics(g, counted{})
	default:
		m.updateGroupMetrics(g, counted{g.state(), g.size()})
	}
}

// replayGroupEpoch applies a group's epoch record.
func (m *StateMachine) replayGroupEpoch(g *groupEpochs, epoch int32, metadataHash int64) {
	if m.loaded && epoch > g.epoch {
		m.countRebalance(g.typ.kind)
	}
	g.epoch, g.metadataHash = epoch, metadataHash
}

// replayGroupTombstone removes a group.
func (m *StateMachine) replayGroupTombstone(g epochGroup) {
	for mb := range g.baseMembers() {
		m.endSession(g.id(), mb.id)
	}
	delete(m.groups, g.id())
}

func (g *groupEpochs) replayAssignmentEpochTombstone() {
	g.assignmentEpoch, g.assignedAt = firstEpoch, 0
}

func (g *membership[V, M, T]) replayMemberTombstone(m *StateMachine, id string) {
	g.remove(id)
	m.endSession(g.groupID, id)
}

// replayCurrentTombstone resets a member's epochs and calls clear to drop its current assignment.
func (g *membership[V, M, T]) replayCurrentTombstone(id string, clear func(M)) {
	if g.members[id] == nil {
		return
	}
	next := g.copyOf(id)
	b := next.base()
	b.epoch, b.previous, b.state = leaveEpoch, leaveEpoch, stable
	clear(next)
	g.put(next)
}
