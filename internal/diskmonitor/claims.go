package diskmonitor

import (
	"context"
	"math"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tenant"
)

// minClaimInterval limits the requests to each follower while a tenant adds producers quickly.
const minClaimInterval = 100 * time.Millisecond

// sendClaims asks followers for room for the producers of tenants, until ctx ends. See tenant.Account.ReserveReplicated.
func (m *Monitor) sendClaims(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	var inFlight sync.Map // by broker ID, so that an unreachable follower delays no other
	tick := time.NewTicker(tenant.ClaimInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-m.Tenants.ClaimsDue():
		}
		for id, claims := range m.Tenants.CollectClaims() {
			if _, busy := inFlight.LoadOrStore(id, nil); busy {
				continue
			}
			wg.Go(func() {
				defer inFlight.Delete(id)
				m.requestGrants(ctx, id, claims)
			})
		}
		sleep(ctx, minClaimInterval)
	}
}

// requestGrants keeps the previous grants if the follower does not respond. One of an earlier version sets no limit.
func (m *Monitor) requestGrants(ctx context.Context, follower int32, claims []tenant.Claim) {
	ctx, cancel := context.WithTimeout(ctx, followerPollInterval)
	defer cancel()
	req := &protocol.DescribeReplicaUsageRequest{SpareOnly: true}
	for _, c := range claims {
		req.Claims = append(req.Claims,
			protocol.DescribeReplicaUsageRequestProducerStateClaim{Principal: c.Account.Principal(), Bytes: c.Bytes})
	}
	reply, err := m.Nodes.Call(ctx, metadata.BrokerID(follower), req)
	if err != nil {
		m.Logger.Debug("producer state grants of follower unavailable", "broker", follower, "error", err)
		return
	}
	granted := reply.Message.(*protocol.DescribeReplicaUsageResponse).GrantedBytes
	for i, c := range claims {
		limit := int64(math.MaxInt64)
		if i < len(granted) {
			limit = granted[i]
		}
		c.Account.SetGrant(follower, limit)
	}
}

// grantClaims serves a request from requestGrants.
func (m *Monitor) grantClaims(leader metadata.BrokerID, req *protocol.DescribeReplicaUsageRequest) protocol.Message {
	claims := make([]tenant.Claim, len(req.Claims))
	for i, c := range req.Claims {
		claims[i] = tenant.Claim{Account: m.Tenants.Account(c.Principal), Bytes: c.Bytes}
	}
	return &protocol.DescribeReplicaUsageResponse{SpareBytes: -1, GrantedBytes: m.Tenants.Grant(int32(leader), claims)}
}
