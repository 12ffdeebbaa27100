package server

import (
	"context"
	"errors"
	"math/rand/v2"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/admission"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

const mebibyte = 1 << 20

// tenantRig is a server without sockets on which a lone tenant's share is 8 MiB.
type tenantRig struct {
	t      *testing.T
	srv    *Server
	ledger *tenant.Ledger
}

func newTenantRig(t *testing.T) *tenantRig {
	r := &tenantRig{t: t, srv: new(Server), ledger: tenant.NewLedger(nil)}
	r.srv.memory = newMemoryPool(16*mebibyte, new(atomic.Int64), func(principal string, reason error) {
		r.ledger.Report(principal, tenant.RequestMemory, reason)
	})
	return r
}

func (r *tenantRig) connect(principal string) *Conn {
	r.t.Helper()
	c, err := r.connectTo("INTERNAL", principal)
	if err != nil {
		r.t.Fatal(err)
	}
	return c
}

func (r *tenantRig) connectTo(listenerName, principal string) (*Conn, error) {
	c := &Conn{srv: r.srv, ctx: r.t.Context(), listener: new(listener), memory: r.srv.memory.newClaim()}
	c.listener.Name = listenerName
	return c, c.SetPrincipal(principal, r.ledger.Account(principal))
}

// chargeAsync starts a charge and returns a channel for its result.
func chargeAsync(claim func(int) (bool, error), n int) chan error {
	done := make(chan error, 1)
	go func() {
		_, err := claim(n)
		done <- err
	}()
	synctest.Wait()
	return done
}

// granted reports whether a charge has returned.
func granted(done chan error) bool {
	synctest.Wait()
	return len(done) == 1
}

// exhaust takes the share and the overdraft of a tenant, and returns the connections that hold them.
func (r *tenantRig) exhaust(principal string) (holder, overdrawn *Conn) {
	r.t.Helper()
	holder, overdrawn = r.connect(principal), r.connect(principal)
	for _, c := range []*Conn{holder, overdrawn} {
		if waited, err := c.Charge(7 * mebibyte); waited || err != nil {
			r.t.Fatalf("within the share and the overdraft: waited %v, error %v", waited, err)
		}
		c.EndTurn()
	}
	return holder, overdrawn
}

func TestTenantWaitsOnlyForItself(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTenantRig(t)
		_, overdrawn := r.exhaust("mallory")
		third := chargeAsync(r.connect("mallory").Charge, 7*mebibyte)
		if granted(third) {
			t.Error("a second connection overdrew")
		}
		if !granted(chargeAsync(r.connect("mallory").Charge, 1000)) {
			t.Error("a small request waits behind a large one")
		}
		if waited, err := r.connect("alice").Charge(4 * mebibyte); waited || err != nil {
			t.Errorf("another tenant: waited %v, error %v", waited, err)
		}
		overdrawn.ReleaseCharges()
		if !granted(third) || <-third != nil {
			t.Error("the overdraft was not passed on")
		}
	})
}

func TestLargeRequestsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTenantRig(t)
		var running []*Conn
		for range runtime.GOMAXPROCS(0) {
			c := r.connect("mallory")
			if waited, err := c.Charge(largeWork); waited || err != nil {
				t.Fatalf("waited %v, error %v", waited, err)
			}
			c.ReleaseCharges() // with many CPUs, they would exceed the share
			running = append(running, c)
		}
		next, last := chargeAsync(r.connect("mallory").Charge, largeWork), chargeAsync(r.connect("mallory").Charge, largeWork)
		if granted(next) {
			t.Error("a tenant runs more large requests than there are CPUs")
		}
		if !granted(chargeAsync(r.connect("mallory").Charge, 1000)) || !granted(chargeAsync(r.connect("alice").Charge, largeWork)) {
			t.Error("a small request or another tenant waits for a turn")
		}
		running[0].EndTurn()
		if !granted(next) || granted(last) {
			t.Error("the turn was not passed to exactly the next request")
		}
		time.Sleep(turnLength)
		if !granted(last) {
			t.Error("blocked requests keep their turns")
		}
	})
}

func TestTenantMemoryWaitIsLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, start := newTenantRig(t), time.Now()
		holder, overdrawn := r.exhaust("mallory")
		first := chargeAsync(r.connect("mallory").ChargeAllocated, 5*mebibyte)
		second := chargeAsync(r.connect("mallory").ChargeAllocated, 5*mebibyte)
		if _, err := r.connect("mallory").ChargeAllocated(5 * mebibyte); !errors.Is(err, errMemoryBacklog) {
			t.Errorf("waiting with more than the share allocated: got %v", err)
		}
		if err := <-first; !errors.Is(err, errMemoryWait) || <-second == nil || time.Since(start) != maxMemoryWait {
			t.Errorf("got %v after %v", err, time.Since(start))
		}
		holder.ReleaseCharges()
		overdrawn.ReleaseCharges()
		used, waiting := r.srv.memory.used.Load(), r.srv.memory.countWaiting()
		if rejected := r.ledger.Count(tenant.RequestMemory); used != 0 || waiting != 0 || rejected != 7 {
			t.Errorf("%d bytes in use, %d waiting and %d reports, want 0, 0 and 7", used, waiting, rejected)
		}
	})
}

