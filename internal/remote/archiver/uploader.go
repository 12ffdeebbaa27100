package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/travisjeffery/jocko/internal/base/throttle"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/partition/topiccopy"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

const (
	// uploadWait is how long a leader delays its response to a round while partitions are still uploading.
	uploadWait = time.Second
	// scanPeriod is how often a broker checks whether a partition needs a turn between rounds.
	scanPeriod = 250 * time.Millisecond
)

// An uploader schedules the uploads of the partitions that this broker leads. The partitions take turns of at most one object each, so
// that a large backlog in one partition does not hold up the others. Three things schedule a turn:
//
//   - handleUpload, when the controller's round requests the partition.
//   - scan, when the partition has a full object or is tiered and has work to do.
//   - takeTurn, when the previous turn has left work.
type uploader struct {
	archiver *Archiver
	pacer    *pacer
	// logLimiter keeps an outage of the bucket from causing a warning for each partition.
	logLimiter *throttle.LogLimiter
	// queued wakes dispatch. hasBackup wakes watch, which is idle until the cluster has a backup.
	queued, hasBackup timing.Signal

	// probedKey is the key of the last checkpoint that probe has found, or nil. probeFailure has the last error of probe.
	probedKey    atomic.Pointer[string]
	probeFailure failure
	// ownership is the last success of confirmOwnership, or nil.
	ownership atomic.Pointer[ownership]

	// objectCount counts the objects since the last response to a round, from which the controller estimates the cost of the backup.
	objectCount   atomic.Int64
	uploadedBytes atomic.Int64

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

// An upload is what the uploader knows about one partition during one leader epoch. It is guarded by uploader.mu.
type upload struct {
	// writer runs the turns, without uploader.mu. Outside a turn, only the writer's constant fields may be read.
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
	// isUrgent puts the partition's turns before those of the others, because a client's deletion waits for the upload.
	isUrgent bool
	upkeep   upkeepState
	// scannedBytes is commitlog.Log.AppendedBytes at the last scan, if wasScanned is set. The pacer needs the rate of appends.
	scannedBytes int64
	wasScanned   bool
}

// A roundRequest is the controller's request to upload a partition for a round.
type roundRequest struct {
	goal       goal
	receivedAt time.Time
}

// A goal is what a round needs of a partition. Every chain has reached the zero value.
type goal struct {
	// metadataIndex is the index of the metadata log at the round's cut. The leader must have compared its chain with that metadata.
	metadataIndex int64
	// start and end are the partition's offsets at the cut. The chain must have followed the log's start, and must reach the end.
	start, end int64
}

// merge returns the goal that satisfies both. The final round of a deleted topic can run beside an ordinary round.
func (g goal) merge(other goal) goal {
	return goal{max(g.metadataIndex, other.metadataIndex), max(g.start, other.start), max(g.end, other.end)}
}

// covers reports whether a position that has reached g has also reached the other goal.
func (g goal) covers(other goal) bool { return g.merge(other) == g }

// An uploadRetry has the failures of a partition's recent turns. The zero value means that the last turn succeeded.
type uploadRetry struct {
	// err is the error of the last turn, or nil if that turn did not fail or a new round has begun since.
	err error
	// failingSince is the time of the first failure since the last success.
	failingSince time.Time
	// backoff is the delay after the last failure, which ends at notBefore.
	backoff   time.Duration
	notBefore time.Time
}

func (r *uploadRetry) recordFailure(err error) {
	r.err = err
	r.failingSince = cmp.Or(r.failingSince, time.Now())
	r.backoff = retryPolicy.Next(r.backoff)
	r.notBefore = time.Now().Add(r.backoff)
}

// endBackoff allows a turn at once. It keeps failingSince, because nothing has succeeded yet.
func (r *uploadRetry) endBackoff() { *r = uploadRetry{failingSince: r.failingSince} }

// isPersistent reports whether the failures belong in the health report. An error with a Kafka code does not. It comes from the
// controller, the followers or the disk, which have their own faults there.
func (r *uploadRetry) isPersistent() bool {
	_, isReportedElsewhere := errors.AsType[protocol.Error](r.err)
	return r.err != nil && !isReportedElsewhere && time.Since(r.failingSince) > health.Patience
}

func (r *uploadRetry) allowsTurn() bool { return time.Now().After(r.notBefore) }

// handleUpload serves a round's UploadPartitions request. It schedules the partitions, waits up to uploadWait for them, and returns
// their positions. The uploads continue after the response, and the round repeats the request for the partitions that are incomplete.
func (u *uploader) handleUpload(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	a := u.archiver
	req := request.(*protocol.UploadPartitionsRequest)
	if len(req.Positions) != len(req.Partitions) {
		return nil, protocol.Reject(protocol.ErrUnsupportedVersion, "the controller runs an earlier build than this broker")
	}
	if a.Store.WaitApplied(ctx, uint64(req.MetadataOffset)) != nil {
		return nil, errMetadataBehind
	}
	err := u.probe(ctx, req.CheckpointKey)
	if u.probeFailure.update(err) {
		a.Logger.Warn("cannot use the backup's bucket; retrying", "error", err)
	}
	if err != nil {
		return &protocol.UploadPartitionsResponse{Problem: err.Error()}, nil
	}

	resp := new(protocol.UploadPartitionsResponse)
	ctx, cancel := context.WithTimeout(ctx, uploadWait)
	defer cancel()
	_ = rpc.Retry(ctx, func() (retry bool, _ error) { // A timeout is not an error, because the response shows what is incomplete.
		resp.Partitions = resp.Partitions[:0]
		for i, id := range req.Partitions {
			result := u.request(id, req.Round, req.MetadataOffset, req.Positions[i])
			resp.Partitions = append(resp.Partitions, result)
			retry = retry || !result.IsComplete
		}
		return retry, nil
	})
	resp.ObjectCount = u.objectCount.Swap(0)
	for name, value := range topiccopy.ListDefaults(a.Config(a.Store.Image())) {
		resp.TopicDefaults = append(resp.TopicDefaults, protocol.UploadPartitionsResponseTopicDefault{Name: name, Value: value})
	}
	return resp, nil
}

// request schedules a turn for a partition that has not reached the position of a round's cut, and returns the partition's state.
func (u *uploader) request(id partitionID, round, metadataIndex int64, at protocol.UploadPartitionsRequestPosition,
) protocol.UploadPartitionsResponsePartition {
	u.mu.Lock()
	defer u.mu.Unlock()
	p, err := u.findOrCreateLocked(id)
	if err != nil {
		return newFailedResponse(err.Error())
	}
	log := p.writer.replica.Log()
	if log == nil {
		return newFailedResponse(errReplicaOffline.Error())
	}
	if hasDiverged(log, at) {
		return protocol.UploadPartitionsResponsePartition{LeaderEpoch: int32(record.NoLeaderEpoch), HasDiverged: true}
	}

	wanted := goal{metadataIndex: metadataIndex, start: at.Start, end: at.End}
	if !p.requested.goal.covers(wanted) { // Each round gets a fresh attempt, so that it does not report an outdated error.
		p.retry.endBackoff()
	}
	p.requested = roundRequest{goal: p.requested.goal.merge(wanted), receivedAt: time.Now()}
	position := p.lastTurn.reached
	isComplete := p.lastTurn.completed.covers(wanted)
	if isComplete {
		p.unpin(round)
	} else {
		position = p.lastTurn.restorable
		p.keepPinned(round, record.Offset(at.Stable))
	}
	if !isComplete && p.retry.allowsTurn() {
		u.scheduleLocked(p)
	}
	return protocol.UploadPartitionsResponsePartition{
		LeaderEpoch: int32(p.writer.epoch), Chain: protocol.UploadPartitionsResponseChain(position.Record()),
		IsComplete: isComplete, Problem: describeError(p.retry.err), CompactedTo: int64(p.lastTurn.compactedTo),
	}
}

// hasDiverged reports whether a leader's log has lost the records before a position, which only an unclean election causes.
func hasDiverged(log *commitlog.Log, at protocol.UploadPartitionsRequestPosition) bool {
	// The epoch is read before the start, because the log forgets the epochs below its start.
	lastEpoch := log.EpochFor(record.Offset(at.End - 1))
	hasOtherRecord := int64(log.Start()) < at.End && at.Start < at.End && int32(lastEpoch) != at.LastEpoch
	return int64(log.End()) < at.End || hasOtherRecord
}

// newFailedResponse returns the state of a partition without a position. The controller commits nothing for it.
func newFailedResponse(problem string) protocol.UploadPartitionsResponsePartition {
	return protocol.UploadPartitionsResponsePartition{LeaderEpoch: int32(record.NoLeaderEpoch), Problem: problem}
}

// findOrCreateLocked returns the upload of a partition in its current leader epoch. A new upload starts at the committed position.
// It fails if this broker does not lead the partition.
//
// An upload is never replaced within its epoch. The controller may still commit a position that the upload has reported, and a second
// upload that started from an earlier position would fork the chain.
func (u *uploader) findOrCreateLocked(id partitionID) (*upload, error) {
	a := u.archiver
	img := a.Store.Image()
	if p := u.uploads[id]; p != nil && p.writer.isCurrent(img) {
		return p, nil
	}
	partition := findPartition(img, id)
	if partition == nil || partition.Leader != a.Store.Self() {
		return nil, errNotLeader
	}
	local, err := a.Replicas.ByID(id.TopicId, id.Partition)
	if err != nil {
		return nil, fmt.Errorf("the upload waits for the broker to open its replica: %w", err)
	}

	committed := findProgress(img, id).Chain
	w := &chainWriter{
		uploader: u, leadership: leadership{img.Backup().Id, id, partition.LeaderEpoch}, replica: local,
		chain: committed, result: turnResult{restorable: committed},
	}
	u.uploads[id] = &upload{writer: w, lastTurn: w.result}
	return u.uploads[id], nil
}

// scheduleLocked queues a turn, unless one is already queued or running.
func (u *uploader) scheduleLocked(p *upload) {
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
func (u *uploader) hurryLocked(p *upload) {
	if i := slices.Index(u.queue, p); i >= 0 && !p.isUrgent {
		u.queue = slices.Insert(slices.Delete(u.queue, i, i+1), 0, p)
	}
	p.isUrgent = true
}

// dequeue returns the upload whose turn is next, or nil.
func (u *uploader) dequeue() *upload {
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

// dispatch runs the queued turns, up to maxTransfers at once, until ctx ends.
func (u *uploader) dispatch(ctx context.Context) {
	var workers errgroup.Group
	workers.SetLimit(maxTransfers)
	for ctx.Err() == nil {
		p := u.dequeue()
		if p == nil {
			u.queued.Wait(ctx, forever)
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
func (u *uploader) takeTurn(ctx context.Context, p *upload) {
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
		hasMoreToTier := hasAdvanced && p.needsTierTurn(u.archiver.Store.Image())
		if isRoundWaiting || p.hasFullObject() || hasMoreToTier {
			u.scheduleLocked(p)
		}
	}
	// A late turn of an earlier epoch can clear the flag of the current upload. At worst, the cleaner then forces a new chain.
	p.writer.replica.IsUploading.Store(p.isScheduled)
}

func (p *upload) hasFullObject() bool { return p.lastTurn.hasFullObject(p.writer.replica.Log()) }

// watch scans the partitions periodically, from the time when the cluster has a backup until ctx ends.
func (u *uploader) watch(ctx context.Context) {
	for ctx.Err() == nil && u.archiver.Store.Image().Backup() == nil {
		u.hasBackup.Wait(ctx, forever)
	}
	for ctx.Err() == nil {
		timing.Sleep(ctx, scanPeriod)
		u.pacer.recordAppends(u.scan(ctx), scanPeriod)
	}
	u.upkeeps.Wait()
}

// scan schedules the turns that do not wait for a round, and forgets the uploads whose epoch has ended. It returns the bytes that were
// appended to the partitions since the last scan.
func (u *uploader) scan(ctx context.Context) (appendedBytes int64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	img := u.archiver.Store.Image()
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
	isInRecentRound := time.Since(p.requested.receivedAt) < 2*interval+minRoundTimeout
	return isInRecentRound && p.retry.err == nil && p.hasFullObject()
}

// addTieredLocked creates the uploads of the partitions that this broker leads and that are tiered, or whose configs require that.
// Other partitions get their uploads from the first round that requests them.
func (u *uploader) addTieredLocked(img *metadata.Image) {
	a := u.archiver
	a.Replicas.All(func(p *replica.Partition) bool {
		if leader, _ := p.Leader(); leader == a.Store.Self() && isOrWantsTiered(img, p) {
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
