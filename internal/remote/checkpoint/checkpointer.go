package checkpoint

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/access"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/remote/failure"
)

// A Checkpointer runs a round in each interval, while its node is the active controller. Each round writes one checkpoint. A Checkpointer
// is safe for concurrent use.
type Checkpointer struct {
	opts      *Options
	collector *collector
	prober    prober
	// recordsHidden wakes runFinalRounds.
	recordsHidden timing.Signal
	// hasRestoreEnded makes the next round begin at once.
	hasRestoreEnded atomic.Bool
	// hasUrgentTrims means that a disk is filling up while it keeps trimmed records.
	hasUrgentTrims atomic.Bool
	// waitingOperators counts the `jocko backup checkpoint` commands that wait for a round. While there is one, rounds are not
	// deferred, and wait only briefly for uploads.
	waitingOperators atomic.Int32
	// failure has the error of the last round, whether the schedule or an operator began that round.
	failure failure.Tracker

	// lock is held during an ordinary round, and current is that round, or nil.
	lock    *semaphore.Weighted
	current atomic.Pointer[round]
	// lastWritten is the last ordinary checkpoint that this node wrote, or nil. It saves the next round a download.
	lastWritten atomic.Pointer[archive.Checkpoint]
	// holding is held by the round for which the commits wait.
	holding *semaphore.Weighted

	// lifetime ends when the context of Run does. It bounds a probe, which outlasts its request.
	lifetime    context.Context
	endLifetime context.CancelFunc
	// completedAt is when this node last learned of a complete checkpoint, or nil. Unlike the checkpoint's own time, it does not
	// depend on the controller's clock.
	completedAt atomic.Pointer[time.Time]
}

// New returns a Checkpointer. The caller must subscribe Apply to the metadata, and call Run.
func New(o Options) *Checkpointer {
	c := &Checkpointer{
		opts: &o, collector: &collector{opts: &o, due: timing.NewSignal()},
		lock: semaphore.NewWeighted(1), holding: semaphore.NewWeighted(1), recordsHidden: timing.NewSignal(),
	}
	c.lifetime, c.endLifetime = context.WithCancel(context.Background())
	return c
}

// Apply implements metadata.Publisher.
func (c *Checkpointer) Apply(prev, next *metadata.Image, delta *metadata.Delta) {
	if needsFinalRound(prev, next, delta) {
		c.recordsHidden.Notify()
	}
	before, after := prev.Backup(), next.Backup()
	hasNewCheckpoint := before != nil && after != nil && after.TimeMs != before.TimeMs
	if hasNewCheckpoint && after.Problem == "" {
		c.completedAt.Store(new(time.Now()))
	}
}

// Run writes checkpoints and collects garbage until ctx ends and the running requests have returned. A node without a URL only removes the
// deleted topics that may not wait any longer.
func (c *Checkpointer) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { c.runFinalRounds(ctx) })
	if c.opts.Buckets.URL() != "" {
		wg.Go(func() { c.runSchedule(ctx) })
		wg.Go(func() { c.collector.run(ctx) })
	}
	<-ctx.Done()
	c.endLifetime()
	wg.Wait()
}

// NoteRestore requests a checkpoint, so that the backup soon has the topics that were just restored. It does not block.
func (c *Checkpointer) NoteRestore() { c.hasRestoreEnded.Store(true) }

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
	roundAfterCollection    roundReason = "a collection has found a change in the bucket's objects"
	roundAfterRestore       roundReason = "a restore has ended"
	roundForTrims           roundReason = "a disk with trimmed records is filling up"
	roundAfterInterval      roundReason = "the interval has passed"
)

// runSchedule runs the scheduled rounds until ctx ends.
func (c *Checkpointer) runSchedule(ctx context.Context) {
	// The checkpointer sleeps at most this long, because the active controller and the configs can change at any time.
	const pollPeriod = time.Second
	var last scheduledRound
	for ctx.Err() == nil {
		if !c.opts.isController() {
			last.beganAt = time.Time{}
			c.failure.Update(nil)
			c.collector.lastRead.Store(nil) // Another controller's collections may supersede it.
			timing.Sleep(ctx, pollPeriod)
			continue
		}
		wait, reason := c.decideNextRound(last)
		if wait > 0 {
			timing.Sleep(ctx, min(wait, pollPeriod))
			continue
		}

		c.opts.Logger.Debug("beginning a round of the backup", "reason", string(reason))
		last.beganAt = time.Now()
		_, err := c.takeCheckpoint(ctx)
		last.needsRetry = err != nil
		switch {
		case err == nil:
			last.retryDelay = 0
		case errors.Is(err, errDeferred):
			last.retryDelay = c.opts.interval() / 10
		default:
			last.retryDelay = failure.Backoff.Next(last.retryDelay)
		}
	}
}

