package chaos

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// Group anomalies.
const (
	// TwoOwners means that a partition has two owners in one generation or was reassigned before its release.
	TwoOwners Anomaly = "two owners"
	// EpochRegressed means that a generation, group epoch or member epoch decreased.
	EpochRegressed Anomaly = "epoch fell"
	// OffsetRegressed means that a committed offset is below an acknowledged one.
	OffsetRegressed Anomaly = "offset fell"
	// StaleCommit means that a commit from a former owner was accepted.
	StaleCommit Anomaly = "stale commit"
	// NotConverged means that a group did not become stable and fully assigned in time.
	NotConverged Anomaly = "not converged"
	// MalformedView means that a described member epoch exceeds the group epoch.
	MalformedView Anomaly = "malformed view"
)

// GroupHistory checks group events as they arrive and keeps the most recent ones for each group.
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
	// first and last bound the generations or epochs seen in responses.
	first, last  int32
	inEpoch      map[int32]map[int32]string // classic: generation, partition -> member
	members      map[string]*memberState
	owners       map[int32]*owner // consumer protocol: assigned and not yet released
	clientOwners map[int32]*owner // owners according to client callbacks
	changes      int              // number of ownership changes
	offsets      map[int32]int64  // acknowledged, or read
	recent       []*GroupEvent
}

// memberState is what is known of a member.
type memberState struct {
	epoch       int32         // its last
	lastContact time.Duration // send time of the last successful request
	gone        bool          // it left
}

