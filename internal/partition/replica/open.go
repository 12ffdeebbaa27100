package replica

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

var errNoLog = fmt.Errorf("%w: partition log is not available",
	protocol.ErrKafkaStorageError)

// reconcile brings a partition to its target state; see queue.reconcile. It blocks on disk I/O.
func (r *Replicas) reconcile(p *Partition, t *target, dir protocol.UUID) (protocol.UUID, bool) {
	if s := p.salvage.Swap(nil); s != nil {
		s.run(p, t)
	}
	if t.end != endNone {
		r.endPartition(p, t)
		return dir, false
	}
	if r.quarantineIfStale(p, t.partition) { // the log is not in a missing directory, so a new one may be created
		t = &target{partition: t.partition, config: t.config}
		p.hadLog = false
	}
	r.reloadIfRepaired(p, t)
	log := p.Log()
	if log == nil && p.openable() {
		var retry bool
		if log, dir, retry = r.openLog(p, t, dir); retry {
			return dir, true
		}
	}
	if log != nil && r.mayRebuild(p, log, t) && r.quarantineCorruptLog(p, log, t.partition) {
		return r.reconcile(p, t, dir)
	}
	if log != nil && r.divergesFromTier(p, log, t.partition) {
		if !r.restartAtTier(p, log) {
			return dir, false
		}
		p.hadLog = false
		return r.reconcile(p, &target{partition: t.partition, config: t.config}, dir)
	}
	if log != nil {
		log.SetConfig(t.config.log)
		dir = log.DirID()
	}
	p.lockAfterTruncation()
	p.log = log
	p.sharedLog.Store(log)
	p.applyMetadataLocked(t.partition)
	p.mu.Unlock()
	r.trimLeaderCompaction(p)
	if t.partition.Leader == r.store.Self() && p.trimmedStart() > 0 {
		_, _ = p.DeleteReleased(t.partition.LeaderEpoch) // The next round of the backup tries again.
	}
	r.releaseQuarantined(p, t.partition)
	return dir, false
}

// quarantineCorruptLog takes a log that cannot be repaired out of service so that the replica can be rebuilt, and
// reports whether it succeeded. The log is quarantined rather than deleted because the other replicas may be corrupt
// elsewhere. They are then repaired from it.
func (r *Replicas) quarantineCorruptLog(p *Partition, log *commitlog.Log, mp *metadata.Partition) bool {
	p.lockAfterTruncation()
	p.setRoleLocked(p.state.Epoch, newOffline(opening))
	p.log = nil
	p.sharedLog.Store(nil)
	p.mu.Unlock()
	r.logger.Warn("corrupt replica; quarantining its directory and rebuilding from the leader",
		"topic", p.Topic, "partition", p.Index, "dir", log.Dir(), "corruption", log.Corruption())
	quarantine := r.chooseQuarantine(log, mp)
	if err := quarantine(log); err != nil {
		r.logger.Error("failed to quarantine corrupt log", "topic", p.Topic, "partition", p.Index,
			"error", err)
		return false
	}
	return true
}

// openable reports whether the partition's log may still be opened or created.
func (p *Partition) openable() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.offlineLocked(opening) || p.offlineLocked(uncreated) || p.offlineLocked(lost)
}

// endPartition takes a partition offline permanently and wakes its waiters. It removes the log without holding the
// partition lock, because that may wait for an fsync in progress.
func (r *Replicas) endPartition(p *Partition, t *target) {
	e, reason := t.end, deleted
	if e == endStop {
		reason = stopped
	}
	p.mu.Lock()
	p.setRoleLocked(p.state.Epoch, newOffline(reason))
	log := p.log
	p.mu.Unlock()
	if e == endRename && log != nil && !p.IsHidden() {
		if t.awaitsResponse {
			time.Sleep(time.Until(*r.headStartEnd.Load()))
		}
		// The log lacks its topic ID if that could not be written. After an error, the partitions that need either name try again.
		_ = r.renameLog(log, p.otherTP().Topic)
	}
	if e == endStop || e == endRename {
		return
	}
	if log == nil { // it was never opened
		if log = r.dirs.Get(p.tp()); log == nil || log.TopicID() != p.TopicID {
			log = r.findRenamedLog(p)
		}
		if log == nil {
			return
		}
		defer r.endPartition(p, t) // another log directory may hold a second copy
	}
	dispose := r.dirs.Delete
	retire := e == endRetire && log.HighWatermark() > log.Start()
	switch {
	case e == endQuarantine:
		dispose = r.chooseQuarantine(log, p.applied.Load())
	case retire:
		dispose = r.dirs.Quarantine
	}
	if err := dispose(log); err != nil {
		r.logger.Error("failed to remove partition log", "topic", p.Topic, "partition", p.Index,
			"error", err)
	} else if retire {
		r.onRetire(log)
	}
}

