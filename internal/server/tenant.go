package server

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/admission"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tenant"
)

// This file gives each tenant its own request memory (decision 0057), so that it only ever waits for its own requests.
// Trusted principals share the budget in budget.go.

const (
	// minTenantPool keeps a small queued.max.request.bytes from rejecting ordinary requests.
	minTenantPool = 32 << 20
	// minTenantShare fits a request of the clients' default maximum size, however many tenants are active.
	minTenantShare = 2 << 20
	// smallCharge is the size up to which a request or response waits only if its tenant holds twice its share, so
	// that heartbeats pass while large requests wait.
	smallCharge = 64 << 10
	// maxMemoryWait limits a tenant's wait for its own memory. It is the clients' default request timeout.
	maxMemoryWait = 30 * time.Second

	// connectionCost is the client state that a connection is charged, in bytes.
	connectionCost = 16 << 10
	// queuedRequestCost is the request memory of a small request that overlaps with an earlier one. connectionCost covers
	// only one request.
	queuedRequestCost = 8 << 10
	// minTenantConnections may be opened even by a tenant whose share is full, which must connect to delete state.
	minTenantConnections = 64
)

var (
	errMemoryWait    = errors.New("timed out waiting for the principal's share of request.memory.max.bytes")
	errMemoryBacklog = errors.New("too many responses wait for the principal's share of request.memory.max.bytes")
)

// tenantPool is the request memory and the connection slots of all tenants.
type tenantPool struct {
	capacity int64
	used     atomic.Int64
	waiting  atomic.Int32

	mu             sync.Mutex
	byAccount      map[*tenant.Account]*tenantMemory
	connections    connectionCounts
	maxConnections int            // 0 means no limit
	maxPerListener map[string]int // likewise
}

// connectionCounts counts connections in total and by listener. The zero value is ready to use.
type connectionCounts struct {
	total      int
	byListener map[string]int
}

func (c *connectionCounts) add(listener string, n int) {
	if c.byListener == nil {
		c.byListener = make(map[string]int)
	}
	c.total += n
	c.byListener[listener] += n
}

// hasReachedShare reports whether a tenant that has own of all tenants' connections may not open another under a limit.
// Slots are cheap and one application may need nearly all of them, so a tenant leaves only a tenth, rounded up.
func hasReachedShare(own, all, limit int) bool {
	left := limit - (all - own)
	return limit > 0 && own >= max(left*9/10, 1)
}

// init sizes the pool so that a lone tenant can hold at most limit bytes, and all together about twice that.
func (p *tenantPool) init(limit int64) {
	p.capacity = max(2*min(limit, 1<<60), minTenantPool)
	p.byAccount = make(map[*tenant.Account]*tenantMemory)
}

// setMaxConnections applies the lower of the limits on all connections, and those of the listeners. It does not close any.
func (p *tenantPool) setMaxConnections(limits admission.Limits) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.maxPerListener = limits.PerListener
	p.maxConnections = limits.Connections
	if limits.Descriptors > 0 && (p.maxConnections == 0 || limits.Descriptors < p.maxConnections) {
		p.maxConnections = limits.Descriptors
	}
}

// tenantMemory is the request memory of one tenant. Its share is a quarter of what the others leave, and charges
// beyond that wait. Connections that each hold some memory could then wait for each other, so one at a time may
// overdraw. No request or response may be larger than the share, which bounds the overdraft.
type tenantMemory struct {
	account     *tenant.Account
	pool        *tenantPool
	connections connectionCounts // guarded by pool.mu

	used    atomic.Int64 // written under mu
	waiting atomic.Int32 // length of queue

	mu        sync.Mutex
	queue     []*charge
	overdrawn *Conn
}

// A charge is a claim on a tenant's request memory.
type charge struct {
	conn      *Conn
	n         int64         // bytes
	total     int64         // bytes of its request or response, including n
	first     bool          // of its request, which must not join an earlier request's overdraft
	allocated bool          // the memory is already in use
	ready     chan struct{} // closed when it is granted; set only if it waits
}

