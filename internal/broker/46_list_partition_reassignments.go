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
		resp := &protocol.ListPartitionReassignmentsResponse{ErrorCode: code, ErrorMessage: text}
		for _, t := range m.Topics {
			out := protocol.ListPartitionReassignmentsResponseOngoingTopicReassignment{Name: t.Name}
			for _, index := range t.PartitionIndexes {
				out.Partitions = append(out.Partitions,
					protocol.ListPartitionReassignmentsResponseOngoingPartitionReassignment{PartitionIndex: index})
			}
			resp.Topics = append(resp.Topics, out)
		}
		return resp
	}
	return controller.ListPartitionReassignments(rq.Image, m)
}
