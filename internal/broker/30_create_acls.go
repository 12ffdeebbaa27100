package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// CreateAcls (key 30): SECURITY_DISABLED for each without an authorizer.
func (b *Broker) createACLs(_ context.Context, rq *Request,
	m *protocol.CreateAclsRequest,
) *protocol.CreateAclsResponse {
	resp := &protocol.CreateAclsResponse{Results: []protocol.CreateAclsResponseAclCreationResult{}}
	code, text := aclError(rq, toAlterCluster)
	for range m.Creations {
		resp.Results = append(resp.Results, protocol.CreateAclsResponseAclCreationResult{
			ErrorCode: code, ErrorMessage: text,
		})
	}
	return resp
}
