package tenant

import "testing"

func TestHeadroomIsBoundedAndSurvivesSmallerShare(t *testing.T) {
	const mib = 1 << 20
	l := NewLedger(32*mib, nil)
	alice, bob := l.Account("User:alice"), l.Account("User:bob")
	if alice.Reserve(mib) != nil || alice.CheckHeadroom(100*mib) == nil || alice.Reserve(15*mib) != nil {
		t.Fatal("want only the second request rejected") // which must not fix where the headroom starts
	}
	bob.Charge(16 * mib) // halves her share
	for i := 0; i < 100 && alice.CheckHeadroom(mib) == nil; i++ {
		alice.Charge(mib)
	}
	if got := alice.State(); got != 20*mib {
		t.Errorf("the state grew to %d MiB, want 20", got/mib)
	}
	alice.Charge(8 * mib) // as a coordinator that takes over does
	alice.RenewHeadroom()
	if err := alice.CheckHeadroom(mib); err != nil {
		t.Errorf("after a takeover: %v", err)
	}
}