// openLog finds the partition's log among those recovered at startup, or creates it in dir. On failure only this
// partition goes offline. If retry is set, the log should be created in nextDir instead.
func (r *Replicas) openLog(p *Partition, t *target, dir protocol.UUID) (log *commitlog.Log,
	nextDir protocol.UUID, retry bool,
) {
	log, err := r.findLog(p, t.partition)
	if err != nil {
		r.markOffline(p, uncreated, "failed to rename partition directory", err)
		return nil, dir, false
	}
	if log != nil {
		r.prepareRecoveredLog(p, log, t)
		if r.isAssignedDirAbsent(t.partition) {
			p.displacedEnd.Store(int64(log.End()))
			r.logger.Warn("partition log is not in its assigned log directory, which is absent; it may be outdated",
				"topic", p.Topic, "partition", p.Index, "dir", log.Dir())
		}
		return log, dir, false
	}
	gone := t.dirMissing || p.hadLog || p.Fault() == FaultLost
	if gone && !r.canStartEmpty(t.partition) {
		if r.hasOfflineDir() || r.isAssignedDirAbsent(t.partition) {
			r.markOffline(p, lost, "", nil) // a line for each partition would bury the directory's error
		} else {
			r.markOffline(p, lost, "partition log is missing; it was removed or its log directory is offline or missing", nil)
		}
		return nil, dir, false
	}
	if candidate, ok := leastLoadedDir(r.dirLoads(), t.tried); ok && !r.isDirUsable(dir) && candidate.ID != dir {
		return nil, candidate.ID, true
	}
	log, err = r.dirs.CreateIn(dir, p.tp(), p.TopicID, t.config.log)
	if err == nil {
		log.SetOwner(logOwner(p))
		return log, dir, false
	}
	isDiskFailure := vfs.IsNoSpace(err) || !r.isDirUsable(dir) // a concurrent check may have found free space again
	if candidate, ok := leastLoadedDir(r.dirLoads(), append(t.tried, dir)); ok && isDiskFailure {
		return nil, candidate.ID, true
	}
	r.markOffline(p, uncreated, "failed to create partition log", err)
	return nil, dir, false
}

// markOffline takes a partition without a log offline and logs msg once, unless it is empty.
func (r *Replicas) markOffline(p *Partition, reason offlineReason, msg string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if current, ok := p.role.(*offline); ok && current.reason == reason {
		current.cause = err
		return
	}
	next := newOffline(reason)
	next.cause = err
	p.setRoleLocked(p.state.Epoch, next)
	if msg == "" {
		return
	}
	detail := slog.Any("error", err)
	if reason == lost {
		detail = slog.String("remedy", "unless another replica takes over, restore the directory or run: "+RecoverCommand(p.Topic))
	}
	r.logger.Error(msg, "topic", p.Topic, "partition", p.Index, detail)
}

// prepareRecoveredLog prepares a log from an earlier run. In durable mode it flushes the log, whose tail may not be
// on disk after an unclean shutdown. Otherwise the high watermark would stay below previously acknowledged records
// until the next append.
func (r *Replicas) prepareRecoveredLog(p *Partition, log *commitlog.Log, t *target) {
	if log.TopicID() == (metadata.TopicID{}) && log.Err() == nil {
		r.restoreTopicID(log, p)
	}
	log.SetOwner(logOwner(p))
	if t.config.log.Durable() { // before SetConfig, which would request a separate flush for each log
		if err := log.FlushRecovered(); err != nil { // the log dir is offline
			r.logger.Error("failed to flush recovered log", "topic", p.Topic, "partition", p.Index, "error", err)
		}
	}
	log.SetConfig(t.config.log)
}

// chooseLogDir returns the directory of the partition's log or, with placed set, the directory in which to create
// it. It prefers the directory assigned in the metadata, for example after a power failure lost an empty log. It
// does not block: a log of the same name that is being removed is not inspected.
func (r *Replicas) chooseLogDir(tp commitlog.TP, mp *metadata.Partition, loads []commitlog.DirStatus) (dir protocol.UUID, placed bool) {
	if dir, ok := r.queue.removingDir(tp); ok {
		return dir, true
	}
	if log := r.dirs.Get(tp); log != nil {
		return log.DirID(), false
	}
	if dir, _ := mp.DirOf(r.store.Self()); r.isDirUsable(dir) {
		return dir, true
	}
	candidate, _ := leastLoadedDir(loads, nil)
	return candidate.ID, true
}