// SetTenant charges the connection, and its later requests and responses, to an account. A nil account has no effect.
// It may be called once, in Opened or Start. It fails if the tenant has too many connections; the caller must then close
// this one.
func (c *Conn) SetTenant(account *tenant.Account) error {
	if account == nil {
		return nil
	}
	p := &c.srv.tenants
	p.mu.Lock()
	defer p.mu.Unlock()
	t := p.byAccount[account]
	if t == nil {
		t = &tenantMemory{account: account, pool: p}
	}
	if hasReachedShare(t.connections.total, p.connections.total, p.maxConnections) {
		return account.Reject(tenant.Connections, errors.New("the principal has reached its share of max.connections"))
	}
	listener := c.Listener()
	if hasReachedShare(t.connections.byListener[listener], p.connections.byListener[listener], p.maxPerListener[listener]) {
		return account.Reject(tenant.Connections,
			fmt.Errorf("the principal has reached its share of max.connections of listener %s", listener))
	}
	c.guaranteed = t.connections.total < minTenantConnections
	if c.guaranteed {
		account.Charge(connectionCost)
	} else if err := account.Reserve(connectionCost); err != nil {
		return err
	}
	t.connections.add(listener, 1)
	p.connections.add(listener, 1)
	p.byAccount[account] = t
	c.chargeEncoding = c.chargeResponse
	c.tenant.Store(t)
	return nil
}

// IsGuaranteed reports whether the connection is one of the few that its tenant may have even if its share is full. The
// state of such a connection must be charged, but not rejected. It may only be called in Start.
func (c *Conn) IsGuaranteed() bool { return c.guaranteed }

// leaveTenant undoes SetTenant after the connection's last request.
func (c *Conn) leaveTenant() {
	t := c.tenant.Load()
	if t == nil {
		return
	}
	t.account.Release(connectionCost)
	p := t.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	t.connections.add(c.Listener(), -1)
	p.connections.add(c.Listener(), -1)
	if t.connections.total == 0 {
		delete(p.byAccount, t.account)
	}
}

// Charge claims n bytes that the current request is about to allocate, until its response has been sent. It has no
// effect unless the connection has a tenant, and may only be called in Start.
//
// It reports whether it waited for the tenant's other requests, after which the caller must check permissions again. It
// fails if the request exceeds the tenant's share, the wait is too long or the connection closes.
func (c *Conn) Charge(n int) (waited bool, err error) { return c.chargeWork(int64(n), false) }

// ChargeAllocated is like Charge for memory whose size was not known in advance. That memory is in use during a wait, so
// it also fails if the tenant's waiting requests would together hold more than its share.
func (c *Conn) ChargeAllocated(n int) (waited bool, err error) { return c.chargeWork(int64(n), true) }

func (c *Conn) chargeWork(n int64, allocated bool) (waited bool, err error) {
	t := c.tenant.Load()
	if t == nil {
		return false, nil
	}
	work := charge{conn: c, n: n, total: c.frameCharge + c.workCharge + n, allocated: allocated}
	if work.total > t.share() || !t.tryGrant(&work) {
		c.EndTurn() // the requests that hold the memory may be waiting for it
		if waited, err = t.acquire(work); err != nil {
			return waited, err
		}
	}
	c.workCharge += n
	if c.workCharge < largeWork {
		return waited, nil
	}
	queued, err := c.takeTurn(t.account)
	return waited || queued, err
}

// IsOverShare reports whether the connection has a tenant that holds more than its share of request memory.
func (c *Conn) IsOverShare() bool {
	t := c.tenant.Load()
	return t != nil && t.used.Load() > t.share()
}

// chargeFrame claims a whole frame before it is read. Unlike in the shared budget, a length prefix that is not followed
// by its bytes delays nobody else.
func (c *Conn) chargeFrame(t *tenantMemory, size int64) error {
	var queued int64
	if c.pending.Load() > 0 {
		queued = queuedRequestCost
	}
	frame := charge{conn: c, n: size + queued, total: size, first: true}
	if size > t.share() || !t.tryGrant(&frame) {
		begun, since := c.reads.suspend(), c.srv.clock.now()
		_, err := t.acquire(frame)
		c.reads.resume(begun, since, c.srv.clock.now())
		if err != nil {
			return err
		}
	}
	c.frameCharge = size
	c.workCharge = queued
	return nil
}

// releaseFrame returns the memory of the frame that the reader holds, if any.
func (c *Conn) releaseFrame() {
	c.in.claim.release(c.in.budget)
	c.releaseMemory(c.frameCharge)
	c.frameCharge = 0
}

// chargeResponse claims n bytes for encoding the response that respond is working on.
func (c *Conn) chargeResponse(n int) error {
	_, err := c.tenant.Load().acquire(charge{conn: c, n: int64(n), total: c.responseCharge + int64(n)})
	if err == nil {
		c.responseCharge += int64(n)
	}
	return err
}

