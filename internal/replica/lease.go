package replica

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
)

// What a leader serves depends on what it knows about its leadership (decision 0027):
//
//	                     committed records   acks=all, fetch at the log end   acks=1, latest offset, coordinators
//	controller lease     yes                 yes                              yes
//	followers fetching   yes                 yes                              after a round, see isr.Round
//	isolated             yes                 NOT_LEADER_OR_FOLLOWER           NOT_LEADER_OR_FOLLOWER

// Leased reports whether this broker holds the controller's lease. A standalone broker always does.
func (r *Replicas) Leased() bool { return r.lease == nil || r.lease() > 0 }

// isolatedLocked reports whether the leader has no lease and one of its possible successors has not
// fetched for a broker session.
func (p *Partition) isolatedLocked(l *leader) bool {
	return !p.replicas.Leased() &&
		!l.FetchedSince(&p.state, p.config.Load().unclean, time.Now().Add(-p.replicas.session))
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

// checkLeadershipLocked returns a wait for the confirmation of the leadership, or nil if there is no need
// for one: the broker holds the lease, or no other replica can be elected.
func (p *Partition) checkLeadershipLocked(l *leader) *wait {
	if p.replicas.Leased() {
		return nil
	}
	if p.startRoundLocked(l); l.confirmed == l.Round {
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

// CheckLeadership starts to confirm that this replica leads in the epoch, or in any epoch for -1. It
// does not block. Once the check has succeeded, the replica's state reflects everything that any leader
// acknowledged before this call. While the broker holds the lease, it succeeds without examining the
// role, so the caller must still handle the errors of the operation itself.
func (p *Partition) CheckLeadership(epoch record.LeaderEpoch) LeadershipCheck {
	if p.replicas.Leased() {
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

// Await blocks until the check is complete, at most one broker session after it started. It returns
// NOT_LEADER_OR_FOLLOWER if the leadership was not confirmed, or the error of a request in another epoch.
func (c LeadershipCheck) Await(ctx context.Context) error {
	if c.wait == nil {
		return c.err
	}
	if c.partition.await(ctx, c.wait, c.deadline) != nil {
		return protocol.ErrNotLeaderOrFollower
	}
	return nil
}

// ProbeFollowers must be called several times per broker session. It does nothing while the lease is
// renewed on time. Otherwise it makes the followers of idle partitions fetch, and fails the pending
// requests of isolated leaders, so that their clients refresh their metadata. It never waits for a disk.
func (r *Replicas) ProbeFollowers() {
	if r.lease == nil || r.lease() > r.session/2 {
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
			p.markWatchesLocked() // sends the consumers of a follower back to the leader
		}
		return true
	})
}
