package upload

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/base/throttle"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/failure"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
	"github.com/travisjeffery/jocko/internal/remote/transfer"
)

// scanPeriod is how often a broker checks whether a partition needs a turn between rounds.
const scanPeriod = 250 * time.Millisecond

// An Uploader schedules the uploads of the partitions that this broker leads. The partitions take turns of at most one object each, so
// that a large backlog in one partition does not hold up the others. Three things schedule a turn:
//
//   - handleUpload, when the controller's round requests the partition.
//   - scan, when the partition has a full object or is tiered and has work to do.
//   - takeTurn, when the previous turn has left work.
//
// An Uploader is safe for concurrent use.
type Uploader struct {
	opts      *Options
	guard     *bucketGuard
	objects   *objectWriter
	committer *committer
	repairer  *repairer
	// logLimiter keeps an outage of the bucket from causing a warning for each partition.
	logLimiter *throttle.LogLimiter
	// queued wakes dispatch. hasBackup wakes watch, which is idle until the cluster has a backup.
	queued, hasBackup timing.Signal
	// probeFailure has the last error of bucketGuard.probe.
	probeFailure failure.Tracker

	// upkeeps counts the goroutines of upkeep.go.
	upkeeps sync.WaitGroup

	// mu guards the following fields, and the fields of every upload. It is never held while waiting for the bucket.
	mu      sync.Mutex
	uploads map[partitionID]*upload
	// queue has the uploads that wait for a turn, oldest first.
	queue []*upload
	// isReportingEvictions is set while reportFollowerEvictionsLocked waits for the controller.
	isReportingEvictions bool
}

// New returns an Uploader. The caller must subscribe Apply to the metadata, and call Register and Run.
func New(o Options) *Uploader {
	u := &Uploader{
		opts:       &o,
		guard:      &bucketGuard{opts: &o},
		objects:    &objectWriter{opts: &o, pacer: transfer.NewPacer(o.HasProducers)},
		committer:  &committer{opts: &o, queued: timing.NewSignal()},
		logLimiter: throttle.NewLogLimiter(1, time.Minute),
		queued:     timing.NewSignal(),
		hasBackup:  timing.NewSignal(),
		uploads:    make(map[partitionID]*upload),
	}
	u.repairer = &repairer{opts: &o, guard: u.guard, objects: u.objects, committer: u.committer, logLimiter: u.logLimiter}
	return u
}

// Register adds the handlers of other nodes' requests.
func (u *Uploader) Register(h rpc.Handlers) {
	h.Handle(protocol.ReadPositions, u.handleReadPositions)
	h.Handle(protocol.UploadPartitions, u.handleUpload)
	h.Handle(protocol.CommitTiers, u.committer.handleCommit)
	h.Handle(protocol.InspectTier, u.repairer.handleInspectTier)
}

// Apply implements metadata.Publisher.
func (u *Uploader) Apply(_, next *metadata.Image, _ *metadata.Delta) {
	if next.Backup() != nil {
		u.hasBackup.Notify()
	}
}

// Run uploads until ctx ends and the running requests have returned. On a node without a URL, it uses no timer unless the cluster has
// a backup.
func (u *Uploader) Run(ctx context.Context) {
	var wg sync.WaitGroup
	wg.Go(func() { u.dispatch(ctx) })
	wg.Go(func() { u.watch(ctx) })
	wg.Go(func() { u.committer.run(ctx) })
	if u.opts.Buckets.URL() != "" {
		wg.Go(func() { u.repairer.run(ctx) })
	}
	wg.Wait()
}

type partitionID = remotemeta.PartitionID

// An upload is what the uploader knows about one partition during one leader epoch. It is guarded by Uploader.mu.
type upload struct {
	// writer runs the turns, without Uploader.mu. Outside a turn, only the writer's constant fields may be read.
	writer *chainWriter
	// lastTurn is a copy of writer.result from the end of the last turn.
	lastTurn turnResult
	// requested combines the requests of all rounds. It is the zero value if there was none.
	requested roundRequest
	// content is the partition's protocol.ReadPositionsResponsePartition.Content, once that is known to be more than ContentUnknown.
	content int8
	retry   uploadRetry

	// isScheduled is set while a turn is queued or running. It ensures that only one goroutine at a time uses the writer.
	isScheduled bool
	// isUrgent puts the partition's turns before those of the others, because a client's DeleteRecords waits for the upload.
	isUrgent bool
	upkeep   upkeepState
	// scannedBytes is commitlog.Log.AppendedBytes at the last scan, if wasScanned is set. The pacer needs the rate of appends.
	scannedBytes int64
	wasScanned   bool
}

