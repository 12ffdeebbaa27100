package replica

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// workersPerDir is the number of partitions per log directory that are reconciled concurrently. The work is
// disk-bound, and disks serve several requests at once.
const workersPerDir = 8

// renameWorkersPerDir replaces workersPerDir while logs are renamed. Each rename waits for a write of the directory's checkpoints, and
// one write serves all renames that wait. The producers of a replaced topic pause for as long as all of those writes take.
const renameWorkersPerDir = 128

// queue reconciles partitions with the metadata, off the goroutine that applies it. Each log directory has its own
// workers, so a stalled disk blocks only its own partitions. Targets for one partition are processed in order, and a
// newer target replaces one that has not started.
//
// mu guards the queue and each partition's job. It is a leaf lock and is never held while blocking.
type queue struct {
	// reconcile brings a partition to its target. It returns the partition's log directory or, with retry set, the
	// directory to try next.
	reconcile func(p *Partition, t *target, dir protocol.UUID) (nextDir protocol.UUID, retry bool)

	// unopened counts the partitions that have not reached their first target.
	unopened atomic.Int64

	mu       sync.Mutex
	pools    map[protocol.UUID]*workerPool // by log dir
	removing map[commitlog.TP]*Partition   // per name, the newest partition whose log is still being removed
	// successors has the partitions that need the name or the log of each such partition, and wait until it has ended.
	successors map[*Partition][]*Partition
	pending    int           // unfinished jobs
	idle       chan struct{} // closed when pending falls to 0; nil: no goroutine waits
	closed     bool          // only targets that end a partition are accepted
}

// workerPool holds the work of one log directory.
type workerPool struct {
	waiting []*Partition // FIFO
	workers int          // running workers; each exits when the queue is empty
	placed  int          // partitions whose logs will be created in this directory
}

// target is the desired state of a replica. It is immutable; a newer target replaces it.
type target struct {
	partition *metadata.Partition
	config    *topicConfig
	// end specifies how to remove the replica, or is endNone.
	end removalAction
	// awaitsResponse reports that endRename waits for Replicas.headStartEnd.
	awaitsResponse bool
	// dirMissing reports that a log directory is offline and may contain the log.
	dirMissing bool
	// followsRename reports that the topic has just got another name, which its log may still need.
	followsRename bool
	// tried lists the log directories that had no space for the log.
	tried []protocol.UUID
}

// removalAction specifies what happens to the log of a replica that is permanently stopped.
type removalAction int8

const (
	endNone       removalAction = iota // the replica keeps running
	endStop                            // the log stays in place
	endRename                          // the log passes to a partition with the topic's new name
	endDelete                          // the log is deleted
	endRetire                          // the log is quarantined and passed to Options.OnRetire
	endQuarantine                      // the log is quarantined for operators to inspect
)

// job is a partition's place in the queue. Guarded by queue.mu.
type job struct {
	dir     protocol.UUID // the log directory whose workers run the job
	pending *target       // newest target that has not started, or nil
	last    *target       // newest target
	active  bool          // queued, running, or blocked behind a partition of the same name
	placed  bool          // counted in workerPool.placed
	awaited int8          // how many lists of queue.successors have the partition
	// opened is closed and set to nil when the first target is reached. createdAt is when that target was queued.
	opened    chan struct{}
	createdAt time.Time
}

func newQueue(reconcile func(*Partition, *target, protocol.UUID) (protocol.UUID, bool)) *queue {
	return &queue{
		reconcile: reconcile, pools: make(map[protocol.UUID]*workerPool),
		removing: make(map[commitlog.TP]*Partition), successors: make(map[*Partition][]*Partition),
	}
}

// add queues a new partition whose log is in dir or, if placed is set, will be created there. It runs after any
// partition that is being removed, and that has the same name or the same log.
func (q *queue) add(p *Partition, t *target, dir protocol.UUID, placed bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return
	}
	p.job = job{
		dir: dir, pending: t, last: t, active: true, opened: make(chan struct{}), createdAt: time.Now(),
	}
	q.pending++
	q.unopened.Add(1)
	if placed {
		q.placeLocked(p, dir)
	}
	if len(q.removing) > 0 {
		for _, old := range []*Partition{q.removing[p.tp()], q.removing[p.otherTP()]} {
			if old != nil {
				q.successors[old] = append(q.successors[old], p)
				p.job.awaited++
			}
		}
	}
	if p.job.awaited == 0 {
		q.enqueueLocked(p)
	}
}

// push queues a newer target.
func (q *queue) push(p *Partition, t *target) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if t.end != endNone {
		q.removing[p.tp()] = p
	} else if q.closed {
		return
	}
	p.job.last = t
	q.pushLocked(p, t)
}

func (q *queue) pushLocked(p *Partition, t *target) {
	p.job.pending = t
	if !p.job.active {
		p.job.active = true
		q.pending++
		q.enqueueLocked(p)
	}
}

