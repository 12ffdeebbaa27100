package commitlog

import (
	"container/heap"
	"context"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// flushKind is the set of flushes requested for a log.
type flushKind uint8

const (
	flushData   flushKind = 1 << iota // sync only the records
	flushAll                          // flush all state and advance the recovery point
	flushBehind                       // see writeBehind
)

// flushPriority says whether a client waits for a flush. Each priority has its own queue and its own limit on concurrent
// flushes, so that a client never waits for a backlog of background flushes.
type flushPriority uint8

const (
	// backgroundFlush is a flush that no client waits for. It may write many megabytes, and appends stall if a disk gets
	// many of those at once.
	backgroundFlush flushPriority = iota
	// awaitedFlush is a flush that a client waits for, in durable mode. It usually writes little, so it takes
	// about the disk's fsync latency however many others run beside it.
	awaitedFlush

	flushPriorities = iota // the number of priorities
)

const (
	// flushBytes is the amount of data above the recovery point that triggers a background flush. As much again may
	// arrive during the flush, so recovery scans at most twice this per partition.
	flushBytes = 32 << 20
	// maxBackgroundFlushes and maxAwaitedFlushes limit the concurrent flushes of one log directory. Each running flush
	// occupies a thread and a file descriptor.
	maxBackgroundFlushes = 4
	maxAwaitedFlushes    = 64
	// flushRetryDelay separates the attempts to flush a log whose disk has no space for its indexes.
	flushRetryDelay = time.Second
)

// flusher flushes the logs of one log directory on its own goroutines. Requests for a queued log are coalesced, because
// one fsync covers all earlier appends.
type flusher struct {
	dir             *logDir
	wake            timing.Signal // signals that a queued flush may be able to start
	deadlineChanged timing.Signal // signals that the first entry of timed has changed

	mu     *sync.Mutex // shared by all directories, because logs move between them
	queues [flushPriorities]flushQueue
	timed  deadlines // logs with flush.ms
}

// flushQueue holds the flushes of one priority. It is guarded by flusher.mu.
type flushQueue struct {
	waiting    []*Log // in the order of their requests
	running    int
	maxRunning int
}

// flushRequests is the state of a log in one flushQueue. The log is among the queue's waiting logs exactly if pending
// is not empty and isRunning is false. It is guarded by flusher.mu.
type flushRequests struct {
	pending   flushKind // requested, and not yet started
	isRunning bool
}

func newFlusher(d *logDir) *flusher {
	awaited := maxAwaitedFlushes
	if opt := d.env.opt; opt != nil && opt.MaxFlushes > 0 {
		awaited = min(awaited, max(opt.MaxFlushes/len(opt.Paths)-maxBackgroundFlushes, maxBackgroundFlushes))
	}
	return &flusher{
		dir: d, mu: &d.env.flusherMu, wake: timing.NewSignal(),
		deadlineChanged: timing.NewSignal(),
		queues: [flushPriorities]flushQueue{
			backgroundFlush: {maxRunning: maxBackgroundFlushes},
			awaitedFlush:    {maxRunning: awaited},
		},
	}
}

// request queues a log for a background flush. It does not block and may be called with Log.mu held.
func (f *flusher) request(l *Log, kind flushKind) { f.enqueue(l, kind, backgroundFlush) }

// enqueue is like request for a flush of any priority.
func (f *flusher) enqueue(l *Log, kind flushKind, priority flushPriority) {
	f.mu.Lock()
	defer f.mu.Unlock()
	queue, requests := &f.queues[priority], &l.flushRequests[priority]
	if requests.pending == 0 && !requests.isRunning {
		queue.waiting = append(queue.waiting, l)
		f.wake.Notify()
	}
	requests.pending |= kind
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
		f.deadlineChanged.Notify()
	}
}

// next takes the first waiting log from a queue, and returns it with its pending flushes. The caller must perform them and
// then call done. The log is nil if none waits, or if the queue already runs as many flushes as it may.
func (f *flusher) next(priority flushPriority) (*Log, flushKind) {
	f.mu.Lock()
	defer f.mu.Unlock()
	queue := &f.queues[priority]
	if len(queue.waiting) == 0 || queue.running == queue.maxRunning {
		return nil, 0
	}
	l := queue.waiting[0]
	queue.waiting[0] = nil
	queue.waiting = queue.waiting[1:]
	queue.running++
	kind := l.flushRequests[priority].pending
	l.flushRequests[priority] = flushRequests{isRunning: true}
	return l, kind
}

// done ends a flush that next returned. It queues l again if another flush was requested in the meantime.
func (f *flusher) done(l *Log, priority flushPriority) {
	f.mu.Lock()
	defer f.mu.Unlock()
	queue, requests := &f.queues[priority], &l.flushRequests[priority]
	queue.running--
	requests.isRunning = false
	if requests.pending != 0 {
		queue.waiting = append(queue.waiting, l)
	}
	if len(queue.waiting) > 0 {
		f.wake.Notify()
	}
}

// run starts a goroutine for each queued flush until ctx ends, and then waits for the running ones.
func (f *flusher) run(ctx context.Context) {
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { f.runTimers(ctx) })
	for ctx.Err() == nil {
		f.startFlushes(&wg, awaitedFlush)
		f.startFlushes(&wg, backgroundFlush)
		select {
		case <-ctx.Done():
		case <-f.wake:
		}
	}
}

// startFlushes starts as many of a queue's flushes as its limit allows.
func (f *flusher) startFlushes(wg *sync.WaitGroup, priority flushPriority) {
	for {
		l, kind := f.next(priority)
		if l == nil {
			return
		}
		wg.Go(func() {
			if priority == awaitedFlush {
				f.dir.health.trackAwaitedFlush(func() { f.serve(l, kind) })
			} else {
				f.serve(l, kind)
			}
			f.done(l, priority)
		})
	}
}

// serve performs the requested flushes. The flush itself reports its errors.
func (f *flusher) serve(l *Log, kind flushKind) {
	if kind&flushData != 0 {
		if err := l.flushData(); vfs.IsNoSpace(err) && l.Err() == nil { // commits wait for it, and no append may follow
			f.requestAfter(l, flushRetryDelay)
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

// requestSyncLocked queues a flush of the records, unless the journal is making them durable. Only in durable mode do clients wait
// for every such flush.
func (l *Log) requestSyncLocked() {
	if l.awaitsJournalLocked() {
		return
	}
	priority := backgroundFlush
	if l.cfg.Durable() {
		priority = awaitedFlush
	}
	l.dir.flusher.enqueue(l, flushData, priority)
}

// WaitFlushed requests a flush and blocks until all records below o are durable. It returns ctx.Err() if ctx ends
// first, which does not cancel the flush, and the error of Log.Err if the log is or goes offline.
//
// Outside durable mode the flush has background priority, because the callers are then uploads and restores, not clients.
func (l *Log) WaitFlushed(ctx context.Context, o record.Offset) error {
	for {
		l.mu.Lock()
		if err := l.checkLocked(); err != nil || l.FlushedOffset() >= o {
			l.mu.Unlock()
			return err
		}
		w := flushWaiter{o, make(chan struct{})}
		l.watch.waiters = append(l.watch.waiters, w)
		l.requestSyncLocked()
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
	// LimitCleaner returns what the cleaner must leave alone at present. It must not block.
	LimitCleaner func() CleanerLimits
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
