package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// ShareGroupHeartbeat (key 76, KIP-932)
//
//   - A member joins with epoch 0 and its subscription, and receives its epoch and assignment. It leaves with epoch -1.
//   - A partition is assigned once the share coordinator has initialized its state, which the heartbeat starts.
//   - On FENCED_MEMBER_EPOCH or UNKNOWN_MEMBER_ID, the member rejoins. Other errors: GROUP_MAX_SIZE_REACHED, and
//     GROUP_ID_NOT_FOUND if the ID belongs to a group of another type.
//   - Returns UNSUPPORTED_VERSION if share.version is 0.
func (b *Broker) shareGroupHeartbeat(ctx context.Context, rq *Request,
	m *protocol.ShareGroupHeartbeatRequest,
) (resp *protocol.ShareGroupHeartbeatResponse) {
	b.noteMember(rq, m.MemberId)
	err := checkShareGroup(rq, toReadGroup, m.GroupId)
	if err == nil && (m.MemberId == "" || len(m.MemberId) > maxShareMemberID) {
		err = protocol.ErrInvalidRequest
	}
	if err == nil {
		// The assignment would reveal the topics' IDs and partition counts. READ is checked later, by each fetch.
		err = rq.checkAll(toDescribeTopic, m.SubscribedTopicNames)
	}
	if err == nil {
		resp, err = b.Groups.ShareGroupHeartbeat(ctx, rq.client(), m)
	}
	if err != nil {
		resp = &protocol.ShareGroupHeartbeatResponse{}
		resp.ErrorCode, resp.ErrorMessage = b.codeAndDetail(err)
	}
	return resp
}

// maxShareMemberID is the length of a UUID in text form. Members generate their own IDs (KIP-932), which brokers store,
// so the length must be bounded.
const maxShareMemberID = 36

// checkShareGroup returns an error unless share groups are enabled and the client has a permission on the group.
func checkShareGroup(rq *Request, a permission, group string) error {
	if rq.Image.Feature(share.Feature) < 1 {
		return protocol.ErrUnsupportedVersion
	}
	return rq.check(a, group)
}
