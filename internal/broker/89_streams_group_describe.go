package broker

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
)

// StreamsGroupDescribe (key 89, KIP-1071)
//
//   - Returns the state, epochs, topology and members of streams groups, with current and target tasks. A group that
//     does not exist or has another type returns GROUP_ID_NOT_FOUND, and an empty ID INVALID_GROUP_ID.
//   - Returns UNSUPPORTED_VERSION if the protocol is disabled.
//
// v1 assignor name, topology description (KIP-1331), whose status is always NOT_STORED.
func (b *Broker) streamsGroupDescribe(ctx context.Context, rq *Request,
	m *protocol.StreamsGroupDescribeRequest,
) *protocol.StreamsGroupDescribeResponse {
	resp := &protocol.StreamsGroupDescribeResponse{}
	limitIfRepeated(rq, m.GroupIds)
	for _, id := range m.GroupIds {
		d, err := b.describeStreamsGroup(ctx, rq, id)
		if !rq.chargeResults(len(d.Members)) {
			return nil
		}
		if err != nil {
			d = protocol.StreamsGroupDescribeResponseDescribedGroup{}
			d.ErrorCode, d.ErrorMessage = b.codeAndDetail(err)
		}
		d.GroupId = id
		d.AuthorizedOperations = noOperations
		if m.IncludeAuthorizedOperations && err == nil {
			d.AuthorizedOperations = rq.operations(groupOperations, auth.Group, id)
		}
		if m.IncludeTopologyDescription && err == nil {
			d.TopologyDescriptionStatus = topologyDescriptionNotStored
		}
		resp.Groups = append(resp.Groups, d)
	}
	return resp
}

// topologyDescriptionNotStored is the status NOT_STORED (KIP-1331). Jocko has no plugin to store descriptions; see
// streamsGroupTopologyDescriptionUpdate.
const topologyDescriptionNotStored = 1

// describeStreamsGroup describes one group. The topology names its topics, so the whole group fails unless the client
// may describe all of them.
func (b *Broker) describeStreamsGroup(ctx context.Context, rq *Request,
	id string,
) (d protocol.StreamsGroupDescribeResponseDescribedGroup, err error) {
	if err := b.checkStreamsGroup(rq, toDescribeGroup, id); err != nil {
		return d, err
	}
	if id == "" {
		return d, protocol.ErrInvalidGroupId
	}
	if d, err = b.Groups.StreamsGroupDescribe(ctx, id); err != nil || d.Topology == nil {
		return d, err
	}
	for _, s := range d.Topology.Subtopologies {
		names := slices.Concat(s.SourceTopics, s.RepartitionSinkTopics)
		for _, t := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
			names = append(names, t.Name)
		}
		if rq.checkAll(toDescribeTopic, names) != nil {
			return d, protocol.Reject(protocol.ErrTopicAuthorizationFailed,
				"The described group uses topics that the client is not authorized to describe.")
		}
	}
	return d, nil
}
