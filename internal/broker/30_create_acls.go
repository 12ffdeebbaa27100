package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// CreateAcls (key 30) is forwarded to the controller; see controller.decideCreateACLs.
//
//   - The ACLs are in force on this broker when it responds, and on the others shortly afterwards.
//   - Returns SECURITY_DISABLED without an authorizer.
//
// v1 pattern types (KIP-290). v2 flexible. v3 the USER resource type (KIP-373).
func (b *Broker) createACLs(ctx context.Context, rq *Request,
	m *protocol.CreateAclsRequest,
) *protocol.CreateAclsResponse {
	if err := checkACLRequest(rq, toAlterCluster); err != nil {
		return controller.RejectACLCreations(m, err)
	}
	return b.Controller.CreateACLs(ctx, m)
}
