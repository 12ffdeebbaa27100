package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/controller"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// AlterUserScramCredentials (key 51, KIP-554) is forwarded to the controller; see controller.alterCredentials.
func (b *Broker) alterUserScramCredentials(ctx context.Context, rq *Request,
	m *protocol.AlterUserScramCredentialsRequest,
) *protocol.AlterUserScramCredentialsResponse {
	if err := rq.check(toAlterCluster, ""); err != nil {
		return controller.RejectCredentialChanges(m, err)
	}
	return b.Controller.AlterUserScramCredentials(ctx, m)
}
