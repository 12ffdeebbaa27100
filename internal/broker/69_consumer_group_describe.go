package broker

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
)

// ConsumerGroupDescribe (key 69, KIP-848)
//
//   - Returns the state, epochs, assignor and members of consumer groups, with current and target assignments. A
//     group that does not exist or has another type returns GROUP_ID_NOT_FOUND, and an empty ID INVALID_GROUP_ID.
//   - Returns UNSUPPORTED_VERSION if the protocol is disabled.
//
// v1 member types (KIP-1099).
func (b *Broker) consumerGroupDescribe(ctx context.Context, rq *Request,
	m *protocol.ConsumerGroupDescribeRequest,
) *protocol.ConsumerGroupDescribeResponse {
	resp := &protocol.ConsumerGroupDescribeResponse{}
	enabled := b.consumerProtocolEnabled(rq)
	limitIfRepeated(rq, m.GroupIds)
	for _, id := range m.GroupIds {
		code := protocol.Error(0)
		switch {
		case !rq.authorized(toDescribeGroup, id):
			code = protocol.ErrGroupAuthorizationFailed
		case !enabled:
			code = protocol.ErrUnsupportedVersion
		case id == "":
			code = protocol.ErrInvalidGroupId
		}
		if code != 0 {
			resp.Groups = append(resp.Groups, protocol.ConsumerGroupDescribeResponseDescribedGroup{
				GroupId: id, ErrorCode: int16(code), AuthorizedOperations: noOperations,
			})
			continue
		}
		d := b.Groups.ConsumerGroupDescribe(ctx, id)
		results := len(d.Members)
		for i := range d.Members {
			results += len(d.Members[i].Assignment.TopicPartitions) + len(d.Members[i].TargetAssignment.TopicPartitions)
		}
		if !rq.chargeResults(results) {
			return nil
		}
		hideMembers(rq, &d)
		d.AuthorizedOperations = noOperations
		if m.IncludeAuthorizedOperations && d.ErrorCode == 0 {
			d.AuthorizedOperations = rq.operations(groupOperations, auth.Group, id)
		}
		resp.Groups = append(resp.Groups, d)
	}
	return resp
}

var errHiddenTopics = protocol.Reject(protocol.ErrTopicAuthorizationFailed,
	"The group has described topic(s) that the client is not authorized to describe.")

// hideMembers replaces the description with an error unless the client may describe all assigned topics.
func hideMembers(rq *Request, d *protocol.ConsumerGroupDescribeResponseDescribedGroup) {
	for i := range d.Members {
		m := &d.Members[i]
		if !canDescribeAssignment(rq, &m.Assignment) || !canDescribeAssignment(rq, &m.TargetAssignment) {
			code, text := protocol.CodeAndText(errHiddenTopics)
			*d = protocol.ConsumerGroupDescribeResponseDescribedGroup{
				GroupId: d.GroupId, ErrorCode: code, ErrorMessage: text,
			}
			return
		}
	}
}

func canDescribeAssignment(rq *Request, a *protocol.ConsumerGroupDescribeResponseAssignment) bool {
	return !slices.ContainsFunc(a.TopicPartitions,
		func(t protocol.ConsumerGroupDescribeResponseTopicPartitions) bool {
			return !rq.authorized(toDescribeTopic, t.TopicName)
		})
}
