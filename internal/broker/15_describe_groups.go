package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
)

// DescribeGroups (key 15)
//
//   - Returns the state, protocol and members of classic groups. Member metadata and assignments are included only
//     while the group is stable.
//   - A group that does not exist or has another type is reported as Dead. v6 also returns GROUP_ID_NOT_FOUND with a
//     message.
//
// v3 authorized operations. v4 static members (KIP-345). v5 flexible. v6 error message (KIP-1043).
func (b *Broker) describeGroups(ctx context.Context, rq *Request,
	m *protocol.DescribeGroupsRequest,
) *protocol.DescribeGroupsResponse {
	resp := &protocol.DescribeGroupsResponse{Groups: make(
		[]protocol.DescribeGroupsResponseDescribedGroup, 0, len(m.Groups))}
	limitIfRepeated(rq, m.Groups)
	for _, id := range m.Groups {
		if err := rq.check(toDescribeGroup, id); err != nil {
			resp.Groups = append(resp.Groups, protocol.DescribeGroupsResponseDescribedGroup{
				GroupId: id, ErrorCode: b.code(err), AuthorizedOperations: noOperations,
			})
			continue
		}
		d, err := b.Groups.DescribeGroup(ctx, id)
		if !rq.chargeResults(len(d.Members)) {
			return nil
		}
		if rq.Version() < 6 && b.code(err) == int16(protocol.ErrGroupIdNotFound) {
			err = nil
		}
		d.AuthorizedOperations = noOperations
		if err != nil {
			d.ErrorCode = b.code(err)
			if text, ok := protocol.TextOf(err); ok {
				d.ErrorMessage = &text
			}
		} else if m.IncludeAuthorizedOperations {
			d.AuthorizedOperations = rq.operations(groupOperations, auth.Group, id)
		}
		resp.Groups = append(resp.Groups, d)
	}
	return resp
}
