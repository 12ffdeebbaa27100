package server

import (
	"runtime"
	"time"

	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// Go's scheduler is fair to goroutines, so a tenant with a hundred busy connections would delay every step of any other
// request, or of a health check, by a hundred time slices. A tenant's large requests therefore take turns.

const (
	// largeWork is the charge for decoding and handling from which a request needs a turn. It is about 500 entries.
	largeWork = 256 << 10
	// turnLength ends the turn of a request that waits, as for a disk or for the client to read. It is longer than
	// the work of any request.
	turnLength = 250 * time.Millisecond
)

// A turn is a connection's place in the gate tenant.LargeRequests.
type turn struct {
	pass   tenant.Pass
	expiry *time.Timer // leaves the gate
}

// takeTurn waits for a turn, unless the current request has one or has used it up. It reports whether it waited, and fails if the
// connection closes.
func (c *Conn) takeTurn(account *tenant.Account) (waited bool, err error) {
	if c.turn.Load() != nil {
		return false, nil
	}
	pass, err := account.Enter(c.ctx, tenant.LargeRequests)
	if err != nil {
		return true, c.ctx.Err()
	}
	if !pass.Waited {
		// The tenant's other runnable connections now queue at the gate. Otherwise each would run to completion, and find
		// the gate free.
		runtime.Gosched()
	}
	c.turn.Store(&turn{pass, time.AfterFunc(turnLength, pass.Leave)})
	return pass.Waited, nil
}

// EndTurn ends the current request's turn, if it has one, so that another large request of its tenant can run. Call it, or
// tenant.EndTurn with the connection's context, before the request blocks. Otherwise the turn ends when the response has
// been sent or queued. It may be called from any goroutine.
func (c *Conn) EndTurn() {
	if c.turn.Load() == nil { // the usual case, and cheaper than the swap
		return
	}
	if t := c.turn.Swap(nil); t != nil && t.expiry.Stop() {
		t.pass.Leave()
	}
}

// yieldIfBusy lets other goroutines run after about a millisecond of a tenant's requests. The scheduler would let a
// connection that always has input run for 10 to 20 ms. cost is the request memory of the latest request.
func (c *Conn) yieldIfBusy(cost int64) {
	const minCost = 8 << 10
	if c.account == nil {
		return
	}
	c.workSinceYield += max(cost, minCost)
	if c.workSinceYield >= largeWork {
		c.workSinceYield = 0
		runtime.Gosched()
	}
}
