package controller

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// Client sends requests to the active controller. It retries across controller changes and broken connections until a
// request times out. A request that the failed controller had applied is not applied again, and returns its original
// response; see receipt.go.
type Client struct {
	nodes  rpc.Caller
	store  *metadata.Store
	active func() metadata.BrokerID
	newID  func() protocol.UUID
	epoch  atomic.Int64 // broker epoch, or -1 before registration
}

// NewClient returns a Client. active returns the active controller as known to this node, or NoLeader. newID
// generates the IDs of topics and requests.
func NewClient(nodes rpc.Caller, store *metadata.Store,
	active func() metadata.BrokerID, newID func() protocol.UUID,
) *Client {
	c := &Client{nodes: nodes, store: store, active: active, newID: newID}
	c.epoch.Store(-1)
	return c
}

// Active returns the active controller as known to this node.
func (c *Client) Active() metadata.BrokerID { return c.active() }

// defaultTimeoutMs applies to requests without their own timeout. It matches Kafka's request.timeout.ms.
const defaultTimeoutMs = 30_000

// send sends a request to the active controller and waits until the result is applied to the local image. If no
// controller is known, the request goes to the local node, which returns the reason.
func send[R protocol.Message](ctx context.Context, c *Client, m protocol.Message,
	timeoutMs int32,
) (R, error) {
	var zero R
	sender := tenant.FromContext(ctx)
	if err := CheckRequestSize(m); err != nil {
		return zero, sender.Reject(tenant.RequestSize, err)
	}
	ctx, cancel := withTimeoutMs(ctx, timeoutMs)
	defer cancel()
	tenant.EndTurn(ctx)
	start := time.Now()
	pass, err := sender.Enter(ctx, tenant.Controller)
	if err != nil {
		return zero, err
	}
	defer pass.Leave()
	d := delivery{client: c, request: m, id: c.newRequestID(), sender: sender}
	d.authorize, _ = ctx.Value(authorizationKey{}).(func() error)
	var resp rpc.Response
	var throttled sync.Once
	err = rpc.Retry(ctx, func() (retry bool, err error) {
		resp, err = d.attempt(ctx)
		if errors.Is(err, protocol.ErrThrottlingQuotaExceeded) {
			throttled.Do(func() { sender.MarkThrottled(err) })
			return awaitThrottleBackoff(ctx, start), err
		}
		return rpc.IsRetriable(err) || errors.Is(err, rpc.ErrNoResponse), err
	})
	if err == nil {
		err = c.store.WaitApplied(ctx, resp.Applied)
	}
	switch {
	case err == nil:
		return resp.Message.(R), nil
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, context.Canceled):
		return zero, protocol.ErrRequestTimedOut
	}
	return zero, err
}

// A delivery is the state that the attempts to send one request share.
type delivery struct {
	client    *Client
	request   protocol.Message
	id        protocol.UUID
	sender    *tenant.Account // nil unless the request is a tenant's
	authorize func() error    // see WithAuthorization; may be nil

	mayBeApplied bool // an earlier attempt has ended with an unknown outcome
}

// attempt sends the request to the active controller, unless an earlier attempt turns out to have been applied.
func (d *delivery) attempt(ctx context.Context) (rpc.Response, error) {
	c := d.client
	active := c.active()
	var err error
	switch {
	case d.mayBeApplied:
		err = c.barrier(ctx, active)
		// The receipt comes before the authorization, because the request itself may have revoked its sender's permission.
		if receipt, found := c.store.Receipt(d.id); found {
			return d.recoverResponse(receipt)
		}
	case d.authorize != nil:
		err = c.catchUp(ctx, active)
	}
	if err == nil && d.authorize != nil {
		err = d.authorize()
	}
	if err != nil {
		return rpc.Response{}, err
	}
	resp, err := c.call(rpc.WithRequestID(rpc.WithTenant(ctx, d.sender.Principal()), d.id), active, d.request)
	// NOT_CONTROLLER may come from a controller that was deposed during the commit, or may be errAlreadyApplied.
	if errors.Is(err, rpc.ErrNoResponse) || errors.Is(err, protocol.ErrNotController) {
		d.mayBeApplied = true
	}
	return resp, err
}

