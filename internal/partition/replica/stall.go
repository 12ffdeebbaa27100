package replica

import (
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

var errStalled = fmt.Errorf("%w: log directory is stalled", protocol.ErrKafkaStorageError)

// Health returns the health of the log directory that holds p, or nil if p has no log. It does
// not block.
func (p *Partition) Health() *commitlog.DirHealth { return p.Log().Health() }

// assignment returns p's entry in the newest metadata image, or an empty one if it was deleted.
// On a stalled disk, p's role can lag behind it indefinitely.
func (p *Partition) assignment() *metadata.Partition {
	if t := p.replicas.store.Image().TopicByID(p.TopicID); t != nil && int(p.Index) < len(t.Partitions) {
		return t.Partitions[p.Index]
	}
	return &metadata.Partition{Leader: metadata.NoLeader}
}

// Suspended reports whether p's log directory is stalled or slow, and p is outside the ISR. Such a follower
// must not fetch: if its partition is idle, that would readmit it. A slow replica is better than none, so it does
// fetch while the ISR is below min.insync.replicas. Suspended does not block.
func (p *Partition) Suspended() bool {
	if !p.Health().IsImpaired() {
		return false
	}
	mp := p.assignment()
	isNeeded := p.Health().Stall() == 0 && len(mp.ISR) < p.config.Load().minISR(mp.EstablishedReplicas())
	return !isNeeded && !slices.Contains(mp.ISR, p.replicas.store.Self())
}

// checkStall returns an error if p cannot serve a client because its log directory is stalled:
// NOT_LEADER_OR_FOLLOWER if leadership has moved, and KAFKA_STORAGE_ERROR if one of the needed
// operations has stalled. It does not block.
func (p *Partition) checkStall(needed commitlog.Stall) error {
	switch stall := p.Health().Stall(); {
	case stall == 0:
		return nil
	case p.assignment().Leader != p.replicas.store.Self():
		return protocol.ErrNotLeaderOrFollower
	case stall&needed != 0:
		return errStalled
	}
	return nil
}

// checkAppendStall is checkStall for an append. It also rejects appends without acks=all if another
// replica may have been elected, which this broker does not learn if its metadata is on the same disk.
func (p *Partition) checkAppendStall(allISR bool, needed commitlog.Stall) error {
	if err := p.checkStall(needed); err != nil {
		return err
	}
	if !allISR && p.Health().Stall() != 0 && len(p.assignment().ISR) > 1 {
		return errStalled
	}
	return nil
}

// lockForRead acquires p.mu for a client's read, or returns an error as checkStall does. While only
// writes have stalled, a leader serves reads unless one of those writes holds the lock.
func (p *Partition) lockForRead() error {
	if err := p.checkStall(commitlog.StalledReads); err != nil {
		return err
	}
	if p.Health().Stall()&commitlog.StalledWrites == 0 {
		p.mu.Lock()
	} else if !p.mu.TryLock() {
		return errStalled
	}
	return nil
}

// HasSlowFollowers reports whether a partition that is led from a log directory has a follower that has held up its commits for longer
// than patience. It does not block, and so skips the partitions whose write is in progress.
func (r *Replicas) HasSlowFollowers(dir *commitlog.DirHealth, patience time.Duration) (found bool) {
	r.All(func(p *Partition) bool {
		if p.Health() != dir || !p.mu.TryLock() {
			return true
		}
		defer p.mu.Unlock()
		if l, ok := p.role.(*leader); ok {
			found = len(l.ListSlowFollowers(&p.state, p.log.End(), p.minISRLocked(), time.Now(), patience)) > 0
		}
		return !found
	})
	return found
}

// WakeStalled makes fetch sessions read the partitions in stalled log directories again, so that
// consumers at the log end receive the error. It does not block.
func (r *Replicas) WakeStalled() {
	r.All(func(p *Partition) bool {
		p.wakeIfStalled()
		return true
	})
}

// wakeIfStalled stands in for the role change, which may be blocked, that would mark the watches.
func (p *Partition) wakeIfStalled() {
	if p.Health().Stall() != 0 {
		p.markWatches()
	}
}

// status is the part of a partition's state that can be read while a write holds its lock.
type status struct {
	leader metadata.BrokerID
	epoch  record.LeaderEpoch
}

// publishStatusLocked must be called whenever the leader or the leader epoch changes.
func (p *Partition) publishStatusLocked() {
	p.status.Store(&status{p.state.Leader, p.state.Epoch})
}
