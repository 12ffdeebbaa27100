package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// DeleteShareGroupState (key 86)
//
//   - Deletes the state of share partitions.
//   - Brokers send it over inter-node RPC. A client needs the CLUSTER_ACTION permission.
func (b *Broker) deleteShareGroupState(ctx context.Context, denied error,
	m *protocol.DeleteShareGroupStateRequest,
) *protocol.DeleteShareGroupStateResponse {
	r := shareStateRequest{group: m.GroupId}
	for _, t := range m.Topics {
		r.addTopic(t.TopicId)
		for _, p := range t.Partitions {
			r.addChange(p.Partition, share.State{StateEpoch: p.StateEpoch}, p.CoordinatorEpoch)
		}
	}
	resp := new(protocol.DeleteShareGroupStateResponse)
	for _, t := range r.run(ctx, denied, b.ShareCoordinator.Delete) {
		topic := protocol.DeleteShareGroupStateResponseDeleteStateResult{TopicId: t.id}
		for _, e := range t.entries {
			code, text := protocol.CodeAndText(e.Err)
			topic.Partitions = append(topic.Partitions, protocol.DeleteShareGroupStateResponsePartitionResult{
				Partition: e.Partition, ErrorCode: code, ErrorMessage: text,
			})
		}
		resp.Results = append(resp.Results, topic)
	}
	return resp
}
