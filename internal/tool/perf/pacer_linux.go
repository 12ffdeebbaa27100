package perf

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// preciseSleeper returns a sleep function that overshoots by tens of microseconds, where time.Sleep can overshoot by
// a millisecond. It locks the calling goroutine to its thread and minimizes the thread's timer slack until done is
// called.
func preciseSleeper() (sleep func(time.Duration), done func()) {
	runtime.LockOSThread()
	const slack, defaultSlack = 1, 0 // ns; 0 means the default
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, slack, 0, 0, 0)
	sleep = func(d time.Duration) {
		ts := unix.NsecToTimespec(int64(d))
		for unix.ClockNanosleep(unix.CLOCK_MONOTONIC, 0, &ts, &ts) == unix.EINTR {
		}
	}
	return sleep, func() {
		_ = unix.Prctl(unix.PR_SET_TIMERSLACK, defaultSlack, 0, 0, 0)
		runtime.UnlockOSThread()
	}
}
