package group

import (
	"weak"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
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
		into(k.GroupId, func(g *shareGroup) { m.replayGroupEpoch(g, value) })
	case *protocol.ShareGroupMemberMetadataKey:
		into(k.GroupId, func(g *shareGroup) { g.replayMember(m, k.MemberId, value) })
	case *protocol.ShareGroupTargetAssignmentMetadataKey:
		into(k.GroupId, func(g *shareGroup) { g.replayAssignmentEpoch(value) })
	case *protocol.ShareGroupTargetAssignmentMemberKey:
		into(k.GroupId, func(g *shareGroup) { g.replayTarget(k.MemberId, value, decodeShareTarget) })
	case *protocol.ShareGroupCurrentMemberAssignmentKey:
		into(k.GroupId, func(g *shareGroup) { g.replayCurrent(k.MemberId, value) })
	case *protocol.ShareGroupStatePartitionMetadataKey:
		into(k.GroupId, func(g *shareGroup) {
			v, _ := value.(*protocol.ShareGroupStatePartitionMetadataValue)
			g.partitions = decodeSharePartitions(v)
			g.checkedImage = weak.Pointer[metadata.Image]{} // the next heartbeat checks for partitions to assign
		})
	}
}

func decodeShareTarget(value protocol.Record) assignment {
	return decodeAssignment(value.(*protocol.ShareGroupTargetAssignmentMemberValue).TopicPartitions)
}

func (m *shareMember) decodeMetadata(value protocol.Record) {
	v := value.(*protocol.ShareGroupMemberMetadataValue)
	m.rack = orEmpty(v.RackId)
	m.clientID = v.ClientId
	m.clientHost = v.ClientHost
	m.topics = sortedNames(v.SubscribedTopicNames)
}

func (m *shareMember) decodeCurrent(value protocol.Record) {
	v := value.(*protocol.ShareGroupCurrentMemberAssignmentValue)
	m.setProgress(v.MemberEpoch, v.PreviousMemberEpoch, memberState(v.State))
	m.assigned = decodeAssignment(v.AssignedPartitions)
}

func (m *shareMember) clearAssignment() { m.assigned = nil }
