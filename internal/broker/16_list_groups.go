package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// ListGroups (key 16)
//
//   - Lists the groups of all types that this broker coordinates. The state and type filters are case-insensitive.
//   - Returns COORDINATOR_LOAD_IN_PROGRESS while any partition is loading.
//
// v3 flexible. v4 states (KIP-518). v5 types (KIP-848).
func (b *Broker) listGroups(ctx context.Context, rq *Request,
	m *protocol.ListGroupsRequest,
) *protocol.ListGroupsResponse {
	all := rq.hasPermission(toDescribeCluster, "")
	groups, err := b.Groups.List(ctx, m.StatesFilter, m.TypesFilter, func(id string) bool {
		return all || rq.hasPermission(toDescribeGroup, id)
	})
	if !rq.chargeResults(len(groups)) {
		return nil
	}
	resp := &protocol.ListGroupsResponse{
		ErrorCode: b.code(err),
		Groups:    make([]protocol.ListGroupsResponseListedGroup, 0, len(groups)),
	}
	for _, g := range groups {
		resp.Groups = append(resp.Groups, protocol.ListGroupsResponseListedGroup{
			GroupId: g.ID, ProtocolType: g.ProtocolType, GroupState: g.State, GroupType: g.Kind,
		})
	}
	return resp
}
