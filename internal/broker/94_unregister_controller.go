package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// UnregisterController (key 94) is forwarded to the controller; see controller.unregisterController.
func unregisterController(b *Broker, ctx context.Context, rq *Request,
	m *protocol.UnregisterControllerRequest,
) *protocol.UnregisterControllerResponse {
	if code, text := rq.authError(toAlterCluster); code != 0 {
		return &protocol.UnregisterControllerResponse{ErrorCode: code, ErrorMessage: text}
	}
	return b.Controller.UnregisterController(ctx, m)
}
