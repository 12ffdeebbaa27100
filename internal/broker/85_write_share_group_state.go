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
	resp := new(protocol.WriteShareGroupStateResponse)
	var entries []share.Entry
	for _, t := range m.Topics {
		if len(t.Partitions) == 0 && denied == nil {
			return resp
		}
		for _, p := range t.Partitions {
			entries = append(entries, share.Entry{
				Key: share.Key{Group: m.GroupId, TopicID: t.TopicId, Partition: p.Partition},
				State: share.State{
					StateEpoch: p.StateEpoch, LeaderEpoch: p.LeaderEpoch, StartOffset: p.StartOffset, DeliveryCompleteCount: p.DeliveryCompleteCount,
					Batches: share.ConvertBatches[share.Batch](p.StateBatches),
				},
			})
		}
	}
	if !runShareOperation(ctx, denied, entries, b.ShareCoordinator.Write) {
		return resp
	}
	for _, t := range m.Topics {
		topic := protocol.WriteShareGroupStateResponseWriteStateResult{TopicId: t.TopicId}
		for _, e := range entries[:len(t.Partitions)] {
			code, text := protocol.CodeAndText(e.Err)
			topic.Partitions = append(topic.Partitions, protocol.WriteShareGroupStateResponsePartitionResult{
				Partition: e.Partition, ErrorCode: code, ErrorMessage: text,
			})
		}
		resp.Results, entries = append(resp.Results, topic), entries[len(t.Partitions):]
	}
	return resp
}
