package server

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func newBudget(limit int64) *budget {
	b := new(budget)
	b.init(limit, new(atomic.Int64))
	return b
}

// acquireAsync runs acquire in a goroutine and returns a channel for its result.
func acquireAsync(ctx context.Context, b *budget, c *claim, n int64) chan error {
	done := make(chan error, 1)
	go func() { done <- c.acquire(ctx, b, n) }()
	synctest.Wait()
	return done
}

// granted reports whether the acquire has returned.
func granted(done chan error) bool {
	synctest.Wait()
	return len(done) == 1
}

func TestBudgetGrantsInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, ctx := newBudget(100), t.Context()
		var first, second, third, fourth claim
		if !first.tryAcquire(b, 80) {
			t.Fatal("first acquire failed within the limit")
		}
		if second.tryAcquire(b, 30) {
			t.Fatal("acquire above the limit succeeded")
		}
		two := acquireAsync(ctx, b, &second, 30)
		if third.tryAcquire(b, 1) {
			t.Error("acquire succeeded ahead of queued waiters")
		}
		three := acquireAsync(ctx, b, &third, 70)
		four := acquireAsync(ctx, b, &fourth, 1)
		if granted(two) || granted(three) || granted(four) {
			t.Error("waiter was granted memory above the limit")
		}
		first.release(b)
		if !granted(two) || !granted(three) || granted(four) {
			t.Errorf("granted: %v %v %v, want the second and third", granted(two), granted(three),
				granted(four))
		}
		second.release(b)
		if !granted(four) {
			t.Error("last waiter was not granted")
		}
		third.release(b)
		fourth.release(b)
		if n := b.used.Load(); n != 0 {
			t.Errorf("got %d bytes in use, want 0", n)
		}
	})
}

// Claims that each hold a partial request do not deadlock, because one may exceed the limit.
func TestBudgetLetsOneClaimExceedLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, ctx := newBudget(100), t.Context()
		var fresh, first, second claim
		if !first.tryAcquire(b, 50) || !second.tryAcquire(b, 50) {
			t.Fatal("initial acquires failed within the limit")
		}
		none := acquireAsync(ctx, b, &fresh, 10)
		one := acquireAsync(ctx, b, &first, 200)
		two := acquireAsync(ctx, b, &second, 200)
		if granted(none) || !granted(one) || granted(two) {
			t.Errorf("granted: %v %v %v, want only the first of those that hold a part",
				granted(none), granted(one), granted(two))
		}
		if <-acquireAsync(ctx, b, &first, 300) != nil { // the same request may keep growing
			t.Error("request already over the limit could not acquire more")
		}
		first.release(b)
		if !granted(none) || !granted(two) {
			t.Errorf("after the first was released, granted: %v %v, want both", granted(none),
				granted(two))
		}
		second.release(b)
		fresh.release(b)
		if n := b.used.Load(); n != 0 || b.overLimit {
			t.Errorf("got %d bytes in use and overLimit %v, want 0 and false", n, b.overLimit)
		}
	})
}

func TestBudgetWaitIsCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBudget(100)
		var first, second, third claim
		first.tryAcquire(b, 100)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		two := acquireAsync(ctx, b, &second, 100)
		three := acquireAsync(t.Context(), b, &third, 10)
		if err := <-two; !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("cancelled wait: got %v, want DeadlineExceeded", err)
		}
		first.release(b)
		if !granted(three) {
			t.Error("waiter queued behind the cancelled one was not granted")
		}
		second.release(b)
		third.release(b)
		if n := b.used.Load(); n != 0 || b.waiting.Load() != 0 {
			t.Errorf("got %d bytes in use and %d waiting, want 0 and 0", n, b.waiting.Load())
		}
	})
}

// A request larger than the whole budget is admitted when nothing else is in flight.
func TestBudgetAdmitsOneOversizedRequest(t *testing.T) {
	b := newBudget(100)
	var large claim
	if !large.tryAcquire(b, 1000) {
		t.Error("oversized request was rejected")
	}
	large.release(b)
}

func TestTransferMonitor(t *testing.T) {
	const timeout = 10 * time.Second
	at := func(s float64) int64 { return int64(s*1e9) + 1 }
	var p transferMonitor
	if p.tooSlow(at(1000), timeout) {
		t.Error("reported too slow with no transfer in progress")
	}
	p.wait(at(100))
	p.wait(at(105)) // still the same transfer
	if p.tooSlow(at(110), timeout) || !p.tooSlow(at(110.1), timeout) {
		t.Error("no progress: want too slow after 10 s")
	}
	p.progress(at(109), 20*MinRate)
	if p.tooSlow(at(119), timeout) || !p.tooSlow(at(119.1), timeout) {
		t.Error("want too slow 10 s after the last progress")
	}
	p.progress(at(119), 1)
	if p.tooSlow(at(120), timeout) || !p.tooSlow(at(120.1), timeout) {
		t.Error("want too slow when the rate falls below MinRate")
	}
	startedAt := p.suspend()
	if p.tooSlow(at(500), timeout) {
		t.Error("reported too slow while suspended")
	}
	p.resume(startedAt, at(119.5), at(519.5))
	if p.tooSlow(at(520), timeout) || !p.tooSlow(at(520.1), timeout) {
		t.Error("suspended time was counted")
	}
	p.end()
	if p.tooSlow(at(1e6), timeout) {
		t.Error("tooSlow returned true after end")
	}
}
