package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// DeleteAcls (key 31): SECURITY_DISABLED for each filter without an authorizer.
func (b *Broker) deleteACLs(_ context.Context, rq *Request,
	m *protocol.DeleteAclsRequest,
) *protocol.DeleteAclsResponse {
	resp := &protocol.DeleteAclsResponse{FilterResults: []protocol.DeleteAclsResponseDeleteAclsFilterResult{}}
	code, text := aclError(rq, toAlterCluster)
	for range m.Filters {
		resp.FilterResults = append(resp.FilterResults,
			protocol.DeleteAclsResponseDeleteAclsFilterResult{
				ErrorCode: code, ErrorMessage: text,
				MatchingAcls: []protocol.DeleteAclsResponseDeleteAclsMatchingAcl{},
			})
	}
	return resp
}
