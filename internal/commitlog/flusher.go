package commitlog

import (
	"container/heap"
	"context"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// flushKind is the set of flushes requested for a log.
type flushKind uint8

const (
	flushData   flushKind = 1 << iota // sync the records, because a caller is waiting
	flushAll                          // flush all state and advance the recovery point
	flushBehind                       // see writeBehind
)

const (
	// flushBytes is the amount of data above the recovery point that triggers a background flush. As much again may
	// arrive during the flush, so recovery scans at most twice this per partition.
	flushBytes = 32 << 20
	// flushWorkers is the number of concurrent flushes per log directory.
	flushWorkers = 4
	// flushRetryDelay separates the attempts to flush a log whose disk has no space for its indexes.
	flushRetryDelay = time.Second
)

// flusher flushes the logs of one log directory in the background. Requests for a queued log are coalesced, because
// one fsync covers all earlier appends.
type flusher struct {
	dir  *logDir
	wake chan struct{}

	mu              *sync.Mutex // shared by all directories, because logs move between them
	queue           []*Log
	timed           deadlines // logs with flush.ms
	deadlineChanged chan struct{}
}

func newFlusher(d *logDir) *flusher {
	return &flusher{
		dir: d, mu: &d.env.flusherMu, wake: make(chan struct{}, 1),
		deadlineChanged: make(chan struct{}, 1),
	}
}

// request queues a log for flushing. It does not block and may be called with Log.mu held.
func (f *flusher) request(l *Log, kind flushKind) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if l.queued == 0 && !l.flushing {
		f.queue = append(f.queue, l)
		signal(f.wake)
	}
	l.queued |= kind
}

// requestAfter schedules a flush of l after age, unless one is already scheduled.
func (f *flusher) requestAfter(l *Log, age time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if l.timed {
		return
	}
	l.timed = true
	heap.Push(&f.timed, deadline{time.Now().Add(age), l})
	if f.timed[0].log == l {
		signal(f.deadlineChanged)
	}
}

func signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// next takes a log from the queue and wakes the next worker if there are more.
func (f *flusher) next() (*Log, flushKind) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.queue) == 0 {
		f.queue = nil
		return nil, 0
	}
	l := f.queue[0]
	f.queue[0] = nil
	f.queue = f.queue[1:]
	kind := l.queued
	l.queued = 0
	l.flushing = true
	if len(f.queue) > 0 {
		signal(f.wake)
	}
	return l, kind
}

// done requeues l if another flush was requested in the meantime.
func (f *flusher) done(l *Log) {
	f.mu.Lock()
	defer f.mu.Unlock()
	l.flushing = false
	if l.queued != 0 {
		f.queue = append(f.queue, l)
		signal(f.wake)
	}
}

// run processes flush requests until ctx ends.
func (f *flusher) run(ctx context.Context) {
	var wg sync.WaitGroup
	for range flushWorkers {
		wg.Go(func() { f.work(ctx) })
	}
	wg.Go(func() { f.runTimers(ctx) })
	wg.Wait()
}

func (f *flusher) work(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.wake:
		}
		for l, kind := f.next(); l != nil && ctx.Err() == nil; l, kind = f.next() {
			f.serve(l, kind)
			f.done(l)
		}
	}
}

// serve performs the requested flushes. The flush itself reports its errors.
func (f *flusher) serve(l *Log, kind flushKind) {
	if kind&flushData != 0 {
		began := time.Now()
		if err := l.flushData(); vfs.IsNoSpace(err) && l.Err() == nil { // commits wait for it, and no append may follow
			f.requestAfter(l, flushRetryDelay)
		}
		l.mu.Lock()
		isAwaited := l.cfg.Durable() && !l.isReplicating // a follower may be flushing its own catch-up
		l.mu.Unlock()
		if isAwaited {
			l.env.pacer.RecordProduce(began)
		}
	}
	if kind&flushAll != 0 {
		_ = l.Flush()
	}
	if kind&flushBehind != 0 {
		writeBehind(l)
	}
}

