package replica

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// The requests that a leader serves depend on how it can confirm its leadership (decision 0027):
//
//	                     committed records   acks=all, fetch at the log end   acks=1, latest offset, coordinators
//	controller lease     yes                 yes                              yes
//	followers fetching   yes                 yes                              after a round, see isr.Round
//	isolated             yes                 NOT_LEADER_OR_FOLLOWER           NOT_LEADER_OR_FOLLOWER

// Leased reports whether this broker holds the controller's lease. A standalone broker always does.
func (r *Replicas) Leased() bool { return r.lease == nil || r.lease() > 0 }

// hasValidLease reports whether the lease shows that this broker's view of p is current. The controller moves
// leadership off a stalled or slow disk without waiting for the lease, and that disk may also hold the metadata log.
func (p *Partition) hasValidLease() bool { return p.replicas.Leased() && !p.Health().IsImpaired() }

// A fetcherKey identifies one fetcher of one follower process, and so one connection.
type fetcherKey struct {
	follower    metadata.BrokerID
	brokerEpoch int64
	fetcher     isr.FetcherID
}

// RecordFetch records that a follower's fetcher has sent a Fetch request, with or without partitions.
func (r *Replicas) RecordFetch(follower metadata.BrokerID, brokerEpoch int64, fetcher isr.FetcherID) {
	if r.lease != nil && r.lease() <= r.session/2 { // only needed once the lease is overdue
		r.lastFetch.Store(fetcherKey{follower, brokerEpoch, fetcher}, time.Now())
	}
}

// isolatedLocked reports whether the leader has no lease and has lost contact with a possible successor. A follower
// may leave a partition out of its fetches while it flushes, so the other fetches of the partition's own fetcher count
// for up to the maximum lag. Those of other fetchers do not count, because only this one's connection may be stuck.
func (p *Partition) isolatedLocked(l *leader) bool {
	r := p.replicas
	return !r.Leased() && l.AnySuccessor(&p.state, p.config.Load().unclean, func(f *isr.Progress) bool {
		silence := time.Since(f.LastFetch)
		if last, ok := r.lastFetch.Load(fetcherKey{f.ID, f.BrokerEpoch, f.Fetcher}); ok && silence < r.maxLag {
			silence = min(silence, time.Since(last.(time.Time)))
		}
		return silence >= r.session
	})
}

// startRoundLocked starts a leadership check and wakes the followers' pending fetches.
func (p *Partition) startRoundLocked(l *leader) {
	l.Round++
	p.wakeFollowersLocked()
	p.confirmLocked(l)
}

// confirmLocked completes the waits for rounds that all possible successors have acknowledged.
func (p *Partition) confirmLocked(l *leader) {
	if l.confirmed == l.Round {
		return
	}
	if round := l.ConfirmedRound(&p.state, p.config.Load().unclean); round > l.confirmed {
		l.confirmed = round
		l.completeWaits(p.log.HighWatermark())
	}
}

// checkLeadershipLocked returns a wait that completes when leadership is confirmed, or nil if none is
// needed: the broker holds the lease, or no other replica can be elected.
func (p *Partition) checkLeadershipLocked(l *leader) *wait {
	if p.hasValidLease() {
		return nil
	}
	p.startRoundLocked(l)
	if l.confirmed == l.Round {
		return nil
	}
	w := l.addWaitLocked(0)
	w.round = l.Round
	return w
}

// LeadershipCheck is a pending confirmation that a replica is the leader. The zero value has succeeded.
type LeadershipCheck struct {
	partition *Partition
	wait      *wait
	deadline  time.Time
	err       error
}

// CheckLeadership starts a check that this replica is the leader in epoch, or in any epoch if it is -1. It
// does not block. Once the check has succeeded, the replica's state reflects everything that any leader
// acknowledged before this call. While the lease is valid, it succeeds without examining the
// role, so the caller must still handle the errors of the operation itself.
func (p *Partition) CheckLeadership(epoch record.LeaderEpoch) LeadershipCheck {
	if p.hasValidLease() {
		return LeadershipCheck{}
	}
	if err := p.lockForRead(); err != nil {
		return LeadershipCheck{err: err}
	}
	defer p.mu.Unlock()
	l, err := p.leaderLocked(epoch)
	if err != nil {
		return LeadershipCheck{err: err}
	}
	return LeadershipCheck{partition: p, wait: p.checkLeadershipLocked(l), deadline: time.Now().Add(p.replicas.session)}
}

// Await blocks until the check completes, at most one broker session timeout after it started. It returns
// NOT_LEADER_OR_FOLLOWER if leadership was not confirmed, or the error that prevented the check from
// starting, such as a leader epoch mismatch.
func (c LeadershipCheck) Await(ctx context.Context) error {
	if c.wait == nil {
		return c.err
	}
	if c.partition.await(ctx, c.wait, c.deadline) != nil {
		return protocol.ErrNotLeaderOrFollower
	}
	return nil
}

// ProbeFollowers makes the followers of idle partitions fetch, and fails the pending requests of isolated
// leaders so that their clients refresh their metadata. It does nothing while the lease is renewed on time.
// It must be called several times per broker session timeout, and never blocks on disk I/O.
func (r *Replicas) ProbeFollowers() {
	if r.lease == nil || r.lease() > r.session/2 {
		r.lastFetch.Clear() // Its keys would otherwise accumulate with every restart of a follower.
		return
	}
	r.All(func(p *Partition) bool {
		if !p.mu.TryLock() { // an append may hold the lock for as long as its disk hangs
			return true
		}
		defer p.mu.Unlock()
		l, ok := p.role.(*leader)
		if ok {
			p.startRoundLocked(l)
		}
		switch {
		case ok && p.isolatedLocked(l):
			l.endWaits(p.log.HighWatermark())
			p.markWatchesLocked()
		case !ok && !r.Leased():
			p.markWatchesLocked() // redirect this follower's consumers to the leader
		}
		return true
	})
}
