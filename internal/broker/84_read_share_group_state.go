package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// ReadShareGroupState (key 84)
//
//   - Returns the state of share partitions to their leader, and fences the earlier leaders.
//   - Brokers send it over inter-node RPC. A client needs the CLUSTER_ACTION permission.
func (b *Broker) readShareGroupState(ctx context.Context, denied error,
	m *protocol.ReadShareGroupStateRequest,
) *protocol.ReadShareGroupStateResponse {
	r := shareStateRequest{group: m.GroupId}
	for _, t := range m.Topics {
		r.addTopic(t.TopicId)
		for _, p := range t.Partitions {
			r.addPartition(p.Partition, share.State{LeaderEpoch: p.LeaderEpoch})
		}
	}
	resp := new(protocol.ReadShareGroupStateResponse)
	for _, t := range r.run(ctx, denied, b.ShareCoordinator.Read) {
		topic := protocol.ReadShareGroupStateResponseReadStateResult{TopicId: t.id}
		for _, e := range t.entries {
			code, text := protocol.CodeAndText(e.Err)
			topic.Partitions = append(topic.Partitions, protocol.ReadShareGroupStateResponsePartitionResult{
				Partition: e.Partition, ErrorCode: code, ErrorMessage: text,
				StateEpoch: e.StateEpoch, StartOffset: e.StartOffset,
				StateBatches: share.ConvertBatches[protocol.ReadShareGroupStateResponseStateBatch](e.Batches),
			})
		}
		resp.Results = append(resp.Results, topic)
	}
	return resp
}
