package broker

import (
	"errors"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/auth"
	"github.com/travisjeffery/jocko/internal/auth/acl"
	"github.com/travisjeffery/jocko/internal/server"
)

// This file charges the memory that a request needs to its tenant (decision 0057). The charges are estimates, which
// the tests in test/hostile compare with the heap.
const (
	// decodedCopies is how often a handler may copy what was decoded: into its own structs, an error message and the
	// response.
	decodedCopies = 4
	// elementCost, times decodedCopies, is what a handler needs for each array element besides those copies, in bytes.
	elementCost = 96
	// resultCost is the memory of a result that describes the broker's state, such as a partition, in bytes.
	resultCost = 256
	// chargeStep is the size of a request's first charge, which is free, and the least size of the others.
	chargeStep = 16 << 10
)

// assignTenant binds a connection to the account of its principal, unless that is trusted. An error must close the
// connection.
func (b *Broker) assignTenant(conn *server.Conn, c *connection) error {
	// Super users, and anonymous clients without an authorizer, can delete everything anyway.
	if b.Authorizer == nil && c.principal == auth.Anonymous ||
		b.Authorizer != nil && slices.Contains(b.Authorizer.SuperUsers, c.principal) {
		return nil
	}
	c.account = b.Tenants.Account(c.principal.String())
	return conn.SetTenant(c.account)
}

// chargeGroups charges the connection's current groups, of which a token can have a thousand, in place of its earlier
// ones. It fails like tenant.Account.Reserve, unless the connection is guaranteed; see server.Conn.IsGuaranteed.
func (c *connection) chargeGroups(guaranteed bool) error {
	const groupCost, freeBytes = 64, 4 << 10
	var n int64
	for _, g := range c.groups {
		n += groupCost + int64(len(g))
	}
	if n <= freeBytes { // the connection's own charge covers them
		n = 0
	}
	if guaranteed {
		c.account.Charge(n - c.groupBytes)
	} else if err := c.account.Reserve(n - c.groupBytes); err != nil {
		return err
	}
	c.groupBytes = n
	return nil
}

// errACLsChanged closes the connection, so that the client sends its request again.
var errACLsChanged = errors.New("ACLs changed while the response waited for memory")

// requestMemory is the memory accounting of one request.
type requestMemory struct {
	reserved int64      // bytes of client state for its metadata changes in flight
	credit   int        // bytes that are charged to the connection, but not used yet
	waited   bool       // a charge has waited since the request was last admitted
	acls     *acl.Index // under which the request ran until then
	err      error      // of the first charge that failed; it closes the connection
}

// beginAccounting charges the decoding of the request's body to its tenant, if it has one.
func (rq *Request) beginAccounting() {
	rq.account = rq.connection().account
	rq.memory = requestMemory{credit: chargeStep}
	if rq.account == nil {
		return
	}
	if rq.chargeDecoding == nil {
		rq.chargeDecoding = func(n int) error { return rq.charge(decodedCopies * n) }
	}
	rq.decoder.Charge = rq.chargeDecoding
	rq.decoder.ElementCost = elementCost
}

// charge claims n bytes until the response has been sent. It may only be called in Start, and fails like
// server.Conn.Charge.
func (rq *Request) charge(n int) error { return rq.chargeWith((*server.Conn).Charge, n) }

func (rq *Request) chargeWith(claim func(*server.Conn, int) (bool, error), n int) error {
	m := &rq.memory
	if rq.account == nil || m.err != nil {
		return m.err
	}
	m.credit -= n
	if m.credit >= 0 {
		return nil
	}
	step := max(-m.credit, chargeStep)
	m.credit += step
	waited, err := claim(rq.Conn, step)
	if waited && !m.waited {
		m.waited = true
		m.acls = rq.Image.ACLIndex()
	}
	m.err = err
	return err
}

// reserveResults charges n results that the handler is about to build, if their number depends on the broker's state
// instead of the request's size. If it returns false, the connection is closed and the handler's response is ignored.
func (rq *Request) reserveResults(n int) bool { return rq.charge(n*resultCost) == nil }

// chargeResults is like reserveResults for results that have been built.
func (rq *Request) chargeResults(n int) bool {
	return rq.chargeWith((*server.Conn).ChargeAllocated, n*resultCost) == nil
}

// chargeShareKeys charges the keys of n partitions of a share group. The request has the group's ID once, but each key
// repeats it. It fails like charge.
func (rq *Request) chargeShareKeys(group string, n int) error { return rq.charge(2 * len(group) * n) }

// readmitAfterCharges admits a request again if it has waited for its tenant's memory. Call it before any permission is
// checked.
func (b *Broker) readmitAfterCharges(rq *Request) error {
	if !rq.memory.waited {
		return nil
	}
	rq.memory.waited = false
	b.readmit(rq)
	return rq.checkSessionAfterWait()
}

// checkCharges returns an error if a handler's response must not be sent: a charge failed, or the permissions on which
// the response relies may have ended while a charge waited.
func (b *Broker) checkCharges(rq *Request) error {
	m := &rq.memory
	switch {
	case m.err != nil || !m.waited:
		return m.err
	case rq.authorizer != nil && m.acls != b.image().ACLIndex():
		return errACLsChanged
	}
	return rq.checkSessionAfterWait()
}

// checkSessionAfterWait allows a session to end while its last request is in flight, but not long before that runs.
func (rq *Request) checkSessionAfterWait() error {
	if !rq.sessionEnd.IsZero() && time.Since(rq.sessionEnd) > time.Second {
		return errSessionExpired
	}
	return nil
}

// isOversized reports whether a pooled request, whose arrays have capacity elements, is too large for a tenant's
// request with n elements. A tenant is not charged for the rest, so it must not hold much of it through a wait.
func isOversized(capacity, n int) bool {
	const negligible = 64
	return capacity > max(8*n, negligible)
}

// countCapacity returns the capacity of topics plus that of their partition arrays, including the unused ones.
func countCapacity[T any](topics []T, partitions func(*T) int) int {
	topics = topics[:cap(topics)]
	n := len(topics)
	for i := range topics {
		n += partitions(&topics[i])
	}
	return n
}
