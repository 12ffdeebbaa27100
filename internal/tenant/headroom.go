package tenant

import (
	"math"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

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

const (
	// reserveWriteRate is in bytes per second. It allows about 500 offsets per second, and makes the last 256 MiB of a
	// disk last for two hours.
	reserveWriteRate = 32 << 10
	// reserveWriteBurst is how far a tenant's writes may be ahead of that rate. It covers a commit interval.
	reserveWriteBurst = 5 * time.Second
)

// AdmitReserveWrite counts n bytes that a coordinator is about to write for the tenant to a disk that is almost out of
// space. If the tenant's earlier writes were too fast, it counts nothing, reports the rejection and returns
// COORDINATOR_NOT_AVAILABLE, which clients retry.
func (a *Account) AdmitReserveWrite(n int) error {
	if a == nil || a.countReserveWrite(n) {
		return nil
	}
	return a.Reject(DiskReserve, protocol.Reject(protocol.ErrCoordinatorNotAvailable,
		"The coordinator's disk is almost out of space, so each principal's writes are limited."))
}

func (a *Account) countReserveWrite(n int) (admitted bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	now := time.Now()
	ahead := max(a.writesPaidAt.Sub(now), 0)
	if ahead > reserveWriteBurst {
		return false
	}
	a.writesPaidAt = now.Add(ahead + time.Duration(n)*time.Second/reserveWriteRate)
	return true
}
