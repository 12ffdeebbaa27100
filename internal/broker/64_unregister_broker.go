package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// UnregisterBroker (key 64) is forwarded to the controller; see controller.unregisterBroker.
func (b *Broker) unregisterBroker(ctx context.Context, rq *Request,
	m *protocol.UnregisterBrokerRequest,
) *protocol.UnregisterBrokerResponse {
	if code, text := rq.authError(toAlterCluster); code != 0 {
		return &protocol.UnregisterBrokerResponse{ErrorCode: code, ErrorMessage: text}
	}
	return b.Controller.UnregisterBroker(ctx, m)
}
