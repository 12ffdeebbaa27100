package group

import (
	"bytes"
	"encoding/hex"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// newMemberTimeout limits how long a new member waits for its first generation. It does not heartbeat yet, and its
// client may be gone.
const newMemberTimeout = 5 * time.Minute

// add adds a member, which must support at least one of the group's protocols.
func (g *classicGroup) add(mb *classicMember, typ string) {
	if len(g.members) == 0 {
		g.typ = typ
	}
	if g.leader == "" {
		g.leader = mb.id
	}
	g.members[mb.id] = mb
	g.order = append(g.order, mb)
	if mb.instance != nil {
		g.static[*mb.instance] = mb
	}
	g.countProtocols(mb, 1)
	delete(g.pending, mb.id)
	if g.m.loaded && g.m.groups[g.name] == g {
		g.m.options.Metrics.AddMembers(string(classicKind), 1)
	}
}

// remove removes a member. Its pending requests fail with UNKNOWN_MEMBER_ID, after which it may rejoin.
func (g *classicGroup) remove(mb *classicMember) {
	g.detach(mb)
	g.order = slices.DeleteFunc(g.order, func(other *classicMember) bool { return other == mb })
	g.chooseLeader()
}

// removeAll removes all matching members in one pass and returns their IDs.
func (g *classicGroup) removeAll(match func(*classicMember) bool) (removed []string) {
	g.order = slices.DeleteFunc(g.order, func(mb *classicMember) bool {
		if !match(mb) {
			return false
		}
		removed = append(removed, mb.id)
		g.detach(mb)
		return true
	})
	g.chooseLeader()
	return removed
}

// detach removes a member from every structure except g.order.
func (g *classicGroup) detach(mb *classicMember) {
	g.respondJoin(mb, &protocol.JoinGroupResponse{
		GenerationId: -1,
		ErrorCode:    int16(protocol.ErrUnknownMemberId),
	})
	g.respondSync(mb, syncError(protocol.ErrUnknownMemberId))
	g.markSynced(mb)
	delete(g.members, mb.id)
	if mb.instance != nil {
		delete(g.static, *mb.instance)
	}
	g.countProtocols(mb, -1)
	if g.m.loaded {
		g.m.options.Metrics.AddMembers(string(classicKind), -1)
	}
}

// chooseLeader makes the oldest member the leader if the current leader is gone.
func (g *classicGroup) chooseLeader() {
	if g.members[g.leader] != nil {
		return
	}
	g.leader = ""
	if len(g.order) > 0 {
		g.leader = g.order[0].id
	}
}

// electJoinedLeader ensures that the leader has joined the next generation. It returns false if no member has.
func (g *classicGroup) electJoinedLeader() bool {
	if l := g.members[g.leader]; l != nil && l.join != nil {
		return true
	}
	for _, mb := range g.order {
		if mb.join != nil {
			g.leader = mb.id
			return true
		}
	}
	return false
}

// rename gives a static member the ID of its new incarnation and fences the old one.
func (g *classicGroup) rename(mb *classicMember, id string) {
	fenced := joinError(mb.id, protocol.ErrFencedInstanceId)
	fenced.ProtocolName = nil
	g.respondJoin(mb, fenced)
	g.respondSync(mb, syncError(protocol.ErrFencedInstanceId))
	g.markSynced(mb)
	delete(g.members, mb.id)
	if g.leader == mb.id {
		g.leader = id
	}
	mb.id = id
	g.members[id] = mb
}

// update applies a rejoining member's protocols and timeouts.
func (g *classicGroup) update(mb *classicMember, rq *protocol.JoinGroupRequest) {
	g.countProtocols(mb, -1)
	mb.protocols, mb.sessionMs, mb.rebalanceMs = rq.Protocols, rq.SessionTimeoutMs,
		rq.RebalanceTimeoutMs
	g.countProtocols(mb, 1)
}

// countProtocols adds n to the support count of each of the member's protocols. Duplicates count once.
func (g *classicGroup) countProtocols(mb *classicMember, n int) {
	seen := make(map[string]bool)
	for i := range mb.protocols {
		name := mb.protocols[i].Name
		if seen[name] {
			continue
		}
		seen[name] = true
		if g.support[name] += n; g.support[name] == 0 {
			delete(g.support, name)
		}
	}
}

// protocolIndex returns the index of the named protocol, or -1.
func (mb *classicMember) protocolIndex(name string) int {
	return slices.IndexFunc(mb.protocols, func(p protocol.JoinGroupRequestProtocol) bool {
		return p.Name == name
	})
}

// metadata returns the member's metadata for the named protocol.
func (mb *classicMember) metadata(name string) []byte {
	if i := mb.protocolIndex(name); i >= 0 {
		return mb.protocols[i].Metadata
	}
	return nil
}

// matchesProtocols reports whether protocols equals the member's current protocols.
func (mb *classicMember) matchesProtocols(protocols []protocol.JoinGroupRequestProtocol) bool {
	return slices.EqualFunc(mb.protocols, protocols,
		func(a, b protocol.JoinGroupRequestProtocol) bool {
			return a.Name == b.Name && bytes.Equal(a.Metadata, b.Metadata)
		})
}

// supportsProtocols reports whether a JoinGroup offers a protocol that all members support.
func (g *classicGroup) supportsProtocols(rq *protocol.JoinGroupRequest) bool {
	if g.status == classicEmpty {
		return rq.ProtocolType != "" && len(rq.Protocols) > 0
	}
	return rq.ProtocolType == g.typ &&
		slices.ContainsFunc(rq.Protocols, func(p protocol.JoinGroupRequestProtocol) bool {
			return g.support[p.Name] == len(g.members)
		})
}

// selectProtocol chooses the generation's protocol. Each member votes, in join order, for its most preferred
// protocol among those all members support. A tie goes to the protocol that reached the count first.
func (g *classicGroup) selectProtocol() string {
	votes := make(map[string]int)
	var best string
	for _, mb := range g.order {
		i := slices.IndexFunc(mb.protocols, func(p protocol.JoinGroupRequestProtocol) bool {
			return g.support[p.Name] == len(g.members)
		})
		if i < 0 {
			continue // only possible with a record written by another implementation
		}
		name := mb.protocols[i].Name
		if votes[name]++; votes[name] > votes[best] {
			best = name
		}
	}
	return best
}

// newID generates a member ID from the client ID or instance ID.
func (g *classicGroup) newID(cl Client, instance *string) string {
	name := cl.ID
	if instance != nil {
		name = *instance
	}
	u := g.m.options.NewID()
	h := hex.EncodeToString(u[:])
	return name + "-" + h[:8] + "-" + h[8:12] + "-" + h[12:16] + "-" + h[16:20] + "-" + h[20:]
}

// rebalanceTimeout returns the largest rebalance timeout of the members.
func (g *classicGroup) rebalanceTimeout() time.Duration {
	var ms int32
	for _, mb := range g.order {
		ms = max(ms, mb.rebalanceMs)
	}
	return time.Duration(ms) * time.Millisecond
}

// allJoined reports whether all members, including pending ones, have joined the next generation.
func (g *classicGroup) allJoined() bool {
	return g.joining == len(g.members) && len(g.pending) == 0
}

// awaitJoin parks a member's JoinGroup, superseding any earlier one.
func (g *classicGroup) awaitJoin(mb *classicMember, a *joinResponse) {
	g.respondJoin(mb, joinError(mb.id, protocol.ErrRebalanceInProgress))
	mb.join = a
	g.joining++
}

func (g *classicGroup) respondJoin(mb *classicMember, r *protocol.JoinGroupResponse) {
	if mb.join != nil {
		mb.join.Set(r)
		mb.join = nil
		g.joining--
	}
}

// respondSync completes a member's pending SyncGroup and reports whether there was one.
func (g *classicGroup) respondSync(mb *classicMember, r *protocol.SyncGroupResponse) bool {
	if mb.sync == nil {
		return false
	}
	mb.sync.Set(r)
	mb.sync = nil
	return true
}

// markSynced stops waiting for a member's SyncGroup.
func (g *classicGroup) markSynced(mb *classicMember) {
	if mb.unsynced {
		mb.unsynced = false
		g.syncing--
	}
}
