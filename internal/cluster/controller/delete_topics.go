package controller

import (
	"context"
	"slices"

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

// handleDeleteTopics lets the backup save the topics that the request will delete, and then deletes them. If the request times out during
// that upload, the topics are still deleted afterwards, as Kafka's protocol allows. A client with a short timeout could otherwise never
// delete a topic.
func (c *Controller) handleDeleteTopics(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	if err := CheckRequestSize(request); err != nil { // the limits of the forwarding broker may differ
		return nil, err
	}
	m := request.(*protocol.DeleteTopicsRequest)
	var unsaved []metadata.TopicID
	if topics := c.listDeletedTopics(m); c.BeforeDeletion != nil && len(topics) > 0 && ctx.Err() == nil {
		waiting, cancel := withTimeoutMs(ctx, m.TimeoutMs)
		defer cancel()
		unsaved = c.BeforeDeletion(waiting, topics)
		if ctx.Err() != nil {
			c.deleteLate(ctx, m, topics, unsaved)
			return nil, protocol.ErrRequestTimedOut
		}
	}
	return submitRequest(ctx, c, func(img *metadata.Image) ([]metadata.Record, protocol.Message) {
		records, resp := c.decideDeleteTopics(img, m)
		warnOfUnsaved(resp, unsaved)
		return records, resp
	})
}

func warnOfUnsaved(resp *protocol.DeleteTopicsResponse, unsaved []metadata.TopicID) {
	isUnsaved := newTopicSet(unsaved)
	for i := range resp.Responses {
		if r := &resp.Responses[i]; isUnsaved[r.TopicId] && r.ErrorCode == 0 {
			r.ErrorMessage = new(unsavedWarning)
		}
	}
}

func newTopicSet(topics []metadata.TopicID) map[metadata.TopicID]bool {
	set := make(map[metadata.TopicID]bool, len(topics))
	for _, id := range topics {
		set[id] = true
	}
	return set
}

// unsavedWarning accompanies a successful deletion. Kafka's clients ignore the message of a success. It does not give the cause, which
// may name the bucket, and which the controller has logged.
const unsavedWarning = "The topic's last records or transactions could not be backed up: see the log of the active controller."

// listDeletedTopics returns the topics that a request would delete now.
func (c *Controller) listDeletedTopics(m *protocol.DeleteTopicsRequest) (topics []metadata.TopicID) {
	records, _ := c.decideDeleteTopics(c.Log.Image(), m)
	for _, r := range records {
		topics = append(topics, r.(*protocol.RemoveTopicRecord).TopicId)
	}
	return topics
}

// deleteLate deletes the topics of a request whose caller has gone. The commit carries the request's ID, so that another attempt of
// the request finds its receipt. It deletes only the given topics, because a client that has timed out may have sent a new request
// meanwhile, and created new topics with the same names.
func (c *Controller) deleteLate(ctx context.Context, m *protocol.DeleteTopicsRequest, topics, unsaved []metadata.TopicID) {
	ctx, cancel := withTimeoutMs(context.WithoutCancel(ctx), defaultTimeoutMs)
	defer cancel()
	isMeant := newTopicSet(topics)
	// The caller already has an error that leaves the outcome open.
	_, _ = submitRequest(ctx, c, func(img *metadata.Image) ([]metadata.Record, protocol.Message) {
		records, resp := c.decideDeleteTopics(img, m)
		for i := range resp.Responses {
			if r := &resp.Responses[i]; r.ErrorCode == 0 && !isMeant[r.TopicId] {
				r.TopicId = protocol.UUID{}
				r.ErrorCode, r.ErrorMessage = protocol.CodeAndText(protocol.ErrUnknownTopicOrPartition)
			}
		}
		warnOfUnsaved(resp, unsaved)
		return slices.DeleteFunc(records, func(r metadata.Record) bool { return !isMeant[r.(*protocol.RemoveTopicRecord).TopicId] }), resp
	})
}

// decideDeleteTopics enforces this node's delete.topic.enable, because Kafka reads that key on the controller.
func (c *Controller) decideDeleteTopics(img *metadata.Image,
	m *protocol.DeleteTopicsRequest,
) ([]metadata.Record, *protocol.DeleteTopicsResponse) {
	if !config.DeleteTopicEnable.In(c.Broker(img)) {
		return nil, rejectDeletions(topicsToDelete(m), protocol.ErrTopicDeletionDisabled)
	}
	return deleteTopics(img, m)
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
