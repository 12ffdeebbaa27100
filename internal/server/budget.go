package server

import (
	"context"
	"sync"
	"sync/atomic"
)

// budget limits the bytes of in-flight requests across the connections that have no tenant.
// Claims that do not fit wait in FIFO order.
//
// Memory is claimed as a request arrives, so connections that each hold a partial request could deadlock. To prevent
// that, one connection at a time may exceed the limit, by at most the maximum request size, until its request has
// started. The read timeout closes that connection if its client stalls.
type budget struct {
	limit   int64
	used    *atomic.Int64
	waiting atomic.Int32 // length of queue

	mu        sync.Mutex
	queue     []*waiter
	overLimit bool // a claim currently exceeds the limit
}

// waiter is a claim that waits for n more bytes.
type waiter struct {
	claim *claim
	n     int64
	ready chan struct{} // closed when the bytes are granted
}

// claim is one connection's share of the budget. Only the connection's reader accesses it, or the budget while that
// reader is waiting.
type claim struct {
	n         int64
	overLimit bool // this is the claim allowed to exceed the limit
}

func (b *budget) init(limit int64, used *atomic.Int64) { b.limit, b.used = limit, used }

// tryAcquire claims n more bytes if they fit and there are no waiters.
func (c *claim) tryAcquire(b *budget, n int64) bool {
	if b.waiting.Load() > 0 || !b.tryReserve(n) {
		return false
	}
	c.n += n
	return true
}

// tryReserve adds n to the used bytes if the limit allows. Any size fits an unused budget; otherwise a request
// larger than the limit would wait forever.
func (b *budget) tryReserve(n int64) bool {
	for {
		used := b.used.Load()
		if used > 0 && used+n > b.limit {
			return false
		}
		if b.used.CompareAndSwap(used, used+n) {
			return true
		}
	}
}

// acquire claims n more bytes, blocking until they are granted or ctx ends.
func (c *claim) acquire(ctx context.Context, b *budget, n int64) error {
	w := &waiter{claim: c, n: n, ready: make(chan struct{})}
	b.mu.Lock()
	b.queue = append(b.queue, w)
	b.waiting.Add(1)
	b.grantLocked()
	b.mu.Unlock()
	select {
	case <-w.ready:
		return nil
	case <-ctx.Done():
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	select {
	case <-w.ready: // granted concurrently; release returns the bytes
	default:
		b.dequeueLocked(w)
		b.grantLocked()
	}
	return ctx.Err()
}

// grantLocked grants waiters in order while they fit, then lets one partial request exceed the limit. The caller
// must hold b.mu.
func (b *budget) grantLocked() {
	for len(b.queue) > 0 && b.tryReserve(b.queue[0].n) {
		b.serveLocked(b.queue[0])
	}
	for i := 0; i < len(b.queue); {
		w := b.queue[i]
		if !b.overLimit && w.claim.n > 0 {
			b.overLimit, w.claim.overLimit = true, true
		}
		if !w.claim.overLimit {
			i++
			continue
		}
		b.used.Add(w.n)
		b.serveLocked(w)
	}
}

func (b *budget) serveLocked(w *waiter) {
	w.claim.n += w.n
	b.dequeueLocked(w)
	close(w.ready)
}

func (b *budget) dequeueLocked(w *waiter) {
	for i := range b.queue {
		if b.queue[i] == w {
			b.queue = append(b.queue[:i], b.queue[i+1:]...)
			b.waiting.Add(-1)
			return
		}
	}
}

// addSmall accounts for a request that is already in a scratch buffer, which is bounded by the number of
// connections. It never blocks, so heartbeats and fetches proceed while large requests wait.
func (c *claim) addSmall(b *budget, n int64) {
	b.used.Add(n)
	c.n += n
}

// release returns the whole claim to the budget.
func (c *claim) release(b *budget) {
	if c.n == 0 {
		return
	}
	b.used.Add(-c.n)
	c.n = 0
	if !c.overLimit && b.waiting.Load() == 0 {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if c.overLimit {
		b.overLimit, c.overLimit = false, false
	}
	b.grantLocked()
}