func TestTenantLeavesConnectionsToOthers(t *testing.T) {
	r := newTenantRig(t)
	r.srv.tenants.setMaxConnections(admission.Limits{Connections: 200, Descriptors: 100})
	var last *Conn
	for range 90 {
		last = r.connect("mallory")
	}
	if _, err := r.connectTo("INTERNAL", "mallory"); err == nil {
		t.Error("one tenant took more than 90% of the connections")
	}
	last.clearPrincipal()
	r.connect("mallory")
	r.connect("alice")
}

func TestTenantLeavesListenerConnectionsToOthers(t *testing.T) {
	for limit, share := range map[int]int{100: 90, 5: 4} {
		r := newTenantRig(t)
		r.srv.tenants.setMaxConnections(admission.Limits{Descriptors: 1000, PerListener: map[string]int{"EXTERNAL": limit}})
		r.connect("mallory") // does not count toward the other listener
		var conns []*Conn
		for range limit {
			if c, err := r.connectTo("EXTERNAL", "mallory"); err == nil {
				conns = append(conns, c)
			}
		}
		if len(conns) != share {
			t.Errorf("one tenant took %d of a listener's %d connections, want %d", len(conns), limit, share)
		}
		r.connect("mallory")
		conns[0].clearPrincipal()
		for _, principal := range []string{"mallory", "alice"} {
			if _, err := r.connectTo("EXTERNAL", principal); err != nil {
				t.Errorf("limit %d, %s: %v", limit, principal, err)
			}
		}
	}
}

// claimAsync starts a charge that takes no turn.
func claimAsync(ctx context.Context, c *Conn, n int64) chan error {
	return chargeAsync(func(int) (bool, error) { return true, c.memory.await(ctx, charge{n: n, total: n}) }, 0)
}

func TestOversizedRequestsRunOneAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 100 * mebibyte
		r, ctx := newTenantRig(t), t.Context()
		first := r.connect("mallory")
		if !granted(claimAsync(ctx, first, size)) || first.memory.measurePressure() != noPressure {
			t.Fatal("a request larger than the pool was not admitted, or is under pressure")
		}
		alices := claimAsync(ctx, r.connect("alice"), size)
		if granted(alices) || first.memory.measurePressure() != blocking {
			t.Error("another principal's request runs at the same time, or exerts no pressure")
		}
		second := claimAsync(ctx, r.connect("mallory"), size)
		for _, principal := range []string{"mallory", "alice"} {
			if !granted(claimAsync(ctx, r.connect(principal), 5*mebibyte)) {
				t.Errorf("an ordinary request of %s waits", principal)
			}
		}
		first.memory.release(size)
		if !granted(alices) || granted(second) {
			t.Error("the place did not pass to the other principal")
		}
	})
}

// Requests that wait to become oversized can hold their principal's share and overdraft for as long as another user likes.
func TestProducersPassLargeRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTenantRig(t)
		claimAsync(t.Context(), r.connect("mallory"), 100*mebibyte)
		if r.connect("alice").memory.tryAcquire(charge{n: scratchSize, total: 20 * mebibyte, isProduce: true}) {
			t.Error("an oversized frame took a part of the share")
		}
		holder, overdrawn := r.exhaust("alice")
		claimAsync(t.Context(), holder, 7*mebibyte)
		claimAsync(t.Context(), overdrawn, 7*mebibyte)
		frames := 0
		for frames < 100 && r.connect("alice").memory.tryAcquire(charge{n: mebibyte, total: mebibyte, isProduce: true}) {
			frames++
		}
		if frames != 6 || !granted(claimAsync(t.Context(), r.connect("alice"), 1000)) {
			t.Errorf("%d frames were admitted, want 6 and then a heartbeat", frames)
		}
	})
}

func TestChargesWaitInOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTenantRig(t)
		holder, overdrawn := r.exhaust("alice")
		overdrawn.memory.release(4 * mebibyte)
		holder.ReleaseCharges()
		ctx, cancel := context.WithCancel(t.Context())
		large, small := claimAsync(ctx, r.connect("alice"), 6*mebibyte), claimAsync(t.Context(), r.connect("alice"), mebibyte)
		if granted(large) || granted(small) {
			t.Error("a charge exceeded the share or overtook another")
		}
		cancel()
		if err := <-large; !errors.Is(err, context.Canceled) || !granted(small) {
			t.Errorf("the canceled charge returned %v; the next was admitted: %v", err, granted(small))
		}
	})
}

// Connections that each hold a part of what they need never wait for each other forever.
func TestGrowingClaimsDoNotDeadlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTenantRig(t)
		var requests sync.WaitGroup
		for i := range 60 {
			c, random := r.connect(strconv.Itoa(i%3)), rand.New(rand.NewPCG(uint64(i), 0))
			requests.Go(func() {
				for range 20 {
					for range 3 {
						if _, err := c.Charge(1 << (10 + random.IntN(16))); err != nil {
							t.Error(err)
						}
						c.EndTurn()
						time.Sleep(time.Millisecond)
					}
					c.ReleaseCharges()
				}
				c.clearPrincipal()
			})
		}
		requests.Wait()
		if p := r.srv.memory; p.used.Load() != 0 || p.oversized != nil || len(p.principals) != 1 {
			t.Errorf("%d bytes and %d principals remain", p.used.Load(), len(p.principals))
		}
	})
}
