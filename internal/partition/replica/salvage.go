package replica

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// salvageRequest is a salvage that waits for the partition's turn in the queue, which serializes it with role changes
// and deletion.
type salvageRequest struct {
	ctx     context.Context
	maxLost int64

	done   chan struct{} // closed when the result is set
	report commitlog.SalvageReport
	err    error
}

// ErrNoLog means that a replica has no log to salvage.
var ErrNoLog = protocol.Reject(protocol.ErrResourceNotFound, "this broker has no log of the partition")

// PlanSalvage reports what Salvage would lose, while the partition keeps serving. It returns ErrNoLog, and the errors of
// commitlog.Dirs.PlanSalvage. The caller must check that no other copy has the lost records.
func (r *Replicas) PlanSalvage(ctx context.Context, p *Partition) (commitlog.SalvageReport, error) {
	log := p.Log()
	if log == nil {
		return commitlog.SalvageReport{}, ErrNoLog
	}
	return r.dirs.PlanSalvage(ctx, log)
}

// Salvage takes a partition offline, removes the corrupt parts of its log and brings it back. It fails like PlanSalvage
// and commitlog.Dirs.Salvage, with UNKNOWN_TOPIC_OR_PARTITION if the partition was deleted, and with INVALID_REQUEST if
// another salvage of the replica is already queued. If ctx ends before the partition's turn, it returns ctx.Err() and
// nothing changes. After that it waits for the result.
func (r *Replicas) Salvage(ctx context.Context, p *Partition, maxLost int64) (commitlog.SalvageReport, error) {
	s := &salvageRequest{ctx: ctx, maxLost: maxLost, done: make(chan struct{})}
	if !p.salvage.CompareAndSwap(nil, s) {
		return commitlog.SalvageReport{}, protocol.Reject(protocol.ErrInvalidRequest, "the replica is already being salvaged")
	}
	r.queue.requeue(p)
	// A removed partition may get no further turn. The queue takes the request with an atomic swap, so it is either
	// withdrawn here or run to completion, never both.
	if p.Removed() && p.salvage.CompareAndSwap(s, nil) {
		return commitlog.SalvageReport{}, protocol.ErrUnknownTopicOrPartition
	}
	select {
	case <-s.done:
	case <-ctx.Done():
		if p.salvage.CompareAndSwap(s, nil) {
			return commitlog.SalvageReport{}, ctx.Err()
		}
		<-s.done // the caller must learn whether the log was changed
	}
	return s.report, s.err
}

// run performs the salvage. It leaves the partition without a role, which reconcile then assigns.
func (s *salvageRequest) run(p *Partition, t *target) {
	defer close(s.done)
	if t.end != endNone {
		s.err = protocol.ErrUnknownTopicOrPartition
		return
	}
	old := p.Log()
	if old == nil {
		s.err = ErrNoLog
		return
	}
	// Without a role, the partition appends nothing, as the salvage requires. Clients get a retriable error.
	p.lockAfterTruncation()
	p.setRoleLocked(p.state.Epoch, newOffline(opening))
	p.mu.Unlock()
	r := p.replicas
	var log *commitlog.Log
	log, s.report, s.err = r.dirs.Salvage(s.ctx, old, s.maxLost)
	if log == old { // otherwise old is out of service, and must be replaced even after an error
		return
	}
	r.prepareRecoveredLog(p, log, t)
	p.mu.Lock()
	p.log = log
	p.sharedLog.Store(log)
	p.mu.Unlock()
	r.logger.Warn("corrupt replica salvaged", "topic", p.Topic, "partition", p.Index, "lost_offsets",
		s.report.LostOffsets(), "quarantined", s.report.Quarantined, "error", s.err)
}

// trimSalvagedRange handles a follower whose log ends inside a range that its leader has lost in a salvage. If
// records starts with the empty batch of such a range, it returns a copy in which that batch starts at end. Otherwise
// it returns nil. The follower keeps the records that it has.
func trimSalvagedRange(records []byte, end record.Offset) []byte {
	if len(records) < record.HeaderSize || record.Batch(records).BaseOffset() >= end {
		return nil
	}
	b, rest, err := record.Next(records)
	if err != nil || !b.IsPlaceholder() || b.LastOffset() < end || b.CheckCRC() != nil {
		return nil
	}
	trimmed := record.EmptyBatch(end, b.LastOffset())
	trimmed.SetLeaderEpoch(b.LeaderEpoch())
	return append(trimmed, rest...)
}
