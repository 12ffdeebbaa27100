package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// AlterPartitionReassignments (key 45, KIP-455) is forwarded to the controller; see
// controller.alterPartitionReassignments.
func (b *Broker) alterPartitionReassignments(ctx context.Context, rq *Request,
	m *protocol.AlterPartitionReassignmentsRequest,
) *protocol.AlterPartitionReassignmentsResponse {
	if code, text := rq.authError(toAlterCluster); code != 0 {
		return &protocol.AlterPartitionReassignmentsResponse{
			AllowReplicationFactorChange: m.AllowReplicationFactorChange, ErrorCode: code,
			ErrorMessage: text,
			Responses:    []protocol.AlterPartitionReassignmentsResponseReassignableTopicResponse{},
		}
	}
	return b.Controller.AlterPartitionReassignments(ctx, m)
}
