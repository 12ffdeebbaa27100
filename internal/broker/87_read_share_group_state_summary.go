package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// ReadShareGroupStateSummary (key 87)
//
//   - Returns the start offsets and epochs of share partitions.
//   - It changes nothing, unless the group coordinator raises the state epoch to fence an interrupted reset.
//   - Brokers send it over inter-node RPC. A client needs the CLUSTER_ACTION permission.
//
// v1 delivery complete count (KIP-1226).
func (b *Broker) readShareGroupStateSummary(ctx context.Context, denied error,
	m *protocol.ReadShareGroupStateSummaryRequest,
) *protocol.ReadShareGroupStateSummaryResponse {
	r := shareStateRequest{group: m.GroupId}
	for _, t := range m.Topics {
		r.addTopic(t.TopicId)
		for _, p := range t.Partitions {
			r.addPartition(p.Partition, share.State{LeaderEpoch: p.LeaderEpoch, StateEpoch: p.MinStateEpoch})
		}
	}
	resp := new(protocol.ReadShareGroupStateSummaryResponse)
	for _, t := range r.run(ctx, denied, b.ShareCoordinator.ReadSummary) {
		topic := protocol.ReadShareGroupStateSummaryResponseReadStateSummaryResult{TopicId: t.id}
		for _, e := range t.entries {
			code, text := protocol.CodeAndText(e.Err)
			topic.Partitions = append(topic.Partitions, protocol.ReadShareGroupStateSummaryResponsePartitionResult{
				Partition: e.Partition, ErrorCode: code, ErrorMessage: text,
				StateEpoch: e.StateEpoch, LeaderEpoch: e.LeaderEpoch, StartOffset: e.StartOffset,
				DeliveryCompleteCount: e.DeliveryCompleteCount,
			})
		}
		resp.Results = append(resp.Results, topic)
	}
	return resp
}
