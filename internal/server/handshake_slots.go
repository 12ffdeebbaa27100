package server

import (
	"container/list"
	"context"
	"sync"
)

// handshakeSlots limits the number of TLS handshakes that compute at once.
//
// Handshakes past their first flight go first, and then the newest. Under overload the oldest connections are about
// to be evicted or to time out, so serving them in order of arrival would complete none.
type handshakeSlots struct {
	mu      sync.Mutex
	free    int
	waiting [2]list.List // of chan struct{}, oldest first: continuing handshakes, then new ones
}

// acquire blocks until the caller holds a slot or ctx ends.
func (s *handshakeSlots) acquire(ctx context.Context, continuing bool) error {
	s.mu.Lock()
	if s.free > 0 {
		s.free--
		s.mu.Unlock()
		return nil
	}
	queue, granted := &s.waiting[1], make(chan struct{})
	if continuing {
		queue = &s.waiting[0]
	}
	e := queue.PushBack(granted)
	s.mu.Unlock()

	select {
	case <-granted:
		return nil
	case <-ctx.Done():
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-granted:
		s.releaseLocked()
	default:
		queue.Remove(e)
	}
	return ctx.Err()
}

func (s *handshakeSlots) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.releaseLocked()
}

func (s *handshakeSlots) releaseLocked() {
	for i := range s.waiting {
		if e := s.waiting[i].Back(); e != nil {
			close(s.waiting[i].Remove(e).(chan struct{}))
			return
		}
	}
	s.free++
}
