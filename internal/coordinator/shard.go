package coordinator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"runtime/debug"
	"time"

	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

const (
	// inboxSize limits the queued operations; further callers block.
	inboxSize = 256
	// maxRoundOps limits the operations batched into one append, and thus how many a response can wait for.
	maxRoundOps = 1024
	// maxRoundTime ends a round of slow operations early, for the same reason.
	maxRoundTime = 5 * time.Millisecond
)

// A Shard is the state machine of one partition and the goroutine that runs it.
type Shard struct {
	Index int32 // partition index
	// Epoch is the partition's leader epoch. Markers carry it as the coordinator epoch.
	Epoch record.LeaderEpoch

	options  *Options
	logger   *slog.Logger
	log      Log
	previous *Shard // shard of an earlier epoch that must stop first, or nil
	inbox    chan *op
	cancel   context.CancelFunc
	ended    chan struct{} // closed when the goroutine exits
	loaded   loadProgress
	queues   tenantQueues

	// The remaining fields are owned by the shard's goroutine.
	machine        StateMachine // nil unless loaded; operations then fail with unavailableErr
	unavailableErr error
	next           record.Offset // offset of the next record to replay
	writeErr       error         // why the log rejects appends, or nil
	deadline       time.Time     // commit deadline of this round; zero until first needed
	builder        *record.Builder
	encoder        *protocol.Encoder
	watcher        *replica.Watcher
	watch          *replica.Watch
	marked         []*replica.Watch // buffer for watcher.Drain
	timers         map[TimerKey]*timer
	open           map[*promise]struct{} // promises whose operation ended without a response
	completed      []*promise            // by the current operation
	effects        []func()              // of the current operation
	followUps      []*op                 // run right after the current operation
	checked        checkedRecords        // by the current operation
	waiting        []waiting             // waiting[first:] awaits the high watermark, in offset order
	first          int
	current        actor
	appendTime     time.Duration // of the current operation; a slow disk is not its tenant's fault
}

// op is one operation.
type op struct {
	promise *promise // nil for internal operations
	decide  func() ([]Record, error)

	owner *tenant.Account // on whose behalf it runs, or nil
	queue *tenantQueue    // set if it holds one of its owner's slots

	txn    *Txn    // set if the records are transactional
	marker *Marker // set if the operation ends a transaction

	timer *timer // set if the timer with key fired
	key   TimerKey
}

// Txn identifies the open transaction that records belong to.
type Txn struct {
	ProducerID    record.ProducerID
	ProducerEpoch record.ProducerEpoch
	// Verified is called with the log locked if the producer has no open transaction in it. An error rejects the
	// records. If Verified is nil, they are accepted.
	Verified func(record.ProducerID, record.ProducerEpoch) error
}

// A Marker ends a transaction. Its fields are those of replica.InternalAppend.
type Marker struct {
	record.Marker
	TransactionVersion int16
	Sequence           int64
}

// waiting is a response or effect to release once all records below end are committed.
type waiting struct {
	end      record.Offset
	deadline time.Time
	promise  *promise // either promise or effect is set
	effect   func()
}

// AfterCommit runs effect on the shard's goroutine once the current operation's records are committed. Effects are
// dropped with a discarded state machine; Loaded must restart them.
func (s *Shard) AfterCommit(effect func()) { s.effects = append(s.effects, effect) }

// Now returns the wall-clock time.
func (s *Shard) Now() time.Time { return s.options.Now() }

// ExpiryTime returns the time with which to judge whether stored state has exceeded its retention.
func (s *Shard) ExpiryTime(retention time.Duration) time.Time {
	return s.options.ExpiryTime.OrWall(s.Now)(retention)
}

// post enqueues an operation.
func (s *Shard) post(ctx context.Context, o *op) error {
	o.owner = tenant.FromContext(ctx)
	if err := s.acquireSlot(ctx, o); err != nil {
		return err
	}
	select {
	case s.inbox <- o:
		return nil
	case <-s.ended:
		s.releaseSlot(o, 0)
		return protocol.ErrNotCoordinator
	case <-ctx.Done():
		s.releaseSlot(o, 0)
		return protocol.ErrRequestTimedOut
	}
}

// run loads the state machine and serves operations until ctx ends.
func (s *Shard) run(ctx context.Context) {
	defer close(s.ended)
	if s.previous != nil {
		<-s.previous.ended
		s.previous = nil
	}
	s.log.Watch(s.watch)
	defer s.log.Unwatch(s.watch)
	for ctx.Err() == nil {
		if err := s.load(ctx); err != nil {
			s.backOff(ctx, err)
			continue
		}
		s.serve(ctx)
	}
	s.unavailableErr = protocol.ErrNotCoordinator
	s.rejectQueued()
}

