package server

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// ordinaryFrame exceeds the clients' default maximum request size. It is also the least share.
	ordinaryFrame = 2 << 20
	// smallCharge is more than a heartbeat or the handling of a typical produce request needs.
	smallCharge = 64 << 10
	// maxMemoryWait is the clients' default request timeout.
	maxMemoryWait = 30 * time.Second
)

// memoryWaitReports are the times at which a wait is reported. A shorter one is ordinary flow control, and the second
// report makes it persistent.
var memoryWaitReports = []time.Duration{time.Second, 7 * time.Second}

var (
	errMemoryDelay   = errors.New("a request has waited for memory for over a second")
	errMemoryWait    = errors.New("a request timed out waiting for memory")
	errMemoryBacklog = errors.New("too many large responses wait for memory")
)

// memoryPool is the memory of the requests and responses in flight (decision 0057).
//
// Each principal has a share of it, and charges beyond that wait for the principal's own requests. Connections that each
// hold some memory could then wait for each other, so one of them at a time may overdraw. A request or response that is
// larger than a share by itself is admitted outside the shares, but only for one connection of the pool at a time.
type memoryPool struct {
	limit  int64
	used   *atomic.Int64 // written under mu
	report func(principal string, reason error)

	mu         sync.Mutex
	principals map[string]*principalMemory
	oversized  *claim // needs more than a share; what it holds counts against nobody
}

// principalMemory is the state of the connections of one principal. memoryPool.mu guards it.
type principalMemory struct {
	name      string
	claims    int
	used      atomic.Int64 // may be read without the lock
	queue     []*charge
	isFull    bool // a charge in queue waits for the share, and later ones must not overtake it
	overdrawn *claim
}

// A claim is what one connection holds of a pool.
type claim struct {
	pool      *memoryPool
	principal *principalMemory // written under pool.mu, while the connection has no other request
	held      int64            // guarded by pool.mu
}

// A charge adds to a claim.
type charge struct {
	n         int64 // bytes
	total     int64 // bytes of the whole frame, or of the handling or the response so far
	isProduce bool  // it is for the frame of a request that may overlap
	first     bool  // of its request, which must not prolong an earlier request's overdraft
	allocated bool  // the memory is already in use

	// These are set only if it waits.
	claim *claim
	ready chan struct{} // closed when it is admitted
}

// newMemoryPool returns a pool in which a lone principal's share is half of limit, and all shares together are below
// twice limit. report is called for long and failed waits.
func newMemoryPool(limit int64, used *atomic.Int64, report func(principal string, reason error)) *memoryPool {
	return &memoryPool{limit: min(limit, 1<<60), used: used, report: report, principals: make(map[string]*principalMemory)}
}

// newClaim returns an empty claim of the unnamed principal.
func (p *memoryPool) newClaim() *claim {
	c := &claim{pool: p}
	c.setPrincipal("")
	return c
}

// setPrincipal moves an empty claim to a principal. Moving it back to "" lets the pool forget that principal.
func (c *claim) setPrincipal(name string) {
	p := c.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	if old := c.principal; old != nil {
		old.claims--
		if old.claims == 0 {
			delete(p.principals, old.name)
		}
	}
	if p.principals[name] == nil {
		p.principals[name] = &principalMemory{name: name}
	}
	c.principal = p.principals[name]
	c.principal.claims++
}

// measureLocked returns the bytes that count against a principal's share, and that share. It is a dynamic threshold, as in
// the shared buffers of network switches: a fixed fraction of what the others leave.
func (p *memoryPool) measureLocked(m *principalMemory) (used, share int64) {
	used = m.used.Load()
	others := p.used.Load() - used
	switch {
	case p.oversized == nil:
	case p.oversized.principal == m:
		used -= p.oversized.held
	default:
		others -= p.oversized.held
	}
	return used, max((2*p.limit-others)/4, min(ordinaryFrame, p.limit))
}

// tryAcquire adds a charge if it need not wait.
func (c *claim) tryAcquire(ch charge) bool {
	c.pool.mu.Lock()
	defer c.pool.mu.Unlock()
	return c.admitLocked(&ch)
}

func (c *claim) admitLocked(ch *charge) bool {
	p, m := c.pool, c.principal
	used, share := p.measureLocked(m)
	switch {
	case ch.first && c.isExceptionLocked():
		return false
	case p.oversized == c, used+ch.n <= ch.findPriorityLimit(share):
	case max(ch.total, c.held+ch.n) > share:
		if p.oversized != nil || ch.first {
			return false
		}
		p.oversized = c
	case !m.isFull && used+ch.n <= share:
	case ch.first && c.held > 0, m.overdrawn != nil && m.overdrawn != c:
		return false
	default:
		m.overdrawn = c
	}
	c.addLocked(ch.n)
	return true
}

