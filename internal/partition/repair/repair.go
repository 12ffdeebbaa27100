// Package repair repairs the corrupt replicas of this broker with batches from other copies of their partitions, and
// serves this broker's copies to its peers.
//
// The main type is Repairer. Package commitlog finds the holes of a log and decides which batches may fill them; this
// package chooses the brokers to read from, retries, and decides when only a rebuild of the whole replica can help. The
// invariant is that no lock is held while another broker is called, so replicas can repair each other concurrently.
package repair

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// Options configures New.
type Options struct {
	Store    *metadata.Store
	Dirs     *commitlog.Dirs
	Replicas *replica.Replicas
	Nodes    rpc.Caller
	Logger   *slog.Logger
}

// Repairer repairs this broker's replicas.
type Repairer struct {
	Options

	retiredWake timing.Signal // signaled when retired is not empty
	retiring    chan struct{} // semaphore for comparing a retired log

	mu      sync.Mutex
	retired []*commitlog.Log // see Retire
	workers map[*commitlog.Log]*worker
	slots   map[*commitlog.DirHealth]chan struct{} // limit the concurrent repairs of each log directory
}

// worker repairs one log until it is intact.
type worker struct {
	log    *commitlog.Log
	wake   timing.Signal // signaled on new evidence
	status Status        // guarded by Repairer.mu
}

// Status describes the repair of a corrupt replica.
type Status struct {
	// Stuck is set if the last attempt has failed, and no rebuild will follow.
	Stuck bool
	// Lost is set if, in addition, all replicas have responded and no copy has some of the offsets, or if no repair
	// applies. Only a salvage helps then.
	Lost   bool
	Detail string // for operators; empty before the first attempt has failed
}

const (
	// repairsPerDir is the number of logs of one log directory that are repaired concurrently.
	repairsPerDir = 4
	// scanIdleFactor is the ratio of backoff to scan time, so that a repair that cannot succeed costs little I/O.
	scanIdleFactor = 20
	maxRetryDelay  = 5 * time.Minute
)

var retryBackoff = timing.Backoff{Min: 250 * time.Millisecond, Max: 5 * time.Second}

// New returns a Repairer.
func New(o Options) *Repairer {
	return &Repairer{
		Options: o, workers: make(map[*commitlog.Log]*worker), slots: make(map[*commitlog.DirHealth]chan struct{}),
		retiredWake: timing.NewSignal(), retiring: make(chan struct{}, 1),
	}
}

// Run repairs logs as soon as they are found to be corrupt, and deletes retired ones, until ctx ends. It always returns
// nil: failures are retried.
func (r *Repairer) Run(ctx context.Context) error {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	for _, retired := range r.Dirs.Retired() {
		tasks.Go(func() { r.deleteWhenRedundant(ctx, retirement{RetiredLog: retired}) })
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-r.Dirs.CorruptionFound():
		case <-r.retiredWake:
		}
		for _, l := range r.takeRetired() {
			tasks.Go(func() { r.startRetirement(ctx, l) })
		}
		for _, l := range r.Dirs.TakeCorruptLogs() {
			if w := r.addWorker(l); w != nil {
				tasks.Go(func() { r.runWorker(ctx, w) })
			}
		}
	}
}

// addWorker returns a new worker for l. If there is one already, it wakes that one and returns nil.
func (r *Repairer) addWorker(l *commitlog.Log) *worker {
	r.mu.Lock()
	defer r.mu.Unlock()
	if w := r.workers[l]; w != nil {
		w.wake.Notify()
		return nil
	}
	w := &worker{log: l, wake: timing.NewSignal()}
	r.workers[l] = w
	return w
}

// removeWorker removes w and returns true, unless it has been woken since it last checked its log.
func (r *Repairer) removeWorker(w *worker) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-w.wake:
		return false
	default:
		delete(r.workers, w.log)
		return true
	}
}

// Status returns the state of the repair of l.
func (r *Repairer) Status(l *commitlog.Log) Status {
	r.mu.Lock()
	defer r.mu.Unlock()
	if w := r.workers[l]; w != nil {
		return w.status
	}
	return Status{}
}

// setStatus stores the status and reports whether it has changed.
func (r *Repairer) setStatus(w *worker, s Status) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	changed := w.status != s
	w.status = s
	return changed
}

func (r *Repairer) runWorker(ctx context.Context, w *worker) {
	var backoff time.Duration
	var last outcome
	for ctx.Err() == nil {
		if w.log.Corruption() == nil || r.Dirs.Get(w.log.TP()) != w.log {
			if p, _ := r.findReplica(w.log); p != nil { // retention may have removed a segment that was beyond repair
				p.SetRepairState(w.log, replica.RepairPending)
			}
			if r.removeWorker(w) {
				return
			}
			continue
		}
		previous := last
		last = outcome{}
		if p, mp := r.findReplica(w.log); p != nil { // otherwise it is still opening, or no topic has claimed the log
			last = r.attempt(ctx, p, mp, w.log)
			if ctx.Err() == nil {
				r.publish(w, p, &last, previous.needsRebuild)
			}
		}
		backoff = retryBackoff.Next(backoff)
		// A reader may keep reporting corruption that a scan does not find. The wait therefore also follows a success,
		// and such a report does not end it.
		wake := w.wake
		if last.Unconfirmed {
			wake = nil
		}
		select {
		case <-ctx.Done():
		case <-wake:
		case <-time.After(min(max(backoff, scanIdleFactor*last.ScanTime), maxRetryDelay)):
		}
	}
}

