package commitlog

import (
	"slices"
	"sync"
	"time"
)

// An Isolator keeps a loop that serves all log directories from blocking on one of them. Any call
// that locks a log can block, because an append holds the lock while it writes. See [Isolate].
type Isolator struct {
	Timeout time.Duration // how long the loop waits for one call
	// Always isolates even the broker's only directory, for calls that the loop's other work should overtake.
	Always bool

	mu      sync.Mutex
	blocked map[*DirHealth]*blockedDir
}

// blockedDir is a directory with calls that exceeded the timeout and have not returned.
type blockedDir struct {
	calls   int
	waiters []Waiter // in order of arrival
	waiting map[Waiter]bool
}

// A Waiter is notified through Mark when a directory accepts calls again. It must be comparable.
type Waiter interface{ Mark() }

// A LateCall is a call that exceeded the timeout and continues in the background.
type LateCall[R any] struct {
	done   chan struct{}
	result R
}

// Done reports whether the call has returned.
func (c *LateCall[R]) Done() bool {
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

// Wait blocks until the call has returned and returns its result.
func (c *LateCall[R]) Wait() R {
	<-c.done
	return c.result
}

// Isolate calls f(arg), which may block on dir, and reports in ok whether it returned within the
// timeout. If f times out, it continues in the background and late provides its result. Until f
// returns, Isolate rejects further calls for dir without running them: ok is false and late is nil.
// Whenever ok is false, w, if not nil, is marked once dir accepts calls again.
//
// f must not access state that the caller modifies. If dir is nil or the broker's only directory,
// there is nothing to protect, and f is called directly without allocating, unless in.Always is set.
func Isolate[A, R any](in *Isolator, dir *DirHealth, w Waiter, f func(A) R, arg A) (result R, late *LateCall[R], ok bool) {
	if !in.Always && !dir.NeedsIsolation() {
		return f(arg), nil, true
	}
	if in.addWaiterIfBlocked(dir, w) {
		return result, nil, false
	}
	call := startCall(f, arg)
	timer := time.NewTimer(in.Timeout)
	defer timer.Stop()
	select {
	case <-call.done:
		return call.result, nil, true
	case <-timer.C:
		in.block(dir, w, call.done)
		return result, call, false
	}
}

// NeedsIsolation reports whether the broker has other log directories that a stall must not affect.
func (h *DirHealth) NeedsIsolation() bool { return h != nil && h.hasOtherDirs }

func startCall[A, R any](f func(A) R, arg A) *LateCall[R] {
	call := &LateCall[R]{done: make(chan struct{})}
	go func() {
		call.result = f(arg)
		close(call.done)
	}()
	return call
}

func (in *Isolator) addWaiterIfBlocked(dir *DirHealth, w Waiter) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	b := in.blocked[dir]
	if b != nil {
		b.add(w)
	}
	return b != nil
}

func (b *blockedDir) add(w Waiter) {
	if w != nil && !b.waiting[w] {
		b.waiters = append(b.waiters, w)
		b.waiting[w] = true
	}
}

// block rejects calls for dir until done is closed.
func (in *Isolator) block(dir *DirHealth, w Waiter, done <-chan struct{}) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.blocked == nil {
		in.blocked = make(map[*DirHealth]*blockedDir)
	}
	b := in.blocked[dir]
	if b == nil {
		b = &blockedDir{waiting: make(map[Waiter]bool)}
		in.blocked[dir] = b
	}
	b.calls++
	b.add(w)
	go func() {
		<-done
		for _, w := range in.unblock(dir, w) {
			w.Mark()
		}
	}()
}

// unblock records that the late call of w has returned. After the last such call it returns the waiters, with w at
// the end: otherwise a busy partition on a slow disk would always be first, and starve the others.
func (in *Isolator) unblock(dir *DirHealth, w Waiter) []Waiter {
	in.mu.Lock()
	defer in.mu.Unlock()
	b := in.blocked[dir]
	if i := slices.Index(b.waiters, w); i >= 0 {
		b.waiters = append(slices.Delete(b.waiters, i, i+1), w)
	}
	if b.calls--; b.calls > 0 {
		return nil
	}
	delete(in.blocked, dir)
	return b.waiters
}
