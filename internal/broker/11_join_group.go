package broker

import (
	"bytes"
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// JoinGroup (key 11)
//
//   - Adds a member to the next generation of a classic group, and responds when all members have joined or the
//     rebalance timeout expires. The leader, which computes the assignment, receives the members and their metadata;
//     the others receive only the generation.
//   - The first member without an ID creates the group. The first generation waits for more members
//     (group.initial.rebalance.delay.ms).
//   - Errors: INVALID_GROUP_ID, INVALID_SESSION_TIMEOUT (group.min.session.timeout.ms and
//     group.max.session.timeout.ms), INCONSISTENT_GROUP_PROTOCOL if the members share no protocol,
//     GROUP_MAX_SIZE_REACHED (group.max.size), UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID if another member has taken
//     over the instance ID, and UNKNOWN_SERVER_ERROR if the data does not fit in a record.
//   - A wait that reaches maxWait or the end of the SASL session fails with COORDINATOR_NOT_AVAILABLE.
//   - A static member that rejoins without an ID replaces its old entry. In a stable group this causes no rebalance.
//
// v0 the rebalance timeout is the session timeout. v1 rebalance timeout (KIP-62). v4 MEMBER_ID_REQUIRED: a new
// member first gets an ID and then joins with it (KIP-394). v5 static members (KIP-345). v6 flexible. v7 protocol
// type, nullable protocol name. v8 reason (KIP-800). v9 a returning leader skips the assignment (KIP-814).
func (b *Broker) joinGroup(ctx context.Context, rq *Request,
	m *protocol.JoinGroupRequest,
) *protocol.JoinGroupResponse {
	b.noteMember(rq, m.MemberId)
	if err := rq.check(toReadGroup, m.GroupId); err != nil {
		return joinGroupError(rq, b.code(err))
	}
	if rq.Version() < 1 {
		m.RebalanceTimeoutMs = m.SessionTimeoutMs
	}
	for i := range m.Protocols {
		m.Protocols[i].Metadata = bytes.Clone(m.Protocols[i].Metadata) // must outlive the request frame
	}
	resp, err := awaitRebalance(ctx, b, rq, m.GroupId, func(ctx context.Context) *protocol.JoinGroupResponse {
		return b.Groups.JoinGroup(ctx, rq.client(), m)
	})
	if err != nil {
		return joinGroupError(rq, b.code(err))
	}
	if rq.Version() < 7 && resp.ProtocolName == nil {
		resp.ProtocolName = new(string)
	}
	if rq.Version() >= 7 && resp.ProtocolName != nil && *resp.ProtocolName == "" {
		resp.ProtocolName = nil
	}
	return resp
}

// joinGroupError returns a JoinGroup response that carries only an error.
func joinGroupError(rq *Request, code int16) *protocol.JoinGroupResponse {
	resp := protocol.NewJoinGroupResponse()
	resp.ErrorCode, resp.GenerationId = code, -1
	if rq.Version() < 7 {
		resp.ProtocolName = new(string)
	}
	return resp
}