// serve runs operations until ctx ends or the state machine is discarded.
func (s *Shard) serve(ctx context.Context) {
	for s.machine != nil {
		var expiry <-chan time.Time
		if s.first < len(s.waiting) {
			expiry = time.After(time.Until(s.waiting[s.first].deadline))
		}
		select {
		case <-ctx.Done():
			s.unload(protocol.ErrNotCoordinator)
		case o := <-s.inbox:
			s.runRound(o)
		case <-s.watcher.C:
			s.marked = s.watcher.Drain(s.marked[:0])
			s.releaseCommitted()
		case <-expiry:
			s.expire()
		}
	}
}

// runRound runs o and the operations queued behind it, and appends their records as one batch.
func (s *Shard) runRound(o *op) {
	var end record.Offset
	end, s.writeErr = s.log.Writable(s.Epoch)
	s.deadline = time.Time{}
	if s.options.CheckNotBeingCopied != nil {
		s.recoverPanic(s.followMirror)
	} else if s.writeErr == nil && end != s.next {
		s.discardState(fmt.Errorf("unexpected write to coordinator log: log end offset is %d, expected %d", end,
			s.next))
	}
	start := time.Now()
	for n := 0; o != nil; n++ {
		s.recoverPanic(func() { s.runOp(o) })
		if s.machine == nil {
			o.reject(s.unavailableErr)
			s.followUps = nil
		}
		if len(s.followUps) > 0 {
			o, s.followUps = s.followUps[0], s.followUps[1:]
			continue
		}
		o = nil
		if n < maxRoundOps && time.Since(start) < maxRoundTime {
			select {
			case o = <-s.inbox:
			default:
			}
		}
	}
	if s.machine != nil && s.flush() == nil {
		s.recoverPanic(s.releaseCommitted)
	}
}

// recoverPanic runs f. On a panic it discards the state machine, to be reloaded from the log, instead of crashing
// the process.
func (s *Shard) recoverPanic(f func()) {
	defer func() {
		if r := recover(); r != nil {
			s.logger.Error("panic in coordinator operation", "panic", r, "stack",
				string(debug.Stack()))
			s.discardState(fmt.Errorf("panic: %v", r))
		}
	}()
	f()
}

// runOp runs one operation.
func (s *Shard) runOp(o *op) {
	if o.queue != nil {
		start := time.Now()
		s.appendTime = 0
		defer func() { s.releaseSlot(o, time.Since(start)-s.appendTime) }()
	}
	if s.machine == nil {
		o.reject(s.unavailableErr)
		return
	}
	if o.timer != nil && s.timers[o.key] != o.timer {
		return // canceled or replaced while queued
	}
	if o.promise != nil && errors.Is(ClientError(s.writeErr), protocol.ErrNotCoordinator) {
		// Another broker may be the coordinator by now, so the state may be stale. Reject heartbeats and reads too.
		o.reject(protocol.ErrNotCoordinator)
		return
	}
	s.checked = checkedRecords{}
	s.current = actor{owner: o.owner, fromClient: o.promise != nil}
	var err error
	switch {
	case o.marker != nil:
		err = s.endTxn(o)
	case o.txn != nil:
		err = s.decideTxn(o)
	default:
		err = s.decide(o)
	}
	if s.machine != nil { // if it was discarded, runRound rejects the operation
		s.enqueueResults(o, err)
	}
}

// reject fails an operation that did not run or whose state machine was discarded.
func (o *op) reject(err error) {
	if o.promise != nil && !o.promise.completed {
		o.promise.completed = true
		o.promise.release(err)
	}
}

// backOff waits before a failed load is retried, rejecting operations meanwhile.
func (s *Shard) backOff(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	last := s.loaded.outage.Load()
	isRepeated := last != nil && last.Err != nil && last.Err.Error() == err.Error()
	_, _, replicaErr := s.log.BoundsAsLeader(s.Epoch)
	if !isRepeated && replicaErr == nil { // an offline replica's cause has been logged
		s.logger.Error("failed to load coordinator state", "error", err)
	}
	s.recordOutage(err)
	s.unavailableErr = ClientError(err)
	retry := time.NewTimer(s.options.ReloadBackoff)
	defer retry.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-retry.C:
			return
		case o := <-s.inbox:
			s.runOp(o)
		case <-s.watcher.C:
			s.marked = s.watcher.Drain(s.marked[:0])
		}
	}
}

// rejectQueued rejects all operations in the inbox.
func (s *Shard) rejectQueued() {
	for {
		select {
		case o := <-s.inbox:
			s.runOp(o)
		default:
			return
		}
	}
}

// StateMachine returns the shard's state machine. It may only be called from an operation.
func (s *Shard) StateMachine() StateMachine { return s.machine }
