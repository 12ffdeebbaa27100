package broker

import (
	"bytes"
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// SyncGroup (key 14)
//
//   - Accepts the assignment from the generation's leader and, once it is persisted, returns each member's part.
//     Members that the leader omits get an empty assignment. A stable group responds immediately.
//   - Errors: INVALID_GROUP_ID, UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID, ILLEGAL_GENERATION,
//     INCONSISTENT_GROUP_PROTOCOL if the protocol is not the generation's, and REBALANCE_IN_PROGRESS if the next
//     rebalance has begun. If the assignment does not fit in a record, all members get UNKNOWN_SERVER_ERROR.
//
// v3 static members (KIP-345). v4 flexible. v5 protocol type and name, both mandatory (KIP-559).
func (b *Broker) syncGroup(ctx context.Context, rq *Request,
	m *protocol.SyncGroupRequest,
) *protocol.SyncGroupResponse {
	b.noteMember(rq, m.MemberId)
	if rq.Version() >= 5 && (m.ProtocolType == nil || m.ProtocolName == nil) {
		return &protocol.SyncGroupResponse{ErrorCode: int16(protocol.ErrInconsistentGroupProtocol)}
	}
	if err := rq.check(toReadGroup, m.GroupId); err != nil {
		return &protocol.SyncGroupResponse{ErrorCode: b.code(err)}
	}
	for i := range m.Assignments {
		m.Assignments[i].Assignment = bytes.Clone(m.Assignments[i].Assignment) // must outlive the request frame
	}
	resp, err := awaitRebalance(ctx, b, rq, m.GroupId, func(ctx context.Context) *protocol.SyncGroupResponse {
		return b.Groups.SyncGroup(ctx, m)
	})
	if err != nil {
		return &protocol.SyncGroupResponse{ErrorCode: b.code(err)}
	}
	return resp
}
