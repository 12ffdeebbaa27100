package group

import (
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// groupMetadataVersion is the GroupMetadataValue version written, as in Kafka 4.4. Kafka will write version 4 once
// all brokers can read it.
const groupMetadataVersion = 3

func groupRecord(name string, v *protocol.GroupMetadataValue) coordinator.Record {
	return coordinator.Record{
		Key: &protocol.GroupMetadataKey{Group: name}, Value: v,
		Version: groupMetadataVersion,
	}
}

// newGroupRecord returns the record of a newly created group.
func (g *classicGroup) newGroupRecord() coordinator.Record {
	return groupRecord(g.name, &protocol.GroupMetadataValue{CurrentStateTimestamp: g.stateTimestamp})
}

// emptyRecord returns the record of the next generation, without members.
func (g *classicGroup) emptyRecord() coordinator.Record {
	return groupRecord(g.name, &protocol.GroupMetadataValue{
		ProtocolType: g.typ, Generation: g.generation + 1,
		CurrentStateTimestamp: g.m.sh.Now().UnixMilli(),
	})
}

// record returns the generation's record with the leader's assignment. A nil assignment means the current one.
func (g *classicGroup) record(assignment map[string][]byte) coordinator.Record {
	v := &protocol.GroupMetadataValue{
		ProtocolType: g.typ, Generation: g.generation, Protocol: g.protocol,
		CurrentStateTimestamp: g.stateTimestamp,
		Members:               make([]protocol.GroupMetadataValueMemberMetadata, 0, len(g.order)),
	}
	leader := g.leader // copied because g.leader can change
	v.Leader = &leader
	for _, mb := range g.order {
		r := mb.record(*g.protocol)
		if assignment != nil {
			r.Assignment = assignment[mb.id]
		}
		v.Members = append(v.Members, r)
	}
	return groupRecord(g.name, v)
}

func (mb *classicMember) record(protocolName string) protocol.GroupMetadataValueMemberMetadata {
	return protocol.GroupMetadataValueMemberMetadata{
		MemberId: mb.id, GroupInstanceId: mb.instance, ClientId: mb.clientID, ClientHost: mb.host,
		RebalanceTimeout: mb.rebalanceMs, SessionTimeout: mb.sessionMs,
		Subscription: mb.metadata(protocolName), Assignment: mb.assignment,
	}
}

// replayClassic applies a group's record. During loading the record defines the whole group. Afterwards it only
// confirms a change the group just made, so the members' protocols and pending responses, which are not persisted,
// are kept.
func (m *StateMachine) replayClassic(k *protocol.GroupMetadataKey, v *protocol.GroupMetadataValue) {
	g, _ := m.groups[k.Group].(*classicGroup)
	switch {
	case v == nil:
		if g != nil {
			m.removeClassic(g)
		}
	case m.loaded && g != nil:
		g.applyOwnRecord(v)
	default:
		if g, m.downgraded = m.downgraded, nil; g == nil || g.name != k.Group {
			g = m.readClassic(k.Group, v)
		}
		m.addClassic(g)
		if m.loaded { // converted from a group of another kind
			g.touchAll()
		}
	}
}

// readClassic builds a group from its record.
func (m *StateMachine) readClassic(name string, v *protocol.GroupMetadataValue) *classicGroup {
	g := m.newClassicGroup(name)
	g.typ, g.generation, g.protocol = v.ProtocolType, v.Generation, v.Protocol
	if v.Leader != nil {
		g.leader = *v.Leader
	}
	for i := range v.Members {
		g.add(readMember(&v.Members[i], v.Protocol), v.ProtocolType)
	}
	g.stateTimestamp = v.CurrentStateTimestamp
	if len(g.members) > 0 {
		g.status = classicStable
	}
	g.computeSubscribedTopics()
	return g
}

func readMember(r *protocol.GroupMetadataValueMemberMetadata, protocolName *string) *classicMember {
	mb := &classicMember{
		id: r.MemberId, instance: r.GroupInstanceId, clientID: r.ClientId, host: r.ClientHost,
		sessionMs: r.SessionTimeout, rebalanceMs: r.RebalanceTimeout, assignment: r.Assignment,
	}
	if mb.rebalanceMs == -1 { // record is older than v1
		mb.rebalanceMs = mb.sessionMs
	}
	p := protocol.JoinGroupRequestProtocol{Metadata: r.Subscription}
	if protocolName != nil {
		p.Name = *protocolName
	}
	mb.protocols = []protocol.JoinGroupRequestProtocol{p}
	return mb
}

// applyOwnRecord applies a record that the group has just generated.
func (g *classicGroup) applyOwnRecord(v *protocol.GroupMetadataValue) {
	if len(v.Members) == 0 && v.Generation == g.generation {
		return // from newGroupRecord; the first members may already be joining
	}
	g.generation, g.protocol = v.Generation, v.Protocol
	if len(v.Members) == 0 {
		g.leader = ""
		g.transitionTo(classicEmpty)
		g.computeSubscribedTopics()
		return
	}
	for i := range v.Members {
		if mb := g.members[v.Members[i].MemberId]; mb != nil {
			mb.assignment = v.Members[i].Assignment
		}
	}
	if g.status != classicStable {
		g.transitionTo(classicStable)
	}
}