// runTimers queues the logs whose flush.ms has elapsed.
func (f *flusher) runTimers(ctx context.Context) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		timer.Reset(f.queueDue(time.Now()))
		select {
		case <-ctx.Done():
			return
		case <-f.deadlineChanged:
		case <-timer.C:
		}
	}
}

// queueDue queues the logs that are due and returns the time until the next deadline.
func (f *flusher) queueDue(now time.Time) time.Duration {
	f.mu.Lock()
	var due []*Log
	for len(f.timed) > 0 && !f.timed[0].at.After(now) {
		d := heap.Pop(&f.timed).(deadline)
		d.log.timed = false
		due = append(due, d.log)
	}
	wait := time.Hour
	if len(f.timed) > 0 {
		wait = f.timed[0].at.Sub(now)
	}
	f.mu.Unlock()
	for _, l := range due {
		f.request(l, flushData)
	}
	return wait
}

type deadline struct {
	at  time.Time
	log *Log
}

// deadlines is a min-heap ordered by time.
type deadlines []deadline

func (d deadlines) Len() int           { return len(d) }
func (d deadlines) Less(i, j int) bool { return d[i].at.Before(d[j].at) }
func (d deadlines) Swap(i, j int)      { d[i], d[j] = d[j], d[i] }
func (d *deadlines) Push(x any)        { *d = append(*d, x.(deadline)) }
func (d *deadlines) Pop() any {
	old := *d
	x := old[len(old)-1]
	old[len(old)-1] = deadline{}
	*d = old[:len(old)-1]
	return x
}

// flushWaiter waits for an offset to be flushed.
type flushWaiter struct {
	offset record.Offset
	done   chan struct{} // closed when offset is flushed or the log fails
}

// RequestFlush starts to flush the records appended so far, without waiting. Owner.Flushed reports the completion.
func (l *Log) RequestFlush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.dir.flusher.request(l, flushData)
}

// WaitFlushed requests a flush and blocks until all records below o are durable. It returns ctx.Err() if ctx ends
// first, which does not cancel the flush, and the error of Log.Err if the log is or goes offline.
func (l *Log) WaitFlushed(ctx context.Context, o record.Offset) error {
	for {
		l.mu.Lock()
		if err := l.checkLocked(); err != nil || l.FlushedOffset() >= o {
			l.mu.Unlock()
			return err
		}
		w := flushWaiter{o, make(chan struct{})}
		l.watch.waiters = append(l.watch.waiters, w)
		l.dir.flusher.request(l, flushData)
		l.mu.Unlock()
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-w.done:
		}
	}
}

// Owner receives notifications of a log's background activity. Its functions are called with no lock held, and may
// be nil.
type Owner struct {
	Flushed  func(record.Offset) // the flushed offset advanced
	Retained func()              // retention advanced the log start offset
	// CatchingUp reports whether a replica is catching up. The cleaner then keeps expired tombstones and markers.
	CatchingUp func() bool
	// Tier returns what tiered storage has of the log, if that is tiered. It must not block.
	Tier func() (_ Tier, isTiered bool)
}

// SetOwner replaces the log's owner.
func (l *Log) SetOwner(o Owner) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.watch.owner = o
}

// flushWatch holds the subscribers to a log's flushed offset. It is guarded by Log.mu.
type flushWatch struct {
	waiters []flushWaiter
	owner   Owner
}

// notifyFlushed wakes the waiters for offsets at or below o. It returns a function that notifies the owner.
func (w *flushWatch) notifyFlushed(o record.Offset) func() {
	kept := w.waiters[:0]
	for _, waiter := range w.waiters {
		if waiter.offset <= o {
			close(waiter.done)
		} else {
			kept = append(kept, waiter)
		}
	}
	clear(w.waiters[len(kept):])
	w.waiters = kept
	if w.owner.Flushed == nil {
		return func() {}
	}
	f := w.owner.Flushed
	return func() { f(o) }
}

// wake wakes all waiters so that they recheck the log's state.
func (w *flushWatch) wake() {
	for _, waiter := range w.waiters {
		close(waiter.done)
	}
	w.waiters = nil
}
