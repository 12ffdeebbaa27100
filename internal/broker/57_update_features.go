package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// UpdateFeatures (key 57, KIP-584) is forwarded to the controller; see controller.updateFeatures. Jocko-specific tagged
// fields carry a change to a mirror or to the backup instead, which needs the same permission; see also changeBackup.
func (b *Broker) updateFeatures(ctx context.Context, rq *Request,
	m *protocol.UpdateFeaturesRequest,
) *protocol.UpdateFeaturesResponse {
	if len(m.Backup) > 0 && len(m.Mirror) == 0 {
		return b.changeBackup(ctx, rq, m)
	}
	if code, text := rq.authError(toAlterCluster); code != 0 {
		return &protocol.UpdateFeaturesResponse{ErrorCode: code, ErrorMessage: text}
	}
	if len(m.Mirror) > 0 {
		return b.manageMirror(ctx, m)
	}
	return b.Controller.UpdateFeatures(ctx, m, rq.Version())
}