// findPriorityLimit returns up to how many bytes of its principal a charge passes the queue. Large requests hold at most two
// shares, with the overdraft, so they do not stop producers, and producers do not stop heartbeats.
func (ch *charge) findPriorityLimit(share int64) int64 {
	switch {
	case ch.total <= smallCharge:
		return 3 * share
	case ch.isProduce && ch.total <= min(ordinaryFrame, share):
		return 2*share + share/2
	}
	return 0
}

// isExceptionLocked reports whether the claim may exceed its principal's share.
func (c *claim) isExceptionLocked() bool { return c.principal.overdrawn == c || c.pool.oversized == c }

func (c *claim) addLocked(n int64) {
	c.held += n
	c.principal.used.Add(n)
	c.pool.used.Add(n)
}

// await blocks until a charge has been added. It fails with errMemoryWait, errMemoryBacklog or the error of ctx.
func (c *claim) await(ctx context.Context, ch charge) error {
	ch.claim = c
	ch.ready = make(chan struct{})
	name := c.principal.name
	if !c.enqueue(&ch) {
		c.pool.report(name, errMemoryBacklog)
		return errMemoryBacklog
	}
	for _, after := range memoryWaitReports {
		notice := time.AfterFunc(after, func() { c.pool.report(name, errMemoryDelay) })
		defer notice.Stop()
	}
	select {
	case <-ch.ready:
		return nil
	case <-time.After(maxMemoryWait):
	case <-ctx.Done():
	}
	switch {
	case !c.withdraw(&ch):
		return nil
	case ctx.Err() != nil:
		return ctx.Err()
	}
	c.pool.report(name, errMemoryWait)
	return errMemoryWait
}

// enqueue adds a waiter. It rejects one whose memory is in use if the others already have more than a share in use.
func (c *claim) enqueue(ch *charge) bool {
	p, m := c.pool, c.principal
	p.mu.Lock()
	defer p.mu.Unlock()
	var backlog int64
	for _, other := range m.queue {
		if other.allocated {
			backlog += other.n
		}
	}
	if _, share := p.measureLocked(m); ch.allocated && backlog > share {
		return false
	}
	m.queue = append(m.queue, ch)
	p.admitWaitersLocked(m)
	return true
}

// withdraw removes a waiter. It returns false if the charge was admitted first.
func (c *claim) withdraw(ch *charge) bool {
	p, m := c.pool, c.principal
	p.mu.Lock()
	defer p.mu.Unlock()
	i := slices.Index(m.queue, ch)
	if i < 0 {
		return false
	}
	m.queue = slices.Delete(m.queue, i, i+1)
	p.admitWaitersLocked(m)
	return true
}

func (p *memoryPool) admitWaitersLocked(m *principalMemory) {
	m.isFull = false
	m.queue = slices.DeleteFunc(m.queue, func(ch *charge) bool {
		if ch.claim.admitLocked(ch) {
			close(ch.ready)
			return true
		}
		waitsForItself := ch.first && ch.claim.isExceptionLocked()
		m.isFull = m.isFull || !waitsForItself && !p.isOversizedLocked(ch)
		return false
	})
}

// isOversizedLocked reports whether a waiting charge would take its claim beyond a whole share.
func (p *memoryPool) isOversizedLocked(ch *charge) bool {
	_, share := p.measureLocked(ch.claim.principal)
	return max(ch.total, ch.claim.held+ch.n) > share
}

// release returns n bytes.
func (c *claim) release(n int64) {
	if n == 0 {
		return
	}
	p, m := c.pool, c.principal
	p.mu.Lock()
	defer p.mu.Unlock()
	c.addLocked(-n)
	if m.overdrawn == c && c.held == 0 {
		m.overdrawn = nil
	}
	if p.oversized == c && c.held <= smallCharge {
		p.oversized = nil
		for _, other := range p.principals { // they go first, so that one principal cannot keep the place
			if other != m {
				p.admitWaitersLocked(other)
			}
		}
	}
	p.admitWaitersLocked(m)
}

// A pressure is how much a claim is in the way of waiting charges.
type pressure int8

const (
	noPressure pressure = iota
	delaying            // they proceed one at a time
	blocking            // they may not proceed at all
)

func (c *claim) measurePressure() pressure {
	p := c.pool
	p.mu.Lock()
	defer p.mu.Unlock()
	m := c.principal
	needsPlace := func(ch *charge) bool { return ch.claim != c && p.isOversizedLocked(ch) }
	needsShare := func(ch *charge) bool { return ch.claim != c && !p.isOversizedLocked(ch) }
	if p.oversized == c {
		for _, other := range p.principals {
			if slices.ContainsFunc(other.queue, needsPlace) {
				return blocking
			}
		}
	}
	switch used, share := p.measureLocked(m); {
	case c.held == 0 || !slices.ContainsFunc(m.queue, needsShare):
		return noPressure
	case m.overdrawn == c || used >= 3*share:
		return blocking
	}
	return delaying
}

func (p *memoryPool) countWaiting() (n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, m := range p.principals {
		n += len(m.queue)
	}
	return n
}
