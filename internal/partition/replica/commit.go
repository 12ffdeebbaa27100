package replica

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// wait tracks an append until it is committed in its leader epoch. It is registered under the same lock as the
// append and completes exactly once: when the high watermark passes it or when the leadership ends. The result does
// not depend on when it is read.
type wait struct {
	offset record.Offset // the append is committed once the high watermark is at least this
	round  isr.Round     // the leadership check that must also be confirmed, or 0
	done   chan struct{} // closed on completion, after err is set
	err    error         // why the append may be lost, nil if it is committed

	// began is the time of the append if the log is in durable mode, and otherwise zero. flushTime is how long the leader then took to
	// flush the records, or stillFlushing.
	began     time.Time
	flushTime time.Duration
}

const stillFlushing = time.Duration(math.MaxInt64)

// recordFlush notes that the leader has flushed all records below an offset.
func (l *leader) recordFlush(flushed record.Offset) {
	for _, w := range l.waits {
		if w.flushTime == stillFlushing && w.offset <= flushed {
			w.flushTime = time.Since(w.began)
		}
	}
}

func (w *wait) complete(err error) {
	w.err = err
	close(w.done)
}

// addWaitLocked registers a wait for all records below offset to be committed.
func (l *leader) addWaitLocked(offset record.Offset) *wait {
	w := &wait{offset: offset, done: make(chan struct{})}
	l.waits = append(l.waits, w)
	return w
}

// completeWaits completes the waits that the high watermark has passed and whose round is confirmed.
func (l *leader) completeWaits(hw record.Offset) {
	if len(l.waits) == 0 {
		return
	}
	kept := l.waits[:0]
	for _, w := range l.waits {
		if w.offset > hw || w.round > l.confirmed {
			kept = append(kept, w)
			continue
		}
		w.complete(nil)
	}
	clear(l.waits[len(kept):])
	l.waits = kept
}

// endWaits completes all waits. hw is the final high watermark of the epoch; waits beyond it fail.
func (l *leader) endWaits(hw record.Offset) {
	l.completeWaits(hw)
	for _, w := range l.waits {
		w.complete(protocol.ErrNotLeaderOrFollower)
	}
	l.waits = nil
}

// removeWaitLocked unregisters an abandoned wait.
func (p *Partition) removeWaitLocked(w *wait) {
	l, ok := p.role.(*leader)
	if !ok {
		return
	}
	for i, other := range l.waits {
		if other == w {
			l.waits = append(l.waits[:i], l.waits[i+1:]...)
			return
		}
	}
}

// AwaitCommitted blocks until an append with AllISR or Await set is committed in its leader epoch. With a single
// replica it waits at most for a flush. After an error the records may or may not survive: NOT_LEADER_OR_FOLLOWER means
// that the leadership ended first, and REQUEST_TIMED_OUT that the deadline passed or ctx was done.
func (p *Partition) AwaitCommitted(ctx context.Context, a Appended, deadline time.Time) error {
	if a.Committed {
		return nil
	}
	if a.wait == nil {
		panic("BUG: no wait was registered for this append")
	}
	err := p.await(ctx, a.wait, deadline)
	if health := p.Health(); err == nil && health != nil && !a.wait.began.IsZero() {
		health.RecordCommitWait(commitlog.AsLeader, a.wait.began, a.wait.flushTime)
	}
	return err
}

// await blocks until w completes and returns its error, or REQUEST_TIMED_OUT.
func (p *Partition) await(ctx context.Context, w *wait, deadline time.Time) error {
	select {
	case <-w.done:
		return w.err
	default:
	}
	timer := time.NewTimer(time.Until(deadline))
	defer timer.Stop()
	select {
	case <-w.done:
		return w.err
	case <-timer.C:
	case <-ctx.Done():
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.removeWaitLocked(w)
	select {
	case <-w.done: // completed concurrently
		return w.err
	default:
		return protocol.ErrRequestTimedOut
	}
}

// AwaitLeaderAck blocks until an append with acks=1 may be acknowledged: its leadership is confirmed if it
// was Unconfirmed, and it is on this broker's disk if it was Unflushed. It returns NOT_LEADER_OR_FOLLOWER
// if the leadership ends first, and REQUEST_TIMED_OUT after the deadline.
func (p *Partition) AwaitLeaderAck(ctx context.Context, a Appended, deadline time.Time) error {
	if a.Unconfirmed {
		if err := p.await(ctx, a.wait, deadline); err != nil || !a.Unflushed {
			return err
		}
	}
	log := p.Log()
	if log == nil {
		return errNoLog
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	err := log.WaitFlushed(ctx, a.Last+1)
	if ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		return protocol.ErrRequestTimedOut
	}
	if err != nil {
		return err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if l, ok := p.role.(*leader); !ok || l.Epoch != a.epoch {
		return protocol.ErrNotLeaderOrFollower
	}
	return nil
}

// WaitingProduces returns the number of appends waiting for the high watermark.
func (p *Partition) WaitingProduces() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l, ok := p.role.(*leader); ok {
		return len(l.waits)
	}
	return 0
}
