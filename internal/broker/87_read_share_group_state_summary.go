package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// ReadShareGroupStateSummary (key 87)
//
//   - Returns the start offsets and epochs of share partitions. It changes nothing.
//   - Brokers send it over inter-node RPC. A client needs the CLUSTER_ACTION permission.
//
// v1 delivery complete count (KIP-1226).
func (b *Broker) readShareGroupStateSummary(ctx context.Context, denied error,
	m *protocol.ReadShareGroupStateSummaryRequest,
) *protocol.ReadShareGroupStateSummaryResponse {
	resp := new(protocol.ReadShareGroupStateSummaryResponse)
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
	if !runShareOperation(ctx, denied, entries, b.ShareCoordinator.ReadSummary) {
		return resp
	}
	for _, t := range m.Topics {
		topic := protocol.ReadShareGroupStateSummaryResponseReadStateSummaryResult{TopicId: t.TopicId}
		for _, e := range entries[:len(t.Partitions)] {
			code, text := protocol.CodeAndText(e.Err)
			topic.Partitions = append(topic.Partitions, protocol.ReadShareGroupStateSummaryResponsePartitionResult{
				Partition: e.Partition, ErrorCode: code, ErrorMessage: text,
				StateEpoch: e.StateEpoch, LeaderEpoch: e.LeaderEpoch, StartOffset: e.StartOffset, DeliveryCompleteCount: e.DeliveryCompleteCount,
			})
		}
		resp.Results, entries = append(resp.Results, topic), entries[len(t.Partitions):]
	}
	return resp
}
