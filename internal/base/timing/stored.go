package timing

import "math"

// WaitedMs returns how long a wait has lasted that began at a stored wall-clock time. Both times are in Unix ms. If the stored time is
// in the future, it came from a clock that was ahead, and the wait counts as over. Otherwise that clock's error would prolong the wait.
//
// Do not use it for a wait that protects records, such as a retention, which must rather last too long.
func WaitedMs(nowMs, sinceMs int64) int64 {
	if sinceMs > nowMs {
		return math.MaxInt64
	}
	return nowMs - sinceMs
}
