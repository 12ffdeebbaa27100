package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// AlterClientQuotas (key 49, KIP-546) is forwarded to the controller; see controller.alterClientQuotas.
//
// v1 flexible.
func (b *Broker) alterClientQuotas(ctx context.Context, rq *Request,
	m *protocol.AlterClientQuotasRequest,
) *protocol.AlterClientQuotasResponse {
	if err := rq.check(toAlterClusterConfigs, ""); err != nil {
		return controller.RejectClientQuotas(m, err)
	}
	return b.Controller.AlterClientQuotas(ctx, m)
}
