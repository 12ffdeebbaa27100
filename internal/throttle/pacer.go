package throttle

import (
	"context"
	"sync/atomic"
	"time"
)

const (
	// ProducerWindow is how long after its last produced record a broker paces its background work.
	ProducerWindow = time.Second
	// slowdown is the factor by which a paced job takes longer, so it leaves a core or a disk idle most of the time.
	slowdown = 6
	// maxStep bounds the work that one step is charged for. More than that was a wait for a lock, a peer or an fsync.
	maxStep = 100 * time.Millisecond
	// maxPause bounds a pause if many workers share a job.
	maxPause = 10 * time.Second
	// timerResolution is the time by which a pause may overrun. The next one is that much shorter.
	timerResolution = time.Millisecond
)

// Pacer makes a broker's background work give way to its producers: replica catch-up, moves, compaction, scrubbing and
// repair. While there are producers, each Job pauses after every step, in proportion to the time that the step took.
// That needs no setting, because a busy disk or CPU makes the steps longer. Without producers, nothing pauses.
//
// The zero value is ready for use. It is safe for concurrent use.
type Pacer struct {
	lastProduce atomic.Pointer[time.Time]
}

// RecordProduce records an append for which a producer may be waiting.
func (p *Pacer) RecordProduce(now time.Time) {
	// Most calls only read, so that cores do not contend for the cache line.
	if last := p.lastProduce.Load(); last == nil || now.Sub(*last) > ProducerWindow/10 {
		p.lastProduce.Store(new(now))
	}
}

// HasProducers reports whether RecordProduce was called within about ProducerWindow.
func (p *Pacer) HasProducers() bool {
	last := p.lastProduce.Load()
	return last != nil && time.Since(*last) < ProducerWindow
}

// Job is one piece of background work. Jobs do not wait for each other, so none can starve another.
type Job struct {
	pacer   *Pacer
	work    Rate      // in microseconds per second
	resumed time.Time // the start of the current step
}

// NewJob returns a job whose first step starts now.
func (p *Pacer) NewJob() *Job {
	j := &Job{pacer: p, resumed: time.Now()}
	j.work.Set(time.Second.Microseconds() / slowdown)
	return j
}

// Charge records a step that has just ended, and returns how long its worker must pause. Unlike the other methods, it
// may be called concurrently, by workers that then take turns.
func (j *Job) Charge(step time.Duration) time.Duration {
	if !j.pacer.HasProducers() {
		return 0
	}
	step = min(step, maxStep)
	return max(j.work.addDebt(int(step.Microseconds()), -step-timerResolution, maxPause), 0)
}

// Yield ends a step and pauses as long as the pacer requires, but at least for minPause, which serves a configured rate
// limit. It returns ctx.Err() if ctx ends.
func (j *Job) Yield(ctx context.Context, minPause time.Duration) error {
	return j.Pause(ctx, max(j.Charge(time.Since(j.resumed)), minPause))
}

// Pause is like Yield, but pauses only for d, regardless of producers.
func (j *Job) Pause(ctx context.Context, d time.Duration) error {
	if d > 0 {
		select {
		case <-ctx.Done():
		case <-time.After(d):
		}
	}
	j.resumed = time.Now()
	return ctx.Err()
}

// Backlog tracks the remaining work of a job to which producers keep adding. It allows a pause only once the job has
// regained twice what it lost since the last one. So the job finishes under any load under which it would finish
// without a Pacer. The zero value is ready for use.
type Backlog struct {
	atPause   int64
	highest   int64 // since the pause
	hasPaused bool
}

// AllowsPause records the remaining work after a step, in any unit, and reports whether the job may pause now.
func (b *Backlog) AllowsPause(remaining int64) bool {
	b.highest = max(b.highest, remaining)
	lost := b.highest - b.atPause
	if b.hasPaused && remaining >= b.atPause-lost {
		return false
	}
	*b = Backlog{atPause: remaining, highest: remaining, hasPaused: true}
	return true
}
