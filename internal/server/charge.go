package server

import "github.com/travisjeffery/jocko/internal/protocol"

// Charge claims n bytes that the current request is about to allocate, until its response has been sent. It may only be
// called in Start, and has no effect before the connection has authenticated.
//
// It reports whether it waited for other requests, after which the caller must check permissions again. It fails if the
// wait is too long or the connection closes. Any size is admitted, so the caller must bound what a client can ask for.
func (c *Conn) Charge(n int) (waited bool, err error) { return c.chargeWork(int64(n), false) }

// ChargeAllocated is like Charge for memory whose size was not known in advance. That memory is in use during a wait, so
// it also fails if the principal's waiting requests already have more than its share in use.
func (c *Conn) ChargeAllocated(n int) (waited bool, err error) { return c.chargeWork(int64(n), true) }

func (c *Conn) chargeWork(n int64, allocated bool) (waited bool, err error) {
	if c.unauthenticated.Load() {
		return false, nil
	}
	work := charge{n: n, total: c.workCharge + n, allocated: allocated}
	if !c.memory.tryAcquire(work) {
		c.EndTurn() // the requests that hold the memory may be waiting for it
		if err := c.memory.await(c.ctx, work); err != nil {
			return true, err
		}
		waited = true
	}
	c.workCharge += n
	if c.workCharge < largeWork || c.account == nil {
		return waited, nil
	}
	queued, err := c.takeTurn(c.account)
	return waited || queued, err
}

// ReleaseCharges returns what Charge has claimed for the current request, so that a long poll delays no other request.
// Something else must then bound the memory that the request keeps. It may only be called in Start.
func (c *Conn) ReleaseCharges() {
	c.memory.release(c.workCharge)
	c.workCharge = 0
}

// ChargeResponse claims n bytes for encoding a response, until it has been sent. It may only be called in a Finish, and
// fails like Charge.
func (c *Conn) ChargeResponse(n int) error {
	return c.addResponseCharge(charge{n: int64(n), total: c.responseCharge + int64(n)})
}

// chargeSend claims what a write holds for as long as the client does not read: the buffers for copying and
// encryption, and the cached batches that the response refers to.
func (c *Conn) chargeSend(ranges []protocol.Range) error {
	var n int64
	if c.tls != nil || c.raw == nil {
		n = 2 * copySize
	}
	for i := range ranges {
		if ranges[i].Pin != nil {
			n += int64(len(ranges[i].Bytes))
		}
	}
	return c.addResponseCharge(charge{n: n}) // no total, because the client does not choose these bytes
}

func (c *Conn) addResponseCharge(ch charge) error {
	if ch.n == 0 || c.unauthenticated.Load() {
		return nil
	}
	if !c.memory.tryAcquire(ch) {
		if err := c.memory.await(c.ctx, ch); err != nil {
			return err
		}
	}
	c.responseCharge += ch.n
	return nil
}

// IsShortOfMemory reports whether the principal holds half of the largest share. Its responses should then not refer to
// cached batches, so that slow consumers leave the rest to its producers. Its charges may have to wait.
// It may only be called in Start or a Finish.
func (c *Conn) IsShortOfMemory() bool { return c.memory.principal.used.Load() > c.memory.pool.limit/4 }
