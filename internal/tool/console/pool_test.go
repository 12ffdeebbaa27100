package console

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestOwnerHoldsHalfOfWhatOthersLeave(t *testing.T) {
	p := &pool{capacity: 32}
	var held []int
	for _, owner := range strings.Fields("a b c d e f g") {
		for p.tryAcquire(owner, 1) {
		}
		held = append(held, p.held[owner])
	}
	if want := []int{16, 8, 4, 2, 1, 1, 0}; !slices.Equal(held, want) {
		t.Errorf("the owners hold %v, want %v", held, want)
	}
}

func TestOwnersTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &pool{capacity: 1}
		served := make(chan string, 8)
		var calls sync.WaitGroup
		for _, owner := range strings.Fields("a a a a b b c") {
			calls.Go(func() {
				if p.acquireSlot(t.Context(), owner) == nil {
					served <- owner
					time.Sleep(time.Second)
					p.release(owner, 1)
				}
			})
			synctest.Wait()
		}
		calls.Wait()
		order := ""
		for len(served) > 0 {
			order += <-served
		}
		if order != "abcabaa" {
			t.Errorf("served in the order %s", order)
		}
	})
}

func TestAbandonedWaitTakesNoSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &pool{capacity: 1}
		p.tryAcquire("a", 1)
		if err := p.acquireSlot(t.Context(), "b"); !errors.Is(err, errBusy) {
			t.Errorf("got %v", err)
		}
		p.release("a", 1)
		if p.used+len(p.held)+len(p.queues) > 0 {
			t.Errorf("%d slots are held by %v, and %d owners wait", p.used, p.held, len(p.queues))
		}
	})
}
