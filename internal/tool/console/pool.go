package console

import (
	"context"
	"slices"
	"sync"
	"time"
)

// A pool divides a capacity, such as slots or bytes, among owners: principals, or the networks of browsers that have no
// session. An owner may hold half of what the others leave, rounded up, so some capacity remains for a newcomer. Owners
// that wait are served round-robin, however many calls each has queued.
//
// Set the options before the first use. A pool is safe for concurrent use.
type pool struct {
	capacity int
	maxShare int  // if not 0, a further limit on what one owner holds
	unshared bool // there is only one owner, who may hold everything

	mu     sync.Mutex
	used   int
	held   map[string]int // by owner
	queues []*ownerQueue  // in the order of their turns; none is empty
}

// ownerQueue holds the calls of one owner that wait for a slot, oldest first. Closing a channel grants the slot.
type ownerQueue struct {
	owner   string
	waiters []chan struct{}
}

// tryAcquire takes n units if they are within the owner's share. If it succeeds, the caller must release them.
func (p *pool) tryAcquire(owner string, n int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.takeLocked(owner, n)
}

// acquireSlot waits for one unit, which the caller must release. It fails with errBusy after queueTimeout, or with the
// error of ctx.
func (p *pool) acquireSlot(ctx context.Context, owner string) error {
	granted := p.enqueue(owner)
	var err error
	select {
	case <-granted:
		return nil
	case <-time.After(queueTimeout):
		err = errBusy
	case <-ctx.Done():
		err = ctx.Err()
	}
	if !p.dequeue(granted) { // the slot was granted meanwhile
		p.release(owner, 1)
	}
	return err
}

// release returns n units, and passes them on to calls that wait.
func (p *pool) release(owner string, n int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.used -= n
	p.held[owner] -= n
	if p.held[owner] == 0 {
		delete(p.held, owner)
	}
	p.endTurnLocked(owner)
	p.grantLocked()
}

func (p *pool) takeLocked(owner string, n int) bool {
	share := p.capacity - (p.used - p.held[owner]) // what the others leave
	if !p.unshared {
		share -= share / 2
		if p.maxShare > 0 {
			share = min(share, p.maxShare)
		}
	}
	if p.held[owner]+n > share {
		return false
	}
	if p.held == nil {
		p.held = make(map[string]int)
	}
	p.held[owner] += n
	p.used += n
	return true
}

// enqueue returns a channel that is closed when the owner has been granted a slot.
func (p *pool) enqueue(owner string) chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	i := p.findQueueLocked(owner)
	if i < 0 {
		i = len(p.queues)
		p.queues = append(p.queues, &ownerQueue{owner: owner})
	}
	granted := make(chan struct{})
	p.queues[i].waiters = append(p.queues[i].waiters, granted)
	p.grantLocked()
	return granted
}

// dequeue removes a waiter, and reports whether it was still waiting.
func (p *pool) dequeue(granted chan struct{}) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, q := range p.queues {
		if i := slices.Index(q.waiters, granted); i >= 0 {
			p.removeWaiterLocked(q, i)
			return true
		}
	}
	return false
}

// grantLocked grants slots, one per turn, until no owner that waits can take another.
func (p *pool) grantLocked() {
	for i := 0; i < len(p.queues); {
		q := p.queues[i]
		if !p.takeLocked(q.owner, 1) {
			i++
			continue
		}
		close(q.waiters[0])
		p.removeWaiterLocked(q, 0)
		p.endTurnLocked(q.owner)
	}
}

// endTurnLocked moves an owner's queue, if it has one, behind the others.
func (p *pool) endTurnLocked(owner string) {
	if i := p.findQueueLocked(owner); i >= 0 {
		q := p.queues[i]
		p.queues = append(slices.Delete(p.queues, i, i+1), q)
	}
}

func (p *pool) removeWaiterLocked(q *ownerQueue, i int) {
	q.waiters = slices.Delete(q.waiters, i, i+1)
	p.queues = slices.DeleteFunc(p.queues, func(q *ownerQueue) bool { return len(q.waiters) == 0 })
}

// findQueueLocked returns the index of an owner's queue, or -1.
func (p *pool) findQueueLocked(owner string) int {
	return slices.IndexFunc(p.queues, func(q *ownerQueue) bool { return q.owner == owner })
}
