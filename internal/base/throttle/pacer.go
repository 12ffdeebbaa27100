package throttle

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// ProducerWindow is how long after its last produced record a broker paces its background work.
	ProducerWindow = time.Second
	// maxSlowdown bounds the factor by which a paced job takes longer.
	maxSlowdown = 6
	// maxStep bounds the work that one step is charged for. More than that was a wait for a lock, a peer or an fsync.
	maxStep = 100 * time.Millisecond
	// maxPause bounds a pause if many workers share a job.
	maxPause = 10 * time.Second
	// timerResolution is the time by which a pause may overrun. The next one is that much shorter.
	timerResolution = time.Millisecond
)

// producerWeight returns the factor by which a pause exceeds the producers' writes. An append is about an eighth of the
// CPU time that its records cost, so a job pauses for the share of all CPUs that producers need. The lower bound is for
// a busy disk, which more CPUs do not relieve.
func producerWeight() time.Duration { return time.Duration(max(8/runtime.GOMAXPROCS(0), 1)) }

// Pacer makes a broker's background work give way to its producers: replica catch-up, moves, compaction, scrubbing and
// repair. Each Job pauses between its steps, in proportion to the time that the producers' appends take. That needs no
// setting: a light load takes almost none, and a disk or CPU that the job overloads makes the appends longer.
//
// The zero value is ready for use. It is safe for concurrent use.
type Pacer struct {
	lastProduce atomic.Pointer[time.Time]
	produceTime atomic.Int64 // total of all appends, in nanoseconds
}

// RecordProduce records a write that has just ended, and for which a producer may have waited since began.
func (p *Pacer) RecordProduce(began time.Time) {
	took := time.Since(began)
	p.produceTime.Add(int64(took))
	now := began.Add(took)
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
	weight  time.Duration // see producerWeight
	resumed time.Time     // the start of the current step

	mu          sync.Mutex
	produceTime int64         // Pacer.produceTime at the last step
	owed        time.Duration // the pause that the producers have earned and the job has not yet made
	busyUntil   time.Time     // the end of the steps and pauses so far, if they were made in turn
}

// NewJob returns a job whose first step starts now.
func (p *Pacer) NewJob() *Job {
	return &Job{pacer: p, weight: producerWeight(), resumed: time.Now(), produceTime: p.produceTime.Load()}
}

// Charge records a step that has just ended, and returns how long its worker must pause. Unlike the other methods, it
// may be called concurrently, by workers that then take turns.
func (j *Job) Charge(step time.Duration) time.Duration {
	j.mu.Lock()
	defer j.mu.Unlock()
	total := j.pacer.produceTime.Load()
	j.owed = min(j.owed+j.weight*time.Duration(total-j.produceTime), (maxSlowdown-1)*maxStep)
	j.produceTime = total
	if j.owed == 0 || !j.pacer.HasProducers() {
		return 0
	}
	step = min(step, maxStep)
	pause := min(j.owed, (maxSlowdown-1)*step)
	j.owed -= pause
	now := time.Now()
	debt := max(j.busyUntil.Sub(now), -step-timerResolution)
	debt = min(debt+step+pause, maxPause)
	j.busyUntil = now.Add(debt)
	return max(debt, 0)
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