// recoverResponse returns the response that the controller stored in the request's receipt.
func (d *delivery) recoverResponse(receipt metadata.Receipt) (rpc.Response, error) {
	m, err := decodeReceiptResponse(d.request.Key(), receipt.Response)
	if err != nil {
		return rpc.Response{}, protocol.Reject(protocol.ErrRequestTimedOut, fmt.Sprintf(
			"The request was applied, but the controller failed before it responded, and the response cannot be recovered: %v.", err))
	}
	return rpc.Response{Message: m, Applied: receipt.Index}, nil
}

// A tenant that exceeds its write rate waits on the broker that received its request. It then holds nothing on the
// controller, and is authorized again before each attempt.
const (
	throttleBackoff = time.Second
	// maxThrottleDelay is below the default request.timeout.ms, so that the client receives the reason.
	maxThrottleDelay = 20 * time.Second
)

// awaitThrottleBackoff waits before the next attempt of a throttled request that began at start. It returns false
// instead if there is no time for one.
func awaitThrottleBackoff(ctx context.Context, start time.Time) bool {
	deadline, hasDeadline := ctx.Deadline()
	if time.Since(start) >= maxThrottleDelay || hasDeadline && time.Until(deadline) < 2*throttleBackoff {
		return false
	}
	select {
	case <-time.After(throttleBackoff):
		return true
	case <-ctx.Done():
		return false
	}
}

type authorizationKey struct{}

// WithAuthorization returns a context with which a Client calls authorize before each attempt to send a request, on the
// caller's goroutine and after the local image has caught up with the controller. An error fails the request, although
// an earlier attempt may have taken effect. Without it, a request that was waiting for the controller, or that a
// partitioned broker accepted, would use revoked ACLs.
func WithAuthorization(ctx context.Context, authorize func() error) context.Context {
	return context.WithValue(ctx, authorizationKey{}, authorize)
}

// catchUp waits until the local image has all changes that the active controller has committed. Unlike barrier, it does
// nothing on the controller's own node.
func (c *Client) catchUp(ctx context.Context, active metadata.BrokerID) error {
	if active == c.store.Self() {
		return nil
	}
	return c.barrier(ctx, active)
}

// barrier sends the active controller a request that changes nothing, and waits until the local image is as new as the response.
// The image then has the changes of all earlier controllers, and of the operations that this one had queued.
func (c *Client) barrier(ctx context.Context, active metadata.BrokerID) error {
	// Controllers of every version serve this request, which changes nothing.
	resp, err := c.call(ctx, active, &protocol.DeleteTopicsRequest{})
	if err != nil {
		return err
	}
	return c.store.WaitApplied(ctx, resp.Applied)
}

// TryCatchUp waits for at most a second until the local image has all committed changes. It is for reads that must also
// work without a controller.
func (c *Client) TryCatchUp(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	tenant.EndTurn(ctx)
	_ = c.catchUp(ctx, c.active()) // the caller then serves the last known state
}

// controllerPollInterval is how often a pending call checks for a controller change.
const controllerPollInterval = 50 * time.Millisecond

// call sends a request to the active controller. It returns NOT_CONTROLLER if another node becomes the
// controller before the response arrives: the old one may be paused or partitioned.
func (c *Client) call(ctx context.Context, active metadata.BrokerID,
	m protocol.Message,
) (rpc.Response, error) {
	to := active
	if to < 0 {
		to = c.store.Self()
	}
	callCtx, stop := cancelUnless(ctx, func() bool { return c.active() == active })
	defer stop()
	resp, err := c.nodes.Call(callCtx, to, m)
	if err != nil && ctx.Err() == nil && callCtx.Err() != nil {
		err = context.Cause(callCtx)
	}
	return resp, err
}

// WhileActive returns a context that is canceled shortly after this node knows of no active controller.
// It is for requests that clients retry anyway, and that must not hold up their connection during a quorum
// outage. The caller must call stop.
func (c *Client) WhileActive(ctx context.Context) (_ context.Context, stop func()) {
	return cancelUnless(ctx, func() bool { return c.active() != metadata.NoLeader })
}

// cancelUnless returns a context that is canceled with NOT_CONTROLLER when cond, which is polled, returns false.
func cancelUnless(ctx context.Context, cond func() bool) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	done := make(chan struct{})
	timer := time.AfterFunc(controllerPollInterval, func() { // most calls complete before this fires
		defer close(done)
		tick := time.NewTicker(controllerPollInterval)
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
		if !timer.Stop() {
			<-done
		}
	}
}
