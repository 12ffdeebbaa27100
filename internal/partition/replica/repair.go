package replica

import (
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// RepairState is the progress of the repair of a corrupt log, which package repair performs.
type RepairState int8

const (
	RepairPending    RepairState = iota // the corrupt batches may still be restored from another copy
	RepairBlocked                       // the ISR does not have them, but a copy that cannot be used now may
	RepairImpossible                    // no copy has them
	RepairByRebuild                     // only a new copy of the whole log can replace them
)

// repairVerdict is the RepairState of one log.
type repairVerdict struct {
	log   *commitlog.Log
	state RepairState
}

// SetRepairState records the progress of the repair of the partition's log. It does not block.
func (p *Partition) SetRepairState(log *commitlog.Log, state RepairState) {
	p.repair.Store(&repairVerdict{log, state})
	if state == RepairByRebuild {
		p.replicas.queue.requeue(p)
	}
}

func (p *Partition) repairState(log *commitlog.Log) RepairState {
	if v := p.repair.Load(); v != nil && v.log == log {
		return v.state
	}
	return RepairPending
}

// Reload brings a partition back online whose log could not be opened and has been repaired. It does not block.
func (r *Replicas) Reload(p *Partition, log *commitlog.Log) {
	p.repaired.Store(log)
	r.queue.requeue(p)
}

// reloadIfRepaired performs a Reload. It leaves the partition offline, until reconcile assigns its role.
func (r *Replicas) reloadIfRepaired(p *Partition, t *target) {
	old := p.repaired.Swap(nil)
	if old == nil || old != p.Log() {
		return
	}
	log := r.dirs.Reload(old)
	if log == old {
		return
	}
	r.prepareRecoveredLog(p, log, t)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.log = log
	p.sharedLog.Store(log)
}

// mayRebuild reports whether a corrupt log is to be replaced now. The leader relies on a follower's reported position
// for the rest of the epoch, so the replica must not have had a role in the current one.
func (r *Replicas) mayRebuild(p *Partition, log *commitlog.Log, t *target) bool {
	if p.repairState(log) != RepairByRebuild || log.Corruption() == nil {
		return false
	}
	return !p.hadRoleIn(t.partition.LeaderEpoch) && r.canStartEmpty(t.partition)
}

// AwaitsEpoch reports whether only a new leader epoch keeps the replica from starting again with an empty log.
func (p *Partition) AwaitsEpoch(mp *metadata.Partition) bool {
	return p.hadRoleIn(mp.LeaderEpoch) && p.replicas.canStartEmpty(mp)
}

func (p *Partition) hadRoleIn(epoch record.LeaderEpoch) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return epoch < p.unusedEpoch
}
