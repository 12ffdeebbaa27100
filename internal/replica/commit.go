package replica

import (
	"context"
	"errors"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/replica/isr"
)

// wait is one append's wait to be committed in the epoch of its leader. It is registered with the
// append, under the same lock, and answered once: when the high watermark passes it, or when the
// leadership ends. An answer that is fetched late says the same.
type wait struct {
	offset record.Offset // the append is committed once the high watermark is at least this
	round  isr.Round     // the leadership check that must also be confirmed, or 0
	done   chan struct{} // closed once it is answered, after err was set
	err    error         // why the append may be lost, nil if it is committed
}

func (w *wait) answer(err error) {
	w.err = err
	close(w.done)
}

// awaitLocked registers a wait for everything below offset.
func (l *leader) awaitLocked(offset record.Offset) *wait {
	w := &wait{offset: offset, done: make(chan struct{})}
	l.waits = append(l.waits, w)
	return w
}

// wake answers the waits that the high watermark has passed.
func (l *leader) wake(hw record.Offset) {
	if len(l.waits) == 0 {
		return
	}
	kept := l.waits[:0]
	for _, w := range l.waits {
		if w.offset > hw || w.round > l.confirmed {
			kept = append(kept, w)
			continue
		}
		w.answer(nil)
	}
	clear(l.waits[len(kept):])
	l.waits = kept
}

// end answers all waits: hw is the last high watermark of the epoch.
func (l *leader) end(hw record.Offset) {
	l.wake(hw)
	for _, w := range l.waits {
		w.answer(protocol.ErrNotLeaderOrFollower)
	}
	l.waits = nil
}

// forgetLocked takes a wait off the list that nobody asks about any more.
func (p *Partition) forgetLocked(w *wait) {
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

// AwaitCommitted blocks until the append, which asked for it, is committed in the epoch it was made
// in; on a lone replica it is at once. An error says that the records may or may not survive:
// leadership ended first (NOT_LEADER_OR_FOLLOWER), or the deadline or ctx did (REQUEST_TIMED_OUT).
func (p *Partition) AwaitCommitted(ctx context.Context, a Appended, deadline time.Time) error {
	if a.Committed {
		return nil
	}
	if a.wait == nil {
		panic("BUG: nothing was asked to wait for this append")
	}
	return p.await(ctx, a.wait, deadline)
}

// await blocks until w completes and returns its error, or REQUEST_TIMED_OUT.
func (p *Partition) await(ctx context.Context, w *wait, deadline time.Time) error {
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
	p.forgetLocked(w)
	select {
	case <-w.done: // meanwhile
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

// WaitingProduces counts the appends that wait for the high watermark.
func (p *Partition) WaitingProduces() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l, ok := p.role.(*leader); ok {
		return len(l.waits)
	}
	return 0
}
