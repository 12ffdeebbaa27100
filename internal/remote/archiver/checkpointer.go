package archiver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

// A checkpointer runs a round in each interval, while its node is the active controller. Each round writes one checkpoint.
type checkpointer struct {
	archiver *Archiver
	// waitingOperators counts the `jocko backup checkpoint` commands that wait for a round. While there is one, rounds are not
	// deferred, and wait only briefly for uploads.
	waitingOperators atomic.Int32
	// failure has the error of the last round, whether the schedule or an operator began that round.
	failure failure

	// lock is held during an ordinary round, and current is that round, or nil.
	lock    *semaphore.Weighted
	current atomic.Pointer[round]
	// lastWritten is the last ordinary checkpoint that this node wrote, or nil. It saves the next round a download.
	lastWritten atomic.Pointer[archive.Checkpoint]
}

// noCheckpoint is the BackupRecord.WrittenNumber of a backup that has written nothing to the bucket.
const noCheckpoint = -1

// isBucketMarked reports whether the backup's archive.MarkerCheckpoint is written. Leaders upload nothing before that.
func isBucketMarked(b *protocol.BackupRecord) bool { return b.WrittenNumber != noCheckpoint }

// A scheduledRound is what the checkpointer remembers of the last round that it began by itself, as opposed to an operator's round.
type scheduledRound struct {
	// beganAt is the zero time if this node has begun no round since it became the active controller.
	beganAt time.Time
	// needsRetry means that the round failed or was deferred. The next attempt is then due retryDelay after beganAt.
	needsRetry bool
	retryDelay time.Duration
}

// A roundReason says why the checkpointer begins a round. The values appear in the broker's log.
type roundReason string

const (
	roundOfNewController    roundReason = "this node has become the active controller"
	roundRetry              roundReason = "the last round failed or was deferred"
	roundAfterFailedCommand roundReason = "the round that an operator requested has failed"
	roundAfterConfigChange  roundReason = "backup.interval.ms or backup.retention.ms has changed"
	roundAfterInterval      roundReason = "the interval has passed"
)

// run runs the scheduled rounds until ctx ends.
func (c *checkpointer) run(ctx context.Context) {
	// The checkpointer sleeps at most this long, because the active controller and the configs can change at any time.
	const pollPeriod = time.Second
	a := c.archiver
	var last scheduledRound
	for ctx.Err() == nil {
		if !a.isController() {
			last.beganAt = time.Time{}
			c.failure.update(nil)
			timing.Sleep(ctx, pollPeriod)
			continue
		}
		wait, reason := c.decideNextRound(last)
		if wait > 0 {
			timing.Sleep(ctx, min(wait, pollPeriod))
			continue
		}

		a.Logger.Debug("beginning a round of the backup", "reason", string(reason))
		last.beganAt = time.Now()
		_, err := c.takeCheckpoint(ctx)
		last.needsRetry = err != nil
		switch {
		case err == nil:
			last.retryDelay = 0
		case errors.Is(err, errDeferred):
			last.retryDelay = a.interval() / 10
		default:
			last.retryDelay = retryPolicy.Next(last.retryDelay)
		}
	}
}

// decideNextRound returns the time until the next round, which is not positive if the round is due, and the reason for that round.
func (c *checkpointer) decideNextRound(last scheduledRound) (wait time.Duration, reason roundReason) {
	a := c.archiver
	_, lastErr := c.failure.get()
	switch {
	case last.beganAt.IsZero():
		return 0, roundOfNewController
	case last.needsRetry:
		return min(last.retryDelay, a.interval()) - time.Since(last.beganAt), roundRetry
	case lastErr != nil: // The last scheduled round succeeded, so this error is from an operator's round.
		return 0, roundAfterFailedCommand
	case !a.hasOwnConfigs(a.Store.Image().Backup()):
		return 0, roundAfterConfigChange
	}
	return a.interval() - time.Since(last.beganAt), roundAfterInterval
}

