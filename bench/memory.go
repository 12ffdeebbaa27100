package main

import (
	"strconv"
	"syscall"
	"time"

	"github.com/travisjeffery/jocko/interop/brokers"
)

// memorySampler tracks the peak total memory of a set of brokers.
type memorySampler struct {
	quit chan struct{}
	peak chan float64
}

// sampleMemory reads the brokers' proportional set sizes twice a second until stop.
func sampleMemory(all []*brokers.Broker) *memorySampler {
	s := &memorySampler{quit: make(chan struct{}), peak: make(chan float64, 1)}
	go func() {
		tick := time.NewTicker(500 * time.Millisecond)
		defer tick.Stop()
		var peak int64
		for {
			var now int64
			for _, b := range all {
				if u, err := b.Usage(); err == nil {
					now += u.PSS
				}
			}
			peak = max(peak, now)
			select {
			case <-tick.C:
			case <-s.quit:
				s.peak <- float64(peak) / mib
				return
			}
		}
	}()
	return s
}

// stop returns the peak in MiB.
func (s *memorySampler) stop() float64 {
	close(s.quit)
	return <-s.peak
}

// selfCPU returns the CPU time used by this process, which is the client.
func selfCPU() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// diskReadMB returns how much the brokers have read from the disk, which shows whether a run had a cold page cache.
func diskReadMB(all ...*brokers.Broker) (sum float64) {
	for _, b := range all {
		n, _ := strconv.ParseFloat(lineValue("/proc/"+itoa(b.PID())+"/io", "read_bytes"), 64) // 0 if unknown
		sum += n / mb
	}
	return sum
}
