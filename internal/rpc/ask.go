package rpc

import (
	"context"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// isUrgent says which requests don't wait for others: without them a node is fenced.
func isUrgent(key protocol.Key) bool {
	return key == protocol.BrokerHeartbeat || key == protocol.BrokerRegistration
}

// ask sends a request and waits for its answer.
func (o *outgoing) ask(ctx context.Context, to metadata.BrokerID,
	request protocol.Message,
) (Answer, error) {
	key := request.Key()
	version, err := o.versions.newest(key)
	if err != nil {
		return Answer{}, err
	}
	c := &call{urgent: isUrgent(key), answer: make(chan *protocol.Frame, 1)}
	if err := o.takeSlot(ctx, c); err != nil {
		return Answer{}, err
	}
	id, err := o.add(c)
	if err != nil {
		return Answer{}, err
	}
	timeout := o.plane.limits.CallTimeout
	if deadline, ok := ctx.Deadline(); ok {
		timeout = max(time.Until(deadline), time.Millisecond)
	}
	c.out = newFrame()
	o.plane.header(key, version, id, to, timeout).Encode(c.out)
	request.Encode(c.out, version)
	if size := c.out.Size(); size > int64(o.plane.limits.FrameBytes) {
		o.withdraw(c, id)
		return Answer{}, fmt.Errorf("a request of %d bytes: %w", size, protocol.ErrMessageTooLarge)
	}
	frame, err := o.exchange(ctx, c, id)
	if err != nil {
		return Answer{}, err
	}
	answer, err := decodeAnswer(frame.Bytes(), key, version)
	answer.Frame = frame
	return answer, err
}

// takeSlot waits for a place among the calls in hand, unless the call is urgent.
func (o *outgoing) takeSlot(ctx context.Context, c *call) error {
	if c.urgent {
		return nil
	}
	select {
	case o.slots <- struct{}{}:
		return nil
	case <-o.done:
		return unreachable{o.err}
	case <-ctx.Done():
		return unreachable{fmt.Errorf("%d requests wait for it", cap(o.slots))}
	}
}

// add enters a call among those in hand and returns its correlation id.
func (o *outgoing) add(c *call) (int32, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.pending == nil {
		return 0, unreachable{o.err}
	}
	for { // an id is used again after two billion calls, unless one of them still waits
		o.last = (o.last + 1) & (1<<31 - 1)
		if o.pending[o.last] == nil {
			o.pending[o.last] = c
			return o.last, nil
		}
	}
}

// withdraw takes back a call that wasn't sent; false when it may have been.
func (o *outgoing) withdraw(c *call, id int32) bool {
	if !c.state.CompareAndSwap(queued, withdrawn) {
		return false
	}
	o.forget(id)
	c.out.Put()
	return true
}

// exchange hands a call to the sender and waits for the frame of its answer. A call that is given
// up keeps its slot until the other node has answered: it is still at work.
func (o *outgoing) exchange(ctx context.Context, c *call, id int32) (*protocol.Frame, error) {
	select {
	case o.queue <- c:
	case <-o.done:
	case <-ctx.Done():
	}
	select {
	case frame := <-c.answer:
		return frame, nil
	case <-o.done:
		select {
		case frame := <-c.answer: // it came just before
			return frame, nil
		default:
		}
		if o.withdraw(c, id) {
			return nil, unreachable{o.err}
		}
		return nil, fmt.Errorf("%w (the connection ended: %v)", errNoAnswer, o.err)
	case <-ctx.Done():
		if o.withdraw(c, id) {
			return nil, unreachable{context.Cause(ctx)}
		}
		return nil, fmt.Errorf("%w (%v)", errNoAnswer, context.Cause(ctx))
	}
}

// decodeAnswer reads a response, or what failed as a whole.
func decodeAnswer(frame []byte, key protocol.Key, version int16) (Answer, error) {
	d := protocol.NewDecoder(frame)
	var h protocol.AnswerHeader
	if err := h.Decode(d); err != nil {
		return Answer{}, fmt.Errorf("%w (%v)", errNoAnswer, err)
	}
	answer := Answer{Applied: h.Applied}
	switch {
	case h.Elsewhere:
		return answer, unreachable{fmt.Errorf("another node has its address: %s", h.ErrorText)}
	case h.ErrorCode != 0 && h.ErrorText != "":
		return answer, protocol.Refuse(h.ErrorCode, h.ErrorText)
	case h.ErrorCode != 0:
		return answer, h.ErrorCode
	}
	resp := key.NewResponse()
	if err := resp.Decode(d, version); err != nil {
		return answer, fmt.Errorf("%w (%v)", errNoAnswer, err)
	}
	answer.Message = resp
	return answer, nil
}
