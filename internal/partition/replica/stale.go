package replica

import (
	"errors"
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// A replica is stale if truncating and fetching cannot make it equivalent to the leader's log. These are the
// causes; decision 0025 has the design.
var (
	errMissedPurge        = errors.New("leader purged tombstones or transaction markers that this replica never fetched")
	errCompactionDiverged = errors.New("replica was compacted against records that the leader does not have")
	errCommittedDiverged  = errors.New("replica has committed records that the leader does not have")
	errCorruptDivergence  = errors.New("replica is corrupt where it diverges from the leader, and cannot be repaired")
	errNotUploaded        = errors.New("replica is behind the leader's log start, and cannot upload its records that tiered storage lacks")
)

// errStale rejects fetch responses for a follower that is waiting to be rebuilt.
var errStale = fmt.Errorf("%w: replica is stale", protocol.ErrNotLeaderOrFollower)

// ErrCompactionChanged is returned by AppendAsFollower if the caller must call InheritCompaction first.
var ErrCompactionChanged = errors.New("leader's compaction state must be stored before appending")

// CompactionState is the compaction state that a leader sends to a follower that is catching up.
type CompactionState = commitlog.CompactionState

// quarantinedLog is a stale log that becomes redundant if its replacement joins the ISR in the same epoch.
type quarantinedLog struct {
	log   *commitlog.Log
	epoch record.LeaderEpoch
}

func isEmpty(log *commitlog.Log) bool { return log.End() == log.Start() }

// checkCompactionLocked validates a follower's log against the compaction state in a fetch response.
func checkCompactionLocked(p *Partition, f *follower, leader commitlog.CompactionState) error {
	own := commitlog.Compaction(p.log)
	switch {
	case !isEmpty(p.log) && leader.PurgedTo > max(p.log.End(), own.PurgedTo):
		markStaleLocked(p, f, errMissedPurge)
		return errStale
	case mergeCompaction(p.log, own, leader) != own:
		return ErrCompactionChanged
	}
	return nil
}

// mergeCompaction returns the state that a follower's log must have before it appends records from leader.
func mergeCompaction(log *commitlog.Log, own, leader commitlog.CompactionState) commitlog.CompactionState {
	if isEmpty(log) {
		return leader
	}
	if leader.CompactedTo > own.CompactedTo {
		own.CompactedTo, own.Epoch = leader.CompactedTo, leader.Epoch
	}
	// A leader that has purged less than the previous one may send values whose tombstones are still needed.
	own.PurgedTo = min(own.PurgedTo, max(leader.PurgedTo, log.End()))
	return own
}

// InheritCompaction durably records that p, a follower in the given epoch, is about to append records that its
// leader has compacted. It blocks on disk I/O. It fails if the replica cannot follow in that epoch (see Partition), or
// like commitlog.UpdateCompaction. The records must then not be appended.
func InheritCompaction(p *Partition, epoch record.LeaderEpoch, leader commitlog.CompactionState) error {
	return p.truncate(epoch, func(log *commitlog.Log) error {
		return commitlog.UpdateCompaction(log, func(own commitlog.CompactionState) commitlog.CompactionState {
			return mergeCompaction(log, own, leader)
		})
	})
}

// markIfCompactionDiverged marks a follower as stale if it diverges inside its compacted range, and reports
// whether it did. A member of the ISR or ELR cannot have missed an unclean election.
func markIfCompactionDiverged(p *Partition, epoch record.LeaderEpoch, diverging isr.EpochEnd) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	f, err := p.followerLocked(epoch)
	if err != nil || isEmpty(p.log) || p.state.ISRState.InMaximalISR(p.replicas.store.Self()) ||
		isr.TruncationOffset(p.log, diverging) >= commitlog.Compaction(p.log).CompactedTo {
		return false
	}
	markStaleLocked(p, f, errCompactionDiverged)
	return true
}

