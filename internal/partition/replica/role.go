package replica

import (
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// A role is a replica's state for one leader epoch: *leader, *follower or *offline. A new epoch creates a new role
// even if the leader is unchanged.
type role interface {
	// clientError returns the error for requests that only the leader may serve. It is nil only for the leader.
	clientError() error
}

// setRoleLocked replaces the role held in prevEpoch with next. It is the only place where the role changes. It
// completes the old role's waits according to what was committed in that epoch, and marks all watches.
func (p *Partition) setRoleLocked(prevEpoch record.LeaderEpoch, next role) {
	if l, ok := p.role.(*leader); ok {
		p.endLeadershipLocked(prevEpoch, l)
	}
	p.role = next
	if _, isOffline := next.(*offline); !isOffline {
		p.unusedEpoch = p.state.Epoch + 1
	}
	p.isOffline.Store(p.offlineLocked(failed) || p.offlineLocked(lost))
	p.publishStatusLocked()
	switch r := next.(type) {
	case *leader:
		p.beginLeadershipLocked(r)
	default:
		p.replicas.ring.drop(&p.tail)
	}
	p.markWatchesLocked()
	p.replicas.onRoleChange(p)
}

// applyMetadataLocked applies the partition's metadata, ignoring it if it is outdated. A higher leader epoch starts
// a new role even for the same leader, which resets follower progress and ends pending waits.
func (p *Partition) applyMetadataLocked(mp *metadata.Partition) {
	prevEpoch := p.state.Epoch
	current, roleChanged := p.state.ApplyMetadata(mp)
	if !current {
		return
	}
	p.applied.Store(mp)
	if len(mp.Adding) > 0 {
		p.adding.Store(&mp.Adding)
	} else {
		p.adding.Store(nil)
	}
	p.publishStatusLocked()
	if roleChanged || p.roleOutdatedLocked() {
		if next := p.desiredRoleLocked(); next != p.role {
			p.setRoleLocked(prevEpoch, next)
		}
	}
	if l, ok := p.role.(*leader); ok {
		p.advanceHighWatermarkLocked(l)
	}
}

// roleOutdatedLocked reports whether the role may have to change without a metadata change, because the log was
// opened or has failed.
func (p *Partition) roleOutdatedLocked() bool {
	_, isOffline := p.role.(*offline)
	return isOffline || p.log.Err() != nil
}

// desiredRoleLocked returns the role that matches the current leader, epoch and log.
func (p *Partition) desiredRoleLocked() role {
	switch {
	case p.log == nil || p.log.Err() != nil:
		if o, ok := p.role.(*offline); ok && o.reason != opening {
			return o
		}
		return newOffline(failed)
	case p.state.Leader == p.replicas.store.Self():
		return &leader{Leader: isr.Leader{Epoch: p.state.Epoch}, rules: isrRules(p)}
	}
	return &follower{epoch: p.state.Epoch, leader: p.state.Leader}
}
