package main

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// preciseSleep locks the goroutine to its thread and minimizes the thread's timer slack. It returns a function that
// undoes both.
func preciseSleep() func() {
	runtime.LockOSThread()
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0) // without it sleeps end 50 us late
	return func() {
		_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 0, 0, 0, 0) // back to the default
		runtime.UnlockOSThread()
	}
}

func sleepPrecisely(d time.Duration) {
	ts := unix.NsecToTimespec(int64(d))
	_ = unix.Nanosleep(&ts, nil) // a signal may end the sleep early; the caller checks the clock
}
