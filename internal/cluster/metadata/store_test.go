package metadata

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// publishClusterID applies a ClusterRecord to the store's image and publishes the result.
func publishClusterID(t *testing.T, s *Store, cluster string, index uint64) {
	t.Helper()
	next, delta, err := s.Image().Apply([]Record{&protocol.ClusterRecord{ClusterId: cluster}})
	if err != nil {
		t.Fatal(err)
	}
	s.Publish(next, delta, index)
}

func TestStoreCallsPublishersInOrder(t *testing.T) {
	s := NewStore()
	var calls []string
	for _, name := range []string{"first", "second"} {
		s.Subscribe(func(prev, next *Image, _ *Delta) {
			calls = append(calls, name+": "+prev.ClusterID()+" "+next.ClusterID())
			if s.Image() != next {
				t.Errorf("%s was called with an image that the store does not hold", name)
			}
		})
	}
	s.Load(Empty(), 3) // Load does not call the publishers
	publishClusterID(t, s, "a", 4)
	publishClusterID(t, s, "b", 7)
	want := []string{"first:  a", "second:  a", "first: a b", "second: a b"}
	if !slices.Equal(calls, want) {
		t.Errorf("calls %q, want %q", calls, want)
	}
	if s.Image().Index() != 7 || s.Applied() != 7 {
		t.Errorf("image of %d, applied %d, want 7", s.Image().Index(), s.Applied())
	}
	s.Advance(9) // an entry without an image
	if s.Image().Index() != 7 || s.Applied() != 9 {
		t.Errorf("image of %d, applied %d, want 7 and 9", s.Image().Index(), s.Applied())
	}
}

// TestIndexIsAppliedAfterPublishersReturn checks that a waiter sees the publishers' effects.
func TestIndexIsAppliedAfterPublishersReturn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewStore()
		hold := make(chan struct{})
		s.Subscribe(func(_, _ *Image, _ *Delta) { <-hold })
		applied := make(chan uint64, 3)
		for _, index := range []uint64{5, 6, 9} {
			go func() {
				if s.WaitApplied(t.Context(), index) == nil {
					applied <- index
				}
			}()
		}
		synctest.Wait()
		go s.Publish(Empty(), new(Delta), 6)
		synctest.Wait()
		if len(applied) > 0 {
			t.Errorf("%d was applied while a publisher was still running", <-applied)
		}
		close(hold)
		got := []uint64{<-applied, <-applied}
		slices.Sort(got)
		if !slices.Equal(got, []uint64{5, 6}) {
			t.Errorf("entry 6 is published: %v are applied, want 5 and 6", got)
		}
		if err := s.WaitApplied(t.Context(), 6); err != nil {
			t.Error(err)
		}
		s.Advance(10)
		if index := <-applied; index != 9 {
			t.Errorf("%d is applied at 10, want 9", index)
		}
	})
}

func TestWaitAppliedHonorsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := NewStore()
		errCanceled := errors.New("enough")
		ctx, cancel := context.WithCancelCause(t.Context())
		done := make(chan error)
		go func() { done <- s.WaitApplied(ctx, 1) }()
		synctest.Wait()
		cancel(errCanceled)
		if err := <-done; !errors.Is(err, errCanceled) {
			t.Errorf("WaitApplied returned %v", err)
		}
		if len(s.waiters) > 0 {
			t.Error("the waiter was not removed")
		}
	})
}

func TestSelfIsUnknownUntilSet(t *testing.T) {
	s := NewStore()
	if s.Self() != Unknown {
		t.Errorf("Self of a new store is %d", s.Self())
	}
	s.SetSelf(3)
	if s.Self() != 3 {
		t.Errorf("Self is %d, want 3", s.Self())
	}
}
