package broker

import (
	"context"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// CreatePartitions (key 37) is forwarded to the controller; see controller.createPartitions. Like CreateTopics, it
// responds when the new local partitions are open.
//
// Insufficient disk space is handled as in CreateTopics. With ValidateOnly, a message with error code 0 also names
// the broker that will retain less of a topic that has retention.topic.bytes.
func (b *Broker) createPartitions(ctx context.Context, rq *Request,
	m *protocol.CreatePartitionsRequest,
) *protocol.CreatePartitionsResponse {
	var denied []protocol.CreatePartitionsResponseCreatePartitionsTopicResult
	for _, name := range removeDuplicateTopics(&m.Topics,
		func(t protocol.CreatePartitionsRequestCreatePartitionsTopic) string { return t.Name }) {
		code, text := protocol.CodeAndText(errDuplicateTopic)
		denied = append(denied, protocol.CreatePartitionsResponseCreatePartitionsTopicResult{
			Name: name, ErrorCode: code, ErrorMessage: text,
		})
	}
	m.Topics = slices.DeleteFunc(m.Topics,
		func(t protocol.CreatePartitionsRequestCreatePartitionsTopic) bool {
			if rq.authorized(toAlterTopic, t.Name) {
				return false
			}
			denied = append(denied, protocol.CreatePartitionsResponseCreatePartitionsTopicResult{
				Name: t.Name, ErrorCode: int16(protocol.ErrTopicAuthorizationFailed),
			})
			return true
		})
	budget := rq.requestedMutations(rq.Version() >= 3)
	m.Topics = slices.DeleteFunc(m.Topics, func(t protocol.CreatePartitionsRequestCreatePartitionsTopic) bool {
		topic := rq.Image.Topic(t.Name)
		if m.ValidateOnly || topic == nil {
			return false
		}
		added := int(t.Count) - len(topic.Partitions)
		if budget.admit(t.Name, added) {
			return false
		}
		code, text := protocol.CodeAndText(protocol.ErrThrottlingQuotaExceeded)
		denied = append(denied, protocol.CreatePartitionsResponseCreatePartitionsTopicResult{
			Name: t.Name, ErrorCode: code, ErrorMessage: text,
		})
		return true
	})
	if len(denied) > 0 && len(m.Topics) == 0 {
		return &protocol.CreatePartitionsResponse{Results: denied}
	}
	resp := b.Controller.CreatePartitions(ctx, m)
	for i := range resp.Results {
		budget.refundRejected(resp.Results[i].Name, resp.Results[i].ErrorCode)
		if t := b.Store.Image().Topic(resp.Results[i].Name); t != nil {
			b.Replicas.Wait(ctx, t.ID, time.Duration(m.TimeoutMs)*time.Millisecond)
		}
	}
	if !rq.hasPermission(toDescribeCluster, "") {
		for i, t := range resp.Results {
			resp.Results[i].ErrorMessage = controller.HideCapacity(t.Name, t.ErrorMessage)
		}
	}
	resp.Results = append(resp.Results, denied...)
	return resp
}
