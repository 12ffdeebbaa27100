package metadata

import (
	"context"
	"sync"
	"sync/atomic"
)

// Unknown is the ID of a broker that has not been assigned one yet.
const Unknown BrokerID = -1

// Publisher is called with each new image, in order, on the goroutine that applies the metadata log. It must not
// block, because no entry is applied meanwhile. delta lists the changes from prev to next.
type Publisher func(prev, next *Image, delta *Delta)

// Store holds this node's latest image. The metadata log publishes to it; other components read it, subscribe to it
// or wait on it.
//
// Invariant: images are replaced in log order, and an index counts as applied only after every publisher has
// returned for it.
type Store struct {
	self       atomic.Int32
	image      atomic.Pointer[Image]
	applied    atomic.Uint64
	publishers []Publisher // fixed before the first Publish
	receipts   recentReceipts

	mu      sync.Mutex
	waiters []waiter // for indexes above applied
}

// waiter is one call of WaitApplied.
type waiter struct {
	index uint64
	done  chan struct{} // closed when the index is applied
}

// NewStore returns a store with an empty image and an Unknown broker ID.
func NewStore() *Store {
	s := &Store{}
	s.self.Store(int32(Unknown))
	s.image.Store(Empty())
	return s
}

// Self returns this node's broker ID, or Unknown before SetSelf.
func (s *Store) Self() BrokerID { return BrokerID(s.self.Load()) }

// SetSelf sets this node's broker ID.
func (s *Store) SetSelf(id BrokerID) { s.self.Store(int32(id)) }

// Image returns the latest image.
func (s *Store) Image() *Image { return s.image.Load() }

// Applied returns the index of the last applied metadata log entry, including entries that changed nothing, or 0.
func (s *Store) Applied() uint64 { return s.applied.Load() }

// Subscribe adds a publisher, before the first Publish. Publishers are called in the order in which
// they were added. What the store holds already is not published: start from Image.
func (s *Store) Subscribe(p Publisher) { s.publishers = append(s.publishers, p) }

// Load replaces the image without calling the publishers. It is for state loaded at startup.
func (s *Store) Load(image *Image, index uint64) {
	s.image.Store(image.at(index))
	s.Advance(index)
}

// Publish installs the image produced by the entry at index and calls every publisher. It must be called from a
// single goroutine.
func (s *Store) Publish(next *Image, delta *Delta, index uint64) {
	prev := s.image.Load()
	next = next.at(index)
	s.image.Store(next)
	for _, p := range s.publishers {
		p(prev, next, delta)
	}
	s.Advance(index)
}

// Advance marks all entries up to index as applied.
func (s *Store) Advance(index uint64) {
	s.applied.Store(index)
	s.mu.Lock()
	defer s.mu.Unlock()
	remaining := s.waiters[:0]
	for _, w := range s.waiters {
		if w.index > index {
			remaining = append(remaining, w)
			continue
		}
		close(w.done)
	}
	clear(s.waiters[len(remaining):])
	s.waiters = remaining
}

// WaitApplied waits until the entry at index is applied. It returns context.Cause(ctx) if ctx is done first.
func (s *Store) WaitApplied(ctx context.Context, index uint64) error {
	w, pending := s.addWaiter(index)
	if !pending {
		return nil
	}
	select {
	case <-w.done:
		return nil
	case <-ctx.Done():
		s.removeWaiter(w)
		return context.Cause(ctx)
	}
}

func (s *Store) addWaiter(index uint64) (w waiter, pending bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.applied.Load() >= index {
		return w, false
	}
	w = waiter{index: index, done: make(chan struct{})}
	s.waiters = append(s.waiters, w)
	return w, true
}

func (s *Store) removeWaiter(w waiter) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.waiters {
		if s.waiters[i].done == w.done {
			s.waiters = append(s.waiters[:i], s.waiters[i+1:]...)
			return
		}
	}
}
