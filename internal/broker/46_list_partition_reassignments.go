package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/controller"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// ListPartitionReassignments (key 46, KIP-455) lists the reassignments in progress.
func (b *Broker) listPartitionReassignments(_ context.Context, rq *Request,
	m *protocol.ListPartitionReassignmentsRequest,
) *protocol.ListPartitionReassignmentsResponse {
	if code, text := rq.authError(toDescribeCluster); code != 0 {
		return &protocol.ListPartitionReassignmentsResponse{ErrorCode: code, ErrorMessage: text}
	}
	return controller.ListPartitionReassignments(rq.Image, m)
}
