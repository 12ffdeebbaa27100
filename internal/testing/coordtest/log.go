// Package coordtest provides test doubles for coordinators. Its main type is Log, an in-memory partition log that
// can fail appends, hold back the high watermark and change leadership.
package coordtest

import (
	"fmt"
	"sync"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// Log is an in-memory coordinator.Log. The zero value is an empty log that commits appends immediately.
type Log struct {
	// Fail, if set, is called before each append with the append's number, starting at 1. A non-nil error fails the
	// append.
	Fail func(n int, b record.Batch) error
	// FailAfter is like Fail, but the batch is written before the append fails.
	FailAfter func(n int, b record.Batch) error
	// MaxBytes is the maximum batch size; 0 means 1 MiB.
	MaxBytes int

	mu          sync.Mutex
	batches     []record.Batch
	end         record.Offset
	hw          record.Offset // may pass records that were not committed in their own epoch
	held        bool
	appends     int
	watches     []*replica.Watch
	writableErr error // returned by Writable

	strict  bool // epochs are validated because Lead or Follow was called
	leading bool
	epoch   record.LeaderEpoch // latest leader epoch, on any broker
	// ended holds the final high watermark of each past epoch.
	ended map[record.LeaderEpoch]record.Offset
}

var _ coordinator.Log = (*Log)(nil)

// SetFail sets Fail while the log is in use.
func (l *Log) SetFail(fail func(n int, b record.Batch) error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.Fail = fail
}

// Hold freezes the high watermark until Release.
func (l *Log) Hold() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held = true
}

// Commit advances the high watermark to the given offset. Shards are not notified until the next Release.
func (l *Log) Commit(to record.Offset) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hw = max(l.hw, min(to, l.end))
}

// Release lets the high watermark follow the log end offset again.
func (l *Log) Release() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held, l.hw = false, l.end
	l.markLocked()
}

func (l *Log) markLocked() {
	for _, w := range l.watches {
		w.Mark()
	}
}

// SetWritableError makes Writable return err; nil clears it. Appends still succeed, just as a partition accepts
// writes that were admitted earlier.
func (l *Log) SetWritableError(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writableErr = err
}

// Lead makes this broker the leader. epoch must be greater than all earlier epochs.
func (l *Log) Lead(epoch record.LeaderEpoch) { l.setRole(epoch, true) }

// Follow makes another broker the leader in epoch. Uncommitted batches are truncated and replaced by the given
// batches, which are committed.
func (l *Log) Follow(epoch record.LeaderEpoch, batches ...record.Batch) {
	l.setRole(epoch, false)
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.batches) > 0 && l.batches[len(l.batches)-1].NextOffset() > l.hw {
		l.batches = l.batches[:len(l.batches)-1]
	}
	l.end = l.hw
	for _, b := range batches {
		l.addLocked(b, epoch)
	}
	l.hw = l.end
	l.markLocked()
}

func (l *Log) setRole(epoch record.LeaderEpoch, leading bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended == nil {
		l.ended = make(map[record.LeaderEpoch]record.Offset)
	}
	if l.leading || !l.strict {
		l.ended[l.epoch] = l.hw
	}
	l.strict, l.leading, l.epoch = true, leading, epoch
	l.markLocked()
}

// checkLocked validates a request's leader epoch as a partition would.
func (l *Log) checkLocked(epoch record.LeaderEpoch) error {
	switch {
	case !l.strict:
		l.epoch = max(l.epoch, epoch)
	case epoch > l.epoch:
		return protocol.ErrUnknownLeaderEpoch
	case !l.leading:
		return protocol.ErrNotLeaderOrFollower
	case epoch < l.epoch:
		return protocol.ErrFencedLeaderEpoch
	}
	return nil
}

// Appends returns the number of attempted appends, including failed ones.
func (l *Log) Appends() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.appends
}

// Batches returns the appended batches.
func (l *Log) Batches() []record.Batch {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]record.Batch(nil), l.batches...)
}

