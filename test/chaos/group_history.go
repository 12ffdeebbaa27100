package chaos

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// Kinds of wrong histories of groups.
const (
	// a partition is two members' in one generation, or given away before it was given up
	TwoOwners Anomaly = "two owners"
	// a generation, group epoch or member epoch below one seen before
	EpochFell Anomaly = "epoch fell"
	// a committed offset below one that was acknowledged before
	OffsetFell Anomaly = "offset fell"
	// a commit was taken from a member that no longer owns the partition
	StaleCommit Anomaly = "stale commit"
	// a group is not stable, or its partitions not all assigned once, in time
	NotConverged Anomaly = "not converged"
	// a description that can't be: a member's epoch above its group's
	MalformedView Anomaly = "malformed view"
)

// GroupHistory is the checker of groups. It judges each event as it comes and keeps the last of
// each group.
type GroupHistory struct {
	session   time.Duration // the members' session time-out
	rebalance time.Duration // their rebalance time-out

	mu     sync.Mutex
	groups map[string]*groupState
	found  []Violation
	counts map[EventKind]int
}

// groupState is what is known of one group.
type groupState struct {
	name string
	// generations, or group and member epochs, seen in answers
	first, last int32
	inEpoch     map[int32]map[int32]string // classic: generation, partition -> member
	members     map[string]*memberState
	owners      map[int32]*owner // consumer: who was given a partition and hasn't given it up
	own         map[int32]*owner // who believes to have a partition
	changes     int              // of holders
	offsets     map[int32]int64  // acknowledged, or read
	recent      []*GroupEvent
}

// memberState is what is known of a member.
type memberState struct {
	epoch int32         // its last
	heard time.Duration // when the last request left that the coordinator answered without an error
	gone  bool          // it left
}

// owner is a member that has a partition.
type owner struct {
	member string
	change int           // number of the change that made it so
	asked  time.Duration // when it was first told to give the partition up, 0 if it wasn't
}

// NewGroupHistory returns a history of groups whose members have these time-outs.
func NewGroupHistory(session, rebalance time.Duration) *GroupHistory {
	return &GroupHistory{
		session: session, rebalance: rebalance, groups: map[string]*groupState{},
		counts: map[EventKind]int{},
	}
}

// recentEvents is how much of a group's events is shown with a problem.
const recentEvents = 60

// Add judges an event.
func (g *GroupHistory) Add(s *GroupEvent) {
	g.mu.Lock()
	defer g.mu.Unlock()
	h := g.groups[s.Group]
	if h == nil {
		h = &groupState{
			name: s.Group, inEpoch: map[int32]map[int32]string{},
			members: map[string]*memberState{}, owners: map[int32]*owner{},
			own: map[int32]*owner{}, offsets: map[int32]int64{},
		}
		g.groups[s.Group] = h
	}
	h.recent = append(h.recent[max(0, len(h.recent)-recentEvents):], s)
	if s.Of != nil {
		g.counts[s.What]++
		if s.Code != 0 {
			g.counts["refused "+s.What]++
		}
	}
	m := h.member(s.Member)
	switch {
	case s.What == Assigned || s.What == Revoked || s.What == LostAll:
		g.checkBelief(h, s)
	case s.Of == nil:
		g.asked(h, m, s)
	case s.Code != 0:
		h.refused(m, s)
	default:
		g.answered(h, m, s)
	}
}

func (h *groupState) member(id string) *memberState {
	m := h.members[id]
	if m == nil {
		m = &memberState{}
		h.members[id] = m
	}
	return m
}

func (g *GroupHistory) report(h *groupState, kind Anomaly, format string, args ...any) {
	if len(g.found) >= maxViolations {
		return
	}
	text := h.name + ": " + fmt.Sprintf(format, args...)
	if len(g.found) < 3 {
		for _, s := range h.recent {
			text += "\n" + s.String()
		}
	}
	g.found = append(g.found, Violation{kind, text})
}

// asked remembers what was known when a request left.
func (g *GroupHistory) asked(h *groupState, m *memberState, s *GroupEvent) {
	s.floor, s.since, s.floorOffsets = h.last, h.changes, maps.Clone(h.offsets)
	switch s.What {
	case ConsumerGroupHeartbeat:
		s.floor = m.epoch
		h.giveUp(s)
	case ConsumerGroupDescribe:
		s.floor = m.epoch
		if s.Member == "" {
			s.floor = h.last
		}
	}
}

