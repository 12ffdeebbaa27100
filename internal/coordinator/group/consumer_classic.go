package group

import (
	"fmt"
	"slices"
	"time"
	"weak"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Timer kinds for classic members of a consumer group.
const (
	consumerJoinTimer = "consumer join" // ends the wait for a JoinGroup after a rebalance began
	consumerSyncTimer = "consumer sync" // ends the wait for the SyncGroup after a JoinGroup
)

// joinConsumer handles a classic member that joins a consumer group, or rejoins to get its assignment. The JoinGroup
// is treated as a full heartbeat.
func (m *StateMachine) joinConsumer(g *consumerGroup, j join) ([]coordinator.Record, error) {
	id, unknown := j.MemberId, j.MemberId == ""
	if unknown {
		id = m.options.NewID().String()
	}
	if err := m.checkClassicJoin(g, j, id); err != nil {
		j.response.Set(joinError("", err))
		return nil, nil
	}
	if unknown && j.GroupInstanceId == nil && j.client.Version >= joinRequiresID {
		return j.reject(id, protocol.ErrMemberIdRequired)
	}
	h, err := m.classicHeartbeat(g, j, id)
	if err == nil {
		err = h.joinClassic(unknown)
	}
	if err == nil {
		err = h.update(j.client)
	}
	downgrade := err == nil && h.downgrades()
	if err == nil && !(downgrade && h.epoch > g.assignmentEpoch) {
		err = h.reconcile()
	}
	if err != nil {
		j.response.Set(joinError("", err))
		return nil, nil
	}
	return m.completeConsumerJoin(h, j, downgrade)
}

// downgrades reports whether a classic member is replacing the last consumer-protocol member.
func (h *heartbeat) downgrades() bool {
	old := h.g.members[h.replaced]
	return old != nil && old.classic == nil && h.m.mayDowngrade(h.g, []*consumerMember{old},
		len(h.g.members))
}

// checkClassicJoin returns an error if a classic member cannot join.
func (m *StateMachine) checkClassicJoin(g *consumerGroup, j join, id string) error {
	if err := g.checkSize(m.options, id, orEmpty(j.GroupInstanceId)); err != nil {
		return err
	}
	supported := slices.ContainsFunc(j.Protocols, func(p protocol.JoinGroupRequestProtocol) bool {
		return g.protocols[p.Name] == g.classic
	})
	if !m.allowsMigration("upgrade") && !m.allowsMigration("downgrade") || j.ProtocolType != consumerType ||
		!supported {
		return protocol.ErrInconsistentGroupProtocol
	}
	return nil
}

// classicHeartbeat converts a JoinGroup to a heartbeat.
func (m *StateMachine) classicHeartbeat(g *consumerGroup, j join, id string) (*heartbeat, error) {
	s, err := readClassicSubscription(j.Protocols[0].Metadata)
	if err != nil {
		return nil, protocol.ErrInconsistentGroupProtocol
	}
	img := m.options.Store.Image().Visible()
	none := ""
	rq := &protocol.ConsumerGroupHeartbeatRequest{
		GroupId: j.GroupId, MemberId: id, MemberEpoch: -1, InstanceId: j.GroupInstanceId,
		RackId:             s.RackId,
		RebalanceTimeoutMs: j.RebalanceTimeoutMs, SubscribedTopicNames: s.Topics,
		SubscribedTopicRegex: &none,
		TopicPartitions:      []protocol.ConsumerGroupHeartbeatRequestTopicPartitions{},
	}
	for _, tp := range s.OwnedPartitions {
		if t := img.Topic(tp.Topic); t != nil {
			rq.TopicPartitions = append(rq.TopicPartitions,
				protocol.ConsumerGroupHeartbeatRequestTopicPartitions{
					TopicId:    t.ID,
					Partitions: tp.Partitions,
				})
		}
	}
	h := &heartbeat{m: m, g: g, req: rq, img: img}
	h.epoch = g.epoch
	h.classic = classicMetadataOf(j.SessionTimeoutMs, j.Protocols)
	return h, nil
}

// joinClassic finds or creates the member. A new incarnation of a static member always replaces the old one.
func (h *heartbeat) joinClassic(unknown bool) error {
	id, instance := h.req.MemberId, orEmpty(h.req.InstanceId)
	known := h.g.static(instance)
	switch {
	case instance == "" || unknown && known == nil:
		h.member = h.g.copyOf(id)
	case unknown:
		h.g.replace(&h.memberChange, known.id, id)
	case known == nil:
		return protocol.ErrUnknownMemberId
	case known.id != id:
		return protocol.ErrFencedInstanceId
	default:
		h.member = known
	}
	return nil
}

// completeConsumerJoin responds to a JoinGroup and, if downgrade is set, converts the group to a classic group.
func (m *StateMachine) completeConsumerJoin(h *heartbeat, j join,
	downgrade bool,
) ([]coordinator.Record, error) {
	var next *classicGroup
	if downgrade {
		g, records, err := m.downgrade(h.g, []*consumerMember{h.g.members[h.replaced]}, h.updated)
		if err != nil {
			j.response.Set(joinError("", err))
			return nil, nil
		}
		next, h.records = g, append(h.records, records...)
	}
	if err := m.sh.Check(h.records); err != nil {
		return nil, err
	}
	typ, name := consumerType, h.updated.classicProtocol()
	j.response.Set(&protocol.JoinGroupResponse{
		GenerationId: h.updated.epoch, ProtocolType: &typ,
		ProtocolName: &name, MemberId: h.updated.id,
	})
	if next != nil {
		m.installDowngrade(h.g, next, h.epoch > h.g.assignmentEpoch)
		return h.records, nil
	}
	h.g.checkedImage = weak.Make(h.img)
	key := coordinator.TimerKey{ID: h.g.groupID, Sub: h.updated.id}
	m.touch(key.ID, key.Sub, time.Duration(j.SessionTimeoutMs)*time.Millisecond)
	key.Kind = consumerJoinTimer
	m.sh.Cancel(key)
	m.fenceAfter(consumerSyncTimer, h.g.groupID, h.updated.id, j.RebalanceTimeoutMs)
	return h.records, nil
}

// fenceAfter fences a member after ms milliseconds unless the timer is canceled.
func (m *StateMachine) fenceAfter(kind, group, member string, ms int32) {
	m.sh.After(coordinator.TimerKey{Kind: kind, ID: group, Sub: member},
		time.Duration(ms)*time.Millisecond, func() ([]coordinator.Record, error) {
			g, ok := m.groups[group].(*consumerGroup)
			if !ok || g.members[member] == nil {
				return nil, nil
			}
			records, err := m.fence(g, g.members[member])
			if err != nil { // retry later
				m.fenceAfter(kind, group, member, ms)
			}
			return records, err
		})
}

// expectJoin fences a member unless it rejoins within its rebalance timeout.
func (m *StateMachine) expectJoin(g *consumerGroup, mb *consumerMember) {
	if !m.sh.Armed(coordinator.TimerKey{Kind: consumerJoinTimer, ID: g.groupID, Sub: mb.id}) {
		m.fenceAfter(consumerJoinTimer, g.groupID, mb.id, mb.rebalanceTimeoutMs)
	}
}

// classicMemberOf returns the member that sent a classic-protocol request.
func (g *consumerGroup) classicMemberOf(id string, instance *string) (*consumerMember, error) {
	mb := g.members[id]
	if instance != nil {
		if mb = g.static(*instance); mb != nil && mb.id != id {
			return nil, protocol.ErrFencedInstanceId
		}
	}
	if mb == nil || mb.classic == nil {
		return nil, protocol.ErrUnknownMemberId
	}
	return mb, nil
}

// syncConsumer handles a SyncGroup in a consumer group, which has no leader and already has the assignment.
func (m *StateMachine) syncConsumer(g *consumerGroup, rq *protocol.SyncGroupRequest,
	a *syncResponse,
) error {
	mb, err := g.classicMemberOf(rq.MemberId, rq.GroupInstanceId)
	switch {
	case err != nil:
		return err
	case rq.GenerationId != mb.epoch:
		return protocol.ErrIllegalGeneration
	case rq.ProtocolType != nil && *rq.ProtocolType != consumerType, rq.ProtocolName != nil &&
		*rq.ProtocolName != mb.classicProtocol():
		return protocol.ErrInconsistentGroupProtocol
	case m.hasNewAssignment(g, mb) && mb.state != unrevokedPartitions:
		m.expectJoin(g, mb)
		return protocol.ErrRebalanceInProgress
	}
	b, err := classicAssignment(mb.assigned.partitions(), mb.classicSubscription(),
		m.options.Store.Image().Visible())
	if err != nil {
		return fmt.Errorf("encode assignment of member %s in group %s: %w", mb.id, g.groupID, err)
	}
	m.sh.Cancel(coordinator.TimerKey{Kind: consumerSyncTimer, ID: g.groupID, Sub: mb.id})
	m.touchClassic(g, mb)
	a.Set(&protocol.SyncGroupResponse{
		ProtocolType: rq.ProtocolType, ProtocolName: rq.ProtocolName,
		Assignment: b,
	})
	return nil
}

// hasNewAssignment reports whether a JoinGroup would give a classic member a newer target assignment: one
// exists, or the JoinGroup would compute it. A higher group epoch is not enough. While the assignment
// interval (KIP-1263) delays the next assignment, the member would rejoin in a tight loop.
func (m *StateMachine) hasNewAssignment(g *consumerGroup, mb *consumerMember) bool {
	return mb.epoch < g.assignmentEpoch || g.assignmentEpoch < g.epoch && m.mayAssign(&g.groupEpochs)
}

func (m *StateMachine) touchClassic(g *consumerGroup, mb *consumerMember) {
	m.touch(g.groupID, mb.id, time.Duration(mb.classic.SessionTimeoutMs)*time.Millisecond)
}

// heartbeatClassic handles a classic Heartbeat. It makes the member rejoin if there is a new assignment, it must
// revoke partitions, or the partitions it waits for were released.
func (m *StateMachine) heartbeatClassic(g *consumerGroup, rq *protocol.HeartbeatRequest) error {
	mb, err := g.classicMemberOf(rq.MemberId, rq.GroupInstanceId)
	switch {
	case err != nil:
		return err
	case rq.GenerationId != mb.epoch:
		return protocol.ErrIllegalGeneration
	}
	m.touchClassic(g, mb)
	if m.hasNewAssignment(g, mb) || mb.state == unrevokedPartitions ||
		mb.state == unreleasedPartition && !g.awaitsUnreleasedPartitions(mb) {
		m.expectJoin(g, mb)
		return protocol.ErrRebalanceInProgress
	}
	return nil
}

// awaitsUnreleasedPartitions reports whether another member still owns one of mb's target partitions.
func (g *consumerGroup) awaitsUnreleasedPartitions(mb *consumerMember) bool {
	for topic, want := range g.target[mb.id] {
		for _, index := range want {
			if !mb.assigned.has(topic, index) && !g.holders.free(topic, index) {
				return true
			}
		}
	}
	return false
}

// leaveClassic removes the members that a LeaveGroup names from a consumer group.
func (m *StateMachine) leaveClassic(g *consumerGroup, identities []protocol.LeaveGroupRequestMemberIdentity,
	a *coordinator.Response[[]protocol.LeaveGroupResponseMemberResponse]) ([]coordinator.Record,
	error,
) {
	var left []*consumerMember
	seen := make(map[*consumerMember]bool)
	responses := leaveResponses(identities, func(id *protocol.LeaveGroupRequestMemberIdentity) error {
		mb, err := g.leavingMember(id)
		if err == nil && !seen[mb] {
			seen[mb] = true
			left = append(left, mb)
		}
		return err
	})
	var records []coordinator.Record
	if len(left) > 0 {
		var err error
		if records, err = m.fence(g, left...); err != nil {
			return nil, err
		}
	}
	a.Set(responses)
	return records, nil
}

// leavingMember returns the leaving member, of either protocol. An instance ID without a member ID comes from an
// admin client.
func (g *consumerGroup) leavingMember(id *protocol.LeaveGroupRequestMemberIdentity) (*consumerMember, error) {
	if id.GroupInstanceId == nil {
		return g.member(id.MemberId)
	}
	switch mb := g.static(*id.GroupInstanceId); {
	case mb == nil:
		return nil, protocol.ErrUnknownMemberId
	case id.MemberId != "" && id.MemberId != mb.id:
		return nil, protocol.ErrFencedInstanceId
	default:
		return mb, nil
	}
}
