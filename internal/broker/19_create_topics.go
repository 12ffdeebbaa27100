package broker

import (
	"context"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/controller"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// CreateTopics (key 19) is forwarded to the controller; see controller.createTopics.
//
//   - Responds when the topics are in the metadata and their local partitions are open, so a client can produce
//     immediately. A slow disk delays the response by at most timeout.ms; the topic is created regardless.
//   - Depending on disk.budget.check, a topic that needs more space than a broker has left is either created with a
//     message and error code 0, which clients ignore, or rejected with POLICY_VIOLATION. The message gives
//     sizes only to a client that may describe the cluster.
//
// v2 to v7. v5 returns the effective configs (KIP-525), v7 topic IDs.
func (b *Broker) createTopics(ctx context.Context, rq *Request,
	m *protocol.CreateTopicsRequest,
) *protocol.CreateTopicsResponse {
	resp := b.createPermittedTopics(ctx, rq, m, rq.Version() >= 6)
	hideConfigs(rq, resp)
	if rq.Version() < 5 {
		for i := range resp.Topics {
			resp.Topics[i].Configs = nil
		}
	}
	return resp
}

// createPermittedTopics creates the topics that the client's permissions and mutation quota allow. If strictQuota is
// set, topics beyond the quota are rejected instead of only throttling the client.
func (b *Broker) createPermittedTopics(ctx context.Context, rq *Request, m *protocol.CreateTopicsRequest,
	strictQuota bool,
) *protocol.CreateTopicsResponse {
	denied := filterUnauthorizedCreates(rq, m)
	budget := mutations{bucket: rq.quotas.usage, strict: strictQuota}
	denied = append(denied, b.filterThrottledCreates(rq, m, &budget)...)
	resp := &protocol.CreateTopicsResponse{}
	if len(m.Topics) > 0 || len(denied) == 0 {
		resp = b.Controller.CreateTopics(ctx, m)
	}
	for i := range resp.Topics {
		budget.refundRejected(resp.Topics[i].Name, resp.Topics[i].ErrorCode)
		b.Replicas.Wait(ctx, resp.Topics[i].TopicId, time.Duration(m.TimeoutMs)*time.Millisecond)
	}
	resp.Topics = append(resp.Topics, denied...)
	if !rq.hasPermission(toDescribeCluster, "") {
		for i, t := range resp.Topics {
			resp.Topics[i].ErrorMessage = controller.HideCapacity(t.Name, t.ErrorMessage)
		}
	}
	return resp
}

// filterUnauthorizedCreates removes the topics that the client may not create from the request and returns their
// results. Duplicates stay, to be rejected as such.
func filterUnauthorizedCreates(rq *Request, m *protocol.CreateTopicsRequest,
) (denied []protocol.CreateTopicsResponseCreatableTopicResult) {
	if rq.hasPermission(toCreateInCluster, "") {
		return nil
	}
	counts := make(map[string]int)
	for i := range m.Topics {
		counts[m.Topics[i].Name]++
	}
	m.Topics = slices.DeleteFunc(m.Topics, func(t protocol.CreateTopicsRequestCreatableTopic) bool {
		if counts[t.Name] > 1 || rq.authorized(toCreateTopic, t.Name) {
			return false
		}
		text := "Authorization failed."
		denied = append(denied, protocol.CreateTopicsResponseCreatableTopicResult{
			Name: t.Name, ErrorCode: int16(protocol.ErrTopicAuthorizationFailed),
			ErrorMessage: &text, NumPartitions: -1, ReplicationFactor: -1,
			Configs: []protocol.CreateTopicsResponseCreatableTopicConfigs{},
		})
		return true
	})
	return denied
}

// filterThrottledCreates removes the topics that exceed the client's mutation quota from the request and returns
// their results.
func (b *Broker) filterThrottledCreates(rq *Request, m *protocol.CreateTopicsRequest, budget *mutations,
) (throttled []protocol.CreateTopicsResponseCreatableTopicResult) {
	m.Topics = slices.DeleteFunc(m.Topics, func(t protocol.CreateTopicsRequestCreatableTopic) bool {
		partitions := max(int(t.NumPartitions), len(t.Assignments))
		if partitions == 0 && t.NumPartitions == -1 {
			partitions = config.NumPartitions.In(b.config(rq))
		}
		if m.ValidateOnly || rq.Image.Topic(t.Name) != nil || budget.admit(t.Name, partitions) {
			return false
		}
		code, text := protocol.CodeAndText(protocol.ErrThrottlingQuotaExceeded)
		throttled = append(throttled, protocol.CreateTopicsResponseCreatableTopicResult{
			Name: t.Name, ErrorCode: code, ErrorMessage: text, NumPartitions: -1, ReplicationFactor: -1,
			Configs: []protocol.CreateTopicsResponseCreatableTopicConfigs{},
		})
		return true
	})
	return throttled
}

// hideConfigs removes the configs that the client may not describe from the response (KIP-525).
func hideConfigs(rq *Request, resp *protocol.CreateTopicsResponse) {
	for i := range resp.Topics {
		if t := &resp.Topics[i]; t.ErrorCode == 0 && !rq.hasPermission(toDescribeTopicConfigs, t.Name) {
			t.TopicConfigErrorCode = int16(protocol.ErrTopicAuthorizationFailed)
			t.NumPartitions, t.ReplicationFactor = -1, -1
			t.Configs = []protocol.CreateTopicsResponseCreatableTopicConfigs{}
		}
	}
}
