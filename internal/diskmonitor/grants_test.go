package diskmonitor

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
	"github.com/travisjeffery/jocko/internal/tenant"
)

// legacyNode responds like a broker that does not know grants.
type legacyNode struct{ calls atomic.Int32 }

func (n *legacyNode) Call(context.Context, metadata.BrokerID, protocol.Message) (rpc.Response, error) {
	n.calls.Add(1)
	return rpc.Response{Message: &protocol.DescribeReplicaUsageResponse{SpareBytes: -1}}, nil
}

func TestLegacyFollowerIsPolledRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var follower legacyNode
		m := &Monitor{Options: Options{Tenants: tenant.NewLedger(64<<20, nil), Nodes: &follower}}
		m.Tenants.SetBrokerCount(33) // the base allowance is about 500 KiB
		go m.renewGrants(t.Context())
		for _, principal := range []string{"User:bob", "User:carol"} {
			account := m.Tenants.Account(principal)
			for i := range 3 {
				if err := account.ReserveReplicated(400<<10, []int32{2}); err != nil {
					t.Fatalf("%s, reservation %d: %v", principal, i, err)
				}
				time.Sleep(time.Minute)
			}
		}
		if calls := follower.calls.Load(); calls != 2 {
			t.Errorf("%d requests in six minutes", calls)
		}
	})
}