// chargeSend claims what a write holds for as long as the client does not read: the buffers for copying and
// encryption, and the cached batches that the response refers to.
func (c *Conn) chargeSend(t *tenantMemory, ranges []protocol.Range) error {
	var n int64
	if c.tls != nil || c.raw == nil {
		n = 2 * copySize
	}
	for i := range ranges {
		if ranges[i].Pin != nil {
			n += int64(len(ranges[i].Bytes))
		}
	}
	if n == 0 {
		return nil
	}
	n = min(n, t.share())
	_, err := t.acquire(charge{conn: c, n: n}) // no total, because the client does not choose these bytes
	if err == nil {
		c.responseCharge += n
	}
	return err
}

func (t *tenantMemory) share() int64 {
	others := t.pool.used.Load() - t.used.Load()
	return max((t.pool.capacity-others)/4, minTenantShare)
}

// acquire grants a charge. Its results are those of Conn.Charge.
func (t *tenantMemory) acquire(ch charge) (waited bool, err error) {
	if share := t.share(); ch.total > share {
		return false, t.account.Reject(tenant.RequestMemory, shareError(share))
	}
	if t.tryGrant(&ch) {
		return false, nil
	}
	return true, t.await(ch)
}

// await queues a charge and blocks until it is granted.
func (t *tenantMemory) await(ch charge) error {
	w, c := &ch, ch.conn
	w.ready = make(chan struct{})
	if !t.enqueue(w) {
		return t.account.Reject(tenant.RequestMemory, errMemoryBacklog)
	}
	timeout := time.NewTimer(maxMemoryWait)
	defer timeout.Stop()
	select {
	case <-w.ready:
		return nil
	case <-timeout.C:
	case <-c.ctx.Done():
	}
	switch {
	case !t.withdraw(w):
		return nil
	case c.ctx.Err() != nil:
		return c.ctx.Err()
	}
	return t.account.Reject(tenant.RequestMemory, errMemoryWait)
}

// enqueue adds a waiter, unless the waiters would then have allocated more than the share.
func (t *tenantMemory) enqueue(w *charge) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if w.allocated {
		backlog := w.n
		for _, other := range t.queue {
			if other.allocated {
				backlog += other.n
			}
		}
		if backlog > t.share() {
			return false
		}
	}
	t.queue = append(t.queue, w)
	t.grantWaitersLocked()
	return true
}

// shareError reports a request or response that needs more than the given bytes.
type shareError int64

func (e shareError) Error() string {
	return fmt.Sprintf("request or response needs more than the principal's share of request.memory.max.bytes, %d MiB", e>>20)
}

func (t *tenantMemory) tryGrant(w *charge) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.grantLocked(w, len(t.queue) > 0)
}

// grantLocked grants a charge if it may proceed. If behind is set, an earlier charge is waiting.
func (t *tenantMemory) grantLocked(w *charge, behind bool) bool {
	used, share := t.used.Load()+w.n, t.share()
	switch {
	case w.total <= smallCharge && used <= 2*share:
	case !behind && used <= share:
	case w.first && w.conn.held > 0:
		return false
	case t.overdrawn == nil, t.overdrawn == w.conn:
		t.overdrawn = w.conn
	default:
		return false
	}
	w.conn.held += w.n
	t.used.Add(w.n)
	t.pool.used.Add(w.n)
	return true
}

func (t *tenantMemory) grantWaitersLocked() {
	behind := false
	t.queue = slices.DeleteFunc(t.queue, func(w *charge) bool {
		if !t.grantLocked(w, behind) {
			behind = true
			return false
		}
		close(w.ready)
		return true
	})
	waiting := int32(len(t.queue))
	t.pool.waiting.Add(waiting - t.waiting.Swap(waiting))
}

// withdraw removes a waiter. It returns false if the charge was granted first.
func (t *tenantMemory) withdraw(w *charge) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := slices.Index(t.queue, w)
	if i < 0 {
		return false
	}
	t.queue = slices.Delete(t.queue, i, i+1)
	t.grantWaitersLocked()
	return true
}

// releaseMemory returns n bytes that the connection has claimed from its tenant.
func (c *Conn) releaseMemory(n int64) {
	if n == 0 {
		return
	}
	t := c.tenant.Load()
	t.mu.Lock()
	defer t.mu.Unlock()
	c.held -= n
	t.used.Add(-n)
	t.pool.used.Add(-n)
	if t.overdrawn == c && c.held == 0 {
		t.overdrawn = nil
	}
	if len(t.queue) > 0 {
		t.grantWaitersLocked()
	}
}

// hasMemoryPressure reports whether requests wait for memory that this connection may hold.
func (c *Conn) hasMemoryPressure() bool {
	if t := c.tenant.Load(); t != nil {
		return t.waiting.Load() > 0
	}
	return c.srv.budget.waiting.Load() > 0
}
