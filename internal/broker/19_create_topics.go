package broker

import (
	"context"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/config"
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
	resp := b.createPermittedTopics(ctx, rq, m, rq.requestedMutations(rq.Version() >= 6))
	hideConfigs(rq, resp)
	if rq.Version() < 5 {
		for i := range resp.Topics {
			resp.Topics[i].Configs = nil
		}
	}
	return resp
}

// createPermittedTopics creates the topics that the client's permissions and mutation quota allow.
func (b *Broker) createPermittedTopics(ctx context.Context, rq *Request, m *protocol.CreateTopicsRequest,
	budget *mutations,
) *protocol.CreateTopicsResponse {
	var denied []protocol.CreateTopicsResponseCreatableTopicResult
	for _, name := range removeDuplicateTopics(&m.Topics,
		func(t protocol.CreateTopicsRequestCreatableTopic) string { return t.Name }) {
		denied = append(denied, failedCreate(name, errDuplicateTopic))
	}
	denied = append(denied, filterUnauthorizedCreates(rq, m)...)
	denied = append(denied, b.filterThrottledCreates(rq, m, budget)...)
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

var errDuplicateTopic = protocol.Reject(protocol.ErrInvalidRequest, "Duplicate topic name.")

// removeDuplicateTopics removes all entries of each topic that is listed more than once, and returns those names. It
// must run before any filter that could remove only some of a topic's entries.
func removeDuplicateTopics[T any](topics *[]T, name func(T) string) (duplicates []string) {
	counts := make(map[string]int)
	for _, t := range *topics {
		if counts[name(t)]++; counts[name(t)] == 2 {
			duplicates = append(duplicates, name(t))
		}
	}
	*topics = slices.DeleteFunc(*topics, func(t T) bool { return counts[name(t)] > 1 })
	return duplicates
}

func failedCreate(name string, err error) protocol.CreateTopicsResponseCreatableTopicResult {
	code, text := protocol.CodeAndText(err)
	return protocol.CreateTopicsResponseCreatableTopicResult{
		Name: name, ErrorCode: code, ErrorMessage: text, NumPartitions: -1, ReplicationFactor: -1,
		Configs: []protocol.CreateTopicsResponseCreatableTopicConfigs{},
	}
}

// filterUnauthorizedCreates removes the topics that the client may not create from the request and returns their
// results.
func filterUnauthorizedCreates(rq *Request, m *protocol.CreateTopicsRequest,
) (denied []protocol.CreateTopicsResponseCreatableTopicResult) {
	if rq.hasPermission(toCreateInCluster, "") {
		return nil
	}
	m.Topics = slices.DeleteFunc(m.Topics, func(t protocol.CreateTopicsRequestCreatableTopic) bool {
		if rq.authorized(toCreateTopic, t.Name) {
			return false
		}
		denied = append(denied,
			failedCreate(t.Name, protocol.Reject(protocol.ErrTopicAuthorizationFailed, "Authorization failed.")))
		return true
	})
	return denied
}

// filterThrottledCreates removes the topics that exceed the client's mutation quota from the request
// and returns their results.
func (b *Broker) filterThrottledCreates(rq *Request, m *protocol.CreateTopicsRequest, budget *mutations,
) (throttled []protocol.CreateTopicsResponseCreatableTopicResult) {
	m.Topics = slices.DeleteFunc(m.Topics, func(t protocol.CreateTopicsRequestCreatableTopic) bool {
		partitions := max(int(t.NumPartitions), len(t.Assignments))
		if partitions == 0 && t.NumPartitions == -1 {
			partitions = config.NumPartitions.In(b.config(rq))
		}
		if m.ValidateOnly || rq.Image.Topic(t.Name) != nil {
			return false
		}
		if !budget.admit(t.Name, partitions) {
			throttled = append(throttled, failedCreate(t.Name, protocol.ErrThrottlingQuotaExceeded))
			return true
		}
		return false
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