// minTrimRoundGap is the shortest time from the beginning of a round to that of a round for hasUrgentTrims.
const minTrimRoundGap = 5 * time.Second

// decideNextRound returns the time until the next round, which is not positive if the round is due, and the reason for that round.
func (c *Checkpointer) decideNextRound(last scheduledRound) (wait time.Duration, reason roundReason) {
	_, lastErr := c.failure.Get()
	switch {
	case last.beganAt.IsZero():
		return 0, roundOfNewController
	case c.collector.needsRound.Load() && lastErr == nil: // After a failed round, the backoff still applies.
		return 0, roundAfterCollection
	case c.hasRestoreEnded.Load() && lastErr == nil:
		return 0, roundAfterRestore
	case c.hasUrgentTrims.Load() && lastErr == nil && !last.needsRetry:
		return min(minTrimRoundGap, c.opts.interval()) - time.Since(last.beganAt), roundForTrims
	case last.needsRetry:
		return min(last.retryDelay, c.opts.interval()) - time.Since(last.beganAt), roundRetry
	case lastErr != nil: // The last scheduled round succeeded, so this error is from an operator's round.
		return 0, roundAfterFailedCommand
	case !c.opts.hasOwnConfigs(c.opts.Store.Image().Backup()):
		return 0, roundAfterConfigChange
	}
	return c.opts.interval() - time.Since(last.beganAt), roundAfterInterval
}

// takeCheckpoint runs a round. If the round fails, it stores the error in the BackupRecord, from which every node reports it.
func (c *Checkpointer) takeCheckpoint(ctx context.Context) (*round, error) {
	if err := c.lock.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer c.lock.Release(1)

	c.collector.needsRound.Store(false)
	c.hasRestoreEnded.Store(false)
	c.hasUrgentTrims.Store(false)
	r := c.newRound()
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
	c.failure.Update(nil)
	return r, nil
}

// reportFailure logs the error of a round and commits it to the BackupRecord. It returns the error as the operator should see it.
func (c *Checkpointer) reportFailure(ctx context.Context, r *round, err error) error {
	// If the bucket has never worked, a wrong setting is more likely than an outage.
	isMisconfigured := failure.NeedsOperator(err) || !access.IsBucketMarked(&r.backup)
	isNewMisconfiguration := isMisconfigured && r.backup.Problem == ""
	hasBecomePersistent := c.failure.Update(err)
	if hasBecomePersistent || isNewMisconfiguration {
		c.opts.Logger.Warn("cannot write a checkpoint of the backup; retrying", "error", err)
	}
	if r.backup.Id == "" { // The round failed before it had a BackupRecord, as during a rolling upgrade.
		return err
	}

	err = fmt.Errorf("node %d: %w", c.opts.Store.Self(), err)
	next := r.backup
	next.Problem = err.Error()
	if isPersistent, _ := c.failure.Get(); isPersistent && isMisconfigured {
		next.NeedsOperator = true
	}
	if next.Problem != r.backup.Problem || next.NeedsOperator != r.backup.NeedsOperator {
		_ = r.commit(ctx, next) // If this commit fails, the next failed round repeats it.
	}
	return err
}

