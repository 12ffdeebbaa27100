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

const mib = 1 << 20

// fill reserves state until the account is rejected, and returns what it holds in MiB.
func fill(t *testing.T, a *Account) int64 {
	t.Helper()
	for {
		if err := a.Reserve(mib); errors.Is(err, protocol.ErrPolicyViolation) {
			return a.State() / mib
		} else if err != nil {
			t.Fatal(err)
		}
	}
}

func TestEachTenantGetsHalfOfWhatIsLeft(t *testing.T) {
	var reported []string
	l := NewLedger(64*mib, func(principal string, _ Limit, _ error) { reported = append(reported, principal) })
	var accounts []*Account
	for i, want := range []int64{32, 16, 8, 4, 2, 1, 1} {
		accounts = append(accounts, l.Account("User:"+strconv.Itoa(i)))
		if got := fill(t, accounts[i]); got != want {
			t.Errorf("tenant %d holds %d MiB, want %d", i, got, want)
		}
	}
	if s := l.Stats(); s.State != 64*mib || s.LargestState != 32*mib || s.Rejected[ClientState] != 7 || len(reported) != 7 {
		t.Errorf("got %+v and reports for %v", s, reported)
	}
	if err := accounts[0].Reserve(-mib); err != nil {
		t.Errorf("shrinking above the share: %v", err)
	}
	accounts[0].Release(31 * mib)
	if got := fill(t, accounts[1]); got != 24 {
		t.Errorf("after a release, the second tenant holds %d MiB, want 24", got)
	}
}

func TestStateThatWasTakenOverLeavesOthersTheirShare(t *testing.T) {
	l := NewLedger(64*mib, nil)
	l.Account("User:mallory").Charge(200 * mib)
	if got := fill(t, l.Account("User:alice")); got != 16 {
		t.Errorf("alice holds %d MiB, want 16", got)
	}
}

func TestUnusedAccountsAreDropped(t *testing.T) {
	l := NewLedger(mib, nil)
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
		l := NewLedger(mib, nil)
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
	l := NewLedger(mib, nil)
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
