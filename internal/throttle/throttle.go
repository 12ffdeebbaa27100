// Package throttle bounds how many bytes a second some work takes: that of followers that catch up, or
// of moves between log dirs.
//
// Its main type is Rate. The invariant: what was taken is paid for with time before more is taken, so a
// rate holds on average, however large the pieces are.
package throttle

import (
	"math"
	"sync"
	"time"
)

// Unbounded is the rate that bounds nothing: Kafka's default.
const Unbounded = math.MaxInt64

// longestRest bounds a rest, so that a higher rate is soon noticed.
const longestRest = time.Second

// window is for how long bytes count that didn't wait. Kafka measures its rates over about as much.
const window = 10 * time.Second

// Rate bounds bytes a second. The zero value bounds nothing.
type Rate struct {
	mu      sync.Mutex
	bounded bool
	bytes   float64   // a second
	paid    time.Time // when all that was taken is paid for
}

// Set changes the rate. What was taken before is forgotten if it is another one.
func (r *Rate) Set(bytes int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bounded != (bytes != Unbounded) || r.bytes != float64(bytes) {
		r.bounded, r.bytes, r.paid = bytes != Unbounded, float64(bytes), time.Time{}
	}
}

// Take notes that bytes were taken.
func (r *Rate) Take(bytes int) { r.owe(bytes, math.MaxInt64/2) }

// Pass notes that bytes were taken by somebody who never rests. However many they are, they hold up others for ten
// seconds at most.
func (r *Rate) Pass(bytes int) { r.owe(bytes, window) }

// owe adds the time that bytes take to the debt, as far as that stays below most.
func (r *Rate) owe(bytes int, most time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.bounded || r.bytes == 0 {
		return
	}
	now := time.Now()
	debt := max(r.paid.Sub(now), 0)
	seconds := min(float64(bytes)/r.bytes, max(most-debt, 0).Seconds())
	r.paid = now.Add(debt + time.Duration(seconds*float64(time.Second)))
}

// Rest returns how long to wait before it is asked again; 0: more may be taken now.
func (r *Rate) Rest() time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case !r.bounded:
		return 0
	case r.bytes == 0:
		return longestRest
	}
	return min(max(time.Until(r.paid), 0), longestRest)
}
