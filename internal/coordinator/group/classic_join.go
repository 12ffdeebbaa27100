package group

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Versions of JoinGroup that behave differently.
const (
	joinRequiresID     = 4 // a new member is first assigned an ID (KIP-394)
	joinSkipAssignment = 9 // the response has SkipAssignment (KIP-814)
)

// join is a JoinGroup request in progress.
type join struct {
	*protocol.JoinGroupRequest
	client   Client
	response *joinResponse
}

// JoinGroup adds a member to the next generation and returns when that generation starts. It takes ownership of the
// request's protocols.
func (c *Coordinator) JoinGroup(ctx context.Context, cl Client,
	rq *protocol.JoinGroupRequest,
) *protocol.JoinGroupResponse {
	cfg := c.options.Config()
	session := time.Duration(rq.SessionTimeoutMs) * time.Millisecond
	switch {
	case rq.GroupId == "":
		return joinError(rq.MemberId, protocol.ErrInvalidGroupId)
	case session < config.GroupMinSessionTimeoutMs.In(cfg) ||
		session > config.GroupMaxSessionTimeoutMs.In(cfg):
		return joinError(rq.MemberId, protocol.ErrInvalidSessionTimeout)
	}
	r, err := execute(ctx, c, rq.GroupId, func(m *StateMachine, a *joinResponse) ([]coordinator.Record,
		error,
	) {
		return m.join(join{rq, cl, a})
	})
	if err != nil {
		return joinError("", err)
	}
	return r
}

// joinError returns a JoinGroup error response.
func joinError(member string, err error) *protocol.JoinGroupResponse {
	r := protocol.NewJoinGroupResponse()
	r.MemberId, r.ErrorCode = member, protocol.CodeOf(err)
	return r
}

func (j join) reject(member string, err error) ([]coordinator.Record, error) {
	j.response.Set(joinError(member, err))
	return nil, nil
}

// reason returns the client's reason for joining (KIP-800), for logging.
func (j join) reason() string {
	if j.Reason == nil || *j.Reason == "" {
		return "not provided"
	}
	return *j.Reason
}

// join dispatches a JoinGroup to its group. Only a request without a member ID may create a group.
func (m *StateMachine) join(j join) ([]coordinator.Record, error) {
	switch g := m.groups[j.GroupId].(type) {
	case *classicGroup:
		return g.join(j)
	case nil:
		if j.MemberId != "" {
			return j.reject(j.MemberId, protocol.ErrUnknownMemberId)
		}
		return m.joinNewGroup(j)
	case *consumerGroup, *streamsGroup:
		if consumers, ok := g.(*consumerGroup); ok && !g.empty() {
			return m.joinConsumer(consumers, j)
		}
		if !g.empty() {
			break // streams groups migrate only offline
		}
		if j.MemberId != "" {
			return j.reject(j.MemberId, protocol.ErrUnknownMemberId)
		}
		return m.joinReplacingGroup(g, j)
	}
	return j.reject("", protocol.ErrInconsistentGroupProtocol)
}

// joinReplacingGroup replaces an empty group of another kind with a classic group.
func (m *StateMachine) joinReplacingGroup(old group, j join) ([]coordinator.Record, error) {
	tombstones := old.tombstones()
	if err := m.sh.Check(tombstones); err != nil {
		return nil, err
	}
	if g, ok := old.(epochGroup); ok {
		m.updateGroupMetrics(g, counted{})
	}
	records, err := m.joinNewGroup(j)
	return append(tombstones, records...), err
}

// joinNewGroup creates a group. As in Kafka, the group is persisted even if the member is rejected or only assigned
// an ID.
func (m *StateMachine) joinNewGroup(j join) ([]coordinator.Record, error) {
	g := m.newClassicGroup(j.GroupId)
	exists := []coordinator.Record{g.newGroupRecord()}
	if err := m.sh.Check(exists); err != nil {
		return nil, err
	}
	m.addClassic(g)
	_, err := g.join(j) // the initial rebalance is delayed, so there are no records yet
	return exists, err
}

