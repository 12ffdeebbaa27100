package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// UpdateFeatures (key 57, KIP-584) is forwarded to the controller; see controller.updateFeatures.
func (b *Broker) updateFeatures(ctx context.Context, rq *Request,
	m *protocol.UpdateFeaturesRequest,
) *protocol.UpdateFeaturesResponse {
	if m.RetiredMirror || m.RetiredBackup {
		code, text := outdatedToolError()
		return &protocol.UpdateFeaturesResponse{ErrorCode: code, ErrorMessage: text}
	}
	if code, text := rq.authError(toAlterCluster); code != 0 {
		return &protocol.UpdateFeaturesResponse{ErrorCode: code, ErrorMessage: text}
	}
	return b.Controller.UpdateFeatures(ctx, m, rq.Version())
}
