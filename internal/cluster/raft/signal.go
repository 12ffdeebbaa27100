package raft

import "sync"

// signal broadcasts a change to all waiters, and is cheap when there are none. A waiter must call wait before
// checking its condition. The zero value is ready to use.
type signal struct {
	mu sync.Mutex
	ch chan struct{} // nil if there are no waiters
}

// wait returns a channel that is closed by the next wake.
func (s *signal) wait() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch == nil {
		s.ch = make(chan struct{})
	}
	return s.ch
}

func (s *signal) wake() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch != nil {
		close(s.ch)
		s.ch = nil
	}
}
