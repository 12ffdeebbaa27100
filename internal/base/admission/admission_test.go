package admission

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// testConn is a connection in the ledger, from which the test recounts every limit.
type testConn struct {
	listener, address, network string
	authenticated              bool
	bytes                      int
	slot                       *Slot
}

// networks maps the addresses of the test to what a single host could control.
var networks = map[string]string{
	"10.0.0.1": "10.0.0.1", "10.0.0.2": "10.0.0.2", "fd00:1::1": "fd00:1", "fd00:1::2": "fd00:1", "fd00:2::1": "fd00:2",
}

func sum(conns []*testConn, weight func(*testConn) int, match func(*testConn) bool) (n int) {
	for _, c := range conns {
		if match(c) {
			n += weight(c)
		}
	}
	return n
}

func one(*testConn) int          { return 1 }
func bytesOf(c *testConn) int    { return c.bytes }
func isPending(c *testConn) bool { return !c.authenticated }
func isAny(*testConn) bool       { return true }

// load returns the unauthenticated weight of a connection's network and address.
func load(conns []*testConn, of *testConn, weight func(*testConn) int) []int {
	return []int{
		sum(conns, weight, func(c *testConn) bool { return isPending(c) && c.network == of.network }),
		sum(conns, weight, func(c *testConn) bool { return isPending(c) && c.address == of.address }),
	}
}

func TestLimiterAgainstLedger(t *testing.T) {
	const total, perListener, perAddress, pending, allBytes, ownBytes = 9, 6, 4, 5, 100, 70
	expired, cancel := context.WithCancel(t.Context())
	cancel() // Admit fails instead of waiting
	rapid.Check(t, func(t *rapid.T) {
		reports := 0
		l := NewLimiter(Limits{
			Connections: total, PerListener: map[string]int{"a": perListener}, PerAddress: perAddress,
			Overrides:       map[netip.Addr]int{netip.MustParseAddr("10.0.0.2"): 0},
			Unauthenticated: pending, UnauthenticatedBytes: allBytes, ConnectionBytes: ownBytes,
		}, &Reporter{Count: func(string, string) { reports++ }})
		var conns, evicted []*testConn // oldest first
		wantReports := 0
		remove := func(c *testConn) { conns = slices.DeleteFunc(conns, func(o *testConn) bool { return o == c }) }
		draw := func(t *rapid.T) *testConn {
			if len(conns) == 0 {
				t.Skip()
			}
			return conns[rapid.IntRange(0, len(conns)-1).Draw(t, "connection")]
		}
		connect := func(t *rapid.T) {
			address := rapid.SampledFrom([]string{"10.0.0.1", "10.0.0.2", "fd00:1::1", "fd00:1::2", "fd00:2::1"}).Draw(t, "address")
			c := &testConn{listener: rapid.SampledFrom([]string{"a", "b"}).Draw(t, "listener"), address: address, network: networks[address]}
			var err error
			c.slot, err = l.Admit(expired, Candidate{
				Listener: c.listener, Peer: &net.TCPAddr{IP: net.ParseIP(address)}, Evict: func() { evicted = append(evicted, c) },
			})
			conns = append(conns, c)
			listenerFull := c.listener == "a" && sum(conns, one, func(o *testConn) bool { return o.listener == "a" }) > perListener
			full := listenerFull || len(conns) > total || sum(conns, one, isPending) > pending
			var want []*testConn
			for _, o := range conns {
				eligible := full && o != c && isPending(o) && (!listenerFull || o.listener == "a")
				if eligible && (want == nil || slices.Compare(load(conns, o, one), load(conns, want[0], one)) > 0) {
					want = []*testConn{o}
				}
			}
			var wantErr error
			if address != "10.0.0.2" && sum(conns, one, func(o *testConn) bool { return o.address == address }) > perAddress {
				wantErr = ErrAddressLimit
				want = nil
				wantReports++
			} else if full && want == nil {
				wantErr = context.Canceled
			}
			if !errors.Is(err, wantErr) || !slices.Equal(evicted, want) {
				t.Fatalf("got %v and evicted %v, want %v and %v", err, evicted, wantErr, want)
			}
			if err != nil {
				remove(c)
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"connect": connect, "connect again": connect, "connect once more": connect,
			"authenticate": func(t *rapid.T) {
				c := draw(t)
				c.authenticated = c.slot.Authenticate() == nil
			},
			"close": func(t *rapid.T) {
				c := draw(t)
				if !c.slot.Release() || c.slot.Release() {
					t.Fatal("the slot was not released exactly once")
				}
				remove(c)
			},
			"charge": func(t *rapid.T) {
				c, n := draw(t), rapid.IntRange(10, 50).Draw(t, "bytes")
				c.bytes += n
				c.slot.Charge(n)
				for _, victim := range evicted {
					heavier := slices.ContainsFunc(conns, func(o *testConn) bool {
						return isPending(o) &&
							slices.Compare(append(load(conns, o, bytesOf), o.bytes), append(load(conns, victim, bytesOf), victim.bytes)) > 0
					})
					if !isPending(victim) || victim.bytes <= ownBytes && (heavier || sum(conns, bytesOf, isPending) <= allBytes) {
						t.Fatalf("evicted %+v", victim)
					}
					remove(victim)
				}
			},
			"": func(t *rapid.T) {
				for _, c := range evicted {
					if !errors.Is(c.slot.Authenticate(), ErrEvicted) {
						t.Fatal("an evicted connection authenticated")
					}
					remove(c)
					wantReports++
				}
				evicted = nil
				tooLarge := slices.ContainsFunc(conns, func(c *testConn) bool { return isPending(c) && c.bytes > ownBytes })
				if tooLarge || sum(conns, bytesOf, isPending) > allBytes || sum(conns, one, isAny) > total || reports != wantReports {
					t.Fatalf("a limit is exceeded, or there are %d reports instead of %d", reports, wantReports)
				}
			},
		})
		for _, c := range conns {
			c.slot.Release()
		}
		if l.open != 0 || l.bytes != 0 || len(l.byAddress)+len(l.usage)+l.pending.Len() != 0 {
			t.Fatalf("state remains: %+v", l)
		}
	})
}