// Writable implements coordinator.Log. It fails like BoundsAsLeader, or with the error that the test has injected.
func (l *Log) Writable(epoch record.LeaderEpoch) (record.Offset, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.checkLocked(epoch); err != nil {
		return -1, err
	}
	return l.end, l.writableErr
}

// CheckLeadership implements coordinator.Log. It always succeeds, as with a lease.
func (l *Log) CheckLeadership(record.LeaderEpoch) replica.LeadershipCheck {
	return replica.LeadershipCheck{}
}

// AppendInternal implements coordinator.Log. A producer's epoch isn't checked. It fails like BoundsAsLeader, or with
// the error of Fail or opt.Verified, and then appends nothing. The error of FailAfter is returned after the append.
func (l *Log) AppendInternal(b record.Batch, epoch record.LeaderEpoch, opt replica.InternalAppend) (
	replica.Appended, error,
) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.appends++
	if err := l.checkLocked(epoch); err != nil {
		return replica.Appended{}, err
	}
	if l.Fail != nil {
		if err := l.Fail(l.appends, b); err != nil {
			return replica.Appended{}, err
		}
	}
	if opt.Verified != nil && b.IsTransactional() && !b.IsControl() {
		if err := opt.Verified(b.ProducerID(), b.ProducerEpoch()); err != nil {
			return replica.Appended{}, err
		}
	}
	a := l.addLocked(b, epoch)
	if !l.held {
		l.hw = l.end
	}
	if l.FailAfter != nil {
		if err := l.FailAfter(l.appends, b); err != nil {
			return replica.Appended{}, err
		}
	}
	return a, nil
}

// ReadInternal implements coordinator.Log. It fails with OFFSET_OUT_OF_RANGE from the log end offset on.
func (l *Log) ReadInternal(buf []byte, from record.Offset) ([]byte, record.Offset, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	out, next := buf[:0], from
	for _, b := range l.batches {
		if b.LastOffset() < from {
			continue
		}
		if len(out) > 0 && len(out)+len(b) > cap(buf) {
			break
		}
		out, next = append(out, b...), b.NextOffset()
	}
	if next == from {
		return nil, from, fmt.Errorf("%w: offset %d is not below %d", protocol.ErrOffsetOutOfRange,
			from, l.end)
	}
	return out, next, nil
}

// addLocked writes a batch.
func (l *Log) addLocked(b record.Batch, epoch record.LeaderEpoch) replica.Appended {
	b.SetBaseOffset(l.end)
	b.SetLeaderEpoch(epoch)
	a := replica.Appended{First: l.end, Last: b.LastOffset()}
	l.batches = append(l.batches, b)
	l.end = b.NextOffset()
	return a
}

// BoundsAsLeader implements coordinator.Log. After Lead or Follow, it fails with UNKNOWN_LEADER_EPOCH for a later
// epoch, NOT_LEADER_OR_FOLLOWER while the log is not the leader, and FENCED_LEADER_EPOCH for an earlier epoch.
func (l *Log) BoundsAsLeader(epoch record.LeaderEpoch) (start, end record.Offset, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return 0, l.end, l.checkLocked(epoch)
}

// HighWatermarkIn implements coordinator.Log. Unless the epoch has ended, it fails like BoundsAsLeader.
func (l *Log) HighWatermarkIn(epoch record.LeaderEpoch) (record.Offset, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if hw, over := l.ended[epoch]; over {
		return hw, nil
	}
	if err := l.checkLocked(epoch); err != nil {
		return -1, err
	}
	return l.hw, nil
}

// MaxBatchBytes implements coordinator.Log.
func (l *Log) MaxBatchBytes() int {
	if l.MaxBytes > 0 {
		return l.MaxBytes
	}
	return 1 << 20
}

// Watch implements coordinator.Log.
func (l *Log) Watch(w *replica.Watch) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.watches = append(l.watches, w)
}

// Unwatch implements coordinator.Log.
func (l *Log) Unwatch(w *replica.Watch) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, other := range l.watches {
		if other == w {
			l.watches = append(l.watches[:i], l.watches[i+1:]...)
			return
		}
	}
}
