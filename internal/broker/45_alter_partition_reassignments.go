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
		resp := &protocol.AlterPartitionReassignmentsResponse{
			AllowReplicationFactorChange: m.AllowReplicationFactorChange, ErrorCode: code, ErrorMessage: text,
		}
		for _, t := range m.Topics {
			out := protocol.AlterPartitionReassignmentsResponseReassignableTopicResponse{Name: t.Name}
			for _, p := range t.Partitions {
				out.Partitions = append(out.Partitions, protocol.AlterPartitionReassignmentsResponseReassignablePartitionResponse{
					PartitionIndex: p.PartitionIndex, ErrorCode: code, ErrorMessage: text,
				})
			}
			resp.Responses = append(resp.Responses, out)
		}
		return resp
	}
	if len(m.Operation) > 0 {
		code, text := outdatedToolError()
		return &protocol.AlterPartitionReassignmentsResponse{ErrorCode: code, ErrorMessage: text}
	}
	return b.Controller.AlterPartitionReassignments(ctx, m)
}
