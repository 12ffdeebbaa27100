package coordinator

import (
	"time"
)

// TimerKey identifies a timer. At most one timer per key is armed.
type TimerKey struct {
	Kind string
	ID   string // group ID or transactional ID
	Sub  string // member ID
}

type timer struct {
	*time.Timer
}

// After runs an operation after d, unless Cancel or another After is called with the same key first. Timers are soft
// state: they are discarded with the state machine and rearmed by Loaded. After must be called on the shard's
// goroutine.
func (s *Shard) After(key TimerKey, d time.Duration, decide func() ([]Record, error)) {
	s.Cancel(key)
	t := &timer{}
	o := &op{timer: t, owner: s.current.owner, decide: func() ([]Record, error) {
		delete(s.timers, key)
		return decide()
	}, key: key}
	t.Timer = time.AfterFunc(d, func() { s.postTimer(o) })
	s.timers[key] = t
}

// Armed reports whether the timer for key is armed.
func (s *Shard) Armed(key TimerKey) bool { return s.timers[key] != nil }

// Cancel stops the timer for key, if any.
func (s *Shard) Cancel(key TimerKey) {
	if t := s.timers[key]; t != nil {
		t.Stop()
		delete(s.timers, key)
	}
}

// postTimer enqueues a timer's operation. runOp later checks that the timer is still current.
func (s *Shard) postTimer(o *op) {
	select {
	case s.inbox <- o:
	case <-s.ended:
	}
}

func (s *Shard) cancelTimers() {
	for key := range s.timers {
		s.Cancel(key)
	}
}

// RunNext runs an operation immediately after the current one, before any other can observe the intermediate state.
func (s *Shard) RunNext(decide func() ([]Record, error)) {
	s.followUps = append(s.followUps, &op{decide: decide, owner: s.current.owner})
}

// Submit enqueues an internal operation that has no response. It does not block.
func (s *Shard) Submit(decide func() ([]Record, error)) {
	o := &op{decide: decide}
	select {
	case s.inbox <- o:
	default:
		go s.postTimer(o)
	}
}