// takeCheckpoint runs a round. If the round fails, it stores the error in the BackupRecord, from which every node reports it.
func (c *checkpointer) takeCheckpoint(ctx context.Context) (*round, error) {
	a := c.archiver
	if err := c.lock.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer c.lock.Release(1)

	r := a.newRound()
	c.current.Store(r)
	defer c.current.Store(nil)
	err := c.runRound(ctx, r)
	isInterrupted := ctx.Err() != nil || errors.Is(err, protocol.ErrNotController)
	switch {
	case isInterrupted, errors.Is(err, errDeferred): // Neither says anything about the health of the backup.
		return r, err
	case err != nil:
		return r, c.reportFailure(ctx, r, err)
	}
	c.failure.update(nil)
	return r, nil
}

// reportFailure logs the error of a round and commits it to the BackupRecord. It returns the error as the operator should see it.
func (c *checkpointer) reportFailure(ctx context.Context, r *round, err error) error {
	a := c.archiver
	// If the bucket has never worked, a wrong setting is more likely than an outage.
	isMisconfigured := needsOperator(err) || !isBucketMarked(&r.backup)
	isNewMisconfiguration := isMisconfigured && r.backup.Problem == ""
	hasBecomePersistent := c.failure.update(err)
	if hasBecomePersistent || isNewMisconfiguration {
		a.Logger.Warn("cannot write a checkpoint of the backup; retrying", "error", err)
	}
	if r.backup.Id == "" { // The round failed before it had a BackupRecord, as during a rolling upgrade.
		return err
	}

	err = fmt.Errorf("node %d: %w", a.Store.Self(), err)
	next := r.backup
	next.Problem = err.Error()
	if isPersistent, _ := c.failure.get(); isPersistent && isMisconfigured {
		next.NeedsOperator = true
	}
	if next.Problem != r.backup.Problem || next.NeedsOperator != r.backup.NeedsOperator {
		_ = r.commit(ctx, next) // If this commit fails, the next failed round repeats it.
	}
	return err
}

// runRound checks that this cluster may write to the backup, runs the round, and then lets the collector run if it is due.
func (c *checkpointer) runRound(ctx context.Context, r *round) (err error) {
	a := c.archiver
	if err := a.prepareBackupRecord(ctx); err != nil {
		return err
	}
	if err := r.open(); err != nil {
		return err
	}
	if !isBucketMarked(&r.backup) {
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
		// The bucket may be full. A collection that `jocko backup expire` has requested must therefore run without a new checkpoint.
		a.collector.beginIfRequested(r.previous.Name)
		return err
	}
	c.lastWritten.Store(r.checkpoint)
	a.collector.beginIfDue(r.previous.Name, r.checkpoint.Name)
	return nil
}

// errDeferred ends a round for which mustDefer holds. No operator sees it.
var errDeferred = errors.New("the checkpoint is deferred, because this node has just started")

// mustDefer reports whether the round should wait, in case this cluster is a clone.
//
// A node cannot distinguish a restart from a start on a snapshot of its disk. Of a clone and its original, the cluster that writes the
// next checkpoint first keeps the backup, and the other one stops. A node that has started since the last checkpoint therefore waits
// until two intervals after that checkpoint, so that a running original writes first.
//
// It does not wait if an operator has requested the round. Nor does it if the backup has a problem, because the operator has probably
// restarted the node to correct that, and the backup is already behind. In both cases, a clone can take the backup from its original.
func (c *checkpointer) mustDefer(r *round) bool {
	a := c.archiver
	isUrgent := r.backup.Problem != "" || c.waitingOperators.Load() > 0
	checkpointAge := a.Now().Sub(time.UnixMilli(r.backup.TimeMs))
	hasStartedSince := time.Since(*a.startedAt.Load()) < checkpointAge
	return !isUrgent && hasStartedSince && checkpointAge < 2*a.interval()
}

// hasOwnConfigs reports whether a record, which may be nil, has this node's backup.interval.ms and backup.retention.ms.
func (a *Archiver) hasOwnConfigs(b *protocol.BackupRecord) bool {
	return b != nil && b.IntervalMs == a.interval().Milliseconds() && b.RetentionMs == a.retention().Milliseconds()
}

