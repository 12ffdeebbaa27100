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
	resp := new(protocol.DeleteShareGroupStateResponse)
	var entries []share.Entry
	for _, t := range m.Topics {
		if len(t.Partitions) == 0 && denied == nil {
			return resp
		}
		for _, p := range t.Partitions {
			entries = append(entries, share.Entry{
				Key: share.Key{Group: m.GroupId, TopicID: t.TopicId, Partition: p.Partition},
			})
		}
	}
	if !runShareOperation(ctx, denied, entries, b.ShareCoordinator.Delete) {
		return resp
	}
	for _, t := range m.Topics {
		topic := protocol.DeleteShareGroupStateResponseDeleteStateResult{TopicId: t.TopicId}
		for _, e := range entries[:len(t.Partitions)] {
			code, text := protocol.CodeAndText(e.Err)
			topic.Partitions = append(topic.Partitions, protocol.DeleteShareGroupStateResponsePartitionResult{
				Partition: e.Partition, ErrorCode: code, ErrorMessage: text,
			})
		}
		resp.Results, entries = append(resp.Results, topic), entries[len(t.Partitions):]
	}
	return resp
}