func (g *classicGroup) join(j join) ([]coordinator.Record, error) {
	switch {
	case !g.hasCapacity(j.MemberId):
		if mb := g.members[j.MemberId]; mb != nil {
			g.remove(mb)
		}
		delete(g.pending, j.MemberId)
		return j.reject("", protocol.ErrGroupMaxSizeReached)
	case !g.supportsProtocols(j.JoinGroupRequest):
		return j.reject(j.MemberId, protocol.ErrInconsistentGroupProtocol)
	}
	if err := g.checkFitsInRecord(j); err != nil {
		return j.reject(j.MemberId, err)
	}
	if j.MemberId == "" {
		return g.joinUnknownMember(j)
	}
	return g.joinKnownMember(j)
}

// maxSize returns group.max.size.
func (m *StateMachine) maxSize() int { return config.GroupMaxSize.In(m.options.Config()) }

// hasCapacity reports whether a member may join: existing members may, and others up to group.max.size. During
// PreparingRebalance only members that have rejoined count, so an oversized group rejects the last ones to join.
func (g *classicGroup) hasCapacity(member string) bool {
	mb := g.members[member]
	switch g.status {
	case classicEmpty:
		return true
	case classicPreparing:
		return mb != nil && mb.join != nil || g.joining < g.m.maxSize()
	}
	return mb != nil || len(g.members) < g.m.maxSize()
}

// checkFitsInRecord fails unless the member's protocol metadata fits in a record. Metadata that could never be
// persisted is not kept in memory either.
func (g *classicGroup) checkFitsInRecord(j join) error {
	var v protocol.GroupMetadataValue
	for _, p := range j.Protocols {
		v.Members = append(v.Members, protocol.GroupMetadataValueMemberMetadata{
			MemberId:     p.Name,
			Subscription: p.Metadata,
		})
	}
	return g.m.sh.CheckFits(groupRecord(g.name, &v))
}

// joinUnknownMember handles a JoinGroup without a member ID.
func (g *classicGroup) joinUnknownMember(j join) ([]coordinator.Record, error) {
	id := g.newID(j.client, j.GroupInstanceId)
	if j.GroupInstanceId != nil {
		if mb := g.static[*j.GroupInstanceId]; mb != nil {
			return g.replaceStatic(j, mb, id)
		}
		return g.admit(j, id), nil
	}
	if j.client.Version < joinRequiresID {
		return g.admit(j, id), nil
	}
	g.pending[id] = g.scheduleSessionCheck(time.Duration(j.SessionTimeoutMs) * time.Millisecond)
	return j.reject(id, protocol.ErrMemberIdRequired)
}

// admit adds a member, which waits for the next generation.
func (g *classicGroup) admit(j join, id string) []coordinator.Record {
	mb := &classicMember{
		id: id, instance: j.GroupInstanceId, clientID: j.client.ID, host: j.client.Host,
		sessionMs: j.SessionTimeoutMs, rebalanceMs: j.RebalanceTimeoutMs, protocols: j.Protocols,
		isNew: true,
	}
	if g.status == classicPreparing && g.initial {
		g.newMemberAdded = true
	}
	g.add(mb, j.ProtocolType)
	g.awaitJoin(mb, j.response)
	mb.deadline = g.scheduleSessionCheck(newMemberTimeout)
	return g.rebalance("new member joined: " + j.reason())
}

// joinKnownMember handles a JoinGroup with a member ID.
func (g *classicGroup) joinKnownMember(j join) ([]coordinator.Record, error) {
	if _, ok := g.pending[j.MemberId]; ok {
		if j.GroupInstanceId != nil {
			g.m.options.Logger.Warn("static member joined with the pending ID of a dynamic member", "group", g.name, "member", j.MemberId)
			return j.reject("", protocol.ErrUnknownServerError)
		}
		return g.admit(j, j.MemberId), nil
	}
	mb, err := g.checkMember(j.MemberId, j.GroupInstanceId)
	if err != nil {
		r := joinError(j.MemberId, err)
		r.ProtocolName = nil
		j.response.Set(r)
		return nil, nil
	}
	switch {
	case g.status == classicPreparing,
		g.status == classicStable && g.leader == mb.id, // the leader may have seen a topic change
		g.status != classicEmpty && !mb.matchesProtocols(j.Protocols):
		g.update(mb, j.JoinGroupRequest)
		g.awaitJoin(mb, j.response)
		return g.rebalance("member rejoined: " + j.reason()), nil
	case g.status == classicEmpty:
		return j.reject(j.MemberId, protocol.ErrUnknownMemberId)
	}
	j.response.Set(g.newJoinResponse(mb)) // the member missed its last JoinGroup response
	return nil, nil
}

