package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// DeleteAcls (key 31) is forwarded to the controller; see controller.decideDeleteACLs.
//
//   - The deletion is in force on this broker when it responds, and on the others shortly afterwards.
//   - Returns SECURITY_DISABLED without an authorizer.
//
// v1 pattern types (KIP-290). v2 flexible. v3 the USER resource type (KIP-373).
func (b *Broker) deleteACLs(ctx context.Context, rq *Request,
	m *protocol.DeleteAclsRequest,
) *protocol.DeleteAclsResponse {
	if err := checkACLRequest(rq, toAlterCluster); err != nil {
		return controller.RejectACLDeletions(m, err)
	}
	return b.Controller.DeleteACLs(ctx, m)
}
