package main

import (
	"time"

	"golang.org/x/sys/unix"
)

// processCPU returns the CPU time of a process. The 10 ms resolution of /proc is too coarse for a run of a second.
func processCPU(pid int) (time.Duration, error) {
	clock := int32(^pid<<3 | 2) // as clock_getcpuclockid(3) computes it
	var t unix.Timespec
	err := unix.ClockGettime(clock, &t)
	return time.Duration(t.Nano()), err
}