// owner is a member that has a partition.
type owner struct {
	member    string
	change    int           // number of the change that made it so
	revokedAt time.Duration // when revocation was first requested, or 0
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

// Add records and checks an event.
func (g *GroupHistory) Add(s *GroupEvent) {
	g.mu.Lock()
	defer g.mu.Unlock()
	h := g.groups[s.Group]
	if h == nil {
		h = &groupState{
			name: s.Group, inEpoch: map[int32]map[int32]string{},
			members: map[string]*memberState{}, owners: map[int32]*owner{},
			clientOwners: map[int32]*owner{}, offsets: map[int32]int64{},
		}
		g.groups[s.Group] = h
	}
	h.recent = append(h.recent[max(0, len(h.recent)-recentEvents):], s)
	if s.Request != nil {
		g.counts[s.Kind]++
		if s.Code != 0 {
			g.counts["rejected "+s.Kind]++
		}
	}
	m := h.member(s.Member)
	switch {
	case s.Kind == Assigned || s.Kind == Revoked || s.Kind == LostAll:
		g.checkCallback(h, s)
	case s.Request == nil:
		g.onRequest(h, m, s)
	case s.Code != 0:
		h.onRejection(m, s)
	default:
		g.onResponse(h, m, s)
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

// onRequest records the known state at the time a request is sent.
func (g *GroupHistory) onRequest(h *groupState, m *memberState, s *GroupEvent) {
	s.floor, s.since, s.floorOffsets = h.last, h.changes, maps.Clone(h.offsets)
	switch s.Kind {
	case ConsumerGroupHeartbeat:
		s.floor = m.epoch
		h.release(s)
	case ConsumerGroupDescribe:
		s.floor = m.epoch
		if s.Member == "" {
			s.floor = h.last
		}
	}
}

// release removes the member's ownership of partitions missing from its heartbeat.
func (h *groupState) release(s *GroupEvent) {
	for p, holder := range h.owners {
		if holder.member == s.Member && (s.Epoch <= 0 || s.HasPartitions && !slices.Contains(s.Partitions,
			p)) {
			delete(h.owners, p)
		}
	}
}

// onRejection releases all partitions of a fenced or unknown member.
func (h *groupState) onRejection(m *memberState, s *GroupEvent) {
	const fencedMemberEpoch, unknownMemberID, unreleased = 110, 25, 111
	if s.Kind != ConsumerGroupHeartbeat || s.Code != fencedMemberEpoch &&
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

func (g *GroupHistory) onResponse(h *groupState, m *memberState, s *GroupEvent) {
	switch s.Kind {
	case JoinGroup:
		if s.Epoch < s.Request.floor {
			g.report(h, EpochRegressed, "generation %d was given after %d: %v", s.Epoch, s.Request.floor, s)
		}
		h.observeEpoch(s.Epoch)
		m.lastContact = max(m.lastContact, s.Request.At)
	case SyncGroup:
		g.checkGeneration(h, s)
		m.lastContact = max(m.lastContact, s.Request.At)
	case Heartbeat:
		m.lastContact = max(m.lastContact, s.Request.At)
	case ConsumerGroupHeartbeat:
		g.checkHeartbeat(h, m, s)
		m.lastContact = max(m.lastContact, s.Request.At)
	case OffsetCommit:
		g.checkCommit(h, s)
	case OffsetFetch:
		g.checkRead(h, s)
	case ConsumerGroupDescribe:
		g.checkDescribed(h, m, s)
	}
}

func (h *groupState) observeEpoch(epoch int32) {
	if h.first == 0 {
		h.first = epoch
	}
	h.last = max(h.last, epoch)
}

// checkGeneration: in one generation of a classic group a partition is one member's.
func (g *GroupHistory) checkGeneration(h *groupState, s *GroupEvent) {
	owners := h.inEpoch[s.Request.Epoch]
	if owners == nil {
		owners = map[int32]string{}
		h.inEpoch[s.Request.Epoch] = owners
		delete(h.inEpoch, s.Request.Epoch-5)
	}
	for _, p := range s.Partitions {
		if other := owners[p]; other != "" && other != s.Member {
			g.report(h, TwoOwners, "partition %d in generation %d: %s and %s", p, s.Request.Epoch,
				shortID(other), shortID(s.Member))
		}
		owners[p] = s.Member
	}
}

// checkHeartbeat checks that the member epoch does not decrease and that its partitions have no other owner.
func (g *GroupHistory) checkHeartbeat(h *groupState, m *memberState, s *GroupEvent) {
	if s.Request.Epoch < 0 { // it left
		m.epoch, m.gone = 0, true
		return
	}
	if s.Epoch < s.Request.floor {
		g.report(h, EpochRegressed, "member %s had epoch %d: %v", shortID(s.Member), s.Request.floor, s)
	}
	m.epoch = max(m.epoch, s.Epoch)
	h.observeEpoch(s.Epoch)
	if !s.HasPartitions {
		return
	}
	for p, holder := range h.owners {
		if holder.member == s.Member && !slices.Contains(s.Partitions, p) && holder.revokedAt == 0 {
			holder.revokedAt = s.At
		}
	}
	for _, p := range s.Partitions {
		g.assign(h, p, s)
	}
}

func (g *GroupHistory) assign(h *groupState, p int32, s *GroupEvent) {
	old := h.owners[p]
	if old != nil && old.member == s.Member {
		old.revokedAt = 0
		return
	}
	if old != nil && !g.expired(h, old, s.At) {
		if s.At-s.Request.At >= g.session-slack {
			return // the response was delayed for so long that its member may have been evicted since
		}
		g.report(h, TwoOwners, "partition %d was given to %s while %s had it: %v", p,
			shortID(s.Member), shortID(old.member), s)
	}
	h.changes++
	h.owners[p] = &owner{member: s.Member, change: h.changes}
}

// slack is how much earlier than its members the coordinator may see a timeout expire.
const slack = 50 * time.Millisecond

// expired reports whether the coordinator may have evicted the owner.
func (g *GroupHistory) expired(h *groupState, old *owner, at time.Duration) bool {
	m := h.member(old.member)
	return m.gone || !g.hasSession(m, at) || old.revokedAt > 0 && at-old.revokedAt >= g.rebalance-slack
}

// hasSession reports whether the member's session cannot have expired.
func (g *GroupHistory) hasSession(m *memberState, at time.Duration) bool {
	return at-m.lastContact < g.session-slack
}

// checkCommit checks that only the owner commits and that offsets do not decrease.
func (g *GroupHistory) checkCommit(h *groupState, s *GroupEvent) {
	rq := s.Request
	for p, offset := range s.Offsets {
		if floor, any := rq.floorOffsets[p]; any && offset < floor {
			g.report(h, OffsetRegressed, "partition %d: %d was committed after %d: %v", p, offset, floor,
				rq)
		}
		h.offsets[p] = max(h.offsets[p], offset)
		if holder := h.owners[p]; holder != nil && holder.member != s.Member &&
			holder.change <= rq.since {
			g.report(h, StaleCommit, "partition %d is %s's: %v", p, shortID(holder.member), rq)
		}
	}
	if len(h.inEpoch) > 0 && rq.Epoch < rq.floor {
		g.report(h, StaleCommit, "generation %d had begun: %v", rq.floor, rq)
	}
}

// checkRead checks that acknowledged offsets are returned.
func (g *GroupHistory) checkRead(h *groupState, s *GroupEvent) {
	for p, offset := range s.Offsets {
		if floor, any := s.Request.floorOffsets[p]; any && offset < floor {
			g.report(h, OffsetRegressed, "partition %d: %d is committed, and %d was", p, offset, floor)
		}
		if offset >= 0 {
			h.offsets[p] = max(h.offsets[p], offset)
		}
	}
}

// checkDescribed checks a described member epoch or group epoch.
func (g *GroupHistory) checkDescribed(h *groupState, m *memberState, s *GroupEvent) {
	if s.Epoch < s.Request.floor {
		g.report(h, EpochRegressed, "described with epoch %d after %d: %v", s.Epoch, s.Request.floor, s)
	}
	if s.Member == "" {
		h.observeEpoch(s.Epoch)
	} else {
		m.epoch = max(m.epoch, s.Epoch)
	}
}

// checkCallback checks that no client is assigned a partition before the previous owner releases it, unless the
// session of either may have expired.
func (g *GroupHistory) checkCallback(h *groupState, s *GroupEvent) {
	for _, p := range s.Partitions {
		old := h.clientOwners[p]
		switch {
		case s.Kind != Assigned:
			if old != nil && old.member == s.Member {
				delete(h.clientOwners, p)
			}
		case old != nil && old.member != s.Member:
			if !g.hasSession(h.member(s.Member), s.At) {
				continue // a delayed assignment, which the member gives up at its next heartbeat
			}
			if g.hasSession(h.member(old.member), s.At) {
				g.report(h, TwoOwners, "partition %d is taken by %s, and %s has not given it up", p,
					shortID(s.Member), shortID(old.member))
			}
			fallthrough
		default:
			h.clientOwners[p] = &owner{member: s.Member}
		}
	}
}

// Rebalances returns the total number of generations or epochs of all groups.
func (g *GroupHistory) Rebalances() int {
	g.mu.Lock()
	defer g.mu.Unlock()
	var n int32
	for _, h := range g.groups {
		n += h.last - h.first
	}
	return int(n)
}

// Forget drops the client-side ownership of a killed member.
func (g *GroupHistory) Forget(group, member string, at time.Duration) {
	g.mu.Lock()
	defer g.mu.Unlock()
	h := g.groups[group]
	if h == nil {
		return
	}
	for p, o := range h.clientOwners {
		if o.member == member {
			delete(h.clientOwners, p)
		}
	}
	h.recent = append(h.recent, &GroupEvent{At: at, Group: group, Member: member, Kind: "killed"})
}

// Problems returns the violations found since the last call.
func (g *GroupHistory) Problems() []Violation {
	g.mu.Lock()
	defer g.mu.Unlock()
	out := g.found
	g.found = nil
	return out
}

// Tail returns a group's most recent events as text.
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
