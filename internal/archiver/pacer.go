package archiver

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/travisjeffery/jocko/internal/throttle"
	"github.com/travisjeffery/jocko/internal/timing"
)

// The costs of the other passes over an object, as divisors of the bytes that are sent.
const (
	planDivisor     = 16
	checksumDivisor = 4
)

// A pacer spreads the blocks of concurrent transfers evenly while the broker has producers. A throttle.Job would not do: under a
// light load, it lets the transfers occupy all CPUs.
type pacer struct {
	hasProducers func() bool
	appendRate   atomic.Int64 // with which the transfers must keep up, in bytes per second
	limit        throttle.Rate
	// timers bounds the transfers that can become due at once. Go runs all of those before it polls for the clients' requests.
	timers *semaphore.Weighted
}

func newPacer(hasProducers func() bool) *pacer {
	return &pacer{hasProducers: hasProducers, timers: semaphore.NewWeighted(int64(max(runtime.GOMAXPROCS(0)/2, 1)))}
}

// recordAppends updates a moving average. Only one goroutine may call it.
func (p *pacer) recordAppends(bytes int64, period time.Duration) {
	rate := int64(float64(bytes) / period.Seconds())
	p.appendRate.Store((rate + 3*p.appendRate.Load()) / 4)
}

// wait returns when a transfer may process more bytes, or ctx has ended.
func (p *pacer) wait(ctx context.Context, bytes int) {
	const minRatePerCPU = 96 << 20
	const burst = time.Millisecond // by which a timer may be late
	if !p.hasProducers() || p.timers.Acquire(ctx, 1) != nil {
		return
	}
	defer p.timers.Release(1)
	gainingRate := p.appendRate.Load() * 5 / 3 // it covers all passes
	p.limit.Set(max(gainingRate, minRatePerCPU*int64(runtime.GOMAXPROCS(0))))
	timing.Sleep(ctx, p.limit.Reserve(bytes, burst))
}
