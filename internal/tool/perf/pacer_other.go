//go:build !linux

package perf

import "time"

// preciseSleeper returns time.Sleep, because this platform has nothing more precise.
func preciseSleeper() (sleep func(time.Duration), done func()) { return time.Sleep, func() {} }
