package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// DeleteShareGroupOffsets (key 92, KIP-932)
//
//   - Deletes an empty share group's state for whole topics. A later subscriber starts at share.auto.offset.reset. A
//     group with members returns NON_EMPTY_GROUP, and a topic without state UNKNOWN_TOPIC_OR_PARTITION.
//   - Returns UNSUPPORTED_VERSION if share.version is 0.
func (b *Broker) deleteShareGroupOffsets(ctx context.Context, rq *Request,
	m *protocol.DeleteShareGroupOffsetsRequest,
) *protocol.DeleteShareGroupOffsetsResponse {
	resp := &protocol.DeleteShareGroupOffsetsResponse{}
	err := checkShareGroup(rq, toDeleteGroup, m.GroupId)
	if err == nil && m.GroupId == "" {
		err = protocol.ErrInvalidGroupId
	}
	if err == nil {
		resp.Responses, err = b.deleteShareOffsets(ctx, rq, m)
	}
	resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
	return resp
}

// deleteShareOffsets returns one result for each topic of the request, in request order. A denial takes precedence over
// an unknown topic, so that the error does not reveal whether the topic exists.
func (b *Broker) deleteShareOffsets(ctx context.Context, rq *Request,
	m *protocol.DeleteShareGroupOffsetsRequest,
) ([]protocol.DeleteShareGroupOffsetsResponseTopic, error) {
	errs := make([]error, len(m.Topics))
	var ids []protocol.UUID
	for i, t := range m.Topics {
		topic := rq.Image.Topic(t.TopicName)
		if errs[i] = rq.check(toReadTopic, t.TopicName); errs[i] == nil && topic == nil {
			errs[i] = protocol.ErrUnknownTopicOrPartition
		}
		if errs[i] == nil {
			ids = append(ids, topic.ID)
		}
	}
	results, err := b.Groups.DeleteShareOffsets(ctx, m.GroupId, ids)
	if err != nil {
		return nil, err
	}
	out := make([]protocol.DeleteShareGroupOffsetsResponseTopic, len(m.Topics))
	for i, t := range m.Topics {
		if errs[i] == nil {
			id := rq.Image.Topic(t.TopicName).ID
			if errs[i] = results[id]; errs[i] == nil {
				out[i].TopicId = id
			}
		}
		out[i].TopicName = t.TopicName
		out[i].ErrorCode, out[i].ErrorMessage = protocol.CodeAndText(errs[i])
	}
	return out, nil
}
