package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// ListPartitionReassignments (key 46, KIP-455) lists the reassignments in progress.
func (b *Broker) listPartitionReassignments(ctx context.Context, rq *Request,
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
	if m.RequireAllTopics { // for health checks, which Metadata would mislead by omitting topics
		for t := range rq.Image.Topics() {
			if !rq.hasPermission(toDescribeTopic, t.Name) {
				return &protocol.ListPartitionReassignmentsResponse{
					ErrorCode:    int16(protocol.ErrTopicAuthorizationFailed),
					ErrorMessage: new("This check needs DESCRIBE on every topic."),
				}
			}
		}
	}
	if len(m.Operation) > 0 {
		code, text := outdatedToolError()
		return &protocol.ListPartitionReassignmentsResponse{ErrorCode: code, ErrorMessage: text}
	}
	b.Controller.TryCatchUp(ctx) // otherwise a reassignment that another broker has just accepted would appear complete
	return controller.ListPartitionReassignments(b.image(), m)
}
