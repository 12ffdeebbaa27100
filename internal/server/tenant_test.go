package server

import (
	"errors"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/admission"
	"github.com/travisjeffery/jocko/internal/tenant"
)

const mebibyte = 1 << 20

// tenantRig is a server without sockets on which a lone tenant's share is 8 MiB.
type tenantRig struct {
	t      *testing.T
	srv    *Server
	ledger *tenant.Ledger
}

func newTenantRig(t *testing.T) *tenantRig {
	r := &tenantRig{t: t, srv: new(Server), ledger: tenant.NewLedger(64*mebibyte, nil)}
	r.srv.tenants.init(16 * mebibyte)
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
	c := &Conn{srv: r.srv, ctx: r.t.Context(), listener: new(listener)}
	c.listener.Name = listenerName
	return c, c.SetTenant(r.ledger.Account(principal))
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
		if _, err := r.connect("mallory").Charge(9 * mebibyte); !errors.As(err, new(shareError)) {
			t.Errorf("a request above the share: got %v", err)
		}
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
		overdrawn.releaseMemory(overdrawn.workCharge)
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
			c.releaseMemory(c.workCharge) // with many CPUs, they would exceed the share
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
		if _, err := r.connect("mallory").ChargeAllocated(5 * mebibyte); !errors.Is(err, errMemoryBacklog) {
			t.Errorf("waiting with more than the share allocated: got %v", err)
		}
		if err := <-first; !errors.Is(err, errMemoryWait) || time.Since(start) != maxMemoryWait {
			t.Errorf("got %v after %v", err, time.Since(start))
		}
		holder.releaseMemory(holder.workCharge)
		overdrawn.releaseMemory(overdrawn.workCharge)
		used, waiting := r.srv.tenants.used.Load(), r.srv.tenants.waiting.Load()
		if rejected := r.ledger.Stats().Rejected[tenant.RequestMemory]; used != 0 || waiting != 0 || rejected != 2 {
			t.Errorf("%d bytes in use, %d waiting and %d rejected, want 0, 0 and 2", used, waiting, rejected)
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
	last.leaveTenant()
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
		conns[0].leaveTenant()
		for _, principal := range []string{"mallory", "alice"} {
			if _, err := r.connectTo("EXTERNAL", principal); err != nil {
				t.Errorf("limit %d, %s: %v", limit, principal, err)
			}
		}
	}
}

func TestFirstConnectionsAreGuaranteed(t *testing.T) {
	r := newTenantRig(t)
	for i := range minTenantConnections + 1 {
		if got := r.connect("bob").IsGuaranteed(); got != (i < minTenantConnections) {
			t.Errorf("connection %d: got %v", i, got)
		}
	}
}
