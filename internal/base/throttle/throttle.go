// Package throttle limits the byte rate of background work, such as follower catch-up, log compaction and moves
// between log directories, and of clients that have a quota.
//
// The main type is Rate. Recorded bytes are repaid with a delay before more work proceeds, so the limit holds on
// average regardless of chunk size. Pacer slows background work down as far as producers need, and LogLimiter
// limits the rate of log lines.
package throttle

import (
	"math"
	"sync"
	"time"
)

// Unbounded disables the limit. It is Kafka's default.
const Unbounded = math.MaxInt64

// maxDelay caps a single delay, so that a raised limit takes effect quickly.
const maxDelay = time.Second

// exemptWindow caps the debt from exempt traffic. It is roughly Kafka's quota window.
const exemptWindow = 10 * time.Second

// unlimitedDebt caps all other debt, to prevent overflow.
const unlimitedDebt = math.MaxInt64 / 2

// Rate is a limit in bytes per second. The zero value is unlimited.
type Rate struct {
	mu        sync.Mutex
	bounded   bool
	bytes     float64   // per second
	debtUntil time.Time // when the recorded bytes are paid off
}

// Set sets the limit. Changing it clears the accumulated debt.
func (r *Rate) Set(bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bounded != (bytes != Unbounded) || r.bytes != float64(bytes) {
		r.bounded, r.bytes, r.debtUntil = bytes != Unbounded, float64(bytes), time.Time{}
	}
}

// Reset sets the limit in bytes per second, which may be fractional, and clears the debt even if the limit is
// unchanged. A limit of Unbounded or more disables it.
func (r *Rate) Reset(bytes float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.bounded, r.bytes, r.debtUntil = bytes < Unbounded, bytes, time.Time{}
}

// Reserve charges bytes to the limit and returns how long the caller must wait for them, or 0. Idle time earns up to
// burst of credit. Unlike Delay, the result does not include bytes charged later, is not capped at one second, and is 0
// at a limit of 0.
func (r *Rate) Reserve(bytes int, burst time.Duration) time.Duration {
	return max(r.addDebt(bytes, -burst, unlimitedDebt), 0)
}

// Fits reports whether Reserve would return 0, and charges nothing.
func (r *Rate) Fits(bytes int, burst time.Duration) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return !r.bounded || r.bytes == 0 || float64(bytes) <= r.bytes*min(time.Since(r.debtUntil), burst).Seconds()
}

// Credit returns the time since the debt was paid off. It is negative while there is debt.
func (r *Rate) Credit() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Since(r.debtUntil)
}

// Record charges bytes to the limit.
func (r *Rate) Record(bytes int) { r.addDebt(bytes, 0, unlimitedDebt) }

// RecordExempt charges bytes from a caller that is never delayed. They delay other callers by at most exemptWindow.
func (r *Rate) RecordExempt(bytes int) { r.addDebt(bytes, 0, exemptWindow) }

// addDebt adds the time that bytes take at the current rate to the debt, up to maxDebt, and returns the new debt. Idle
// time reduces the debt to no less than minDebt; a negative debt is credit.
func (r *Rate) addDebt(bytes int, minDebt, maxDebt time.Duration) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.bounded || r.bytes == 0 {
		return 0
	}
	now := time.Now()
	debt := max(r.debtUntil.Sub(now), minDebt)
	seconds := min(float64(bytes)/r.bytes, max(maxDebt-debt, 0).Seconds())
	debt += time.Duration(seconds * float64(time.Second))
	r.debtUntil = now.Add(debt)
	return debt
}

// Delay returns how long to wait before calling Delay again, or 0 if work may proceed.
func (r *Rate) Delay() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case !r.bounded:
		return 0
	case r.bytes == 0:
		return maxDelay
	}
	return min(max(time.Until(r.debtUntil), 0), maxDelay)
}
