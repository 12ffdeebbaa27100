package group

import (
	"context"
	"errors"
	"slices"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Heartbeat renews a member's session. While the shard is loading no session expires, and Heartbeat returns nil.
//
// REBALANCE_IN_PROGRESS means that the session was renewed, but the member must rejoin. Otherwise it fails with
// INVALID_GROUP_ID, UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID, ILLEGAL_GENERATION, or an error from coordinator.Do.
func (c *Coordinator) Heartbeat(ctx context.Context, rq *protocol.HeartbeatRequest) error {
	if rq.GroupId == "" {
		return protocol.ErrInvalidGroupId
	}
	_, err := view(ctx, c, rq.GroupId, func(m *StateMachine) (struct{}, error) {
		return struct{}{}, m.heartbeat(rq)
	})
	if errors.Is(err, protocol.ErrCoordinatorLoadInProgress) {
		return nil
	}
	return err
}

func (m *StateMachine) heartbeat(rq *protocol.HeartbeatRequest) error {
	if g, ok := m.groups[rq.GroupId].(*consumerGroup); ok {
		return m.heartbeatClassic(g, rq)
	}
	g, ok := m.groups[rq.GroupId].(*classicGroup)
	if !ok {
		return protocol.ErrUnknownMemberId
	}
	mb, err := g.checkMember(rq.MemberId, rq.GroupInstanceId)
	if err != nil {
		return err
	}
	if rq.GenerationId != g.generation {
		return protocol.ErrIllegalGeneration
	}
	g.touch(mb)
	if g.status == classicPreparing {
		return protocol.ErrRebalanceInProgress
	}
	return nil
}

// LeaveGroup removes members, identified by member ID or only by instance ID, and returns a result for each. A
// non-nil error applies to the whole request.
func (c *Coordinator) LeaveGroup(ctx context.Context, group string,
	identities []protocol.LeaveGroupRequestMemberIdentity) ([]protocol.LeaveGroupResponseMemberResponse,
	error,
) {
	if group == "" {
		return nil, protocol.ErrInvalidGroupId
	}
	return execute(ctx, c, group,
		func(m *StateMachine, a *coordinator.Response[[]protocol.LeaveGroupResponseMemberResponse]) ([]coordinator.Record, error) {
			if g, ok := m.groups[group].(*consumerGroup); ok {
				return m.leaveClassic(g, identities, a)
			}
			g, ok := m.groups[group].(*classicGroup)
			if !ok {
				a.Set(leaveResponses(identities, func(*protocol.LeaveGroupRequestMemberIdentity) error {
					return protocol.ErrUnknownMemberId
				}))
				return nil, nil
			}
			return g.leave(identities, a), nil
		})
}

// leaveResponses calls leave for each identity and collects the results.
func leaveResponses(identities []protocol.LeaveGroupRequestMemberIdentity,
	leave func(*protocol.LeaveGroupRequestMemberIdentity) error,
) []protocol.LeaveGroupResponseMemberResponse {
	out := make([]protocol.LeaveGroupResponseMemberResponse, 0, len(identities))
	for i := range identities {
		out = append(out, protocol.LeaveGroupResponseMemberResponse{
			MemberId: identities[i].MemberId, GroupInstanceId: identities[i].GroupInstanceId,
			ErrorCode: protocol.CodeOf(leave(&identities[i])),
		})
	}
	return out
}

func (g *classicGroup) leave(identities []protocol.LeaveGroupRequestMemberIdentity,
	a *coordinator.Response[[]protocol.LeaveGroupResponseMemberResponse],
) []coordinator.Record {
	left := false
	a.Set(leaveResponses(identities, func(id *protocol.LeaveGroupRequestMemberIdentity) error {
		err := g.leaveOne(id)
		left = left || err == nil
		return err
	}))
	if !left {
		return nil
	}
	g.order = slices.DeleteFunc(g.order, func(mb *classicMember) bool { return g.members[mb.id] != mb })
	g.chooseLeader()
	if g.status == classicStable || g.status == classicCompleting {
		return g.prepareRebalance("members left")
	}
	return g.completeIfJoined()
}

// leaveOne detaches one member. An instance ID without a member ID comes from an admin client.
func (g *classicGroup) leaveOne(id *protocol.LeaveGroupRequestMemberIdentity) error {
	if _, ok := g.pending[id.MemberId]; ok {
		delete(g.pending, id.MemberId)
		return nil
	}
	var mb *classicMember
	var err error
	if id.MemberId != "" {
		mb, err = g.checkMember(id.MemberId, id.GroupInstanceId)
	} else if id.GroupInstanceId != nil {
		mb = g.static[*id.GroupInstanceId]
	}
	switch {
	case err != nil:
		return err
	case mb == nil:
		return protocol.ErrUnknownMemberId
	}
	reason := "not provided"
	if id.Reason != nil && *id.Reason != "" {
		reason = *id.Reason
	}
	g.m.options.Logger.Info("member left group", "group", g.name, "member", mb.id, "reason", reason)
	g.detach(mb)
	return nil
}