// markIfUnrepairable marks a follower whose truncation has failed on corruption as stale, once the repair has failed
// too. It cannot join the ISR, so the controller would never start the leader epoch that mayRebuild needs. A member of
// the ISR or ELR may not be rebuilt, and keeps retrying the truncation.
func markIfUnrepairable(p *Partition, epoch record.LeaderEpoch) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f, err := p.followerLocked(epoch)
	if err != nil || p.repairState(p.log) == RepairPending || p.state.ISRState.InMaximalISR(p.replicas.store.Self()) {
		return
	}
	markStaleLocked(p, f, errCorruptDivergence)
}

// markStale calls markStaleLocked if p still follows in the given epoch.
func markStale(p *Partition, epoch record.LeaderEpoch, cause error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if f, err := p.followerLocked(epoch); err == nil {
		markStaleLocked(p, f, cause)
	}
}

// markStaleLocked stops a follower from fetching and schedules quarantineIfStale. The mark lasts for one
// leader epoch and is not persisted: the log is unchanged, so it is checked again against the next leader.
func markStaleLocked(p *Partition, f *follower, cause error) {
	f.stale = cause
	p.replicas.queue.requeue(p)
}

// lacksCompactedRange reports whether a follower's partial copy was compacted against records that are not in
// the leader's log.
func lacksCompactedRange(log *commitlog.Log, r isr.FollowerFetch) bool {
	return r.Position.CompactedTo > r.Position.Offset && r.Position.Offset >= log.Start() &&
		(r.Position.CompactedTo > log.End() || log.EpochFor(r.Position.CompactedTo-1) != r.Position.CompactedEpoch)
}

// limitCompaction returns s with its offsets limited to end, and its epoch taken from log.
func limitCompaction(log *commitlog.Log, s commitlog.CompactionState, end record.Offset) commitlog.CompactionState {
	to := min(s.CompactedTo, end)
	return commitlog.CompactionState{CompactedTo: to, Epoch: log.EpochFor(to - 1), PurgedTo: min(s.PurgedTo, to)}
}

// trimLeaderCompaction limits a new leader's inherited compaction state to the offsets that it fetched. This is
// needed only after the unclean election of a partially rebuilt replica.
func (r *Replicas) trimLeaderCompaction(p *Partition) {
	p.mu.Lock()
	l, leads := p.role.(*leader)
	log := p.log
	p.mu.Unlock()
	if !leads {
		return
	}
	if s := commitlog.Compaction(log); s.CompactedTo <= l.Start || s.Epoch >= l.Epoch {
		return
	}
	err := commitlog.UpdateCompaction(log, func(s commitlog.CompactionState) commitlog.CompactionState {
		return limitCompaction(log, s, max(l.Start, log.HighWatermark()))
	})
	if err != nil {
		r.logger.Error("failed to update compaction state", "topic", p.Topic, "partition", p.Index, "error", err)
	}
}

// hasCatchingUpReplica reports whether a replica of p is on an unfenced broker but not in the ISR.
func hasCatchingUpReplica(p *Partition) bool {
	img := p.replicas.store.Image()
	t := img.TopicByID(p.TopicID)
	if t == nil || int(p.Index) >= len(t.Partitions) {
		return false
	}
	mp := t.Partitions[p.Index]
	return slices.ContainsFunc(mp.Replicas, func(id metadata.BrokerID) bool {
		b := img.Broker(id)
		return b != nil && !slices.Contains(mp.ISR, id) && img.CanJoinISR(mp, id, b.Epoch)
	})
}

// isElectable reports whether a broker's replica can win a clean election.
func isElectable(mp *metadata.Partition, id metadata.BrokerID) bool {
	return slices.Contains(mp.ISR, id) || slices.Contains(mp.ELR, id)
}

