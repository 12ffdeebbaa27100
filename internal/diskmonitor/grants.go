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

// minGrantInterval limits the requests to each follower while a tenant adds producers quickly.
const minGrantInterval = 100 * time.Millisecond

// renewGrants asks followers for room for the producers of tenants, until ctx ends. See tenant.Account.ReserveReplicated.
func (m *Monitor) renewGrants(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	var inFlight sync.Map // by broker ID, so that an unreachable follower delays no other
	var legacy legacyFollowers
	tick := time.NewTicker(tenant.GrantInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		case <-m.Tenants.GrantsDue():
		}
		for id, requests := range m.Tenants.CollectGrantRequests() {
			if _, busy := inFlight.LoadOrStore(id, nil); busy {
				continue
			}
			wg.Go(func() {
				defer inFlight.Delete(id)
				m.requestGrants(ctx, id, requests, &legacy)
			})
		}
		sleep(ctx, minGrantInterval)
	}
}

// legacyFollowers holds the brokers of an earlier version, which measure all their replicas for every request.
type legacyFollowers struct {
	mu      sync.Mutex
	retryAt map[int32]time.Time
}

func (f *legacyFollowers) add(id int32) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.retryAt == nil {
		f.retryAt = make(map[int32]time.Time)
	}
	f.retryAt[id] = time.Now().Add(legacyPollInterval)
}

func (f *legacyFollowers) contains(id int32) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return time.Now().Before(f.retryAt[id])
}

// requestGrants keeps the previous grants if the follower does not respond. One of an earlier version sets no limit.
func (m *Monitor) requestGrants(ctx context.Context, follower int32, requests []tenant.GrantRequest, legacy *legacyFollowers) {
	if legacy.contains(follower) {
		setGrants(follower, requests, nil)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, followerPollInterval)
	defer cancel()
	req := &protocol.DescribeReplicaUsageRequest{SpareOnly: true}
	for _, r := range requests {
		req.GrantRequests = append(req.GrantRequests,
			protocol.DescribeReplicaUsageRequestGrantRequest{Principal: r.Account.Principal(), Bytes: r.Bytes})
	}
	reply, err := m.Nodes.Call(ctx, metadata.BrokerID(follower), req)
	if err != nil {
		m.Logger.Debug("producer state grants of follower unavailable", "broker", follower, "error", err)
		return
	}
	granted := reply.Message.(*protocol.DescribeReplicaUsageResponse).GrantedBytes
	if len(granted) == 0 {
		legacy.add(follower)
	}
	setGrants(follower, requests, granted)
}

// setGrants records a follower's limits. Where granted has none, there is no limit.
func setGrants(follower int32, requests []tenant.GrantRequest, granted []int64) {
	for i, r := range requests {
		limit := int64(math.MaxInt64)
		if i < len(granted) {
			limit = granted[i]
		}
		r.Account.SetGrant(follower, limit)
	}
}

// serveGrantRequests serves a request from requestGrants.
func (m *Monitor) serveGrantRequests(leader metadata.BrokerID, req *protocol.DescribeReplicaUsageRequest) protocol.Message {
	requests := make([]tenant.GrantRequest, len(req.GrantRequests))
	for i, r := range req.GrantRequests {
		requests[i] = tenant.GrantRequest{Account: m.Tenants.Account(r.Principal), Bytes: r.Bytes}
	}
	return &protocol.DescribeReplicaUsageResponse{SpareBytes: -1, GrantedBytes: m.Tenants.Grant(int32(leader), requests)}
}
