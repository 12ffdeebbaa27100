package replica

import (
	"context"
	"errors"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// DeleteRecords advances the log start offset to offset, or to the high watermark if offset is -1 (KIP-107), and
// returns the resolved offset. The new start is durable after FlushStart and replicated after AwaitDeleted. In a
// tiered partition, it takes effect only once the controller has committed it, for which AwaitDeleted waits.
//
// It returns POLICY_VIOLATION unless cleanup.policy includes delete, OFFSET_OUT_OF_RANGE for an offset below -1 or
// above the high watermark, and the errors of a replica that does not lead (see Partition). An error changes nothing.
func (p *Partition) DeleteRecords(offset record.Offset) (record.Offset, error) {
	const respectsPin = false
	return p.deleteRecords(offset, respectsPin)
}

// ErrPinned means that the backup has pinned a partition's records, and has not uploaded them yet.
var ErrPinned = errors.New("the partition's records are waiting for their upload")

// DeleteUnpinnedRecords is like DeleteRecords, but fails with ErrPinned while the partition has an active Pin. If it succeeds, then
// BoundsAsLeader or RequestedStart shows the deletion to a caller that has set a pin since.
func (p *Partition) DeleteUnpinnedRecords(offset record.Offset) (record.Offset, error) {
	const respectsPin = true
	return p.deleteRecords(offset, respectsPin)
}

func (p *Partition) deleteRecords(offset record.Offset, respectsPin bool) (record.Offset, error) {
	if err := p.checkStall(^commitlog.Stall(0)); err != nil {
		return -1, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	offset, err := p.resolveDeletionLocked(offset)
	if err != nil {
		return -1, err
	}
	if respectsPin && p.Pin().IsActive() {
		return -1, ErrPinned
	}
	if err := p.advanceStartLocked(offset); err != nil {
		return -1, err
	}
	p.markWatchesLocked()
	return offset, nil
}

// resolveDeletionLocked returns the offset below which a DeleteRecords request deletes, or the error of that request.
func (p *Partition) resolveDeletionLocked(offset record.Offset) (record.Offset, error) {
	if _, err := p.leaderLocked(-1); err != nil {
		return -1, err
	}
	if !p.config.Load().log.Delete {
		return -1, protocol.ErrPolicyViolation
	}
	hw := p.log.HighWatermark()
	if offset == -1 {
		offset = hw
	}
	if offset < 0 || offset > hw {
		return -1, protocol.ErrOffsetOutOfRange
	}
	return offset, nil
}

// FlushStart persists the log start offset, so that records whose deletion was acknowledged do not reappear after a
// restart. It returns KAFKA_STORAGE_ERROR if the replica has no log, and otherwise fails like commitlog.Log.FlushStart.
func (p *Partition) FlushStart() error {
	log := p.Log()
	if log == nil {
		return errNoLog
	}
	return log.FlushStart()
}

// livenessCheckInterval is how often AwaitDeleted polls. The partition is not notified when a replica outside the
// ISR is fenced.
const livenessCheckInterval = 500 * time.Millisecond

// AwaitDeleted blocks until no live replica has records below offset, so that they cannot reappear under another
// leader. It returns the low watermark: the smallest log start offset of the live replicas, or -1 if one of them has
// not fetched in this epoch.
//
// With REQUEST_TIMED_OUT it returns the current low watermark; with other errors, -1.
func (p *Partition) AwaitDeleted(ctx context.Context, offset record.Offset,
	deadline time.Time,
) (record.Offset, error) {
	low, err := p.lowWatermark()
	if err != nil || low >= offset {
		return low, err
	}
	w := NewWatcher()
	watch := w.NewWatch(nil)
	p.Watch(watch)
	defer p.Unwatch(watch)
	tick := time.NewTicker(livenessCheckInterval)
	defer tick.Stop()
	timeout := time.NewTimer(time.Until(deadline))
	defer timeout.Stop()
	for timedOut := false; ; {
		if low, err = p.lowWatermark(); err != nil || low >= offset {
			return low, err
		}
		if timedOut {
			return low, protocol.ErrRequestTimedOut
		}
		select {
		case <-w.C:
		case <-tick.C:
		case <-timeout.C:
			timedOut = true
		case <-ctx.Done():
			timedOut = true
		}
	}
}

// lowWatermark returns the smallest log start offset of the replicas on live brokers.
func (p *Partition) lowWatermark() (record.Offset, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l, err := p.leaderLocked(-1)
	if err != nil {
		return -1, err
	}
	if chain := p.tier(); chain != nil { // no later leader shows a lower start
		return max(record.Offset(chain.Start), p.trimmedStart()), p.followTierStart(p.log)
	}
	low := p.log.Start()
	img := p.replicas.store.Image()
	for _, id := range p.state.Replicas {
		if b := img.Broker(id); id != p.state.Leader && b != nil && !b.Fenced {
			low = min(low, l.LogStart(id))
		}
	}
	if trimmed := p.trimmedStart(); trimmed > 0 { // Every later leader has the trim too.
		low = max(low, trimmed)
	}
	return low, nil
}