// findOrCreateLocked returns the upload of a partition in its current leader epoch. A new upload starts at the committed position.
// It fails if this broker does not lead the partition.
//
// An upload is never replaced within its epoch. The controller may still commit a position that the upload has reported, and a second
// upload that started from an earlier position would fork the chain.
func (u *Uploader) findOrCreateLocked(id partitionID) (*upload, error) {
	img := u.opts.Store.Image()
	if p := u.uploads[id]; p != nil && p.writer.isCurrent(img) {
		return p, nil
	}
	partition := remotemeta.FindPartition(img, id)
	if partition == nil || partition.Leader != u.opts.Store.Self() {
		return nil, errNotLeader
	}
	local, err := u.opts.Replicas.ByID(id.TopicId, id.Partition)
	if err != nil {
		return nil, fmt.Errorf("the upload waits for the broker to open its replica: %w", err)
	}

	if local.Topic != img.TopicByID(id.TopicId).Name { // The topic has just been hidden or shown, and gets another replica.
		return nil, errReplicaOffline
	}

	committed := remotemeta.FindProgress(img, id).Chain
	w := &chainWriter{
		opts: u.opts, guard: u.guard, objects: u.objects, committer: u.committer, logLimiter: u.logLimiter,
		leadership: leadership{img.Backup().Id, id, partition.LeaderEpoch}, replica: local,
		chain: committed, result: turnResult{restorable: committed},
	}
	u.uploads[id] = &upload{writer: w, lastTurn: w.result}
	return u.uploads[id], nil
}

// scheduleLocked queues a turn, unless one is already queued or running.
func (u *Uploader) scheduleLocked(p *upload) {
	if p.isScheduled {
		return
	}
	p.isScheduled = true
	p.writer.replica.IsUploading.Store(true) // The cleaner then keeps tombstones, whose removal would force a new chain.
	if p.isUrgent {
		u.queue = slices.Insert(u.queue, 0, p)
	} else {
		u.queue = append(u.queue, p)
	}
	u.queued.Notify()
}

// hurryLocked puts a partition's turns first, until its pin is released.
func (u *Uploader) hurryLocked(p *upload) {
	if i := slices.Index(u.queue, p); i >= 0 && !p.isUrgent {
		u.queue = slices.Insert(slices.Delete(u.queue, i, i+1), 0, p)
	}
	p.isUrgent = true
}

// dequeue returns the upload whose turn is next, or nil.
func (u *Uploader) dequeue() *upload {
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.queue) == 0 {
		return nil
	}
	p := u.queue[0]
	u.queue[0] = nil
	u.queue = u.queue[1:]
	return p
}

// dispatch runs the queued turns, up to transfer.MaxConcurrent at once, until ctx ends.
func (u *Uploader) dispatch(ctx context.Context) {
	var workers errgroup.Group
	workers.SetLimit(transfer.MaxConcurrent)
	for ctx.Err() == nil {
		p := u.dequeue()
		if p == nil {
			u.queued.Wait(ctx, timing.Forever)
			continue
		}
		workers.Go(func() error {
			u.takeTurn(ctx, p)
			return nil
		})
	}
	_ = workers.Wait() // The workers store their errors in upload.retry.
}

// takeTurn runs one turn of a partition's writer, records the outcome, and queues another turn if work is left.
func (u *Uploader) takeTurn(ctx context.Context, p *upload) {
	u.mu.Lock()
	requested := p.requested
	u.mu.Unlock()
	err := p.writer.advance(ctx, requested.goal)

	u.mu.Lock()
	defer u.mu.Unlock()
	hasAdvanced := p.writer.result.restorable.End > p.lastTurn.restorable.End
	p.lastTurn = p.writer.result
	p.isScheduled = false
	if err != nil {
		p.retry.recordFailure(err)
	} else {
		p.retry = uploadRetry{}
		isRoundWaiting := !p.lastTurn.completed.covers(p.requested.goal)
		// A tiered partition that has made no progress waits for the next scan, so that it cannot spin.
		hasMoreToTier := hasAdvanced && p.needsTierTurn(u.opts.Store.Image())
		if isRoundWaiting || p.hasFullObject() || hasMoreToTier {
			u.scheduleLocked(p)
		}
	}
	// A late turn of an earlier epoch can clear the flag of the current upload. At worst, the cleaner then forces a new chain.
	p.writer.replica.IsUploading.Store(p.isScheduled)
}