// dirLoads returns the statuses of the log directories for placing a log. Logs includes those yet to be created, and Full
// is also set for a stalled or cordoned directory. A log that a worker is creating may be counted twice or not at all.
func (r *Replicas) dirLoads() []commitlog.DirStatus {
	self := r.store.Image().Broker(r.store.Self())
	loads := r.dirs.Statuses()
	for i := range loads {
		dir := &loads[i]
		dir.Full = dir.Full || dir.Health.IsImpaired() || self != nil && slices.Contains(self.Cordoned, dir.ID)
		dir.Logs += r.queue.placed(dir.ID)
	}
	return loads
}

// leastLoadedDir returns the online log directory with the fewest logs, excluding those in tried. It prefers
// directories that are not full.
func leastLoadedDir(loads []commitlog.DirStatus, tried []protocol.UUID) (best commitlog.DirStatus, ok bool) {
	for _, candidate := range loads {
		if candidate.Err != nil || slices.Contains(tried, candidate.ID) {
			continue
		}
		if !ok || compareLogDirs(candidate, best) < 0 {
			best, ok = candidate, true
		}
	}
	return best, ok
}

func compareLogDirs(a, b commitlog.DirStatus) int {
	if a.Full != b.Full {
		if a.Full {
			return 1
		}
		return -1
	}
	return cmp.Compare(a.Logs, b.Logs)
}

// isDirUsable reports whether new logs can be created in a log directory, as far as is known.
func (r *Replicas) isDirUsable(dir protocol.UUID) bool {
	return slices.ContainsFunc(r.dirs.Statuses(), func(candidate commitlog.DirStatus) bool {
		return candidate.ID == dir && candidate.Err == nil && !candidate.Full && candidate.Health.Stall() == 0
	})
}

// findLog returns the partition's log, or nil. It quarantines directories of unknown topics with the same name, and copies of the log
// outside the assigned log directory. It fails if it cannot rename the log of this topic or of a hidden namesake.
func (r *Replicas) findLog(p *Partition, mp *metadata.Partition) (*commitlog.Log, error) {
	for {
		var err error
		switch log := r.dirs.Get(p.tp()); {
		case log == nil:
			renamed := r.findRenamedLog(p)
			if renamed == nil { // The partition of a namesake may have just renamed it.
				return r.dirs.Get(p.tp()), nil
			}
			err = r.renameLog(renamed, p.Topic)
		case log.TopicID() == p.TopicID:
			return r.resolveDuplicates(p.tp(), mp), nil
		case log.TopicID() == (metadata.TopicID{}) && r.claimsUnidentifiedLog(p): // see restoreTopicID
			return log, nil
		case r.store.Image().Hidden(log.TopicID()) != nil && !p.IsHidden():
			err = r.renameLog(log, metadata.HiddenName(p.Topic, log.TopicID()))
		default:
			r.removeOrphanLog(log)
		}
		if err != nil {
			return nil, err
		}
	}
}

// claimsUnidentifiedLog reports whether a directory with the partition's name and without a topic ID is the partition's log. Otherwise
// an earlier topic of that name has left it, and serving it would replace the partition's records with other ones, or with none.
func (r *Replicas) claimsUnidentifiedLog(p *Partition) bool {
	isIdentifiedByName := p.IsHidden()
	return (isIdentifiedByName || p.isAddedAtStart) && r.findRenamedLog(p) == nil
}

// resolveDuplicates returns the log of a partition, after it has quarantined the copies outside the assigned log directory.
func (r *Replicas) resolveDuplicates(tp commitlog.TP, mp *metadata.Partition) *commitlog.Log {
	kept, err := r.dirs.ResolveDuplicates(tp, r.assignedDir(mp))
	if err != nil {
		r.logger.Error("failed to quarantine duplicate partition log", "topic", tp.Topic, "partition", tp.Partition, "error", err)
	}
	return kept
}

// removeOrphanLog removes a log that belongs to no existing topic. It deletes the log if the topic is known to be
// deleted, or if a power failure has left neither its topic ID nor a record. It quarantines any other log.
func (r *Replicas) removeOrphanLog(log *commitlog.Log) {
	msg, dispose := "topic ID mismatch; quarantining partition directory", r.dirs.Quarantine
	isBlank := log.TopicID() == (metadata.TopicID{}) && log.Err() == nil && log.End() == 0
	if isBlank || r.deleted[log.TopicID()] {
		msg, dispose = "topic was deleted while broker was down; deleting partition directory", r.dirs.Delete
	}
	r.logger.Warn(msg, "topic", log.TP().Topic, "partition", log.TP().Partition, "dir", log.Dir(), "id", log.TopicID())
	if err := dispose(log); err != nil {
		r.logger.Error("failed to remove partition directory", "topic", log.TP().Topic, "partition", log.TP().Partition,
			"dir", log.Dir(), "error", err)
	}
}

