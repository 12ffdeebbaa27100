//go:build !linux

package main

import "time"

// preciseSleeper returns time.Sleep, because this platform has nothing more precise.
func preciseSleeper() (sleep func(time.Duration), done func()) { return time.Sleep, func() {} }
