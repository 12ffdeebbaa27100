package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Heartbeat (key 12)
//
//   - Renews a member's session. REBALANCE_IN_PROGRESS tells the member to rejoin.
//   - Errors: INVALID_GROUP_ID, UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID, ILLEGAL_GENERATION. Heartbeats succeed while
//     the coordinator is loading.
//
// v3 static members (KIP-345). v4 flexible.
func (b *Broker) heartbeat(ctx context.Context, rq *Request,
	m *protocol.HeartbeatRequest,
) *protocol.HeartbeatResponse {
	b.noteMember(rq, m.MemberId)
	err := rq.check(toReadGroup, m.GroupId)
	if err == nil {
		err = b.Groups.Heartbeat(ctx, m)
	}
	return &protocol.HeartbeatResponse{ErrorCode: b.code(err)}
}