func (p *upload) hasFullObject() bool { return p.lastTurn.hasFullObject(p.writer.replica.Log()) }

// watch scans the partitions periodically, from the time when the cluster has a backup until ctx ends.
func (u *Uploader) watch(ctx context.Context) {
	for ctx.Err() == nil && u.opts.Store.Image().Backup() == nil {
		u.hasBackup.Wait(ctx, timing.Forever)
	}
	for ctx.Err() == nil {
		timing.Sleep(ctx, scanPeriod)
		u.objects.pacer.RecordAppends(u.scan(ctx), scanPeriod)
	}
	u.upkeeps.Wait()
}

// scan schedules the turns that do not wait for a round, and forgets the uploads whose epoch has ended. It returns the bytes that were
// appended to the partitions since the last scan.
func (u *Uploader) scan(ctx context.Context) (appendedBytes int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	img := u.opts.Store.Image()
	u.addTieredLocked(img)
	u.reportFollowerEvictionsLocked(ctx, img)
	for id, p := range u.uploads {
		if !p.writer.isCurrent(img) {
			delete(u.uploads, id)
			continue
		}
		appendedBytes += p.measureAppends()
		isTierTurnDue := p.retry.allowsTurn() && p.needsTierTurn(img)
		if isTierTurnDue || p.canUploadBeforeRound(img) {
			u.scheduleLocked(p)
		}
		u.startUpkeepLocked(ctx, img, p)
	}
	return appendedBytes
}

// measureAppends returns the bytes that were appended to the log since the last call. The first call returns 0.
func (p *upload) measureAppends() (bytes int64) {
	log := p.writer.replica.Log()
	if log == nil {
		return 0
	}
	total := log.AppendedBytes()
	if p.wasScanned {
		bytes = max(total-p.scannedBytes, 0) // The total starts again at 0 if the log is reopened.
	}
	p.scannedBytes = total
	p.wasScanned = true
	return bytes
}

// canUploadBeforeRound reports whether a busy partition should upload a full object now. That spreads the load over the interval,
// and finds the records while they are still in the page cache.
func (p *upload) canUploadBeforeRound(img *metadata.Image) bool {
	// If rounds have stopped requesting the partition, then the bucket is down, the topic is excluded, or another cluster owns the
	// backup. These uploads then stop too, after the longest time that can pass between two rounds.
	interval := time.Duration(img.Backup().IntervalMs) * time.Millisecond
	isInRecentRound := time.Since(p.requested.receivedAt) < 2*interval+MinRoundTimeout
	return isInRecentRound && p.retry.err == nil && p.hasFullObject()
}

// addTieredLocked creates the uploads of the partitions that this broker leads and that are tiered, or whose configs require that.
// Other partitions get their uploads from the first round that requests them.
func (u *Uploader) addTieredLocked(img *metadata.Image) {
	u.opts.Replicas.All(func(p *replica.Partition) bool {
		if leader, _ := p.Leader(); leader == u.opts.Store.Self() && isOrWantsTiered(img, p) {
			_, _ = u.findOrCreateLocked(partitionID{TopicId: p.TopicID, Partition: p.Index}) // An error means that the leader has just changed.
		}
		return true
	})
}

func isOrWantsTiered(img *metadata.Image, p *replica.Partition) bool {
	return p.TierConfig().WantsTier || img.Tier(p.TopicID, p.Index) != nil
}

// needsTierTurn reports whether tiered storage has work for the partition, regardless of any round.
func (p *upload) needsTierTurn(img *metadata.Image) bool {
	w := p.writer
	tierConfig := w.replica.TierConfig()
	log := w.replica.Log()
	chain := img.Tier(w.id.TopicId, w.id.Partition)
	switch {
	case log == nil: // The replica is offline.
		return false
	case chain == nil: // The turn would enable tiering.
		return tierConfig.WantsTier
	case p.retry.err != nil: // The turn repeats a failed one.
		return true
	case time.Now().After(p.lastTurn.retentionDueAt): // The turn enforces retention.
		return true
	}
	return p.lastTurn.isUploadDue(log, archive.ChainOf(*chain))
}
