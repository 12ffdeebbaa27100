package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// InitializeShareGroupState (key 83)
//
//   - Creates or resets the state of share partitions. The group coordinator does so before it assigns them.
//   - Brokers send it over inter-node RPC. A client needs the CLUSTER_ACTION permission.
func (b *Broker) initializeShareGroupState(ctx context.Context, denied error,
	m *protocol.InitializeShareGroupStateRequest,
) *protocol.InitializeShareGroupStateResponse {
	r := shareStateRequest{group: m.GroupId}
	for _, t := range m.Topics {
		r.addTopic(t.TopicId)
		for _, p := range t.Partitions {
			r.addChange(p.Partition, share.State{StateEpoch: p.StateEpoch, StartOffset: p.StartOffset}, p.CoordinatorEpoch)
		}
	}
	resp := new(protocol.InitializeShareGroupStateResponse)
	for _, t := range r.run(ctx, denied, b.ShareCoordinator.Initialize) {
		topic := protocol.InitializeShareGroupStateResponseInitializeStateResult{TopicId: t.id}
		for _, e := range t.entries {
			code, text := protocol.CodeAndText(e.Err)
			topic.Partitions = append(topic.Partitions, protocol.InitializeShareGroupStateResponsePartitionResult{
				Partition: e.Partition, ErrorCode: code, ErrorMessage: text,
			})
		}
		resp.Results = append(resp.Results, topic)
	}
	return resp
}
