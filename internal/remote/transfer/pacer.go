package transfer

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/travisjeffery/jocko/internal/base/throttle"
	"github.com/travisjeffery/jocko/internal/base/timing"
)

// A Pacer protects the latency of producers by spreading the blocks of concurrent transfers evenly over time. Without producers, it
// does not limit anything. A throttle.Job is not enough here: under a light load, a Job would let the transfers occupy all CPUs.
type Pacer struct {
	hasProducers func() bool
	// appendRate is a moving average of what producers append, in bytes per second. Uploads must be faster than that.
	appendRate atomic.Int64
	limit      throttle.Rate
	// timers limits the transfers that sleep at the same time. The Go runtime runs all goroutines whose timers have fired before it
	// polls the network, so many transfers that woke together would delay the clients' requests.
	timers *semaphore.Weighted
}

// NewPacer returns a Pacer that limits transfers while hasProducers returns true.
func NewPacer(hasProducers func() bool) *Pacer {
	return &Pacer{hasProducers: hasProducers, timers: semaphore.NewWeighted(int64(max(runtime.GOMAXPROCS(0)/2, 1)))}
}

// RecordAppends adds the bytes that were appended during a period to appendRate. Only one goroutine may call it.
func (p *Pacer) RecordAppends(bytes int64, period time.Duration) {
	rate := int64(float64(bytes) / period.Seconds())
	p.appendRate.Store((rate + 3*p.appendRate.Load()) / 4)
}

// Wait returns when a transfer may process more bytes, or ctx has ended.
func (p *Pacer) Wait(ctx context.Context, bytes int) {
	const minRatePerCPU = 96 << 20 // The unit is bytes per second.
	const burst = time.Millisecond // A timer may be this late without lowering the rate.
	if !p.hasProducers() || p.timers.Acquire(ctx, 1) != nil {
		return
	}
	defer p.timers.Release(1)
	// The three passes cost about 4/3 of an object's size. The limit is higher than that, so that a backup that is behind catches up.
	catchUpRate := p.appendRate.Load() * 5 / 3
	p.limit.Set(max(catchUpRate, minRatePerCPU*int64(runtime.GOMAXPROCS(0))))
	timing.Sleep(ctx, p.limit.Reserve(bytes, burst))
}
