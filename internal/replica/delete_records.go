package replica

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
)

// DeleteRecords moves the log start offset up to offset, or to the high watermark for -1 (KIP-107).
// It returns the offset below which all is deleted on request. The new start is on disk after
// FlushStart, and on the other replicas after AwaitDeleted.
func (p *Partition) DeleteRecords(offset record.Offset) (record.Offset, error) {
	if err := p.checkStall(^commitlog.Stall(0)); err != nil {
		return -1, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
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
	if err := p.log.SetStart(offset); err != nil {
		return -1, err
	}
	p.markLocked()
	return offset, nil
}

// FlushStart puts the log start offset on disk. What was deleted and answered for must not come
// back with the next start.
func (p *Partition) FlushStart() error {
	log := p.Log()
	if log == nil {
		return errNoLog
	}
	return log.FlushStart()
}

// livenessCheck is how often a wait looks again though the partition didn't move: a replica that is
// not in sync may be fenced without a word to the partition.
const livenessCheck = 500 * time.Millisecond

// AwaitDeleted blocks until no living replica has records below offset, so that they don't show again
// under another leader. It returns the low watermark: the smallest log start offset of the living
// replicas, -1 if one of them wasn't heard of in this epoch.
//
// REQUEST_TIMED_OUT comes with the low watermark at that time, other errors with -1.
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
	tick := time.NewTicker(livenessCheck)
	defer tick.Stop()
	over := time.NewTimer(time.Until(deadline))
	defer over.Stop()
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
		case <-over.C:
			timedOut = true
		case <-ctx.Done():
			timedOut = true
		}
	}
}

// lowWatermark is the smallest log start offset of the replicas whose brokers are alive.
func (p *Partition) lowWatermark() (record.Offset, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l, err := p.leaderLocked(-1)
	if err != nil {
		return -1, err
	}
	low, img := p.log.Start(), p.replicas.store.Image()
	for _, id := range p.state.Replicas {
		if b := img.Broker(id); id != p.state.Leader && b != nil && !b.Fenced {
			low = min(low, l.LogStart(id))
		}
	}
	return low, nil
}