// giveUp takes from a member of a consumer group what its heartbeat says it no longer has.
func (h *groupState) giveUp(s *GroupEvent) {
	for p, holder := range h.owners {
		if holder.member == s.Member && (s.Epoch <= 0 || s.Told && !slices.Contains(s.Partitions,
			p)) {
			delete(h.owners, p)
		}
	}
}

// refused: the coordinator doesn't know the member, or not with this epoch. It has nothing then.
func (h *groupState) refused(m *memberState, s *GroupEvent) {
	const fencedMemberEpoch, unknownMemberID, unreleased = 110, 25, 111
	if s.What != ConsumerGroupHeartbeat || s.Code != fencedMemberEpoch &&
		s.Code != unknownMemberID &&
		s.Code != unreleased {
		return
	}
	m.epoch = 0
	for p, holder := range h.owners {
		if holder.member == s.Member {
			delete(h.owners, p)
		}
	}
}

func (g *GroupHistory) answered(h *groupState, m *memberState, s *GroupEvent) {
	switch s.What {
	case JoinGroup:
		if s.Epoch < s.Of.floor {
			g.report(h, EpochFell, "generation %d was given after %d: %v", s.Epoch, s.Of.floor, s)
		}
		h.reach(s.Epoch)
		m.heard = max(m.heard, s.Of.At)
	case SyncGroup:
		g.checkGeneration(h, s)
		m.heard = max(m.heard, s.Of.At)
	case Heartbeat:
		m.heard = max(m.heard, s.Of.At)
	case ConsumerGroupHeartbeat:
		g.checkBeat(h, m, s)
		m.heard = max(m.heard, s.Of.At)
	case OffsetCommit:
		g.checkCommit(h, s)
	case OffsetFetch:
		g.checkRead(h, s)
	case ConsumerGroupDescribe:
		g.checkDescribed(h, m, s)
	}
}

func (h *groupState) reach(epoch int32) {
	if h.first == 0 {
		h.first = epoch
	}
	h.last = max(h.last, epoch)
}

// checkGeneration: in one generation of a classic group a partition is one member's.
func (g *GroupHistory) checkGeneration(h *groupState, s *GroupEvent) {
	owners := h.inEpoch[s.Of.Epoch]
	if owners == nil {
		owners = map[int32]string{}
		h.inEpoch[s.Of.Epoch] = owners
		delete(h.inEpoch, s.Of.Epoch-5)
	}
	for _, p := range s.Partitions {
		if other := owners[p]; other != "" && other != s.Member {
			g.report(h, TwoOwners, "partition %d in generation %d: %s and %s", p, s.Of.Epoch,
				short(other), short(s.Member))
		}
		owners[p] = s.Member
	}
}

// checkBeat: a member's epoch doesn't fall, and what it is given nobody else has.
func (g *GroupHistory) checkBeat(h *groupState, m *memberState, s *GroupEvent) {
	if s.Of.Epoch < 0 { // it left
		m.epoch, m.gone = 0, true
		return
	}
	if s.Epoch < s.Of.floor {
		g.report(h, EpochFell, "member %s had epoch %d: %v", short(s.Member), s.Of.floor, s)
	}
	m.epoch = max(m.epoch, s.Epoch)
	h.reach(s.Epoch)
	if !s.Told {
		return
	}
	for p, holder := range h.owners {
		if holder.member == s.Member && !slices.Contains(s.Partitions, p) && holder.asked == 0 {
			holder.asked = s.At
		}
	}
	for _, p := range s.Partitions {
		g.give(h, p, s)
	}
}

func (g *GroupHistory) give(h *groupState, p int32, s *GroupEvent) {
	old := h.owners[p]
	if old != nil && old.member == s.Member {
		old.asked = 0
		return
	}
	if old != nil && !g.expired(h, old, s.At) {
		g.report(h, TwoOwners, "partition %d was given to %s while %s had it: %v", p,
			short(s.Member), short(old.member), s)
	}
	h.changes++
	h.owners[p] = &owner{member: s.Member, change: h.changes}
}

