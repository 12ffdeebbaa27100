package group

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// groupToJoin returns the group that receives a heartbeat and any records that must be written first. If joins is
// set, a missing group is created, and an empty classic group is replaced by any kind that can use its offsets. A
// new group is not registered until its first record is replayed.
func groupToJoin[G epochGroup](m *StateMachine, id string, k kind, joins bool,
	create func(id string) G,
) (g G, records []coordinator.Record, err error) {
	switch old := m.groups[id]; {
	case old == nil && joins:
		return create(id), nil, nil
	case old == nil:
		return g, nil, protocol.Reject(protocol.ErrGroupIdNotFound,
			fmt.Sprintf("%s%s group %s not found.", strings.ToUpper(string(k[:1])), k[1:], id))
	case joins && old.kind() == classicKind && old.empty() && k != shareKind:
		return create(id), old.tombstones(), nil
	}
	g, err = lookUp[G](m, id, k)
	return g, nil, err
}

// checkSize rejects a new member if the group is full.
func (g *membership[V, M, T]) checkSize(o *Options, member, instance string) error {
	limit := g.typ.maxSize.In(o.Config())
	if len(g.members) < limit || g.members[member] != nil || instance != "" && g.static(instance) != nil {
		return nil
	}
	return protocol.Reject(protocol.ErrGroupMaxSizeReached,
		fmt.Sprintf("The %s group has reached its maximum capacity of %d members.", g.typ.kind, limit))
}

// sender identifies the sender of a heartbeat.
type sender struct {
	id       string
	instance *string
	epoch    int32
}

// A memberChange accumulates the effect of one heartbeat on its member.
type memberChange[M any] struct {
	member  M // before the heartbeat, or newly created
	updated M // after the heartbeat
	// replaced is the ID of the member whose instance ID, target and current assignment are taken over, or "".
	replaced string
	epoch    int32 // group epoch after the heartbeat
	records  []coordinator.Record
}

// admit finds or creates the sender's member and stores it in c. A static member that joins with a new member ID
// replaces the one that left temporarily. ownsSubset reports whether the sender owns only what is assigned to the
// member.
func (g *membership[V, M, T]) admit(c *memberChange[M], s sender, ownsSubset func(M) bool) (err error) {
	c.epoch = g.epoch
	if s.epoch != 0 {
		if c.member, err = g.identify(s); err != nil {
			return err
		}
		return g.checkEpoch(c.member, s.epoch, ownsSubset)
	}
	var known M
	if s.instance != nil {
		known = g.static(*s.instance)
	}
	switch {
	case known == nil:
		c.member = g.copyOf(s.id)
	case known.base().epoch != leaveStaticEpoch && known.base().classic == nil:
		return protocol.Reject(protocol.ErrUnreleasedInstanceId, fmt.Sprintf(
			"Static member %s with instance id %s cannot join the group because the instance id is owned by %s member.",
			s.id, *s.instance, known.base().id))
	default:
		g.replace(c, known.base().id, s.id)
	}
	return nil
}

// identify returns the existing member that sent a heartbeat.
func (g *membership[V, M, T]) identify(s sender) (M, error) {
	if s.instance == nil {
		return g.member(s.id)
	}
	known := g.static(*s.instance)
	switch {
	case known == nil:
		return nil, protocol.Reject(protocol.ErrUnknownMemberId, "Instance id "+*s.instance+" is unknown.")
	case known.base().id != s.id:
		return nil, protocol.Reject(protocol.ErrFencedInstanceId, fmt.Sprintf(
			"Static member %s with instance id %s was fenced by member %s.", s.id, *s.instance, known.base().id))
	}
	return known, nil
}

