package group

import (
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// The range of share group record types.
const firstShareRecord, lastShareRecord = 10, 15

// shareRecordFor is StateMachine.RecordFor for the records of share groups.
func shareRecordFor(keyType int16) (key, value protocol.Record) {
	switch keyType {
	case 10:
		return new(protocol.ShareGroupMemberMetadataKey), new(protocol.ShareGroupMemberMetadataValue)
	case 11:
		return new(protocol.ShareGroupMetadataKey), new(protocol.ShareGroupMetadataValue)
	case 12:
		return new(protocol.ShareGroupTargetAssignmentMetadataKey), new(protocol.ShareGroupTargetAssignmentMetadataValue)
	case 13:
		return new(protocol.ShareGroupTargetAssignmentMemberKey), new(protocol.ShareGroupTargetAssignmentMemberValue)
	case 14:
		return new(protocol.ShareGroupCurrentMemberAssignmentKey), new(protocol.ShareGroupCurrentMemberAssignmentValue)
	case 15:
		return new(protocol.ShareGroupStatePartitionMetadataKey), new(protocol.ShareGroupStatePartitionMetadataValue)
	}
	return nil, nil
}

func shareMemberKey(g, member string) protocol.Record {
	return &protocol.ShareGroupMemberMetadataKey{GroupId: g, MemberId: member}
}

func shareTargetKey(g, member string) protocol.Record {
	return &protocol.ShareGroupTargetAssignmentMemberKey{GroupId: g, MemberId: member}
}

func shareCurrentKey(g, member string) protocol.Record {
	return &protocol.ShareGroupCurrentMemberAssignmentKey{GroupId: g, MemberId: member}
}

func shareGroupRecord(g string, epoch int32, hash int64) coordinator.Record {
	return coordinator.New(&protocol.ShareGroupMetadataKey{GroupId: g},
		&protocol.ShareGroupMetadataValue{Epoch: epoch, MetadataHash: hash})
}

func shareMemberRecord(g string, m *shareMember) coordinator.Record {
	return coordinator.New(shareMemberKey(g, m.id), &protocol.ShareGroupMemberMetadataValue{
		RackId: orNil(m.rack), ClientId: m.clientID, ClientHost: m.clientHost, SubscribedTopicNames: m.topics,
	})
}

func shareAssignmentEpochRecord(g string, epoch int32, at int64) coordinator.Record {
	return coordinator.New(&protocol.ShareGroupTargetAssignmentMetadataKey{GroupId: g},
		&protocol.ShareGroupTargetAssignmentMetadataValue{AssignmentEpoch: epoch, AssignmentTimestamp: at})
}

func shareTargetRecord(g, member string, a assignment) coordinator.Record {
	return coordinator.New(shareTargetKey(g, member), &protocol.ShareGroupTargetAssignmentMemberValue{
		TopicPartitions: encodeAssignment[protocol.ShareGroupTargetAssignmentMemberValueTopicPartition](a),
	})
}

func shareCurrentRecord(g string, m *shareMember) coordinator.Record {
	return coordinator.New(shareCurrentKey(g, m.id), &protocol.ShareGroupCurrentMemberAssignmentValue{
		MemberEpoch: m.epoch, PreviousMemberEpoch: m.previous, State: int8(m.state),
		AssignedPartitions: encodeAssignment[protocol.ShareGroupCurrentMemberAssignmentValueTopicPartitions](m.assigned),
	})
}

// replayShare applies a share group record.
func (m *StateMachine) replayShare(key, value protocol.Record) {
	into := func(id string, apply func(*shareGroup)) { replayInto(m, id, value, newShareGroup, apply) }
	switch k := key.(type) {
	case *protocol.ShareGroupMetadataKey:
		into(k.GroupId, func(g *shareGroup) {
			if v, ok := value.(*protocol.ShareGroupMetadataValue); ok {
				m.replayGroupEpoch(&g.groupEpochs, v.Epoch, v.MetadataHash)
			} else {
				m.replayGroupTombstone(g)
			}
		})
	case *protocol.ShareGroupMemberMetadataKey:
		into(k.GroupId, func(g *shareGroup) { g.replayMember(m, k.MemberId, value) })
	case *protocol.ShareGroupTargetAssignmentMetadataKey:
		into(k.GroupId, func(g *shareGroup) {
			if v, ok := value.(*protocol.ShareGroupTargetAssignmentMetadataValue); ok {
				g.assignmentEpoch, g.assignedAt = v.AssignmentEpoch, v.AssignmentTimestamp
			} else {
				g.replayAssignmentEpochTombstone()
			}
		})
	case *protocol.ShareGroupTargetAssignmentMemberKey:
		into(k.GroupId, func(g *shareGroup) {
			if v, ok := value.(*protocol.ShareGroupTargetAssignmentMemberValue); ok {
				g.target[k.MemberId] = decodeAssignment(v.TopicPartitions)
			} else {
				delete(g.target, k.MemberId)
			}
		})
	case *protocol.ShareGroupCurrentMemberAssignmentKey:
		into(k.GroupId, func(g *shareGroup) { g.replayCurrent(k.MemberId, value) })
	case *protocol.ShareGroupStatePartitionMetadataKey:
		into(k.GroupId, func(g *shareGroup) {
			v, _ := value.(*protocol.ShareGroupStatePartitionMetadataValue)
			g.partitions = decodeSharePartitions(v)
			g.checkedImage = nil // the next heartbeat checks for partitions to assign
		})
	}
}

func (g *shareGroup) replayMember(m *StateMachine, id string, value protocol.Record) {
	v, ok := value.(*protocol.ShareGroupMemberMetadataValue)
	if !ok {
		g.replayMemberTombstone(m, id)
		return
	}
	next := g.copyOf(id)
	next.rack, next.clientID, next.clientHost = orEmpty(v.RackId), v.ClientId, v.ClientHost
	next.topics = sortedNames(v.SubscribedTopicNames)
	g.put(next)
}

func (g *shareGroup) replayCurrent(id string, value protocol.Record) {
	v, ok := value.(*protocol.ShareGroupCurrentMemberAssignmentValue)
	if !ok {
		g.replayCurrentTombstone(id, func(m *shareMember) { m.assigned = nil })
		return
	}
	next := g.copyOf(id)
	next.epoch, next.previous, next.state = v.MemberEpoch, v.PreviousMemberEpoch, memberState(v.State)
	next.assigned = decodeAssignment(v.AssignedPartitions)
	g.put(next)
}
