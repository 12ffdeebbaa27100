package rpc_test

import (
	"errors"
	"testing"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestCallFromAnotherClusterIsRejected checks that node 2 of one cluster does not serve calls for node 2 of another,
// even with the same secret.
func TestCallFromAnotherClusterIsRejected(t *testing.T) {
	for _, c := range []struct {
		from, to string
		rejected bool
	}{{"old", "new", true}, {"old", "old", false}, {"", "old", false}, {"old", "", false}} {
		inBubble(t, func(t *testing.T, ps *testNetwork) {
			one, two := ps.start(1, "secret"), ps.start(2, "secret")
			for n, id := range map[*node]string{one: c.from, two: c.to} {
				if id == "" {
					continue
				}
				img, _, err := metadata.Empty().Apply([]metadata.Record{&protocol.ClusterRecord{ClusterId: id}})
				if err != nil {
					t.Fatal(err)
				}
				n.store.Load(img, 1)
			}
			_, err := one.Call(t.Context(), 2, heartbeat(1))
			if fetchErr := fetchOnce(t.Context(), one, 2); errors.Is(fetchErr, rpc.ErrUnreachable) != c.rejected {
				t.Errorf("%+v, fetch: %v", c, fetchErr)
			}
			if c.rejected && !errors.Is(err, rpc.ErrUnreachable) || !c.rejected && err != nil {
				t.Errorf("%+v: %v", c, err)
			}
			if n := two.log.count("peer belongs to cluster old"); (n == 1) != c.rejected {
				t.Errorf("%+v: cluster mismatch was logged %d times, want once only if rejected", c, n)
			}
			if _, err := one.CallAddress(t.Context(), ps.address(2), heartbeat(1)); err != nil {
				t.Errorf("%+v, by address: %v", c, err)
			}
		})
	}
}
