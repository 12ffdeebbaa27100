package group

import (
	"fmt"
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// mayDowngrade reports whether the group becomes a classic group once the leaving members are gone, which requires
// that all others use the classic protocol. remaining is the resulting group size.
func (m *StateMachine) mayDowngrade(g *consumerGroup, leaving []*consumerMember, remaining int) bool {
	classic := g.classic
	for _, mb := range leaving {
		if mb.classic != nil {
			classic--
		}
	}
	return classic == len(g.members)-len(leaving) && remaining > 0 && m.allowsMigration("downgrade") &&
		remaining <= m.maxSize()
}

// downgrade builds a classic group from g without the leaving members and returns it with the records for the
// conversion. If joining is not nil, it replaces leaving[0]. The target assignment becomes the assignment and the
// group epoch becomes the generation.
func (m *StateMachine) downgrade(g *consumerGroup, leaving []*consumerMember,
	joining *consumerMember,
) (*classicGroup, []coordinator.Record, error) {
	img := m.options.Store.Image().Visible()
	next := m.newClassicGroup(g.groupID)
	next.typ, next.generation, next.status = consumerType, g.epoch, classicStable
	targets := maps.Clone(g.target)
	remaining := maps.Clone(g.members)
	for _, mb := range leaving {
		delete(remaining, mb.id)
	}
	for _, id := range slices.Sorted(maps.Keys(remaining)) {
		next.add(remaining[id].downgraded(), consumerType)
	}
	if joining != nil {
		next.add(joining.downgraded(), consumerType)
		targets[joining.id] = g.target[leaving[0].id]
	}
	name := next.selectProtocol()
	next.protocol = &name
	for _, mb := range next.order {
		b, err := classicAssignment(targets[mb.id], mb.metadata(name), img)
		if err != nil {
			return nil, nil, protocol.Reject(protocol.ErrGroupIdNotFound,
				fmt.Sprintf("Cannot downgrade the classic group %s: %v.", g.groupID, err))
		}
		mb.assignment = b
	}
	next.computeSubscribedTopics()
	return next, append(g.replacedTombstones(leaving, joining), next.record(nil)), nil
}

// replacedTombstones returns the group's tombstones, given that joining has already replaced the leaving member.
func (g *consumerGroup) replacedTombstones(leaving []*consumerMember,
	joining *consumerMember,
) []coordinator.Record {
	if joining == nil {
		return g.tombstones()
	}
	ids := []string{joining.id}
	for id, mb := range g.members {
		if !slices.Contains(leaving, mb) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return g.tombstonesOf(ids)
}

func (m *consumerMember) downgraded() *classicMember {
	mb := &classicMember{
		id: m.id, instance: orNil(m.instance), clientID: m.clientID, host: m.clientHost,
		sessionMs: m.classic.SessionTimeoutMs, rebalanceMs: m.rebalanceTimeoutMs,
	}
	for _, p := range m.classic.SupportedProtocols {
		mb.protocols = append(mb.protocols, protocol.JoinGroupRequestProtocol(p))
	}
	return mb
}

// installDowngrade arranges for next to replace the consumer group when the downgrade's records are replayed. It
// must only be called once the records can no longer be rejected. If rebalance is set, the classic group starts a
// rebalance immediately after the replay.
//
// The group cannot be replaced earlier, because the same batch may first update the consumer group. It cannot be
// rebuilt from its record, which has only one protocol per member.
func (m *StateMachine) installDowngrade(g *consumerGroup, next *classicGroup, rebalance bool) {
	for id := range g.members {
		m.endSession(g.groupID, id)
	}
	m.downgraded = next
	if !rebalance {
		return
	}
	m.sh.RunNext(func() ([]coordinator.Record, error) {
		if m.sh.StateMachine() != coordinator.StateMachine(m) || m.groups[next.name] != group(next) ||
			next.status != classicStable {
			return nil, nil
		}
		return next.prepareRebalance("last consumer-protocol member left"), nil
	})
}