// assignedDir returns the log directory that decides between two copies of a log, or zero to keep the longer copy.
// It returns zero on a standalone broker: its logs are never truncated or replaced, so the longer copy is current even
// if a version without directory assignments moved it.
func (r *Replicas) assignedDir(mp *metadata.Partition) protocol.UUID {
	if len(mp.Replicas) < 2 && r.lease == nil {
		return protocol.UUID{}
	}
	dir, _ := mp.DirOf(r.store.Self())
	return dir
}

// restoreTopicID sets the topic ID of a log whose partition.metadata was lost or corrupt, since the directory is all
// that remains of the partition. If the ID cannot be written, the log is used without it.
func (r *Replicas) restoreTopicID(log *commitlog.Log, p *Partition) {
	r.logger.Warn("partition directory has no topic ID; assuming the current topic of that name",
		"topic", log.TP().Topic, "partition", log.TP().Partition, "id", p.TopicID)
	if err := log.SetTopicID(p.TopicID); err != nil {
		r.logger.Error("failed to write topic ID", "topic", log.TP().Topic, "partition", log.TP().Partition,
			"error", err)
	}
}

// canStartEmpty reports whether a replica whose log is missing or corrupt may restart with an empty log. There are
// two cases. In the first, other replicas are in sync and this one is not electable, so it refetches everything; no
// log directory may be offline, because it could return with the log after a restart. In the second, no replica has
// a log and an operator forced an election, the only way that a lost replica is elected.
func (r *Replicas) canStartEmpty(p *metadata.Partition) bool {
	self := r.store.Self()
	if dir, _ := p.DirOf(self); p.Leader == self && p.Recovering && dir == metadata.LostDir {
		return true
	}
	return len(p.ISR) > 0 && !slices.Contains(p.ISR, self) && !slices.Contains(p.ELR, self) && p.Leader != self &&
		!r.hasOfflineDir()
}

// logVanished reports whether a partition had records on this broker in an earlier run and its directory is gone,
// because it was removed manually or its log directory is absent.
//
// A directory with another topic ID may also be this partition's, because no checksum covers partition.metadata. The
// inventory shows that. Without its evidence, only a replica that others can replace is assumed to be lost.
func (r *Replicas) logVanished(p *Partition, mp *metadata.Partition) bool {
	if _, leaving := r.queue.removingDir(p.tp()); leaving {
		return false
	}
	if dir, _ := mp.DirOf(r.store.Self()); dir == metadata.LostDir || r.isAssignedDirAbsent(mp) {
		return true
	}
	log := r.dirs.Get(p.tp())
	if log == nil {
		return r.dirs.HadRecords(p.tp(), p.TopicID)
	}
	id := log.TopicID()
	if id == p.TopicID || id == (metadata.TopicID{}) {
		return false
	}
	return r.dirs.HadRecords(p.tp(), p.TopicID) || len(mp.Replicas) > 1 && log.End() > 0 && !r.deleted[id] && r.store.Image().Hidden(id) == nil
}

// retainMissingLogs makes the log directories remember only those missing logs that a replica still lacks.
func (r *Replicas) retainMissingLogs() {
	lacking := make(map[commitlog.TP]metadata.TopicID)
	r.All(func(p *Partition) bool {
		if p.Log() == nil || p.Offline() {
			lacking[p.tp()] = p.TopicID
		}
		return true
	})
	r.dirs.RetainMissing(lacking)
}

// Vanished reports whether the replica is offline because its log, which had records, was missing from an online log
// directory at startup. It does not block.
func (p *Partition) Vanished() bool {
	return p.Log() == nil && p.Offline() && p.replicas.dirs.HadRecords(p.tp(), p.TopicID)
}

// isAssignedDirAbsent reports whether the replica is assigned to a log directory that this broker does not have, for
// example after a failed mount or a configuration change.
func (r *Replicas) isAssignedDirAbsent(mp *metadata.Partition) bool {
	dir, _ := mp.DirOf(r.store.Self())
	return !metadata.ReservedDir(dir) &&
		!slices.ContainsFunc(r.dirs.Statuses(), func(d commitlog.DirStatus) bool { return d.ID == dir })
}

// hasOfflineDir reports whether a log directory is offline. It may hold any log that was not found.
func (r *Replicas) hasOfflineDir() bool {
	return slices.ContainsFunc(r.dirs.Statuses(), func(d commitlog.DirStatus) bool { return d.Err != nil })
}
