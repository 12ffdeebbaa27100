// Package throttle limits the byte rate of background work, such as follower catch-up and moves between log
// directories.
//
// The main type is Rate. Recorded bytes are repaid with a delay before more work proceeds, so the limit holds on
// average regardless of chunk size.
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

// Record charges bytes to the limit.
func (r *Rate) Record(bytes int) { r.addDebt(bytes, math.MaxInt64/2) }

// RecordExempt charges bytes from a caller that is never delayed. They delay other callers by at most exemptWindow.
func (r *Rate) RecordExempt(bytes int) { r.addDebt(bytes, exemptWindow) }

// addDebt adds the time that bytes take at the current rate to the debt, up to maxDebt.
func (r *Rate) addDebt(bytes int, maxDebt time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.bounded || r.bytes == 0 {
		return
	}
	now := time.Now()
	debt := max(r.debtUntil.Sub(now), 0)
	seconds := min(float64(bytes)/r.bytes, max(maxDebt-debt, 0).Seconds())
	r.debtUntil = now.Add(debt + time.Duration(seconds*float64(time.Second)))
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
