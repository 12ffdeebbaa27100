package tenant

import (
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// A follower holds a copy of its leaders' producer state, and cannot reject it. Each leader therefore counts what a
// tenant adds to each follower. Up to a base allowance it needs no permission; the base allowances of all leaders add up
// to half a share. For more, it reports its usage in a grant request, and the follower grants it a part of what is left
// of the tenant's share there. One leader can thus get nearly all of a share, but all together get at most one and a half.

const (
	// GrantInterval is how often a leader must repeat its grant requests.
	GrantInterval = 10 * time.Second
	// grantLifetime is how long a follower remembers a grant that is not renewed.
	grantLifetime = 6 * GrantInterval
)

// replicatedState is what one tenant has added to one follower through this broker, in bytes.
type replicatedState struct {
	bytes   int64
	granted int64 // the follower's latest limit for bytes, or 0
}

// SetBrokerCount sets the number of brokers in the cluster.
func (l *Ledger) SetBrokerCount(n int) {
	if l != nil {
		l.brokers.Store(int64(n))
	}
}

// maxLeaders returns the number of leaders that a broker can follow.
func (l *Ledger) maxLeaders() int64 { return max(l.brokers.Load()-1, 1) }

// baseAllowanceLocked returns the bytes that the tenant may add to a follower without a grant.
func (a *Account) baseAllowanceLocked() int64 { return a.shareLocked() / (2 * a.ledger.maxLeaders()) }

// ReserveReplicated is like Reserve for state that the brokers with the given IDs will copy. It also fails if one of them
// has not granted room for it. A retry succeeds once it has.
func (a *Account) ReserveReplicated(n int64, followers []int32) error {
	if a == nil {
		return nil
	}
	if id, ok := a.addReplicated(n, followers); !ok {
		return a.Reject(ClientState, protocol.Reject(protocol.ErrPolicyViolation, fmt.Sprintf(
			"Broker %d, a follower, has not granted more of the share of client.state.max.bytes of %s.", id, a.principal)))
	}
	err := a.Reserve(n)
	if err != nil {
		a.MoveReplicated(n, followers, nil)
	}
	return err
}

// addReplicated counts n bytes for all followers, or for none if it returns one that has no room.
func (a *Account) addReplicated(n int64, followers []int32) (full int32, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	base := a.baseAllowanceLocked()
	for _, id := range followers {
		r := a.replicated[id]
		limit := max(base, r.granted)
		if r.bytes+n > limit/2 { // early, so that the grant arrives before it is needed
			select {
			case a.ledger.grantsDue <- struct{}{}:
			default:
			}
		}
		if r.bytes+n > limit {
			return id, false
		}
	}
	a.countReplicatedLocked(n, followers)
	return 0, true
}

func (a *Account) countReplicatedLocked(n int64, followers []int32) {
	for _, id := range followers {
		if a.replicated == nil {
			a.replicated = make(map[int32]replicatedState)
		}
		r := a.replicated[id]
		r.bytes += n
		a.replicated[id] = r
		if r.bytes == 0 {
			delete(a.replicated, id)
		}
	}
}

// MoveReplicated records that other brokers now hold the copies of n bytes from ReserveReplicated.
func (a *Account) MoveReplicated(n int64, from, to []int32) {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.countReplicatedLocked(n, to) // first, so that a follower in both lists keeps its grant
	a.countReplicatedLocked(-n, from)
}

// ReleaseReplicated returns n bytes from ReserveReplicated.
func (a *Account) ReleaseReplicated(n int64, followers []int32) {
	a.MoveReplicated(n, followers, nil)
	a.Release(n)
}

// A GrantRequest reports the state that a tenant has added to a follower through one leader.
type GrantRequest struct {
	Account *Account
	Bytes   int64
}

// GrantsDue returns a channel that receives a value when a tenant will soon need a larger grant.
func (l *Ledger) GrantsDue() <-chan struct{} { return l.grantsDue }

// CollectGrantRequests returns the requests to send, by follower. A tenant that uses at most half of its base allowance
// has none, and gives up its grant.
func (l *Ledger) CollectGrantRequests() map[int32][]GrantRequest {
	requests := make(map[int32][]GrantRequest)
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, p := range l.accounts {
		if a := p.Value(); a != nil {
			a.appendGrantRequests(requests)
		}
	}
	return requests
}

func (a *Account) appendGrantRequests(requests map[int32][]GrantRequest) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for id, r := range a.replicated {
		if r.bytes > a.baseAllowanceLocked()/2 {
			requests[id] = append(requests[id], GrantRequest{a, r.bytes})
		} else {
			a.replicated[id] = replicatedState{bytes: r.bytes}
		}
	}
}

// SetGrant records a follower's response to a GrantRequest. It stays in effect while the follower is unreachable.
func (a *Account) SetGrant(follower int32, bytes int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r, found := a.replicated[follower]; found {
		r.granted = bytes
		a.replicated[follower] = r
	}
}

// grantTable holds what this broker has granted to its leaders.
type grantTable struct {
	mu       sync.Mutex // acquired before Account.mu
	byLeader map[int32]leaderGrants
}

type leaderGrants struct {
	expires   time.Time
	byAccount map[*Account]grant
}

// A grant is the bytes that a leader has reported, and those by which they may grow.
type grant struct{ used, growth int64 }

// remainingOnFollower is like Remaining on a follower. The usage that its leaders report shows what has not been replicated
// yet or is charged to the owners of other topics, and the account shows what the leaders have forgotten.
func (a *Account) remainingOnFollower(used int64) int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	// The tenant's own producers must not reduce its share.
	chargedToOthers := max(used-a.state, 0)
	others := max(a.ledger.counted.Load()-a.countedLocked()-chargedToOthers, 0)
	return a.ledger.shareAfter(others) - max(used, a.state)
}

// Grant replaces a leader's grants from this broker, and returns for each request the bytes that it may reach. No account
// may be nil.
func (l *Ledger) Grant(leader int32, requests []GrantRequest) []int64 {
	t := &l.grants
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	maps.DeleteFunc(t.byLeader, func(id int32, g leaderGrants) bool { return id == leader || now.After(g.expires) })
	next := leaderGrants{expires: now.Add(grantLifetime), byAccount: make(map[*Account]grant)}
	limits := make([]int64, len(requests))
	for i, r := range requests {
		used, promised := r.Bytes, int64(0)
		for _, other := range t.byLeader {
			used += other.byAccount[r.Account].used
			promised += other.byAccount[r.Account].growth
		}
		left := r.Account.remainingOnFollower(used) - promised
		g := grant{used: r.Bytes, growth: max(left, 0) / l.maxLeaders()}
		next.byAccount[r.Account] = g
		limits[i] = g.used + g.growth
	}
	if t.byLeader == nil {
		t.byLeader = make(map[int32]leaderGrants)
	}
	t.byLeader[leader] = next
	return limits
}
