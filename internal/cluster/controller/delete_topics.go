package controller

import (
	"context"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// DeleteTopics deletes topics by name or ID.
func (c *Client) DeleteTopics(ctx context.Context,
	m *protocol.DeleteTopicsRequest,
) *protocol.DeleteTopicsResponse {
	topics := topicsToDelete(m)
	resp, err := send[*protocol.DeleteTopicsResponse](ctx, c,
		&protocol.DeleteTopicsRequest{Topics: topics, TimeoutMs: m.TimeoutMs}, m.TimeoutMs)
	if err == nil {
		return resp
	}
	return rejectDeletions(topics, err)
}

func rejectDeletions(topics []protocol.DeleteTopicsRequestDeleteTopicState, err error) *protocol.DeleteTopicsResponse {
	resp := &protocol.DeleteTopicsResponse{}
	code, text := protocol.CodeAndText(err)
	for i := range topics {
		resp.Responses = append(resp.Responses, protocol.DeleteTopicsResponseDeletableTopicResult{
			Name: topics[i].Name, TopicId: topics[i].TopicId, ErrorCode: code, ErrorMessage: text,
		})
	}
	return resp
}

// topicsToDelete merges the request's two forms. Inter-node RPC uses the newest version, which has only Topics.
func topicsToDelete(m *protocol.DeleteTopicsRequest) []protocol.DeleteTopicsRequestDeleteTopicState {
	topics := m.Topics
	for i := range m.TopicNames {
		topics = append(topics, protocol.DeleteTopicsRequestDeleteTopicState{Name: &m.TopicNames[i]})
	}
	return topics
}

// A Backup saves the last records of deleted topics (decision 0086).
type Backup interface {
	// DecideDeletion returns the record that hides a topic until the backup has it, or nil if the topic is not backed up. It runs on the
	// controller's goroutine.
	DecideDeletion(*metadata.Image, *metadata.Topic) *protocol.HiddenTopicRecord
	// TryCheckpoint tries to write a checkpoint before ctx ends.
	TryCheckpoint(context.Context)
}

func (c *Controller) handleDeleteTopics(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	if err := CheckRequestSize(request); err != nil { // the limits of the forwarding broker may differ
		return nil, err
	}
	m := request.(*protocol.DeleteTopicsRequest)
	c.saveBesidePreviousRelease(ctx, m)
	return submitRequest(ctx, c, func(img *metadata.Image) ([]metadata.Record, protocol.Message) { return c.decideDeleteTopics(img, m) })
}

// decideDeleteTopics enforces this node's delete.topic.enable, because Kafka reads that key on the controller. It only hides the topics
// that are backed up.
func (c *Controller) decideDeleteTopics(img *metadata.Image,
	m *protocol.DeleteTopicsRequest,
) ([]metadata.Record, *protocol.DeleteTopicsResponse) {
	if !config.DeleteTopicEnable.In(c.Broker(img)) {
		return nil, rejectDeletions(topicsToDelete(m), protocol.ErrTopicDeletionDisabled)
	}
	records, resp := deleteTopics(img.Visible(), m)
	if c.Backup == nil {
		return records, resp
	}
	canHide := CanHideRecords(img)
	next := 0 // The records have the order of the successful results.
	for i := range resp.Responses {
		result := &resp.Responses[i]
		if result.ErrorCode != 0 {
			continue
		}
		switch hidden := c.Backup.DecideDeletion(img, img.TopicByID(result.TopicId)); {
		case hidden == nil:
		case canHide:
			records[next] = hidden
		default:
			result.ErrorMessage = new(unsavedWarning)
		}
		next++
	}
	return records, resp
}

// deleteTopics processes a DeleteTopics request. A topic listed twice, even once by name and once by ID, is
// rejected. Identical entries get one result.
func deleteTopics(img *metadata.Image,
	m *protocol.DeleteTopicsRequest,
) ([]metadata.Record, *protocol.DeleteTopicsResponse) {
	topics := topicsToDelete(m)
	resp := &protocol.DeleteTopicsResponse{Responses: []protocol.DeleteTopicsResponseDeletableTopicResult{}}
	counts := make(map[deleteKey]int)
	for i := range topics {
		counts[deleteKeyOf(&topics[i])]++
	}
	responded := make(map[deleteKey]bool)
	var records []metadata.Record
	for i := range topics {
		q := &topics[i]
		key := deleteKeyOf(q)
		if responded[key] {
			continue
		}
		result := protocol.DeleteTopicsResponseDeletableTopicResult{
			Name:    q.Name,
			TopicId: q.TopicId,
		}
		t, err := resolveDeletion(img, key, counts)
		if err == nil {
			records = append(records, &protocol.RemoveTopicRecord{TopicId: t.ID})
			result.Name, result.TopicId = &t.Name, t.ID
		}
		responded[key] = counts[key] > 1
		result.ErrorCode, result.ErrorMessage = protocol.CodeAndText(err)
		resp.Responses = append(resp.Responses, result)
	}
	return records, resp
}

// deleteKey is a request entry in comparable form.
type deleteKey struct {
	byName bool
	name   string
	id     metadata.TopicID
}

func deleteKeyOf(q *protocol.DeleteTopicsRequestDeleteTopicState) deleteKey {
	if q.Name == nil {
		return deleteKey{id: q.TopicId}
	}
	return deleteKey{byName: true, name: *q.Name, id: q.TopicId}
}

// resolveDeletion returns the topic that an entry refers to, or an error if the entry is invalid.
func resolveDeletion(img *metadata.Image, d deleteKey, counts map[deleteKey]int) (*metadata.Topic, error) {
	byID := d.id != protocol.UUID{}
	switch {
	case !d.byName && !byID:
		return nil, protocol.Reject(protocol.ErrInvalidRequest,
			"Neither topic name nor id were specified.")
	case d.byName && byID:
		return nil, protocol.Reject(protocol.ErrInvalidRequest,
			"You may not specify both topic name and topic id.")
	case counts[d] > 1 && byID:
		return nil, protocol.Reject(protocol.ErrInvalidRequest, "Duplicate topic id.")
	case counts[d] > 1:
		return nil, protocol.Reject(protocol.ErrInvalidRequest, "Duplicate topic name.")
	case byID:
		if t := img.TopicByID(d.id); t != nil {
			return t, nil
		}
		return nil, protocol.ErrUnknownTopicId
	}
	t := img.Topic(d.name)
	if t == nil {
		return nil, protocol.ErrUnknownTopicOrPartition
	}
	if counts[deleteKey{id: t.ID}] > 0 {
		return nil, protocol.Reject(protocol.ErrInvalidRequest,
			"The provided topic name maps to an ID that was already supplied.")
	}
	return t, checkMayDeleteByName(t.Name)
}
