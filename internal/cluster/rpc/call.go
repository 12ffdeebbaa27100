package rpc

import (
	"context"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// isUrgent reports whether a request bypasses the concurrency limit, because delaying it could get the broker
// fenced.
func isUrgent(key protocol.Key) bool {
	return key == protocol.BrokerHeartbeat || key == protocol.BrokerRegistration
}

// roundTrip sends a request and waits for its response.
func (o *outgoing) roundTrip(ctx context.Context, to metadata.BrokerID,
	request protocol.Message,
) (Response, error) {
	key := request.Key()
	version, err := o.versions.negotiate(key)
	if err != nil {
		return Response{}, err
	}
	c := &call{urgent: isUrgent(key), response: make(chan *protocol.Frame, 1)}
	if err := o.acquireSlot(ctx, c); err != nil {
		return Response{}, err
	}
	timeout := o.transport.limits.CallTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = max(time.Until(deadline), time.Millisecond)
	}
	id, err := o.prepare(c, to, request, version, timeout, originOf(ctx))
	if err != nil {
		return Response{}, err
	}
	frame, err := o.exchange(ctx, c, id)
	if err != nil {
		return Response{}, err
	}
	response, err := decodeResponse(frame.Bytes(), key, version)
	response.Frame = frame
	return response, err
}

// prepare registers a pending call, encodes its request and returns its correlation ID.
func (o *outgoing) prepare(c *call, to metadata.BrokerID, request protocol.Message, version int16,
	timeout time.Duration, from origin,
) (int32, error) {
	id, err := o.add(c)
	if err != nil {
		return 0, err
	}
	c.out = newFrame()
	header := o.transport.header(request.Key(), version, id, to, timeout)
	header.Tenant, header.RequestID = from.tenant, from.requestID
	header.Encode(c.out)
	request.Encode(c.out, version)
	if size := c.out.Size(); size > int64(o.transport.limits.FrameBytes) {
		o.cancelUnsent(c, id)
		return 0, fmt.Errorf("request of %d bytes: %w", size, protocol.ErrMessageTooLarge)
	}
	return id, nil
}

// acquireSlot waits for an in-flight slot, unless the call is urgent.
func (o *outgoing) acquireSlot(ctx context.Context, c *call) error {
	if c.urgent {
		return nil
	}
	select {
	case o.slots <- struct{}{}:
		return nil
	case <-o.done:
		return unreachable{o.err}
	case <-ctx.Done():
		return unreachable{fmt.Errorf("%d requests already in flight", cap(o.slots))}
	}
}

// add registers a pending call and returns its correlation ID.
func (o *outgoing) add(c *call) (int32, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.pending == nil {
		return 0, unreachable{o.err}
	}
	for { // IDs wrap after 2^31 calls; skip those still in use
		o.last = (o.last + 1) & (1<<31 - 1)
		if o.pending[o.last] == nil {
			o.pending[o.last] = c
			return o.last, nil
		}
	}
}

// cancelUnsent cancels a queued call. It returns false if the call may have been sent.
func (o *outgoing) cancelUnsent(c *call, id int32) bool {
	if !c.state.CompareAndSwap(queued, canceled) {
		return false
	}
	o.removePending(id)
	c.out.Put()
	return true
}

// exchange queues a call for the sender and waits for the response frame. An abandoned call keeps its slot until the
// peer responds, because the peer is still processing it.
func (o *outgoing) exchange(ctx context.Context, c *call, id int32) (*protocol.Frame, error) {
	select {
	case o.queue <- c:
	case <-o.done:
	case <-ctx.Done():
	}
	select {
	case frame := <-c.response:
		return frame, nil
	case <-o.done:
		select {
		case frame := <-c.response: // the response arrived just before the close
			return frame, nil
		default:
		}
		if o.cancelUnsent(c, id) {
			return nil, unreachable{o.err}
		}
		return nil, fmt.Errorf("%w (connection closed: %v)", ErrNoResponse, o.err)
	case <-ctx.Done():
		if o.cancelUnsent(c, id) {
			return nil, unreachable{context.Cause(ctx)}
		}
		return nil, fmt.Errorf("%w (%v)", ErrNoResponse, context.Cause(ctx))
	}
}

// decodeResponse decodes a response frame, or the error in its header.
func decodeResponse(frame []byte, key protocol.Key, version int16) (Response, error) {
	d := protocol.NewDecoder(frame)
	var h protocol.CallResponseHeader
	if err := h.Decode(d); err != nil {
		return Response{}, fmt.Errorf("%w (%v)", ErrNoResponse, err)
	}
	response := Response{Applied: h.Applied}
	switch {
	case h.WrongNode:
		return response, unreachable{fmt.Errorf("address belongs to another node: %s", h.ErrorText)}
	case h.ErrorCode != 0 && h.ErrorText != "":
		return response, protocol.Reject(h.ErrorCode, h.ErrorText)
	case h.ErrorCode != 0:
		return response, h.ErrorCode
	}
	resp := key.NewResponse()
	if err := resp.Decode(d, version); err != nil {
		return response, fmt.Errorf("%w (%v)", ErrNoResponse, err)
	}
	response.Message = resp
	return response, nil
}
