package share

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// Client sends operations to the share coordinators. Its methods are the remote forms of Coordinator's. They send one
// request per group and coordinator, and retry while a coordinator is unavailable. An entry that has no result when
// the context ends or retryTimeout expires fails with COORDINATOR_NOT_AVAILABLE, and its outcome is unknown. The
// requests are made on behalf of the tenant of the context.
type Client struct {
	store       *metadata.Store
	nodes       rpc.Caller
	createTopic func(context.Context) error
}

// NewClient returns a Client. It calls createTopic if Topic does not exist.
func NewClient(store *metadata.Store, nodes rpc.Caller, createTopic func(context.Context) error) *Client {
	return &Client{store: store, nodes: nodes, createTopic: createTopic}
}

// retryTimeout is long enough for a coordinator failover and shorter than a client's default request timeout.
const retryTimeout = 20 * time.Second

// A codec converts between the entries of one group and the messages of an API. A response has one result per entry,
// in order.
type codec struct {
	encode func(group string, entries []*Entry) protocol.Message
	decode func(response protocol.Message) []Entry
	reads  bool // the results have a State
}

// route identifies the entries that share a request.
type route struct {
	group       string
	coordinator metadata.BrokerID
}

// call sends the entries until each has a final result. An attempt that timed out may have been executed, so every
// operation must tolerate being repeated; see mergeBatches.
func (c *Client) call(ctx context.Context, entries []Entry, api codec) {
	ctx, cancel := context.WithTimeout(ctx, retryTimeout)
	defer cancel()
	pending := make([]*Entry, len(entries))
	for i := range entries {
		pending[i] = &entries[i]
	}
	_ = rpc.Retry(ctx, func() (bool, error) { // a timeout leaves entries pending
		pending = c.sendOnce(ctx, pending, api)
		return len(pending) > 0, nil
	})
	for _, e := range pending {
		e.Err = protocol.ErrCoordinatorNotAvailable
	}
}

// sendOnce sends each entry once and returns those to retry.
func (c *Client) sendOnce(ctx context.Context, entries []*Entry, api codec) (retry []*Entry) {
	if len(entries) > 0 && c.store.Image().Topic(Topic) == nil {
		if err := c.createTopic(ctx); err != nil {
			return entries
		}
	}
	topic := c.store.Image().Topic(Topic)
	if topic == nil { // created, but not yet in this node's image
		return entries
	}
	routes := make(map[route][]*Entry)
	var hasher keyHasher
	for _, e := range entries {
		index := hasher.hash(e.Key).Partition(len(topic.Partitions))
		r := route{e.Group, topic.Partitions[index].Leader}
		routes[r] = append(routes[r], e)
	}
	var wg sync.WaitGroup
	for r, batch := range routes {
		if len(routes) == 1 {
			c.sendRequest(ctx, r, batch, api)
		} else {
			wg.Go(func() { c.sendRequest(ctx, r, batch, api) })
		}
	}
	wg.Wait()
	for _, e := range entries {
		if e.Err != nil && c.isRetriable(e) {
			retry = append(retry, e)
		}
	}
	return retry
}

// sendRequest sends one request. An entry that fails keeps its arguments.
func (c *Client) sendRequest(ctx context.Context, r route, entries []*Entry, api codec) {
	var results []Entry
	ctx = rpc.WithTenant(ctx, tenant.FromContext(ctx).Principal())
	resp, err := c.nodes.Call(ctx, r.coordinator, api.encode(r.group, entries))
	if err == nil {
		results = api.decode(resp.Message)
		if len(results) != len(entries) {
			err = protocol.Reject(protocol.ErrUnknownServerError, "The share coordinator's response omits a partition.")
		}
	}
	for i, e := range entries {
		if err != nil {
			e.Err = err
			continue
		}
		e.Err = results[i].Err
		if e.Err == nil && api.reads {
			e.State = results[i].State
		}
	}
}

// isRetriable reports whether a failed entry may succeed later, at the same coordinator or at its successor.
func (c *Client) isRetriable(e *Entry) bool {
	if errors.Is(e.Err, protocol.ErrUnknownTopicOrPartition) { // the coordinator's metadata may be behind
		return partitionExists(c.store.Image(), e.Key)
	}
	return rpc.IsRetriable(e.Err) || errors.Is(e.Err, protocol.ErrRequestTimedOut)
}

func partitionExists(img *metadata.Image, key Key) bool {
	t := img.TopicByID(key.TopicID)
	return t != nil && key.Partition >= 0 && int(key.Partition) < len(t.Partitions)
}

// errorOf converts a result's error code and optional message to an error, which is nil for code 0.
func errorOf(code int16, message *string) error {
	switch {
	case code == 0:
		return nil
	case message == nil:
		return protocol.Error(code)
	}
	return protocol.Reject(protocol.Error(code), *message)
}
