package broker

import (
	"bytes"
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// produceFromBroker serves the inter-node Produce requests that write to dead-letter queues. They identify topics by
// ID, are not transactional, and are acknowledged as with acks=all.
func (b *Broker) produceFromBroker(ctx context.Context, m *protocol.ProduceRequest) *protocol.ProduceResponse {
	deadline := time.Now().Add(time.Duration(m.TimeoutMs) * time.Millisecond)
	resp := new(protocol.ProduceResponse)
	for _, t := range m.TopicData {
		topic := protocol.ProduceResponseTopicProduceResponse{TopicId: t.TopicId}
		for _, p := range t.PartitionData {
			var appended replica.Appended
			part, err := b.Replicas.VisibleByID(t.TopicId, p.Index)
			if err == nil { // the append modifies and retains the records, which the sender may retry
				appended, err = part.Append(bytes.Clone(p.Records), nil,
					replica.AppendOptions{Version: protocol.Produce.MaxVersion(), AllISR: true, Now: b.Now()})
			}
			if err == nil {
				err = part.AwaitCommitted(ctx, appended, deadline)
			}
			topic.PartitionResponses = append(topic.PartitionResponses, protocol.ProduceResponsePartitionProduceResponse{
				Index: p.Index, ErrorCode: b.code(err), BaseOffset: int64(appended.First),
			})
		}
		resp.Responses = append(resp.Responses, topic)
	}
	return resp
}
