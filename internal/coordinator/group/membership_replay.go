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

// replayGroupEpoch applies a group's epoch record. Its tombstone, the last record of a deleted group, removes the group.
func (m *StateMachine) replayGroupEpoch(g epochGroup, value protocol.Record) {
	switch v := value.(type) {
	case *protocol.ConsumerGroupMetadataValue:
		m.setGroupEpoch(g.epochs(), v.Epoch, v.MetadataHash)
	case *protocol.ShareGroupMetadataValue:
		m.setGroupEpoch(g.epochs(), v.Epoch, v.MetadataHash)
	case *protocol.StreamsGroupMetadataValue:
		m.setGroupEpoch(g.epochs(), v.Epoch, v.MetadataHash)
	case nil:
		for mb := range g.baseMembers() {
			m.endSession(g.id(), mb.id)
		}
		delete(m.groups, g.id())
	}
}

func (m *StateMachine) setGroupEpoch(g *groupEpochs, epoch int32, metadataHash int64) {
	if m.loaded && epoch > g.epoch {
		m.countRebalance(g.typ.kind)
	}
	g.epoch = epoch
	g.metadataHash = metadataHash
}

// replayAssignmentEpoch applies the record that completes a target assignment, or its tombstone.
func (g *groupEpochs) replayAssignmentEpoch(value protocol.Record) {
	switch v := value.(type) {
	case *protocol.ConsumerGroupTargetAssignmentMetadataValue:
		g.setAssignmentEpoch(v.AssignmentEpoch, v.AssignmentTimestamp)
	case *protocol.ShareGroupTargetAssignmentMetadataValue:
		g.setAssignmentEpoch(v.AssignmentEpoch, v.AssignmentTimestamp)
	case *protocol.StreamsGroupTargetAssignmentMetadataValue:
		g.setAssignmentEpoch(v.AssignmentEpoch, v.AssignmentTimestamp)
	case nil:
		g.setAssignmentEpoch(firstEpoch, 0)
	}
}

func (g *groupEpochs) setAssignmentEpoch(epoch int32, atMs int64) {
	g.assignmentEpoch = epoch
	g.assignedAt = atMs
}

// replayMember applies a member's metadata record. Its tombstone removes the member.
func (g *membership[V, M, T]) replayMember(m *StateMachine, id string, value protocol.Record) {
	if value == nil {
		g.remove(id)
		m.endSession(g.groupID, id)
		return
	}
	next := g.copyOf(id)
	next.decodeMetadata(value)
	g.put(next)
}

// replayTarget applies a member's target assignment record, or its tombstone.
func (g *membership[V, M, T]) replayTarget(id string, value protocol.Record, decode func(protocol.Record) T) {
	if value == nil {
		delete(g.target, id)
		return
	}
	g.target[id] = decode(value)
}

// replayCurrent applies a member's current assignment record. Its tombstone resets the member's epochs and assignment,
// but does not create a member whose other records compaction has removed.
func (g *membership[V, M, T]) replayCurrent(id string, value protocol.Record) {
	if value == nil && g.members[id] == nil {
		return
	}
	next := g.copyOf(id)
	if value == nil {
		next.base().setProgress(leaveEpoch, leaveEpoch, stable)
		next.clearAssignment()
	} else {
		next.decodeCurrent(value)
	}
	g.put(next)
}

// setProgress sets the fields that the current assignment records of all three kinds have in common.
func (m *baseMember) setProgress(epoch, previous int32, state memberState) {
	m.epoch = epoch
	m.previous = previous
	m.state = state
}