// findReplica returns the replica whose log is l and its metadata, or nil.
func (r *Repairer) findReplica(l *commitlog.Log) (*replica.Partition, *metadata.Partition) {
	p, err := r.Replicas.ByName(l.TP().Topic, l.TP().Partition)
	if err != nil || p.Log() != l {
		return nil, nil
	}
	t := r.Store.Image().TopicByID(p.TopicID)
	if t == nil || int(p.Index) >= len(t.Partitions) {
		return nil, nil
	}
	return p, t.Partitions[p.Index]
}

// outcome is the result of one attempt.
type outcome struct {
	commitlog.RepairReport
	tp    commitlog.TP
	err   error
	peers peers // with their errors, and what they have of the missing offsets
	// unusable is set if the log is offline for a reason other than missing batches.
	unusable bool
	// awaitsPeers is set if a missing prefix is given up unless a broker that has not responded has it.
	awaitsPeers bool
	// needsRebuild is set if the replica cannot be repaired, but a member of the ISR can replace it.
	needsRebuild bool
}

func (o *outcome) failed() bool { return o.err != nil || len(o.Missing) > 0 || o.unusable }

// attempt repairs l once.
func (r *Repairer) attempt(ctx context.Context, p *replica.Partition, mp *metadata.Partition, l *commitlog.Log) outcome {
	o := outcome{tp: l.TP(), peers: r.listPeers(mp)}
	release, err := r.acquireSlot(ctx, l)
	if err != nil {
		o.err = err
		return o
	}
	defer release()
	if o.err = l.EvictMissingPrefix(); o.err != nil {
		return o
	}
	for again := true; again; again = r.abandonLostPrefix(ctx, l, &o) {
		o.RepairReport, o.err = r.Dirs.Repair(ctx, l, o.peers.sources())
		if len(o.Repaired) > 0 {
			r.Logger.Warn("corrupt batches repaired", "topic", p.Topic, "partition", p.Index, "dir", l.Dir(),
				"offsets", FormatRanges(commitlog.MergeRanges(o.Repaired)), "bytes", o.Bytes)
		}
	}
	if o.NeedsReload {
		r.Replicas.Reload(p, l)
	}
	offline := l.Err() != nil && l.Corruption() != nil
	o.unusable = offline && !o.NeedsReload && o.err == nil && len(o.Missing) == 0
	o.peers.findHoldings(ctx, commitlog.ExtentQuery{TP: l.TP(), TopicID: p.TopicID}, &o.History, o.Missing)
	// A follower that lacks the space for one segment has none for a second log either. A leader must make way.
	hindered := o.err != nil && (!errors.Is(o.err, commitlog.ErrNoSpaceForRepair) || mp.Leader == r.Store.Self())
	o.needsRebuild = o.failed() && (o.err == nil || hindered) && slices.ContainsFunc(o.peers, func(other *peer) bool {
		// After the same mistake on all brokers, a member of the ISR may not have reported yet that its log is offline too.
		mayServe := other.err == nil && (other.isOnline || len(o.Missing) == 0)
		return other.inSync && (other.hasAll || other.hasRest || offline && mayServe)
	})
	return o
}

// acquireSlot waits until the log directory of l may run another repair.
func (r *Repairer) acquireSlot(ctx context.Context, l *commitlog.Log) (release func(), err error) {
	r.mu.Lock()
	slots := r.slots[l.Health()]
	if slots == nil {
		slots = make(chan struct{}, repairsPerDir)
		r.slots[l.Health()] = slots
	}
	r.mu.Unlock()
	select {
	case slots <- struct{}{}:
		return func() { <-slots }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// publish reports an outcome to the replica and to operators. A rebuild needs two consecutive verdicts, because a peer
// may have completed its own repair just after this one had read from it.
func (r *Repairer) publish(w *worker, p *replica.Partition, o *outcome, neededRebuild bool) {
	state := replica.RepairPending
	var status Status
	switch {
	case !o.failed() || o.needsRebuild && !neededRebuild:
	case o.needsRebuild:
		state = replica.RepairByRebuild
		status.Detail = "it cannot be repaired in place, and is rebuilt once enough other replicas are in sync"
	default:
		status = o.describe()
		if status.Lost {
			state = replica.RepairImpossible
		} else if o.err == nil && o.peers.hasISRResponded() {
			state = replica.RepairBlocked
		}
	}
	p.SetRepairState(w.log, state)
	if r.setStatus(w, status) && status.Detail != "" {
		logger := r.Logger.With("topic", p.Topic, "partition", p.Index, "dir", w.log.Dir(), "cause", status.Detail)
		if status.Lost {
			logger = logger.With("remedy", replica.RecoverCommand(p.Topic))
		}
		logger.Error("failed to repair corrupt replica")
	}
}
