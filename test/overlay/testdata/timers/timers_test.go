// Package timers reproduces golang/go#78156. Under the race detector it crashes without the overlay's race patches,
// so it is in testdata, which ./... does not match.
package timers

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// TestTimersOfOneBubbleOnManyThreads covers the three places where the runtime runs a bubble's timer.
func TestTimersOfOneBubbleOnManyThreads(t *testing.T) {
	synctest.Test(t, func(*testing.T) {
		var wg sync.WaitGroup
		for range 16 {
			wg.Go(func() {
				for range 5000 {
					timer := time.NewTimer(time.Millisecond)
					time.Sleep(time.Millisecond) // run by the bubble's root goroutine
					<-timer.C                    // run by the receiver
					<-time.After(0)              // run by the creator
				}
			})
		}
		wg.Wait()
	})
}
