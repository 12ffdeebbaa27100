package group

import (
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// leaveConsumer handles the heartbeat of a leaving member. With epoch -2, a static member leaves temporarily and may
// return within the session timeout.
func (m *StateMachine) leaveConsumer(req *protocol.ConsumerGroupHeartbeatRequest,
	a *coordinator.Response[*protocol.ConsumerGroupHeartbeatResponse],
) ([]coordinator.Record, error) {
	g, err := m.consumer(req.GroupId)
	if err != nil {
		return nil, err
	}
	member, err := g.leaving(req)
	if err != nil {
		return nil, err
	}
	id := member.id
	a.Set(&protocol.ConsumerGroupHeartbeatResponse{MemberId: &id, MemberEpoch: req.MemberEpoch})
	if req.MemberEpoch == leaveStaticEpoch {
		next := *member
		next.epoch, next.assigned, next.revoking = leaveStaticEpoch, member.assigned.withEpoch(0),
			nil
		return []coordinator.Record{currentRecord(g.groupID, &next)}, nil
	}
	return m.fence(g, member)
}

// leaving returns the member that is leaving.
func (g *consumerGroup) leaving(req *protocol.ConsumerGroupHeartbeatRequest) (*consumerMember, error) {
	if req.InstanceId == nil {
		return g.member(req.MemberId)
	}
	known := g.static(*req.InstanceId)
	switch {
	case known == nil:
		return nil, protocol.Reject(protocol.ErrUnknownMemberId, "Instance id "+*req.InstanceId+
			" is unknown.")
	case known.id != req.MemberId:
		return nil, fencedInstance(req.MemberId, *req.InstanceId, known)
	}
	return known, nil
}

// fence removes members from the group, downgrading it if all others use the classic protocol. The returned records
// have passed Shard.Check.
func (m *StateMachine) fence(g *consumerGroup,
	members ...*consumerMember,
) ([]coordinator.Record, error) {
	if !m.mayDowngrade(g, members, len(g.members)-len(members)) {
		records := m.removeMembers(g, members)
		return records, m.sh.Check(records)
	}
	next, records, err := m.downgrade(g, members, nil)
	if err == nil {
		err = m.sh.Check(records)
	}
	if err != nil {
		return nil, err
	}
	m.installDowngrade(g, next, true)
	return records, nil
}

// removeMembers returns the records that remove members and bump the group epoch, so the next assignment
// redistributes their partitions. If the group becomes empty, the assignment epoch advances immediately.
func (m *StateMachine) removeMembers(g *consumerGroup, members []*consumerMember) []coordinator.Record {
	var records []coordinator.Record
	regexCounts := maps.Clone(g.regexes)
	removedRegexes := make(map[string]*resolvedRegex)
	for _, mb := range members {
		records = append(records, memberTombstones(g.groupID, mb.id)...)
		if mb.regex != "" {
			count(regexCounts, []string{mb.regex}, -1)
		}
	}
	for _, expr := range slices.Sorted(maps.Keys(g.regexes)) {
		if regexCounts[expr] == 0 {
			records = append(records, regexTombstone(g.groupID, expr))
			removedRegexes[expr] = nil
		}
	}
	hash := m.topicHashes.hash(g.topicsWith(members, nil, removedRegexes), m.options.Store.Image())
	records = append(records, consumerGroupRecord(g.groupID, g.epoch+1, hash))
	if len(members) == len(g.members) {
		records = append(records, assignmentEpochRecord(g.groupID, g.epoch+1, 0))
	}
	return records
}