// prepareBackupRecord begins a backup if the cluster has none. It also keeps the controller's interval and retention in the record,
// because the other nodes need those values, and may have other static configs.
func (a *Archiver) prepareBackupRecord(ctx context.Context) error {
	before := a.Store.Image().Backup()
	err := a.Controller.UpdateBackup(ctx, func(img *metadata.Image) ([]metadata.Record, error) {
		if img.Backup() == nil {
			return a.decideNewBackup(img)
		}
		if a.hasOwnConfigs(img.Backup()) {
			return nil, nil
		}
		next := withRetention(*img.Backup(), a.retention(), a.Now())
		next.IntervalMs = a.interval().Milliseconds()
		return []metadata.Record{&next}, nil
	})
	if err == nil {
		a.logLowerRetention(before, a.Store.Image().Backup())
	}
	return err
}

// decideNewBackup returns the record that begins a backup with a new ID. It replaces the cluster's current backup, if there is one.
func (a *Archiver) decideNewBackup(img *metadata.Image) ([]metadata.Record, error) {
	next := &protocol.BackupRecord{
		Id: fmt.Sprintf("%016x", a.newNonce()), Generation: img.Generation().ID, Predecessors: listPredecessors(img),
		ClaimedNumber: archive.MarkerCheckpoint, ClaimedNonce: a.newNonce(), WrittenNumber: noCheckpoint, OldestMs: a.Now().UnixMilli(),
		IntervalMs: a.interval().Milliseconds(), RetentionMs: a.retention().Milliseconds(),
	}
	if current := img.Backup(); current != nil {
		next.EarlierIds = append([]string{current.Id}, current.EarlierIds...)
	}
	return []metadata.Record{next}, nil
}

// listPredecessors returns the predecessors of a backup that replaces the current one. Without a tiered partition there are none,
// because all other partitions are uploaded again.
func listPredecessors(img *metadata.Image) []string {
	for r := range img.Archives() {
		if archive.State(r.State).IsTiered() {
			return append([]string{img.Backup().Id}, img.Backup().Predecessors...)
		}
	}
	return nil
}

// readPrevious returns the backup's newest checkpoint that is intact. It fails if the bucket lacks the backup, or shows that another
// cluster writes to it (rule 7 of decision 0079).
func (c *checkpointer) readPrevious(ctx context.Context, r *round) (*archive.Checkpoint, error) {
	a := c.archiver
	previous, _, err := c.findIntact(ctx, r, r.backup.WrittenNumber)
	if previous != nil || err != nil {
		return previous, err
	}

	// The last checkpoint that is known to be written is missing or corrupt, so objects may have been lost too.
	a.collector.request()
	previous, listed, err := c.findIntact(ctx, r, archive.MarkerCheckpoint)
	if err != nil {
		return nil, err
	}
	if len(listed) == 0 {
		return nil, bucket.SettingsError{Err: fmt.Errorf("%s does not contain this cluster's backup %s, so nothing is uploaded. "+
			"Correct the URL, or mount the directory. If the backup is lost, %s", a.URL, r.backup.Id, resetAdvice)}
	}
	a.Logger.Warn("newest checkpoint of the backup is missing or corrupt; the next one replaces it", "checkpoint", r.backup.WrittenNumber)
	if previous != nil {
		return previous, nil
	}
	// All checkpoints are corrupt. The name of the newest one suffices to continue, because the positions are in the metadata.
	return &archive.Checkpoint{Name: listed[len(listed)-1]}, nil
}

// findIntact lists the checkpoints from a number on, and returns the newest one that is intact, or nil, together with the listing.
func (c *checkpointer) findIntact(ctx context.Context, r *round, from int64) (*archive.Checkpoint, []archive.Name, error) {
	listed, err := archive.ListCheckpoints(ctx, r.store, r.backup.Id, from)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot list the checkpoints, and will retry: %w", err)
	}
	claim := c.archiver.Store.Image().Backup() // During a final round, an ordinary round may claim a checkpoint.
	if claim.Id != r.backup.Id {
		return nil, nil, protocol.ErrNotController // The round is outdated; see isLastClaim.
	}
	if err := checkOnlyWriter(claim, listed); err != nil {
		return nil, nil, err
	}
	for _, name := range slices.Backward(listed) {
		if last := c.lastWritten.Load(); last != nil && last.Name.Key() == name.Key() {
			return last, listed, nil
		}
		checkpoint, err := archive.ReadCheckpoint(ctx, r.store, name)
		if !isCorrupt(err) {
			return checkpoint, listed, err
		}
	}
	return nil, listed, nil
}
