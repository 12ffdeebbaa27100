package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// AlterUserScramCredentials (key 51, KIP-554) is forwarded to the controller; see controller.alterCredentials.
//
//   - Every broker closes the connections that logged in with a changed or deleted credential. If that includes this
//     one, it is closed after the response.
func (b *Broker) alterUserScramCredentials(ctx context.Context, rq *Request,
	m *protocol.AlterUserScramCredentialsRequest,
) *protocol.AlterUserScramCredentialsResponse {
	if err := rq.check(toAlterCluster, ""); err != nil {
		return controller.RejectCredentialChanges(m, err)
	}
	end := rq.connection().deferRevocation()
	defer end()
	return b.Controller.AlterUserScramCredentials(ctx, m)
}
