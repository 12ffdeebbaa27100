package controller

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
)

// Client asks the active controller, wherever it is: what the rest of a node knows of it. A node
// that isn't the active controller any more is asked again, or another one, until the request's time
// is over. So a request may be carried out twice, as if its client had sent it again: the second time
// a topic to delete isn't there. Topics are created once, see CreateTopics.
type Client struct {
	nodes  rpc.Caller
	store  *metadata.Store
	active func() metadata.BrokerID
	newID  func() protocol.UUID
	epoch  atomic.Int64 // of this broker's registration, -1 before
}

// NewClient returns a client. active is the node that is the active controller as far as is known
// here, NoLeader if it isn't; newID makes the ids of topics.
func NewClient(nodes rpc.Caller, store *metadata.Store,
	active func() metadata.BrokerID, newID func() protocol.UUID,
) *Client {
	c := &Client{nodes: nodes, store: store, active: active, newID: newID}
	c.epoch.Store(-1)
	return c
}

// Active is the node that is the active controller as far as is known here.
func (c *Client) Active() metadata.BrokerID { return c.active() }

// defaultTimeoutMs bounds requests that say nothing of their time, as Kafka's request.timeout.ms.
const defaultTimeoutMs = 30_000

// send asks the active controller, and returns when what that has decided is in the image here.
// Where none is known, this node is asked: it knows why.
func send[R protocol.Message](ctx context.Context, c *Client, m protocol.Message,
	timeoutMs int32,
) (R, error) {
	var none R
	if err := checkRequestSize(m); err != nil {
		return none, err
	}
	ctx, cancel := within(ctx, timeoutMs)
	defer cancel()
	var resp rpc.Answer
	err := rpc.Retry(ctx, func() (again bool, err error) {
		resp, err = c.call(ctx, c.active(), m)
		return rpc.Moved(err), err
	})
	if err == nil {
		err = c.store.WaitApplied(ctx, resp.Applied)
	}
	switch {
	case err == nil:
		return resp.Message.(R), nil
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return none, protocol.ErrRequestTimedOut
	}
	return none, err
}

// moveCheck is how often a call that isn't answered looks for another controller.
const moveCheck = 50 * time.Millisecond

// call sends a request to the active controller. It returns NOT_CONTROLLER if another node becomes the
// controller before the response arrives: the old one may be paused or partitioned.
func (c *Client) call(ctx context.Context, active metadata.BrokerID,
	m protocol.Message,
) (rpc.Answer, error) {
	to := active
	if to < 0 {
		to = c.store.Self()
	}
	during, stop := while(ctx, func() bool { return c.active() == active })
	defer stop()
	answer, err := c.nodes.Call(during, to, m)
	if err != nil && ctx.Err() == nil && during.Err() != nil {
		err = context.Cause(during)
	}
	return answer, err
}

// WhileActive returns a context that is canceled shortly after this node knows of no active controller.
// It is for requests that clients retry anyway, and that must not hold up their connection during a quorum
// outage. The caller must call stop.
func (c *Client) WhileActive(ctx context.Context) (_ context.Context, stop func()) {
	return while(ctx, func() bool { return c.active() != metadata.NoLeader })
}

// while returns a context that is canceled with NOT_CONTROLLER when cond, which is polled, returns false.
func while(ctx context.Context, cond func() bool) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	ended := make(chan struct{})
	watch := time.AfterFunc(moveCheck, func() { // most calls complete before
		defer close(ended)
		tick := time.NewTicker(moveCheck)
		defer tick.Stop()
		for cond() {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
		}
		cancel(protocol.ErrNotController)
	})
	return ctx, func() {
		cancel(nil)
		if !watch.Stop() {
			<-ended
		}
	}
}
