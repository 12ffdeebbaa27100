package group

import (
	"weak"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// firstStreamsRecord is the lowest record type of streams groups. All higher ones are theirs too.
const firstStreamsRecord = 17

// streamsRecordFor is StateMachine.RecordFor for the records of streams groups.
func streamsRecordFor(keyType int16) (key, value protocol.Record) {
	switch keyType {
	case 17:
		return new(protocol.StreamsGroupMetadataKey), new(protocol.StreamsGroupMetadataValue)
	case 19:
		return new(protocol.StreamsGroupMemberMetadataKey), new(protocol.StreamsGroupMemberMetadataValue)
	case 20:
		return new(protocol.StreamsGroupTargetAssignmentMetadataKey), new(protocol.StreamsGroupTargetAssignmentMetadataValue)
	case 21:
		return new(protocol.StreamsGroupTargetAssignmentMemberKey), new(protocol.StreamsGroupTargetAssignmentMemberValue)
	case 22:
		return new(protocol.StreamsGroupCurrentMemberAssignmentKey), new(protocol.StreamsGroupCurrentMemberAssignmentValue)
	case 23:
		return new(protocol.StreamsGroupTopologyKey), new(protocol.StreamsGroupTopologyValue)
	}
	return nil, nil
}

func streamsMemberKey(g, member string) protocol.Record {
	return &protocol.StreamsGroupMemberMetadataKey{GroupId: g, MemberId: member}
}

func streamsTargetKey(g, member string) protocol.Record {
	return &protocol.StreamsGroupTargetAssignmentMemberKey{GroupId: g, MemberId: member}
}

func streamsCurrentKey(g, member string) protocol.Record {
	return &protocol.StreamsGroupCurrentMemberAssignmentKey{GroupId: g, MemberId: member}
}

func streamsGroupRecord(g string, v protocol.StreamsGroupMetadataValue) coordinator.Record {
	return coordinator.New(&protocol.StreamsGroupMetadataKey{GroupId: g}, &v)
}

func topologyRecord(g string, t *topology) coordinator.Record {
	return coordinator.New(&protocol.StreamsGroupTopologyKey{GroupId: g}, &t.StreamsGroupTopologyValue)
}

func streamsMemberRecord(g string, m *streamsMember) coordinator.Record {
	return coordinator.New(streamsMemberKey(g, m.id), &protocol.StreamsGroupMemberMetadataValue{
		InstanceId: orNil(m.instance), RackId: orNil(m.rack), ClientId: m.clientID, ClientHost: m.clientHost,
		RebalanceTimeoutMs: m.rebalanceTimeoutMs, TopologyEpoch: m.topologyEpoch, ProcessId: m.process,
		UserEndpoint: m.endpoint, ClientTags: m.tags,
	})
}

func streamsAssignmentEpochRecord(g string, epoch int32, at int64) coordinator.Record {
	return coordinator.New(&protocol.StreamsGroupTargetAssignmentMetadataKey{GroupId: g},
		&protocol.StreamsGroupTargetAssignmentMetadataValue{AssignmentEpoch: epoch, AssignmentTimestamp: at})
}

func streamsTargetRecord(g, member string, t tasks) coordinator.Record {
	encode := encodeTasks[protocol.StreamsGroupTargetAssignmentMemberValueTaskIds]
	return coordinator.New(streamsTargetKey(g, member), &protocol.StreamsGroupTargetAssignmentMemberValue{
		ActiveTasks: encode(t, active), StandbyTasks: encode(t, standby), WarmupTasks: encode(t, warmup),
	})
}

// streamsStateOffset is added to a memberState in the records of streams groups, whose states start at 1.
const streamsStateOffset = 1

func streamsCurrentRecord(g string, m *streamsMember) coordinator.Record {
	return coordinator.New(streamsCurrentKey(g, m.id), &protocol.StreamsGroupCurrentMemberAssignmentValue{
		MemberEpoch: m.epoch, PreviousMemberEpoch: m.previous, State: int8(m.state) + streamsStateOffset,
		ActiveTasks: m.assigned.encodeRole(active), ActiveTasksPendingRevocation: m.revoking.encodeRole(active),
		StandbyTasks: m.assigned.encodeRole(standby), StandbyTasksPendingRevocation: m.revoking.encodeRole(standby),
		WarmupTasks: m.assigned.encodeRole(warmup), WarmupTasksPendingRevocation: m.revoking.encodeRole(warmup),
	})
}

type assignedTaskList = protocol.StreamsGroupCurrentMemberAssignmentValueTaskIds

func (h assignedTasks) encodeRole(r role) (out []assignedTaskList) {
	for _, l := range encodeTasks[taskList](h.roles(), r) {
		list := assignedTaskList{SubtopologyId: l.SubtopologyId, Partitions: l.Partitions}
		for _, p := range l.Partitions {
			if r == active {
				list.AssignmentEpochs = append(list.AssignmentEpochs, h[taskID{l.SubtopologyId, p}].epoch)
			}
		}
		out = append(out, list)
	}
	return out
}

// decodeAssignedTasks decodes a record's tasks. Those from older versions of Kafka have no assignment epochs; these
// default to the member epoch.
func decodeAssignedTasks(epoch int32, actives, standbys, warmups []assignedTaskList) assignedTasks {
	out := make(assignedTasks)
	for i, lists := range [][]assignedTaskList{actives, standbys, warmups} {
		for _, l := range lists {
			for j, p := range l.Partitions {
				held := assignedTask{role: active + role(i)}
				switch {
				case held.role != active: // only active tasks have an epoch
				case len(l.AssignmentEpochs) == len(l.Partitions):
					held.epoch = l.AssignmentEpochs[j]
				default:
					held.epoch = epoch
				}
				out[taskID{l.SubtopologyId, p}] = held
			}
		}
	}
	return out
}

// replayStreams applies a streams group record.
func (m *StateMachine) replayStreams(key, value protocol.Record) {
	into := func(id string, apply func(*streamsGroup)) { replayInto(m, id, value, newStreamsGroup, apply) }
	switch k := key.(type) {
	case *protocol.StreamsGroupMetadataKey:
		into(k.GroupId, func(g *streamsGroup) {
			if v, ok := value.(*protocol.StreamsGroupMetadataValue); ok {
				g.metadata = *v
			} else {
				m.sh.Cancel(initialDelayTimer(k.GroupId))
			}
			m.replayGroupEpoch(g, value)
		})
	case *protocol.StreamsGroupTopologyKey:
		into(k.GroupId, func(g *streamsGroup) {
			g.topology, g.configuredTopology, g.checkedImage = nil, nil, weak.Pointer[metadata.Image]{}
			if v, ok := value.(*protocol.StreamsGroupTopologyValue); ok {
				g.topology = newTopology(*v)
			}
		})
	case *protocol.StreamsGroupMemberMetadataKey:
		into(k.GroupId, func(g *streamsGroup) {
			g.replayMember(m, k.MemberId, value)
			if value == nil {
				g.dropSoftState(k.MemberId)
			}
		})
	case *protocol.StreamsGroupTargetAssignmentMetadataKey:
		into(k.GroupId, func(g *streamsGroup) { g.replayAssignmentEpoch(value) })
	case *protocol.StreamsGroupTargetAssignmentMemberKey:
		into(k.GroupId, func(g *streamsGroup) { g.replayTarget(k.MemberId, value, decodeStreamsTarget) })
	case *protocol.StreamsGroupCurrentMemberAssignmentKey:
		into(k.GroupId, func(g *streamsGroup) { g.replayCurrent(k.MemberId, value) })
	}
}

// dropSoftState discards the state outside the log that ends when a member is removed. A shutdown request stays in
// effect until the last member has left.
func (g *streamsGroup) dropSoftState(member string) {
	delete(g.taskOffsets, member)
	if g.empty() {
		g.shutdownBy = ""
	}
}

func decodeStreamsTarget(value protocol.Record) tasks {
	v := value.(*protocol.StreamsGroupTargetAssignmentMemberValue)
	return decodeTasks(v.ActiveTasks, v.StandbyTasks, v.WarmupTasks)
}

func (m *streamsMember) decodeMetadata(value protocol.Record) {
	v := value.(*protocol.StreamsGroupMemberMetadataValue)
	m.instance = orEmpty(v.InstanceId)
	m.rack = orEmpty(v.RackId)
	m.clientID = v.ClientId
	m.clientHost = v.ClientHost
	m.rebalanceTimeoutMs = v.RebalanceTimeoutMs
	m.topologyEpoch = v.TopologyEpoch
	m.process = v.ProcessId
	m.endpoint = v.UserEndpoint
	m.tags = sortedTags(v.ClientTags)
}

func (m *streamsMember) decodeCurrent(value protocol.Record) {
	v := value.(*protocol.StreamsGroupCurrentMemberAssignmentValue)
	m.setProgress(v.MemberEpoch, v.PreviousMemberEpoch, memberState(v.State-streamsStateOffset))
	m.assigned = decodeAssignedTasks(v.MemberEpoch, v.ActiveTasks, v.StandbyTasks, v.WarmupTasks)
	m.revoking = decodeAssignedTasks(v.MemberEpoch, v.ActiveTasksPendingRevocation, v.StandbyTasksPendingRevocation,
		v.WarmupTasksPendingRevocation)
}

func (m *streamsMember) clearAssignment() { m.assigned, m.revoking = nil, nil }
