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
	resp := new(protocol.ReadShareGroupStateResponse)
	var entries []share.Entry
	for _, t := range m.Topics {
		if len(t.Partitions) == 0 && denied == nil {
			return resp
		}
		for _, p := range t.Partitions {
			entries = append(entries, share.Entry{
				Key: share.Key{Group: m.GroupId, TopicID: t.TopicId, Partition: p.Partition},
				State: share.State{
					LeaderEpoch: p.LeaderEpoch,
				},
			})
		}
	}
	if !runShareOperation(ctx, denied, entries, b.ShareCoordinator.Read) {
		return resp
	}
	for _, t := range m.Topics {
		topic := protocol.ReadShareGroupStateResponseReadStateResult{TopicId: t.TopicId}
		for _, e := range entries[:len(t.Partitions)] {
			code, text := protocol.CodeAndText(e.Err)
			topic.Partitions = append(topic.Partitions, protocol.ReadShareGroupStateResponsePartitionResult{
				Partition: e.Partition, ErrorCode: code, ErrorMessage: text,
				StateEpoch: e.StateEpoch, StartOffset: e.StartOffset,
				StateBatches: share.ConvertBatches[protocol.ReadShareGroupStateResponseStateBatch](e.Batches),
			})
		}
		resp.Results, entries = append(resp.Results, topic), entries[len(t.Partitions):]
	}
	return resp
}