// requeue queues the last target again, after a change that is not in the metadata.
func (q *queue) requeue(p *Partition) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if last := p.job.last; last != nil && last.end == endNone && p.job.pending == nil {
		q.pushLocked(p, last)
	}
}

func (q *queue) poolLocked(dir protocol.UUID) *workerPool {
	if q.pools[dir] == nil {
		q.pools[dir] = new(workerPool)
	}
	return q.pools[dir]
}

func (q *queue) enqueueLocked(p *Partition) {
	w := q.poolLocked(p.job.dir)
	w.waiting = append(w.waiting, p)
	limit := workersPerDir
	if t := p.job.pending; t.end == endRename || t.followsRename {
		limit = renameWorkersPerDir
	}
	if w.workers < limit {
		w.workers++
		go q.work(w)
	}
}

// placeLocked counts the partition against the directory in which its log will be created.
func (q *queue) placeLocked(p *Partition, dir protocol.UUID) {
	q.unplaceLocked(p)
	p.job.placed = true
	p.job.dir = dir
	q.poolLocked(dir).placed++
}

func (q *queue) unplaceLocked(p *Partition) {
	if p.job.placed {
		p.job.placed = false
		q.poolLocked(p.job.dir).placed--
	}
}

// placed returns the number of logs that are yet to be created in a directory.
func (q *queue) placed(dir protocol.UUID) int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.poolLocked(dir).placed
}

// removingDir returns the log directory of the partition named tp that is being removed, if any.
func (q *queue) removingDir(tp commitlog.TP) (dir protocol.UUID, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if old := q.removing[tp]; old != nil {
		return old.job.dir, true
	}
	return dir, false
}

// work processes a pool's partitions until none are waiting.
func (q *queue) work(w *workerPool) {
	for {
		p, t, dir := q.dequeue(w)
		if p == nil {
			return
		}
		nextDir, retry := q.reconcile(p, t, dir)
		q.finish(p, t, nextDir, retry)
	}
}

func (q *queue) dequeue(w *workerPool) (p *Partition, t *target, dir protocol.UUID) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(w.waiting) == 0 {
		w.workers--
		return nil, nil, dir
	}
	p = w.waiting[0]
	w.waiting[0] = nil
	w.waiting = w.waiting[1:]
	t = p.job.pending
	p.job.pending = nil
	return p, t, p.job.dir
}

// finish records a worker's result and starts any work that was waiting for it.
func (q *queue) finish(p *Partition, t *target, nextDir protocol.UUID, retry bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	j := &p.job
	if retry {
		if j.pending == nil {
			j.pending = t.withTriedDir(j.dir)
		}
		q.placeLocked(p, nextDir)
	} else {
		q.unplaceLocked(p)
		j.dir = nextDir
		q.markOpenedLocked(p)
	}
	if j.pending != nil {
		q.enqueueLocked(p)
		return
	}
	j.active = false
	q.pending--
	if t.end != endNone {
		q.releaseSuccessorLocked(p)
	}
	if q.pending == 0 && q.idle != nil {
		close(q.idle)
		q.idle = nil
	}
}

// withTriedDir returns a copy of the target that excludes dir, which had no space for the log.
func (t *target) withTriedDir(dir protocol.UUID) *target {
	c := *t
	c.tried = append(append([]protocol.UUID(nil), t.tried...), dir)
	return &c
}

func (q *queue) markOpenedLocked(p *Partition) {
	if p.job.opened != nil {
		close(p.job.opened)
		p.job.opened = nil
		q.unopened.Add(-1)
	}
}

// releaseSuccessorLocked lets the partitions start that have waited only for p.
func (q *queue) releaseSuccessorLocked(p *Partition) {
	if q.removing[p.tp()] == p {
		delete(q.removing, p.tp())
	}
	for _, next := range q.successors[p] {
		if next.job.awaited--; next.job.awaited == 0 {
			q.enqueueLocked(next)
		}
	}
	delete(q.successors, p)
}

// awaitOpen blocks until the partition reaches its first target or timeout has passed since that target was queued.
// It returns false if ctx is done first.
func (q *queue) awaitOpen(ctx context.Context, p *Partition, timeout time.Duration) (ok bool) {
	q.mu.Lock()
	opened := p.job.opened
	createdAt := p.job.createdAt
	q.mu.Unlock()
	if opened == nil {
		return true
	}
	timer := time.NewTimer(time.Until(createdAt.Add(timeout)))
	defer timer.Stop()
	select {
	case <-opened:
	case <-timer.C:
	case <-ctx.Done():
		return false
	}
	return true
}

// wait blocks until the queue is idle.
func (q *queue) wait(ctx context.Context) error {
	q.mu.Lock()
	if q.pending == 0 {
		q.mu.Unlock()
		return nil
	}
	if q.idle == nil {
		q.idle = make(chan struct{})
	}
	idle := q.idle
	q.mu.Unlock()
	select {
	case <-idle:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// close makes the queue ignore all targets except those that end a partition.
func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
}