// slack is how much earlier than a time-out as the members count it the coordinator may count it.
const slack = 50 * time.Millisecond

// expired: the coordinator may have given up waiting for a member.
func (g *GroupHistory) expired(h *groupState, old *owner, at time.Duration) bool {
	m := h.member(old.member)
	return m.gone || at-m.heard >= g.session-slack || old.asked > 0 &&
		at-old.asked >= g.rebalance-slack
}

// checkCommit: offsets are taken from a partition's owner only, and don't fall.
func (g *GroupHistory) checkCommit(h *groupState, s *GroupEvent) {
	rq := s.Of
	for p, offset := range s.Offsets {
		if floor, any := rq.floorOffsets[p]; any && offset < floor {
			g.report(h, OffsetFell, "partition %d: %d was committed after %d: %v", p, offset, floor,
				rq)
		}
		h.offsets[p] = max(h.offsets[p], offset)
		if holder := h.owners[p]; holder != nil && holder.member != s.Member &&
			holder.change <= rq.since {
			g.report(h, StaleCommit, "partition %d is %s's: %v", p, short(holder.member), rq)
		}
	}
	if len(h.inEpoch) > 0 && rq.Epoch < rq.floor {
		g.report(h, StaleCommit, "generation %d had begun: %v", rq.floor, rq)
	}
}

// checkRead: what was acknowledged is there.
func (g *GroupHistory) checkRead(h *groupState, s *GroupEvent) {
	for p, offset := range s.Offsets {
		if floor, any := s.Of.floorOffsets[p]; any && offset < floor {
			g.report(h, OffsetFell, "partition %d: %d is committed, and %d was", p, offset, floor)
		}
		if offset >= 0 {
			h.offsets[p] = max(h.offsets[p], offset)
		}
	}
}

// checkDescribed judges one member, or the epoch of the group, in the coordinator's own words.
func (g *GroupHistory) checkDescribed(h *groupState, m *memberState, s *GroupEvent) {
	if s.Epoch < s.Of.floor {
		g.report(h, EpochFell, "described with epoch %d after %d: %v", s.Epoch, s.Of.floor, s)
	}
	if s.Member == "" {
		h.reach(s.Epoch)
	} else {
		m.epoch = max(m.epoch, s.Epoch)
	}
}

// checkBelief judges what members are told by their clients: none takes a partition before the one
// that had it gives it up, unless that one is out of touch with the coordinator.
func (g *GroupHistory) checkBelief(h *groupState, s *GroupEvent) {
	for _, p := range s.Partitions {
		old := h.own[p]
		switch {
		case s.What != Assigned:
			if old != nil && old.member == s.Member {
				delete(h.own, p)
			}
		case old != nil && old.member != s.Member:
			if m := h.member(old.member); s.At-m.heard < g.session-slack {
				g.report(h, TwoOwners, "partition %d is taken by %s, and %s has not given it up", p,
					short(s.Member), short(old.member))
			}
			fallthrough
		default:
			h.own[p] = &owner{member: s.Member}
		}
	}
}

// Rebalances is how many generations or epochs all groups went through.
func (g *GroupHistory) Rebalances() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	var n int32
	for _, h := range g.groups {
		n += h.last - h.first
	}
	return int(n)
}

// Forget drops what a killed member believes.
func (g *GroupHistory) Forget(group, member string, at time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	h := g.groups[group]
	if h == nil {
		return
	}
	for p, o := range h.own {
		if o.member == member {
			delete(h.own, p)
		}
	}
	h.recent = append(h.recent, &GroupEvent{At: at, Group: group, Member: member, What: "killed"})
}

// Problems are those found since the last call.
func (g *GroupHistory) Problems() []Violation {
	g.mu.Lock()
	defer g.mu.Unlock()
	out := g.found
	g.found = nil
	return out
}

// Tail is the end of a group's events.
func (g *GroupHistory) Tail(group string) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	h := g.groups[group]
	if h == nil {
		return ""
	}
	var b strings.Builder
	for _, s := range h.recent {
		fmt.Fprintln(&b, s)
	}
	return b.String()
}