// runRound checks that this cluster may write to the backup, runs the round, and then lets the collector run if it is due.
func (c *Checkpointer) runRound(ctx context.Context, r *round) (err error) {
	if err := c.prepareBackupRecord(ctx); err != nil {
		return err
	}
	if err := r.open(); err != nil {
		return err
	}
	if !access.IsBucketMarked(&r.backup) {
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
		c.collector.beginIfRequested(r.previous.Name)
		return err
	}
	c.lastWritten.Store(r.checkpoint)
	c.collector.beginIfDue(r.previous.Name, r.checkpoint.Name)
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
func (c *Checkpointer) mustDefer(r *round) bool {
	isUrgent := r.backup.Problem != "" || c.waitingOperators.Load() > 0
	checkpointAge := c.opts.Now().Sub(time.UnixMilli(r.backup.TimeMs))
	hasStartedSince := c.opts.Uptime() < checkpointAge
	return !isUrgent && hasStartedSince && checkpointAge < 2*c.opts.interval()
}

// prepareBackupRecord begins a backup if the cluster has none. It also keeps the controller's interval and retention in the record,
// because the other nodes need those values, and may have other static configs.
func (c *Checkpointer) prepareBackupRecord(ctx context.Context) error {
	before := c.opts.Store.Image().Backup()
	err := c.opts.Controller.UpdateBackup(ctx, func(img *metadata.Image) ([]metadata.Record, error) {
		if img.Backup() == nil {
			return c.decideNewBackup(img)
		}
		if c.opts.hasOwnConfigs(img.Backup()) {
			return nil, nil
		}
		next := withRetention(*img.Backup(), c.opts.retention(), c.opts.Now())
		next.IntervalMs = c.opts.interval().Milliseconds()
		return []metadata.Record{&next}, nil
	})
	if err == nil {
		c.logLowerRetention(before, c.opts.Store.Image().Backup())
	}
	return err
}

// decideNewBackup returns the record that begins a backup with a new ID. It replaces the cluster's current backup, if there is one.
func (c *Checkpointer) decideNewBackup(img *metadata.Image) ([]metadata.Record, error) {
	next := &protocol.BackupRecord{
		Id: fmt.Sprintf("%016x", c.opts.NewNonce()), Generation: img.Generation().ID, Predecessors: listPredecessors(img),
		ClaimedNumber: archive.MarkerCheckpoint, ClaimedNonce: c.opts.NewNonce(), WrittenNumber: access.NoCheckpoint, OldestMs: c.opts.Now().UnixMilli(),
		IntervalMs: c.opts.interval().Milliseconds(), RetentionMs: c.opts.retention().Milliseconds(),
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
func (c *Checkpointer) readPrevious(ctx context.Context, r *round) (*archive.Checkpoint, error) {
	previous, _, err := c.findIntact(ctx, r, r.backup.WrittenNumber)
	if previous != nil || err != nil {
		return previous, err
	}

	// The last checkpoint that is known to be written is missing or corrupt, so objects may have been lost too.
	c.collector.request()
	previous, listed, err := c.findIntact(ctx, r, archive.MarkerCheckpoint)
	if err != nil {
		return nil, err
	}
	if len(listed) == 0 {
		return nil, bucket.SettingsError{Err: fmt.Errorf("%s does not contain this cluster's backup %s, so nothing is uploaded. "+
			"Correct the URL, or mount the directory. If the backup is lost, %s", c.opts.Buckets.URL(), r.backup.Id, access.ResetAdvice)}
	}
	c.opts.Logger.Warn("newest checkpoint of the backup is missing or corrupt; the next one replaces it", "checkpoint", r.backup.WrittenNumber)
	if previous != nil {
		return previous, nil
	}
	// All checkpoints are corrupt. The name of the newest one suffices to continue, because the positions are in the metadata.
	return &archive.Checkpoint{Name: listed[len(listed)-1]}, nil
}

// findIntact lists the checkpoints from a number on, and returns the newest one that is intact, or nil, together with the listing.
func (c *Checkpointer) findIntact(ctx context.Context, r *round, from int64) (*archive.Checkpoint, []archive.Name, error) {
	listed, err := archive.ListCheckpoints(ctx, r.store, r.backup.Id, from)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot list the checkpoints, and will retry: %w", err)
	}
	claim := c.opts.Store.Image().Backup() // During a final round, an ordinary round may claim a checkpoint.
	if claim.Id != r.backup.Id {
		return nil, nil, protocol.ErrNotController // The round is outdated; see isLastClaim.
	}
	if err := access.CheckOnlyWriter(claim, listed); err != nil {
		return nil, nil, err
	}
	for _, name := range slices.Backward(listed) {
		if last := c.lastWritten.Load(); last != nil && last.Name.Key() == name.Key() {
			return last, listed, nil
		}
		checkpoint, err := archive.ReadCheckpoint(ctx, r.store, name)
		if !archive.IsCorrupt(err) {
			return checkpoint, listed, err
		}
	}
	return nil, listed, nil
}