// newJoinResponse builds the JoinGroup response for a member of the current generation. The leader also receives the
// member list.
func (g *classicGroup) newJoinResponse(mb *classicMember) *protocol.JoinGroupResponse {
	typ := g.typ
	r := &protocol.JoinGroupResponse{
		GenerationId: g.generation, ProtocolType: &typ, ProtocolName: g.protocol, Leader: g.leader,
		MemberId: mb.id,
	}
	if g.leader == mb.id && g.status != classicStable {
		r.Members = g.responseMembers()
	}
	return r
}

// responseMembers returns the members with their metadata for the selected protocol.
func (g *classicGroup) responseMembers() []protocol.JoinGroupResponseMember {
	out := make([]protocol.JoinGroupResponseMember, 0, len(g.order))
	for _, mb := range g.order {
		out = append(out, protocol.JoinGroupResponseMember{
			MemberId: mb.id, GroupInstanceId: mb.instance, Metadata: mb.metadata(*g.protocol),
		})
	}
	return out
}

// replaceStatic replaces a static member with its new incarnation. A stable group does not rebalance as long as it
// would still select the same protocol.
func (g *classicGroup) replaceStatic(j join, mb *classicMember,
	id string,
) ([]coordinator.Record, error) {
	if g.status == classicStable {
		if same, err := g.checkReplacement(j, mb, id); err != nil || same {
			return g.replaceStable(j, mb, id, err)
		}
	}
	g.replace(j, mb, id)
	g.awaitJoin(mb, j.response)
	if g.status == classicPreparing {
		return g.completeIfJoined(), nil
	}
	return g.prepareRebalance("static member rejoined: " + j.reason()), nil
}

func (g *classicGroup) replace(j join, mb *classicMember, id string) {
	g.rename(mb, id)
	g.touch(mb) // uses the old incarnation's session timeout, as Kafka does
	g.update(mb, j.JoinGroupRequest)
	mb.isNew = false
}

// checkReplacement reports whether the group would select the same protocol with the member's new incarnation, and
// returns the error with which the log would reject the resulting record. It leaves the group unchanged.
func (g *classicGroup) checkReplacement(j join, mb *classicMember,
	id string,
) (same bool, err error) {
	old, leader := *mb, g.leader
	g.update(mb, j.JoinGroupRequest)
	mb.id = id
	if leader == old.id {
		g.leader = id
	}
	if same = g.selectProtocol() == *g.protocol; same {
		err = g.m.sh.Check([]coordinator.Record{g.record(nil)})
	}
	g.countProtocols(mb, -1)
	*mb, g.leader = old, leader
	g.countProtocols(mb, 1)
	return same, err
}

// replaceStable replaces a static member of a stable group unless checkErr is set. If a leader is too old to support
// SkipAssignment, the response names its old incarnation as leader so that it does not compute an assignment
// (KIP-814).
func (g *classicGroup) replaceStable(j join, mb *classicMember, id string,
	checkErr error,
) ([]coordinator.Record, error) {
	leader := g.leader
	if checkErr != nil {
		r := g.newJoinResponse(mb)
		r.MemberId, r.Leader, r.ErrorCode = "", leader, protocol.CodeOf(checkErr)
		j.response.Set(r)
		return nil, nil
	}
	g.replace(j, mb, id)
	r := g.newJoinResponse(mb)
	if j.client.Version < joinSkipAssignment {
		r.Leader = leader
	} else if g.leader == id {
		r.SkipAssignment, r.Members = true, g.responseMembers()
	}
	j.response.Set(r)
	return []coordinator.Record{g.record(nil)}, nil
}
