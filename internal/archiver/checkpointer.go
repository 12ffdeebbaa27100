package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/travisjeffery/jocko/internal/archive"
	"github.com/travisjeffery/jocko/internal/bucket"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/timing"
)

// A checkpointer writes a checkpoint in each interval, while its node is the active controller.
type checkpointer struct {
	archiver *Archiver
	requests atomic.Int32 // of operators, who do not wait for a long upload
	failure  failure

	lock     *semaphore.Weighted // held during a round, and guards previous
	previous *archive.Checkpoint // a cache, or nil
}

func (c *checkpointer) run(ctx context.Context) {
	a := c.archiver
	var attemptedAt time.Time
	var backoff time.Duration // 0 after a success
	for ctx.Err() == nil {
		wait := min(cmp.Or(backoff, forever), a.interval()) - time.Since(attemptedAt)
		_, lastErr := c.failure.get() // an operator's failed round is retried like a scheduled one
		switch {
		case !a.isController():
			attemptedAt = time.Time{}
			c.failure.update(nil)
			timing.Sleep(ctx, time.Second)
		case wait > 0 && (backoff > 0 || lastErr == nil && a.hasSchedule(a.Store.Image().Backup())):
			timing.Sleep(ctx, min(wait, time.Second)) // the interval may change
		default:
			attemptedAt = time.Now()
			backoff = retryPolicy.Next(backoff)
			switch _, err := c.takeCheckpoint(ctx); {
			case err == nil:
				backoff = 0
			case errors.Is(err, errDeferred):
				backoff = a.interval() / 10
			}
		}
	}
}

// takeCheckpoint runs a round, and records its outcome in the metadata.
func (c *checkpointer) takeCheckpoint(ctx context.Context) (*round, error) {
	a := c.archiver
	if err := c.lock.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer c.lock.Release(1)

	r := &round{archiver: a, id: a.newNonce(), began: time.Now(), outcomes: make(map[partitionID]outcome)}
	err := c.runRound(ctx, r)
	if ctx.Err() != nil || errors.Is(err, protocol.ErrNotController) || errors.Is(err, errDeferred) {
		return r, err
	}
	isMistake := err != nil && (needsOperator(err) || r.backup.Number < 0)
	if c.failure.update(err) || isMistake && r.backup.Problem == "" {
		a.Logger.Warn("cannot write a checkpoint of the backup; retrying", "error", err)
	}
	if err == nil || r.backup.Id == "" {
		return r, err
	}

	err = fmt.Errorf("node %d: %w", a.Store.Self(), err)
	isPersistent, _ := c.failure.get()
	next := r.backup
	next.Problem = err.Error()
	next.IsLasting = next.IsLasting || isPersistent && isMistake
	if next.Problem != r.backup.Problem || next.IsLasting != r.backup.IsLasting {
		_ = r.commit(ctx, next) // the next attempt repeats it
	}
	return r, err
}

func (c *checkpointer) runRound(ctx context.Context, r *round) (err error) {
	a := c.archiver
	if err := a.startBackup(ctx, false); err != nil {
		return err
	}
	r.backup = *a.Store.Image().Backup()
	if r.backup.Generation != a.Store.Image().Generation().ID {
		return errOtherGeneration
	}
	if r.store, err = a.OwnBucket(); err != nil {
		return err
	}
	if r.backup.Number < 0 {
		if err := r.markBucket(ctx); err != nil {
			return err
		}
	}
	if r.previous, err = c.readPrevious(ctx, r); err != nil {
		return err
	}
	if c.mustDefer(r) {
		return errDeferred
	}
	if err := r.run(ctx); err != nil {
		a.collector.schedule(r.previous.Name, r.previous.Name) // a lower retention must be able to relieve a full bucket
		return err
	}

	c.previous = r.checkpoint
	a.collector.schedule(r.previous.Name, r.checkpoint.Name)
	return nil
}

var errDeferred = errors.New("the checkpoint is deferred")

