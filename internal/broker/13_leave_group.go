package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// LeaveGroup (key 13)
//
//   - Removes members from a group, which then rebalances. Per-member errors: UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID.
//     An instance ID without a member ID removes whichever static member holds it.
//   - INVALID_GROUP_ID fails the whole request.
//
// v3 multiple members, instance IDs (KIP-345). v4 flexible. v5 reasons (KIP-800).
func (b *Broker) leaveGroup(ctx context.Context, rq *Request,
	m *protocol.LeaveGroupRequest,
) *protocol.LeaveGroupResponse {
	if err := rq.check(toReadGroup, m.GroupId); err != nil {
		return &protocol.LeaveGroupResponse{ErrorCode: b.code(err)}
	}
	leaving := m.Members
	if rq.Version() < 3 {
		leaving = []protocol.LeaveGroupRequestMemberIdentity{{MemberId: m.MemberId}}
	}
	members, err := b.Groups.LeaveGroup(ctx, m.GroupId, leaving)
	resp := &protocol.LeaveGroupResponse{ErrorCode: b.code(err), Members: members}
	if rq.Version() < 3 && err == nil {
		resp.ErrorCode = members[0].ErrorCode
	}
	return resp
}
