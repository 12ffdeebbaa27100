package tenant

import (
	"context"
	"errors"
	"runtime"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

func TestUnusedAccountsAreDropped(t *testing.T) {
	l := NewLedger(nil)
	kept := l.Account("User:kept")
	for i := range 2000 {
		l.Account("User:" + strconv.Itoa(i))
		if i%200 == 0 {
			runtime.GC()
		}
	}
	if len(l.accounts) > 1000 || l.Account("User:kept") != kept {
		t.Errorf("%d accounts remain; the one in use remains: %v", len(l.accounts), l.Account("User:kept") == kept)
	}
}

func TestPatternsGateIsPaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewLedger(nil)
		mallory, start := l.Account("User:mallory"), time.Now()
		pass, _ := mallory.Enter(t.Context(), Patterns)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := mallory.Enter(ctx, Patterns); !errors.Is(err, protocol.ErrRequestTimedOut) {
			t.Errorf("second caller: got %v, want a timeout", err)
		}
		if _, err := l.Account("User:alice").Enter(ctx, Patterns); err != nil {
			t.Errorf("another tenant: %v", err)
		}
		pass.Leave()
		if _, err := mallory.Enter(t.Context(), Patterns); err != nil || time.Since(start) != 2*time.Second {
			t.Errorf("entered after %v with %v, want 2s", time.Since(start), err)
		}
	})
}

func TestDonor(t *testing.T) {
	l := NewLedger(nil)
	alice, mallory := l.Account("User:alice"), l.Account("User:mallory")
	var s Slots
	s.Add(nil, 100)
	s.Add(mallory, 3)
	s.Add(alice, 1)
	if s.Donor(alice) != mallory || s.Donor(mallory) != nil {
		t.Error("with 3 entries against 1, only the larger tenant must give one up")
	}
	s.Add(alice, 1)
	if s.Donor(alice) != nil {
		t.Error("with 3 entries against 2, the tenants would take entries from each other forever")
	}
}
