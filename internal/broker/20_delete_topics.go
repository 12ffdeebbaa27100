package broker

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// DeleteTopics (key 20) is forwarded to the controller; see controller.deleteTopics.
//
// v1 to v6. v5 error messages, v6 topic IDs.
func (b *Broker) deleteTopics(ctx context.Context, rq *Request,
	m *protocol.DeleteTopicsRequest,
) *protocol.DeleteTopicsResponse {
	if !config.DeleteTopicEnable.In(b.config(rq)) {
		return deletionDisabled(rq, m)
	}
	denied := filterUnauthorizedDeletes(rq, m)
	denied = append(denied, b.filterRegistryTopic(ctx, rq, m)...)
	budget := rq.requestedMutations(rq.Version() >= 5)
	denied = append(denied, filterThrottledDeletes(rq, m, budget)...)
	resp := &protocol.DeleteTopicsResponse{}
	if len(m.Topics)+len(m.TopicNames) > 0 || len(denied) == 0 {
		resp = b.Controller.DeleteTopics(ctx, m)
	}
	for _, r := range resp.Responses {
		if r.Name != nil {
			budget.refundRejected(*r.Name, r.ErrorCode)
		}
	}
	resp.Responses = append(resp.Responses, denied...)
	return resp
}

// deletionDisabled returns the response for delete.topic.enable=false. v1 and v2 have no dedicated error code.
func deletionDisabled(rq *Request, m *protocol.DeleteTopicsRequest) *protocol.DeleteTopicsResponse {
	code := protocol.ErrTopicDeletionDisabled
	if rq.Version() < 3 {
		code = protocol.ErrInvalidRequest
	}
	resp := &protocol.DeleteTopicsResponse{}
	for i := range m.Topics {
		t := &m.Topics[i]
		resp.Responses = append(resp.Responses,
			protocol.DeleteTopicsResponseDeletableTopicResult{
				Name: t.Name, TopicId: t.TopicId,
				ErrorCode: int16(code),
			})
	}
	for i := range m.TopicNames {
		resp.Responses = append(resp.Responses,
			protocol.DeleteTopicsResponseDeletableTopicResult{
				Name:      &m.TopicNames[i],
				ErrorCode: int16(code),
			})
	}
	return resp
}

// filterUnauthorizedDeletes removes the topics that the client may not delete from the request and returns their
// results. The name of a topic given by ID is revealed only to a client that may describe it.
func filterUnauthorizedDeletes(rq *Request, m *protocol.DeleteTopicsRequest,
) (denied []protocol.DeleteTopicsResponseDeletableTopicResult) {
	if rq.hasPermission(toDeleteInCluster, "") {
		return nil
	}
	reject := func(name *string, id protocol.UUID, err protocol.Error) bool {
		code, text := protocol.CodeAndText(err)
		denied = append(denied, protocol.DeleteTopicsResponseDeletableTopicResult{
			Name: name, TopicId: id, ErrorCode: code, ErrorMessage: text,
		})
		return true
	}
	rejectByName := func(name string) bool {
		deletable := rq.authorized(toDeleteTopic, name)
		switch {
		case deletable && rq.authorized(toDescribeTopic, name):
			return false
		case rq.hasPermission(toDescribeTopic, name) && rq.Image.Topic(name) == nil:
			return reject(&name, protocol.UUID{}, protocol.ErrUnknownTopicOrPartition)
		}
		return reject(&name, protocol.UUID{}, protocol.ErrTopicAuthorizationFailed)
	}
	m.TopicNames = slices.DeleteFunc(m.TopicNames, rejectByName)
	m.Topics = slices.DeleteFunc(m.Topics, func(t protocol.DeleteTopicsRequestDeleteTopicState) bool {
		topic := rq.Image.TopicByID(t.TopicId)
		switch byID := t.TopicId != (protocol.UUID{}); {
		case byID == (t.Name != nil):
			return false // the controller rejects an entry with both or neither
		case !byID:
			return rejectByName(*t.Name)
		case topic == nil: // must not be forwarded: the controller's image may be newer
			return reject(nil, t.TopicId, protocol.ErrUnknownTopicId)
		case rq.authorized(toDeleteTopic, topic.Name):
			return false
		case rq.hasPermission(toDescribeTopic, topic.Name):
			return reject(&topic.Name, t.TopicId, protocol.ErrTopicAuthorizationFailed)
		}
		return reject(nil, t.TopicId, protocol.ErrTopicAuthorizationFailed)
	})
	return denied
}

// filterThrottledDeletes removes the topics that exceed the client's mutation quota from the request and returns
// their results. All entries of a topic are kept or removed together, so that the controller still sees duplicates.
func filterThrottledDeletes(rq *Request, m *protocol.DeleteTopicsRequest, budget *mutations,
) (throttled []protocol.DeleteTopicsResponseDeletableTopicResult) {
	admitted := make(map[*metadata.Topic]bool)
	exceeds := func(t *metadata.Topic) bool {
		if t == nil {
			return false
		}
		if _, decided := admitted[t]; !decided {
			admitted[t] = budget.admit(t.Name, len(t.Partitions))
		}
		if admitted[t] {
			return false
		}
		code, text := protocol.CodeAndText(protocol.ErrThrottlingQuotaExceeded)
		throttled = append(throttled, protocol.DeleteTopicsResponseDeletableTopicResult{
			Name: &t.Name, TopicId: t.ID, ErrorCode: code, ErrorMessage: text,
		})
		return true
	}
	m.TopicNames = slices.DeleteFunc(m.TopicNames, func(name string) bool { return exceeds(rq.Image.Topic(name)) })
	m.Topics = slices.DeleteFunc(m.Topics, func(t protocol.DeleteTopicsRequestDeleteTopicState) bool {
		if t.Name != nil {
			return exceeds(rq.Image.Topic(*t.Name))
		}
		return exceeds(rq.Image.TopicByID(t.TopicId))
	})
	return throttled
}
