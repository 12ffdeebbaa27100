package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// AddRaftVoter (key 80, KIP-853) is forwarded to the leader of the metadata quorum; see membership.addVoter.
func addRaftVoter(b *Broker, ctx context.Context, rq *Request,
	m *protocol.AddRaftVoterRequest,
) *protocol.AddRaftVoterResponse {
	if code, text := rq.authError(toAlterCluster); code != 0 {
		return &protocol.AddRaftVoterResponse{ErrorCode: code, ErrorMessage: text}
	}
	return b.Controller.AddRaftVoter(ctx, m)
}