// checkEpoch accepts the member's current epoch. It also accepts the previous epoch if the client owns a subset of
// its assignment, which means the last response was lost.
func (g *membership[V, M, T]) checkEpoch(member M, got int32, ownsSubset func(M) bool) error {
	m, word, detail := member.base(), "smaller", ""
	switch {
	case got == m.epoch:
		return nil
	case got > m.epoch:
		word = "greater"
	case got == m.previous && ownsSubset(member):
		return nil
	case g.typ.kind == shareKind:
		detail = fmt.Sprintf(", and it does not match the previous member epoch (%d)", m.previous)
	}
	return protocol.Reject(protocol.ErrFencedMemberEpoch, fmt.Sprintf(
		"The %s group member has a %s member epoch (%d) than the one known by the group coordinator (%d)%s. "+
			"The member must abandon all its partitions and rejoin.", g.typ.kind, word, got, m.epoch, detail))
}

// replace transfers the state of the member old to the member ID id, which may be the same.
func (g *membership[V, M, T]) replace(c *memberChange[M], old, id string) {
	next := g.copyOf(old)
	b := next.base()
	b.id, b.epoch, b.previous = id, 0, 0
	c.member, c.replaced = next, old
	if old != id { // replaying the tombstones would end the session that this heartbeat starts
		c.records = append(c.records, g.typ.memberTombstones(g.groupID, old)...)
	}
	c.records = append(c.records, g.encode.member(g.groupID, next),
		g.encode.target(g.groupID, id, g.target[old]), g.encode.current(g.groupID, next))
}

// storedID returns the ID under which the group holds the state of c's member until c's records are replayed.
func (g *membership[V, M, T]) storedID(c *memberChange[M]) string {
	if c.replaced != "" {
		return c.replaced
	}
	return c.member.base().id
}

// mayAssign reports whether the group's next target assignment may be computed now. The assignment interval batches
// members that join at the same time into few assignments (KIP-1263).
func (m *StateMachine) mayAssign(g *groupEpochs) bool {
	interval := g.typ.assignmentInterval.In(m.options.groupConfig(g.groupID)).Milliseconds()
	return g.assignedAt == 0 || interval == 0 || timing.WaitedMs(m.sh.Now().UnixMilli(), g.assignedAt) >= interval
}

func (m *StateMachine) heartbeatIntervalMs(g *groupEpochs) int32 {
	return int32(g.typ.heartbeatInterval.In(m.options.groupConfig(g.groupID)).Milliseconds())
}

// memberTarget is a member's target assignment. If Changed is false, Assignment is the previous one.
type memberTarget[T any] struct {
	Assignment T
	Changed    bool
}

// An assignFunc computes one target per member. members is sorted by ID, and previous holds their last targets.
type assignFunc[M, T any] func(members []M, previous []T) ([]memberTarget[T], error)

// resolveTarget returns the assignment epoch and the target of c's member. If a new target assignment is due, it
// computes that first and adds the records of all changed targets to c, followed by the epoch record.
func (g *membership[V, M, T]) resolveTarget(m *StateMachine, c *memberChange[M],
	assign assignFunc[M, T],
) (epoch int32, own T, err error) {
	self, stored := c.updated.base().id, g.storedID(c)
	if c.epoch <= g.assignmentEpoch || !m.mayAssign(&g.groupEpochs) {
		return g.assignmentEpoch, g.target[stored], nil
	}
	byID := maps.Clone(g.members)
	delete(byID, c.replaced)
	byID[self] = c.updated
	ids := slices.Sorted(maps.Keys(byID))
	members, previous, known := make([]M, len(ids)), make([]T, len(ids)), make([]bool, len(ids))
	for i, id := range ids {
		members[i] = byID[id]
		if id == self {
			id = stored
		}
		previous[i], known[i] = g.target[id]
	}
	targets, err := assign(members, previous)
	if err != nil {
		return 0, own, protocol.Reject(protocol.ErrUnknownServerError,
			fmt.Sprintf("Failed to compute a new target assignment for epoch %d: %v", c.epoch, err))
	}
	for i, t := range targets {
		if ids[i] == self {
			own, known[i] = t.Assignment, known[i] || c.replaced != "" // replace has added a record
		}
		if t.Changed || !known[i] {
			c.records = append(c.records, g.encode.target(g.groupID, ids[i], t.Assignment))
		}
	}
	c.records = append(c.records, g.typ.assignmentEpochRecord(g.groupID, c.epoch, m.sh.Now().UnixMilli()))
	return c.epoch, own, nil
}
