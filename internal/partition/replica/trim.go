package replica

import (
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// DeleteRecords on a backed-up partition first only hides the records, with a TrimRecord in the metadata (decision 0086). The logs keep
// them, and replicate and upload them as before. The leader deletes them when the controller releases the trim, after a checkpoint.

// findTrim returns the offset below which a trim hides the records of a log, and the offset below which they may be deleted. Both are 0
// if no trim concerns the log.
func (p *Partition) findTrim(log *commitlog.Log) (start, releasedTo record.Offset) {
	trim := p.replicas.store.Image().Trim(p.TopicID, p.Index)
	if trim == nil || log == nil {
		return 0, 0
	}
	start = record.Offset(trim.Start)
	if start > log.Start() { // After an unclean election or a power failure, a later leader may have reused the offsets.
		if _, epochEnd := log.EpochEnd(record.LeaderEpoch(trim.LeaderEpoch)); epochEnd >= 0 {
			start = min(start, epochEnd)
		}
	}
	return start, min(start, record.Offset(trim.ReleasedTo))
}

// trimmedStart returns the offset below which a trim hides records, or 0.
func (p *Partition) trimmedStart() record.Offset {
	start, _ := p.findTrim(p.Log())
	return start
}

// PlanTrim checks a DeleteRecords request, and returns the trim that the controller must commit in order to hide the records. The trim's
// Start is the resolved offset. isNeeded is false if clients already see none of those records. PlanTrim fails like DeleteRecords.
func (p *Partition) PlanTrim(offset record.Offset) (trim protocol.HideRecordsRequestTrim, isNeeded bool, err error) {
	if err := p.checkStall(^commitlog.Stall(0)); err != nil {
		return trim, false, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if offset, err = p.resolveDeletionLocked(offset); err != nil {
		return trim, false, err
	}
	_, releasedTo := p.findTrim(p.log)
	trim = protocol.HideRecordsRequestTrim{
		TopicId: p.TopicID, Partition: p.Index, LeaderEpoch: int32(p.state.Epoch),
		Start: int64(offset), ReleasedTo: int64(max(releasedTo, p.keptStart(p.log.Start()))),
	}
	return trim, offset > p.visibleStart(p.log.Start()), nil
}

// DeleteReleased deletes the records of a trim as far as the controller has released them, and returns the first offset that the
// partition keeps. It fails if this replica does not lead in the epoch (see Partition), and like commitlog.Log.SetStart.
func (p *Partition) DeleteReleased(epoch record.LeaderEpoch) (kept record.Offset, _ error) {
	if err := p.lockForRead(); err != nil {
		return 0, err
	}
	defer p.mu.Unlock()
	l, err := p.localLeaderLocked(epoch)
	if err != nil {
		return 0, err
	}
	if _, releasedTo := p.findTrim(p.log); releasedTo > p.keptStart(p.log.Start()) {
		err = p.advanceStartLocked(min(releasedTo, p.log.HighWatermark()))
		p.markWatchesLocked()
	}
	return max(p.keptStart(p.log.Start()), p.RequestedStart(l.Epoch)), err
}

// DeleteTrimmed deletes the records that a trim hides without waiting for the backup, because the disk needs the space. It reports whether
// there were any. It fails like commitlog.Log.SetStart.
func (p *Partition) DeleteTrimmed() (hasDeleted bool, _ error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.log == nil {
		return false, nil
	}
	start := min(p.trimmedStart(), p.log.HighWatermark())
	if start <= p.log.Start() {
		return false, nil
	}
	defer p.markWatchesLocked()
	if _, leads := p.role.(*leader); leads {
		return start > p.RequestedStart(p.state.Epoch), p.advanceStartLocked(start)
	}
	if p.tier() != nil { // Only the leader can shorten the chain, which this log must continue if it is elected.
		return false, nil
	}
	return true, p.log.SetStart(start)
}

// applyTrims makes the requests that wait on trimmed partitions check them again, and has the leaders delete what is released.
func (r *Replicas) applyTrims(trims []*protocol.TrimRecord) {
	for _, trim := range trims {
		if p, err := r.ByID(trim.TopicId, trim.Partition); err == nil {
			p.Wake()
			r.queue.requeue(p)
		}
	}
}
