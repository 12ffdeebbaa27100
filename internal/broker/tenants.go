package broker

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/security/auth"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/security/tenant"
	"github.com/travisjeffery/jocko/internal/server"
)

// This file charges the memory that a request needs to its principal (decision 0057). The charges are estimates, which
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

	// minRequestMemory is the least Options.MaxRequestMemory that takes effect.
	minRequestMemory = 16 << 20
	// partitionAllowance is added to that limit for each partition of the cluster, so that a request can list them all.
	partitionAllowance = 2 << 10
	// fewElements is the number of array elements with which a request cannot multiply the size of its response by much.
	fewElements = 8
)

// assignTenant binds a connection to its principal, and to an account unless that is trusted. An error must close the
// connection.
func (b *Broker) assignTenant(conn *server.Conn, c *connection) error {
	// Super users, and anonymous clients without an authorizer, can delete everything anyway.
	isTrusted := b.Authorizer == nil && c.principal == auth.Anonymous ||
		b.Authorizer != nil && slices.Contains(b.Authorizer.SuperUsers, c.principal)
	if !isTrusted {
		c.account = b.Tenants.Account(c.principal.String())
	}
	return conn.SetPrincipal(c.principal.String(), c.account)
}

// CheckLargeRequest implements server.Handler. Only records make a request huge, and such a request can take half of a small
// broker's memory, so it needs the permission to write some.
func (b *Broker) CheckLargeRequest(conn *server.Conn, size int) error {
	if b.Authorizer == nil || int64(size) <= max(b.MaxRequestMemory/2, minRequestMemory) {
		return nil
	}
	subject := (&Request{Conn: conn}).currentSubject()
	if b.Authorizer.AllowsAny(b.image().ACLIndex(), subject, auth.Write, auth.Topic) {
		return nil
	}
	err := fmt.Errorf("a request of %d MiB needs an ACL to write to some topic", size>>20)
	b.Tenants.Report(subject.Principal().String(), tenant.RequestSize, err)
	return err
}

// errACLsChanged closes the connection, so that the client sends its request again.
var errACLsChanged = errors.New("ACLs changed while the response waited for memory")

// requestMemory is the memory accounting of one request.
//
// A few bytes on the wire can need a hundred times as much memory, or ask for the same large result again, so decoding
// and responding have a limit. A response that describes each resource only once has none: the broker's state bounds it.
type requestMemory struct {
	limit              int64 // bytes, for each of handling and encoding
	unlimited          bool  // the limit no longer applies
	handling, encoding int64 // bytes so far
	ledger             *tenant.Ledger
	principal          auth.Principal

	credit int        // bytes that are charged to the connection, but not used yet
	waited bool       // a charge has waited since the request was last admitted
	acls   *acl.Index // under which the request ran until then
	err    error      // of the first charge that failed; it closes the connection
}

// beginAccounting charges the decoding of the request's body.
func (b *Broker) beginAccounting(rq *Request) {
	c := rq.connection()
	rq.account = c.account
	limit := max(b.MaxRequestMemory, minRequestMemory) + partitionAllowance*int64(rq.Image.PartitionCount())
	rq.memory = requestMemory{limit: limit, ledger: b.Tenants, principal: c.principal, credit: chargeStep}
	if rq.chargeDecoding == nil {
		rq.chargeDecoding = func(n int) error { return rq.charge(decodedCopies * n) }
		rq.chargeEncoding = rq.chargeResponse
	}
	rq.decoder.Charge = rq.chargeDecoding
	rq.decoder.ElementCost = elementCost
}

// checkLimit returns an error, and reports it, if the request may not need that many bytes.
func (m *requestMemory) checkLimit(bytes int64) error {
	if m.unlimited || bytes <= m.limit {
		return nil
	}
	err := fmt.Errorf("the entries of one request need more than %d MiB", m.limit>>20)
	m.ledger.Report(m.principal.String(), tenant.RequestMemory, err)
	return err
}

// limitIfRepeated applies the request's memory limit only if it names one of the resources that it describes twice.
func limitIfRepeated[K comparable](rq *Request, resources []K) {
	seen := make(map[K]bool, len(resources))
	for _, r := range resources {
		seen[r] = true
	}
	rq.memory.unlimited = len(seen) == len(resources)
}

// chargeResponse claims n bytes for encoding the response.
func (rq *Request) chargeResponse(n int) error {
	rq.memory.encoding += int64(n)
	if err := rq.memory.checkLimit(rq.memory.encoding); err != nil {
		return err
	}
	return rq.Conn.ChargeResponse(n)
}

// charge claims n bytes until the response has been sent. It may only be called in Start, and fails like
// server.Conn.Charge or beyond the request's limit.
func (rq *Request) charge(n int) error { return rq.chargeWith((*server.Conn).Charge, n) }

func (rq *Request) chargeWith(claim func(*server.Conn, int) (bool, error), n int) error {
	m := &rq.memory
	if m.err != nil {
		return m.err
	}
	m.credit -= n
	if m.credit >= 0 {
		return nil
	}
	step := max(-m.credit, chargeStep)
	m.credit += step
	m.handling += int64(step)
	m.err = m.checkLimit(m.handling)
	if m.err != nil {
		return m.err
	}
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

// readmitAfterCharges admits a request again if it has waited for memory. Call it before any permission is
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

// isOversized reports whether a pooled request, whose arrays have capacity elements, is too large for a
// request with n elements. That is not charged for the rest, so it must not hold much of it through a wait.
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