// mustDefer reports whether this node may have been started from a snapshot of a cluster that is about to write its next
// checkpoint. That one must come first, so that the copy stops instead of the original.
func (c *checkpointer) mustDefer(r *round) bool {
	a := c.archiver
	age := a.Now().Sub(time.UnixMilli(r.backup.TimeMs))
	hasStartedSince := time.Since(*a.startedAt.Load()) < age
	return hasStartedSince && age < 2*a.interval() && r.backup.Problem == "" && c.requests.Load() == 0
}

// hasSchedule reports whether a record, which may be nil, has this node's interval and retention.
func (a *Archiver) hasSchedule(r *protocol.BackupRecord) bool {
	return r != nil && r.IntervalMs == a.interval().Milliseconds() && r.RetentionMs == a.collector.retention().Milliseconds()
}

// startBackup chooses a backup ID, unless the cluster has one and is not to replace it. It also publishes the schedule, because
// other nodes may have other static configs.
func (a *Archiver) startBackup(ctx context.Context, replace bool) error {
	return a.Controller.UpdateBackup(ctx, func(img *metadata.Image) ([]metadata.Record, error) {
		var next protocol.BackupRecord
		switch {
		case img.Backup() == nil, replace:
			next = protocol.BackupRecord{
				Id: fmt.Sprintf("%016x", a.newNonce()), Generation: img.Generation().ID,
				ClaimedNonce: a.newNonce(), Number: -1, OldestMs: a.Now().UnixMilli(), Predecessors: listPredecessors(img),
			}
		case a.hasSchedule(img.Backup()):
			return nil, nil
		default:
			next = *img.Backup()
			a.collector.isOverdue.Store(true)
		}
		next.IntervalMs = a.interval().Milliseconds()
		next.RetentionMs = a.collector.retention().Milliseconds()
		return []metadata.Record{&next}, nil
	})
}

func newStopError(cause string) error {
	return bucket.SettingsError{Err: fmt.Errorf("%s; `jocko backup reset` begins a new backup, and leaves the old one as it is", cause)}
}

var errOtherGeneration = newStopError("this cluster was restored from an offline backup, so the backup may be another cluster's")

func newCopyError(backup string) error {
	return newStopError("a copy of this cluster, or its original, writes to backup " + backup)
}

// listPredecessors returns the backups in which the next one's tiered partitions may have objects.
func listPredecessors(img *metadata.Image) []string {
	for r := range img.Archives() {
		if r.IsTiered {
			return append([]string{img.Backup().Id}, img.Backup().Predecessors...)
		}
	}
	return nil
}

// readPrevious checks that this cluster is the backup's only writer (rule 7), and returns the newest checkpoint that is intact.
func (c *checkpointer) readPrevious(ctx context.Context, r *round) (*archive.Checkpoint, error) {
	a := c.archiver
	var names []archive.Name
	for _, from := range []int64{r.backup.Number, 0} {
		var err error
		if names, err = archive.ListCheckpoints(ctx, r.store, r.backup.Id, from); err != nil {
			return nil, err
		}
		if slices.ContainsFunc(names, func(n archive.Name) bool { return isForeign(&r.backup, n) }) {
			return nil, newCopyError(r.backup.Id)
		}
		for _, name := range slices.Backward(names) {
			if c.previous != nil && c.previous.Name.Key() == name.Key() {
				return c.previous, nil
			}
			if previous, err := archive.ReadCheckpoint(ctx, r.store, name); !isCorrupt(err) {
				return previous, err
			}
		}
		if len(names) > 0 || from > 0 {
			a.collector.isOverdue.Store(true) // other objects may be gone too
		}
	}
	if len(names) == 0 {
		return nil, newStopError(fmt.Sprintf("%s lacks this cluster's backup %s: correct the URL, or mount the directory", a.URL, r.backup.Id))
	}
	return &archive.Checkpoint{Name: names[len(names)-1]}, nil
}