// quarantineIfStale quarantines the log of a stale follower and reports whether p needs a new one. It requires
// that the leader that exposed the staleness still leads, and that this replica is in neither the ISR nor the ELR.
//
// No new leader epoch is needed: the leader has accepted no fetch offset that would admit the replica to the ISR.
func (r *Replicas) quarantineIfStale(p *Partition, mp *metadata.Partition) bool {
	self := r.store.Self()
	p.mu.Lock()
	f, follows := p.role.(*follower)
	if !follows || f.stale == nil || f.epoch != mp.LeaderEpoch || f.leader != mp.Leader || isElectable(mp, self) {
		p.mu.Unlock()
		return false
	}
	log := p.log
	p.setRoleLocked(p.state.Epoch, newOffline(opening))
	p.log = nil
	p.sharedLog.Store(nil)
	p.mu.Unlock()
	r.logger.Warn("stale replica; quarantining log and rebuilding from leader", "topic", p.Topic, "partition", p.Index,
		"leader", mp.Leader, "dir", log.Dir(), "end", log.End(), "bytes", log.Size(), "reason", f.stale)
	quarantine := r.dirs.QuarantineDiverged
	if errors.Is(f.stale, errMissedPurge) {
		quarantine = r.chooseQuarantine(log, mp)
	}
	if err := quarantine(log); err != nil {
		r.markOffline(p, failed, "failed to quarantine stale replica", err)
		return false
	}
	r.Rebuilds.Add(1)
	p.displacedEnd.Store(0)
	if errors.Is(f.stale, errMissedPurge) { // a diverged log may hold the only copy of acknowledged records
		p.quarantined = append(p.quarantined, quarantinedLog{log, f.epoch})
	}
	return true
}

// chooseQuarantine returns the function that quarantines a log which has not been compared with the leader's. It may
// have diverged if it ends before an unclean election.
func (r *Replicas) chooseQuarantine(log *commitlog.Log, mp *metadata.Partition) func(*commitlog.Log) error {
	if mp != nil && predatesUncleanElection(log, log.End()-1, mp) {
		return r.dirs.QuarantineDiverged
	}
	return r.dirs.Quarantine
}

// releaseQuarantined retires stale logs once their replacement is in the ISR. They are not simply deleted, because the
// leader may have lost records to a salvage. If the leader epoch has changed, an unclean election may have lost records
// that they hold, so they are left to the operator.
func (r *Replicas) releaseQuarantined(p *Partition, mp *metadata.Partition) {
	if len(p.quarantined) == 0 || !slices.Contains(mp.ISR, r.store.Self()) {
		return
	}
	for _, q := range p.quarantined {
		logger := r.logger.With("topic", p.Topic, "partition", p.Index, "dir", q.log.Dir())
		if q.epoch != mp.LeaderEpoch {
			logger.Warn("leader epoch changed during rebuild; keeping quarantined log")
			continue
		}
		logger.Info("rebuilt replica joined ISR; deleting quarantined log once it is redundant")
		if r.onRetire != nil {
			r.onRetire(q.log)
		} else if err := r.dirs.Delete(q.log); err != nil {
			logger.Error("failed to delete quarantined log", "error", err)
		}
	}
	p.quarantined = nil
}

// quarantineUnassigned quarantines the logs of partitions that were reassigned while this broker was down. They
// are not deleted, because the metadata may have been restored from an older copy. The work goes through the
// queue, so a partition that is assigned here again waits for it.
func (r *Replicas) quarantineUnassigned(img *metadata.Image) {
	for _, log := range r.dirs.Logs() {
		tp := log.TP()
		t := img.TopicByID(log.TopicID())
		if t == nil || t.Name != tp.Topic || int(tp.Partition) >= len(t.Partitions) ||
			t.Partitions[tp.Partition].HasReplica(r.store.Self()) {
			continue
		}
		r.logger.Warn("partition no longer assigned to this broker; quarantining log", "topic", tp.Topic,
			"partition", tp.Partition, "dir", log.Dir(), "bytes", log.Size())
		p := &Partition{
			Topic: tp.Topic, TopicID: t.ID, Index: tp.Partition, replicas: r, job: job{dir: log.DirID()},
			state: isr.State{Leader: metadata.NoLeader, Epoch: record.NoLeaderEpoch}, role: newOffline(opening),
		}
		p.applied.Store(t.Partitions[tp.Partition])
		r.queue.push(p, &target{end: endQuarantine})
	}
}
