package coordinator

import (
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// enqueueResults queues an operation's responses and effects until its records are committed.
func (s *Shard) enqueueResults(o *op, err error) {
	if p := o.promise; p != nil {
		switch {
		case err != nil:
			p.complete(err)
		case o.marker != nil:
			p.complete(nil)
		case !p.completed:
			p.open = true
			s.open[p] = struct{}{}
		}
	} else if err != nil {
		s.logger.Warn("internal coordinator operation rejected", "error", err)
	}
	if s.deadline.IsZero() {
		s.deadline = time.Now().Add(s.options.CommitTimeout())
	}
	for _, p := range s.completed {
		s.waiting = append(s.waiting, waiting{end: s.next, deadline: s.deadline, promise: p})
	}
	for _, f := range s.effects {
		s.waiting = append(s.waiting, waiting{end: s.next, deadline: s.deadline, effect: f})
	}
	s.completed, s.effects = s.completed[:0], s.effects[:0]
}

// releaseCommitted delivers the responses and runs the effects that the high watermark has passed. Only the high
// watermark of this shard's epoch counts: in a later epoch the records may have been truncated and replaced.
func (s *Shard) releaseCommitted() {
	if s.first == len(s.waiting) {
		return
	}
	hw, err := s.log.HighWatermarkIn(s.Epoch)
	if err != nil {
		return
	}
	for s.first < len(s.waiting) && s.waiting[s.first].end <= hw {
		w := s.waiting[s.first]
		s.waiting[s.first] = waiting{}
		s.first++
		if w.promise != nil {
			w.promise.release(nil)
		} else {
			w.effect()
		}
	}
	if s.first == len(s.waiting) {
		s.waiting, s.first = s.waiting[:0], 0
	}
}

// expire fails the responses whose records were not replicated in time. The records stay in the log and may still be
// committed, so their effects remain queued.
func (s *Shard) expire() {
	now := time.Now()
	kept := s.waiting[:0]
	for _, w := range s.waiting[s.first:] {
		switch {
		case w.deadline.After(now):
			kept = append(kept, w)
		case w.promise != nil:
			w.promise.release(ClientError(protocol.ErrRequestTimedOut))
		default:
			w.deadline = now.Add(s.options.CommitTimeout())
			kept = append(kept, w)
		}
	}
	clear(s.waiting[len(kept):])
	s.waiting, s.first = kept, 0
}

// discardState discards the state machine after a failed append, which leaves the log's contents unknown. The shard
// then reloads it.
func (s *Shard) discardState(err error) {
	if s.machine == nil {
		return
	}
	s.logger.Warn("coordinator log failure; reloading state", "error", err)
	s.unload(ClientError(err))
	s.unavailableErr = protocol.ErrCoordinatorLoadInProgress
}

// unload discards the state machine. Responses committed in this shard's epoch are still delivered, even if the
// epoch has ended; all others fail with err.
func (s *Shard) unload(err error) {
	s.releaseCommitted()
	s.unavailableErr = err
	s.cancelTimers()
	s.machine.Unloaded()
	s.machine = nil
	s.recordOutage(nil)
	s.builder.Reset()
	for _, w := range s.waiting[s.first:] {
		if w.promise != nil {
			w.promise.release(err)
		}
	}
	for _, p := range s.completed {
		p.release(err)
	}
	for p := range s.open {
		p.completed = true
		p.release(err)
	}
	clear(s.open)
	clear(s.waiting)
	clear(s.completed)
	clear(s.effects)
	s.waiting, s.completed, s.effects, s.first = s.waiting[:0], s.completed[:0], s.effects[:0], 0
}
