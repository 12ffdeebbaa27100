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
	resp := new(protocol.InitializeShareGroupStateResponse)
	var entries []share.Entry
	for _, t := range m.Topics {
		if len(t.Partitions) == 0 && denied == nil {
			return resp
		}
		for _, p := range t.Partitions {
			entries = append(entries, share.Entry{
				Key: share.Key{Group: m.GroupId, TopicID: t.TopicId, Partition: p.Partition},
				State: share.State{
					StateEpoch: p.StateEpoch, StartOffset: p.StartOffset,
				},
			})
		}
	}
	if !runShareOperation(ctx, denied, entries, b.ShareCoordinator.Initialize) {
		return resp
	}
	for _, t := range m.Topics {
		topic := protocol.InitializeShareGroupStateResponseInitializeStateResult{TopicId: t.TopicId}
		for _, e := range entries[:len(t.Partitions)] {
			code, text := protocol.CodeAndText(e.Err)
			topic.Partitions = append(topic.Partitions, protocol.InitializeShareGroupStateResponsePartitionResult{
				Partition: e.Partition, ErrorCode: code, ErrorMessage: text,
			})
		}
		resp.Results, entries = append(resp.Results, topic), entries[len(t.Partitions):]
	}
	return resp
}
