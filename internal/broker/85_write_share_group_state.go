package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// WriteShareGroupState (key 85)
//
//   - Merges a leader's changes into the state of share partitions, and responds once they are committed.
//   - Brokers send it over inter-node RPC. A client needs the CLUSTER_ACTION permission.
//
// v1 delivery complete count (KIP-1226).
func (b *Broker) writeShareGroupState(ctx context.Context, denied error,
	m *protocol.WriteShareGroupStateRequest,
) *protocol.WriteShareGroupStateResponse {
	r := shareStateRequest{group: m.GroupId}
	for _, t := range m.Topics {
		r.addTopic(t.TopicId)
		for _, p := range t.Partitions {
			r.addPartition(p.Partition, share.State{
				StateEpoch: p.StateEpoch, LeaderEpoch: p.LeaderEpoch, StartOffset: p.StartOffset,
				DeliveryCompleteCount: p.DeliveryCompleteCount, Batches: share.ConvertBatches[share.Batch](p.StateBatches),
			})
		}
	}
	resp := new(protocol.WriteShareGroupStateResponse)
	for _, t := range r.run(ctx, denied, b.ShareCoordinator.Write) {
		topic := protocol.WriteShareGroupStateResponseWriteStateResult{TopicId: t.id}
		for _, e := range t.entries {
			code, text := protocol.CodeAndText(e.Err)
			topic.Partitions = append(topic.Partitions, protocol.WriteShareGroupStateResponsePartitionResult{
				Partition: e.Partition, ErrorCode: code, ErrorMessage: text,
			})
		}
		resp.Results = append(resp.Results, topic)
	}
	return resp
}
