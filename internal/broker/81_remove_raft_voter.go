package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// RemoveRaftVoter (key 81, KIP-853) is forwarded to the leader of the metadata quorum; see membership.removeVoter.
func removeRaftVoter(b *Broker, ctx context.Context, rq *Request,
	m *protocol.RemoveRaftVoterRequest,
) *protocol.RemoveRaftVoterResponse {
	if code, text := rq.authError(toAlterCluster); code != 0 {
		return &protocol.RemoveRaftVoterResponse{ErrorCode: code, ErrorMessage: text}
	}
	return b.Controller.RemoveRaftVoter(ctx, m)
}
