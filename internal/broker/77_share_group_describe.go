package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
)

// ShareGroupDescribe (key 77, KIP-932)
//
//   - Returns the state, epochs and members of share groups, with their assignments. A group that does not exist or
//     has another type returns GROUP_ID_NOT_FOUND, and an empty ID INVALID_GROUP_ID.
//   - Returns UNSUPPORTED_VERSION if share.version is 0.
func (b *Broker) shareGroupDescribe(ctx context.Context, rq *Request,
	m *protocol.ShareGroupDescribeRequest,
) *protocol.ShareGroupDescribeResponse {
	resp := &protocol.ShareGroupDescribeResponse{}
	limitIfRepeated(rq, m.GroupIds)
	for _, id := range m.GroupIds {
		d, err := b.describeShareGroup(ctx, rq, id)
		if !rq.chargeResults(len(d.Members)) {
			return nil
		}
		if err != nil {
			d = protocol.ShareGroupDescribeResponseDescribedGroup{}
			d.ErrorCode, d.ErrorMessage = b.codeAndDetail(err)
		}
		d.GroupId = id
		d.AuthorizedOperations = noOperations
		if m.IncludeAuthorizedOperations && err == nil {
			d.AuthorizedOperations = rq.operations(groupOperations, auth.Group, id)
		}
		resp.Groups = append(resp.Groups, d)
	}
	return resp
}

// describeShareGroup describes one group. If the client may not describe an assigned topic, the whole group fails, as
// for a consumer group: an assignment with topics left out would look like a real one.
func (b *Broker) describeShareGroup(ctx context.Context, rq *Request,
	id string,
) (d protocol.ShareGroupDescribeResponseDescribedGroup, err error) {
	if err := checkShareGroup(rq, toDescribeGroup, id); err != nil {
		return d, err
	}
	if id == "" {
		return d, protocol.ErrInvalidGroupId
	}
	d, err = b.Groups.ShareGroupDescribe(ctx, id)
	for _, member := range d.Members {
		for _, t := range member.Assignment.TopicPartitions {
			if !rq.authorized(toDescribeTopic, t.TopicName) {
				return d, errHiddenTopics
			}
		}
	}
	return d, err
}
