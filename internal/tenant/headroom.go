package tenant

import "math"

// Remaining returns the bytes by which the tenant's state may grow within its share. It is negative if the state exceeds
// the share.
func (a *Account) Remaining() int64 {
	if a == nil {
		return math.MaxInt64
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.shareLocked() - a.state
}

// CheckHeadroom is like Check for the growth that existing producers and members need to continue, which may exceed the
// share by a quarter. The headroom starts at the state that the tenant had when it first needed it, because other
// tenants can reduce the share to less than that.
func (a *Account) CheckHeadroom(n int64) error {
	if a == nil || n <= 0 || a.fitsHeadroom(n) {
		return nil
	}
	return a.rejectState()
}

func (a *Account) fitsHeadroom(n int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	share := a.shareLocked()
	if a.state+n <= share {
		a.fullAt = 0
		return true
	}
	if a.fullAt == 0 {
		a.fullAt = a.state
	}
	start := max(a.fullAt, share)
	largestShare := max(a.ledger.maxState/2, minStateShare)
	return a.state+n <= start+min(start, largestShare)/4
}

// RenewHeadroom makes the headroom start at the tenant's state when it is next needed. Call it for state that the broker
// takes over, which would otherwise use the headroom up.
func (a *Account) RenewHeadroom() {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.fullAt = 0
}
