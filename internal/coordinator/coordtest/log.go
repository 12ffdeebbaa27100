// Package coordtest is what tests of coordinators need: a partition's log in memory whose appends
// can be made to fail, whose high watermark can be held back, and whose leadership can move.
//
// Its main type is Log.
package coordtest

import (
	"fmt"
	"sync"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/replica"
)

// Log is a coordinator.Log in memory. Its zero value is an empty log that commits what it is given
// at once.
type Log struct {
	// Fail, when set, is asked before each append, of which it is told the number, counted from 1:
	// an error is what the append fails with.
	Fail func(n int, b record.Batch) error
	// FailAfter is Fail for an append that takes place and fails all the same.
	FailAfter func(n int, b record.Batch) error
	// MaxBytes is the largest batch; 0 is 1 MiB.
	MaxBytes int

	mu      sync.Mutex
	batches []record.Batch
	end     record.Offset
	hw      record.Offset // may pass records of an epoch that never were committed in it
	held    bool
	appends int
	watches []*replica.Watch
	refused error // what Writable says

	strict  bool // epochs count: Lead or Follow was called
	leading bool
	epoch   record.LeaderEpoch // the latest that the log was led in, here or elsewhere
	// ended are the high watermarks of the epochs that are over.
	ended map[record.LeaderEpoch]record.Offset
}

var _ coordinator.Log = (*Log)(nil)

// SetFail sets Fail while the log is in use.
func (l *Log) SetFail(fail func(n int, b record.Batch) error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.Fail = fail
}

// Hold keeps the high watermark where it is until Release.
func (l *Log) Hold() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.held = true
}

// Commit moves the high watermark up to an offset. A shard is told of it with the next Release.
func (l *Log) Commit(to record.Offset) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.hw = max(l.hw, min(to, l.end))
}

// Release lets the high watermark follow the log's end again.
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

// Refuse makes Writable answer with an error; nil ends that. Appends are taken all the same, as a
// partition takes what was let through before.
func (l *Log) Refuse(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.refused = err
}

// Lead begins a leadership of this broker, in an epoch that is larger than all before.
func (l *Log) Lead(epoch record.LeaderEpoch) { l.turn(epoch, true) }

// Follow ends the leadership: another broker leads in the epoch. What wasn't committed is lost, and
// the batches of the other leader come in its place, committed.
func (l *Log) Follow(epoch record.LeaderEpoch, batches ...record.Batch) {
	l.turn(epoch, false)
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

func (l *Log) turn(epoch record.LeaderEpoch, leading bool) {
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

// checkLocked is what a partition says of a request made in an epoch.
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

// Appends counts the appends asked for so far, failed ones included.
func (l *Log) Appends() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.appends
}

// Batches returns what was appended.
func (l *Log) Batches() []record.Batch {
	l.mu.Lock()
	defer l.mu.Unlock()
	return append([]record.Batch(nil), l.batches...)
}

// Writable implements coordinator.Log.
func (l *Log) Writable(epoch record.LeaderEpoch) (record.Offset, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.checkLocked(epoch); err != nil {
		return -1, err
	}
	return l.end, l.refused
}

// CheckLeadership implements coordinator.Log. It always succeeds, as with a lease.
func (l *Log) CheckLeadership(record.LeaderEpoch) replica.LeadershipCheck {
	return replica.LeadershipCheck{}
}

// AppendInternal implements coordinator.Log. A producer's epoch isn't checked.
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

// ReadInternal implements coordinator.Log.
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

// LedBounds implements coordinator.Log.
func (l *Log) LedBounds(epoch record.LeaderEpoch) (start, end record.Offset, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return 0, l.end, l.checkLocked(epoch)
}

// HighWatermarkIn implements coordinator.Log.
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
