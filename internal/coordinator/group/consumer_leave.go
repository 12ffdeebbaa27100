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
	g, err := lookUp[*consumerGroup](m, req.GroupId, consumerKind)
	if err != nil {
		return nil, err
	}
	member, err := g.identify(sender{req.MemberId, req.InstanceId, req.MemberEpoch})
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

func (g *consumerGroup) fence(m *StateMachine, member string) ([]coordinator.Record, error) {
	return m.fence(g, g.members[member])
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

// removeMembers returns the records that remove members and the regexes that only they subscribe to.
func (m *StateMachine) removeMembers(g *consumerGroup, members []*consumerMember) []coordinator.Record {
	var records []coordinator.Record
	regexCounts := maps.Clone(g.regexes)
	removedRegexes := make(map[string]*resolvedRegex)
	for _, mb := range members {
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
	hash := m.topicHashes.hash(g.topicsWith(members, nil, removedRegexes), m.options.Store.Image().Visible())
	return g.removalRecords(members, append(records, consumerGroupRecord(g.groupID, g.epoch+1, hash))...)
}
