package replica

import (
	"errors"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// ErrMirrorChanged means that a partition is no longer in the state for which its mirror prepared a change.
var ErrMirrorChanged = errors.New("the state of the mirrored partition has changed")

// CheckNotBeingCopied returns the error of metadata.Image.CheckNotBeingCopied if only a mirror or a restore may write to the
// partition. It does not block.
func (p *Partition) CheckNotBeingCopied() error { return p.config.Load().copyErr }

// AppendMirrored appends batches that already have their offsets and the given leader epoch, if the log ends at end. It
// does not retain them. The caller may pass the result to AwaitCommitted, and must observe its Throttle. A restore
// appends with this method too.
//
// It returns ErrMirrorChanged if the log ends elsewhere, or if the topic's promotion has begun. It also fails like Append
// with acks=all, except that only commitlog.Log.AppendFollower validates the batches.
func (p *Partition) AppendMirrored(batches []byte, epoch record.LeaderEpoch, end record.Offset) (Appended, error) {
	if _, err := p.Writable(epoch); err != nil {
		return Appended{}, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	l, err := p.mirrorLeaderLocked(epoch, false)
	if err != nil {
		return Appended{}, err
	}
	if p.log.End() != end {
		return Appended{}, ErrMirrorChanged
	}
	throttle, err := p.log.Space().AdmitWrite()
	if err != nil {
		return Appended{}, err
	}
	a, err := p.appendMirroredLocked(l, batches)
	a.Throttle = throttle
	return a, err
}

// mirrorLeaderLocked is leaderLocked for a mirrored topic that is, or is not, being promoted. It reads that state under the
// lock, so that no copy is appended after a promotion has read the log end offset.
func (p *Partition) mirrorLeaderLocked(epoch record.LeaderEpoch, isPromoting bool) (*leader, error) {
	if c := p.config.Load(); c.copyErr == nil || c.isPromoting != isPromoting {
		return nil, ErrMirrorChanged
	}
	return p.leaderLocked(epoch)
}

func (p *Partition) appendMirroredLocked(l *leader, batches []byte) (Appended, error) {
	end := p.log.End()
	a, err := p.log.AppendFollower(batches)
	if p.log.End() > end { // a failed write may keep some batches
		l.recordAppend(p, end)
		p.advanceHighWatermarkLocked(l)
	}
	if err != nil {
		p.checkLogFailureLocked()
		return Appended{}, err
	}
	out := Appended{First: a.First, Last: a.Last, LogStart: a.LogStart, AppendTime: -1, epoch: l.Epoch}
	p.trackCommitLocked(l, &out, true)
	return out, nil
}

// AdvanceMirroredStart raises the log start offset to that of the source, but not beyond the high watermark, like
// DeleteRecords. It fails if this replica does not lead in the epoch (see Partition), and with ErrMirrorChanged if the topic's promotion has begun.
func (p *Partition) AdvanceMirroredStart(epoch record.LeaderEpoch, start record.Offset) error {
	if err := p.checkStall(commitlog.StalledReads | commitlog.StalledWrites); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, err := p.mirrorLeaderLocked(epoch, false); err != nil {
		return err
	}
	defer p.markWatchesLocked()
	return p.advanceStartLocked(min(start, p.log.HighWatermark()))
}

// AbortMirrored appends an abort marker for each open transaction of a topic that is being promoted, and does not wait for
// their commit. It fails like AppendMirrored, but with ErrMirrorChanged unless the promotion has begun.
func (p *Partition) AbortMirrored(now time.Time) error {
	if err := p.checkStall(commitlog.StalledReads | commitlog.StalledWrites); err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	l, err := p.mirrorLeaderLocked(-1, true)
	if err != nil {
		return err
	}
	for _, marker := range p.BuildAbortMarkers(p.log, l.Epoch, now) {
		if len(p.state.ISRState.ISR) < p.minISRLocked() {
			return protocol.ErrNotEnoughReplicas
		}
		if _, err := p.appendMirroredLocked(l, marker); err != nil {
			return err
		}
	}
	return nil
}

// BuildAbortMarkers returns a marker for each open transaction of the partition, at consecutive offsets from the end of its log. That
// includes the transactions that only tiered storage has.
func (p *Partition) BuildAbortMarkers(log *commitlog.Log, epoch record.LeaderEpoch, now time.Time) (markers []record.Batch) {
	for _, s := range append(p.listLostTransactions(log, 0), log.Producers()...) {
		if s.TxnStart < 0 {
			continue
		}
		b := buildAbortMarker(s, now)
		b.SetBaseOffset(log.End() + record.Offset(len(markers)))
		b.SetLeaderEpoch(epoch)
		markers = append(markers, b)
	}
	return markers
}

func buildAbortMarker(s commitlog.ProducerState, now time.Time) record.Batch {
	return record.Marker{
		Type: record.Abort, CoordinatorEpoch: max(s.CoordinatorEpoch, 0), ProducerID: s.ID, ProducerEpoch: s.Epoch, Timestamp: now.UnixMilli(),
	}.Batch()
}
