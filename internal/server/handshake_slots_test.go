package server

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
)

func TestHandshakeSlotOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var slots handshakeSlots // as if the only slot were held
		var order []string
		evicted, evict := context.WithCancel(t.Context())
		for _, name := range []string{"old", "continuing", "new", "evicted"} {
			ctx := t.Context()
			if name == "evicted" {
				ctx = evicted
			}
			go func() {
				if slots.acquire(ctx, name == "continuing") == nil {
					order = append(order, name)
					slots.release()
				}
			}()
			synctest.Wait()
		}
		evict()
		synctest.Wait()
		slots.release()
		synctest.Wait()
		if want := []string{"continuing", "new", "old"}; !slices.Equal(order, want) || slots.free != 1 {
			t.Errorf("served %v with %d slots left, want %v and 1", order, slots.free, want)
		}
	})
}
