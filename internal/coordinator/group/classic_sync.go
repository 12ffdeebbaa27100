package group

import (
	"context"
	"errors"
	"time"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// noAssignment is an empty assignment; the field is not nullable.
var noAssignment = []byte{}

// SyncGroup submits the leader's assignment and returns the member's own once it is persisted. It takes ownership of
// the request's assignments.
func (c *Coordinator) SyncGroup(ctx context.Context,
	rq *protocol.SyncGroupRequest,
) *protocol.SyncGroupResponse {
	if rq.GroupId == "" {
		return syncError(protocol.ErrInvalidGroupId)
	}
	r, err := execute(ctx, c, rq.GroupId, func(m *StateMachine, a *syncResponse) ([]coordinator.Record,
		error,
	) {
		return m.sync(rq, a)
	})
	if err != nil {
		return syncError(err)
	}
	return r
}

// syncError returns a SyncGroup error response.
func syncError(err error) *protocol.SyncGroupResponse {
	return &protocol.SyncGroupResponse{ErrorCode: protocol.CodeOf(err), Assignment: noAssignment}
}

func (m *StateMachine) sync(rq *protocol.SyncGroupRequest, a *syncResponse) ([]coordinator.Record, error) {
	if g, ok := m.groups[rq.GroupId].(*consumerGroup); ok {
		return nil, m.syncConsumer(g, rq, a)
	}
	g, ok := m.groups[rq.GroupId].(*classicGroup)
	if !ok || g.empty() {
		return nil, protocol.ErrUnknownMemberId
	}
	mb, err := g.checkSync(rq)
	if err != nil {
		return nil, err
	}
	g.markSynced(mb)
	if g.syncing == 0 {
		g.m.sh.Cancel(g.timer(syncTimer))
	}
	if g.status == classicStable {
		a.Set(g.newSyncResponse(mb, mb.assignment))
		return nil, nil
	}
	// Supersede any earlier SyncGroup of this member.
	g.respondSync(mb, syncError(protocol.ErrRebalanceInProgress))
	mb.sync = a
	if g.leader != mb.id {
		return nil, nil
	}
	return g.assign(rq), nil
}

// checkSync validates a SyncGroup's member, generation and protocol.
func (g *classicGroup) checkSync(rq *protocol.SyncGroupRequest) (*classicMember, error) {
	mb, err := g.checkMember(rq.MemberId, rq.GroupInstanceId)
	switch {
	case err != nil:
		return nil, err
	case rq.GenerationId != g.generation:
		return nil, protocol.ErrIllegalGeneration
	case rq.ProtocolType != nil && *rq.ProtocolType != g.typ,
		rq.ProtocolName != nil && (g.protocol == nil || *rq.ProtocolName != *g.protocol):
		return nil, protocol.ErrInconsistentGroupProtocol
	case g.status == classicPreparing:
		return nil, protocol.ErrRebalanceInProgress
	}
	return mb, nil
}

// newSyncResponse builds a member's SyncGroup response.
func (g *classicGroup) newSyncResponse(mb *classicMember, assignment []byte) *protocol.SyncGroupResponse {
	typ := g.typ
	if assignment == nil {
		assignment = noAssignment
	}
	return &protocol.SyncGroupResponse{
		ProtocolType: &typ, ProtocolName: g.protocol,
		Assignment: assignment,
	}
}

// assign persists the leader's assignment. Members it omits get an empty one. If the log rejects the record, all
// pending SyncGroups fail and the group rebalances.
func (g *classicGroup) assign(rq *protocol.SyncGroupRequest) []coordinator.Record {
	assignment := make(map[string][]byte, len(g.members))
	for i := range rq.Assignments {
		assignment[rq.Assignments[i].MemberId] = rq.Assignments[i].Assignment
	}
	records := []coordinator.Record{g.record(assignment)}
	if err := g.m.sh.Check(records); err != nil {
		if errors.Is(err, protocol.ErrUnknownServerError) { // The other errors are those of an election or an outage.
			g.m.options.Logger.Warn("failed to persist assignment", "group", g.name, "members", len(g.members), "error", err)
		}
		g.failSyncs(err)
		return g.prepareRebalance("failed to persist assignment: " + err.Error())
	}
	for _, mb := range g.order {
		if g.respondSync(mb, g.newSyncResponse(mb, assignment[mb.id])) {
			g.touch(mb)
		}
	}
	g.m.options.Metrics.Rebalances.Observe(time.Since(g.rebalanceStart))
	return records
}

// failSyncs fails all pending SyncGroups and clears all assignments.
func (g *classicGroup) failSyncs(err error) {
	for _, mb := range g.order {
		mb.assignment = nil
		if g.respondSync(mb, syncError(err)) {
			g.touch(mb)
		}
	}
}
