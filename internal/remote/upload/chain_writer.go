package upload

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/base/throttle"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

const (
	// objectBytes is the size at which an object ends. It bounds what a failed upload has to repeat.
	objectBytes = 64 << 20
	// blockBytes is the largest size of a block, unless a single batch is larger.
	blockBytes = 256 << 10
)

// A chainWriter uploads one partition during one leader epoch. It works in turns, each of which uploads at most one object. This file
// has the turn of a partition that is only backed up, and tier.go has the turn of a tiered partition.
//
// A chainWriter ends with its epoch. An upload that is in progress then may still reach the bucket, but the controller commits nothing
// from an earlier epoch. The next leader's chainWriter starts at the committed position, and the objects that were never committed
// become orphans (see archive.SelectGarbage).
type chainWriter struct {
	// The fields of this group never change, so any goroutine may read them.
	opts       *Options
	guard      *bucketGuard
	objects    *objectWriter
	committer  *committer
	logLimiter *throttle.LogLimiter
	leadership
	replica *replica.Partition

	// The remaining fields belong to the goroutine that runs the current turn.

	// result is what the uploader learns at the end of each turn.
	result turnResult
	// chain is the position that the next object continues. It runs ahead of the committed position between rounds, unless the
	// partition is tiered.
	chain archive.Chain

	// purgedBeforeChain is the log's commitlog.CompactionState.PurgedTo at the last time when the chain was empty. Those purges are
	// harmless, because the chain never received the records that the purged tombstones and markers referred to.
	purgedBeforeChain record.Offset
	// hasFinalValues means that this writer began the chain while the log was not being compacted. The chain then has no value that
	// compaction has removed from the log.
	hasFinalValues bool
	// consistentFrom is the lowest end offset at which the chain can be restored. Compaction may remove a value before its upload,
	// so the chain must also reach the value that replaced it, and that value's transaction marker. It describes the log, so it
	// also applies to a new chain.
	consistentFrom record.Offset

	// lastUpload is the last object that was uploaded for a tiered partition, or nil. If its commit fails, the next turn commits the
	// same object, instead of uploading the records again.
	lastUpload *archive.Link
	// lastSizeSearch saves a quiet tiered partition from listing the bucket at every check of retention.bytes.
	lastSizeSearch sizeSearch
}

// A leadership identifies a partition during one backup and one leader epoch. The controller commits only changes of the current one.
type leadership struct {
	backup string
	id     partitionID
	epoch  record.LeaderEpoch
}

// A turnResult is the part of a chainWriter's state that the uploader needs to schedule turns and to respond to the controller. Only
// the writer sets the fields. The uploader keeps a copy in upload.lastTurn, because it cannot read the original during a turn.
type turnResult struct {
	// restorable is the newest position from which the partition can be restored, and so the one that rounds may commit. It trails
	// chainWriter.chain until isRestorable holds.
	restorable archive.Chain
	// completed is the last goal that needs nothing more from the partition, and reached is what restorable was then. Rounds receive
	// that position, because a later one may no longer have the records at the goal's start.
	completed goal
	reached   archive.Chain
	// compactedTo is the highest commitlog.CompactionState.CompactedTo with which a compacted range was uploaded. The chain may lack
	// each value that a record below that offset has replaced.
	compactedTo record.Offset
	// coveredBytes estimates how much of commitlog.Log.AppendedBytes has been uploaded. The rest is the backlog.
	coveredBytes int64
	// uploadedStable is the log's last stable offset from before the last upload of a tiered partition that reached the high watermark.
	uploadedStable record.Offset
	// retentionDueAt is when the bucket is next searched for the expired records of a tiered partition.
	retentionDueAt time.Time
}

// hasFullObject reports whether the backlog would fill an object. The log is nil while the replica is offline.
func (r *turnResult) hasFullObject(log *commitlog.Log) bool {
	return log != nil && log.AppendedBytes()-r.coveredBytes >= objectBytes
}

// completeIfReached completes a round's goal, once the restorable position has reached the goal's end.
func (r *turnResult) completeIfReached(g goal) {
	if !r.completed.covers(g) && r.restorable.End >= g.end {
		r.completed, r.reached = g, r.restorable
	}
}

// isCurrent reports whether the image still has the backup and the leader epoch for which the writer was created.
func (w *chainWriter) isCurrent(img *metadata.Image) bool {
	return img.Backup().Id == w.backup && remotemeta.IsInEpoch(img, w.id, w.epoch)
}

var (
	// These errors have a Kafka error code, because they are no faults of the bucket. See Uploader.ListUploadProblems.
	errNotLeader      = protocol.Reject(protocol.ErrNotLeaderOrFollower, "the broker does not lead the partition now; the next leader continues the upload")
	errReplicaOffline = protocol.Reject(protocol.ErrNotLeaderOrFollower, "the leader's log is not open, and the upload waits for it: see `jocko cluster health`")

	errLogChanged = errors.New("the log was compacted during the upload; the broker uploads those records again")
	errExcluded   = errors.New("the topic is excluded from the backup; uploads resume when a checkpoint includes the topic again")
)

// advance runs one turn. wanted is what the rounds have requested so far. After any error, the next turn can simply try again.
func (w *chainWriter) advance(ctx context.Context, wanted goal) error {
	img := w.opts.Store.Image()
	log := w.replica.Log()
	switch {
	case ctx.Err() != nil, !remotemeta.IsInEpoch(img, w.id, w.epoch):
		return errNotLeader
	case img.Backup().Id != w.backup:
		return remotemeta.ErrBackupReset
	case log == nil:
		return errReplicaOffline
	}
	committed := remotemeta.FindProgress(img, w.id)
	if committed.State.IsTiered() {
		return w.advanceTier(ctx, log, wanted)
	}

	// The writer is behind the controller if tiering was disabled since its last turn.
	if committed.State == archive.StateActive && committed.Chain.Supersedes(w.chain) {
		w.followCommitted()
	}

	wantsTier := w.replica.TierConfig().WantsTier
	if wantsTier { // This turn may not come from a round, which would have checked the bucket.
		if err := w.guard.confirmOwnership(ctx); err != nil {
			return err
		}
	}

	// An excluded partition waits until a round requests it again. Otherwise the next checkpoint would discard its new chain.
	if committed.IsExcludedAt(wanted.metadataIndex) {
		if !wantsTier {
			return errExcluded
		}
		return w.commitTier(ctx, archive.EnableTierAt(int64(log.Start())))
	}
	return w.advanceBackup(ctx, img, log, wanted, wantsTier)
}

// advanceBackup runs one turn of a partition that is neither tiered nor excluded. It uploads one object or, if wantsTier is set and the
// chain is ready for that, makes the partition tiered.
func (w *chainWriter) advanceBackup(ctx context.Context, img *metadata.Image, log *commitlog.Log, wanted goal, wantsTier bool) error {
	appendedBytes := log.AppendedBytes()
	highWatermark, err := w.readHighWatermark()
	if err != nil {
		return err
	}
	w.followLog(img, log, wantsTier)

	// Tiering commits w.chain. If that chain is not restorable yet, it must not displace a position that has records.
	canCommitChain := !w.isCatchingUp() || w.result.restorable.IsEmpty()
	if wantsTier && canCommitChain && !w.mayHaveErasedValues(log) {
		return w.commitTier(ctx, archive.EnableTier{Chain: w.chain})
	}

	if w.chain.End < int64(highWatermark) {
		if err := w.extend(ctx, log, highWatermark); err != nil {
			return err
		}
	}
	w.correctBacklog(appendedBytes, highWatermark)
	if w.isRestorable(highWatermark) {
		w.result.restorable = w.chain
	}
	if !w.isCatchingUp() {
		w.result.completeIfReached(wanted)
	}
	return nil
}

// isCatchingUp reports whether w.chain has not been found restorable yet, so that rounds still receive an earlier position.
func (w *chainWriter) isCatchingUp() bool { return w.result.restorable != w.chain }

// isRestorable reports whether w.chain may be reported to the controller (rule 4 of decision 0079).
func (w *chainWriter) isRestorable(highWatermark record.Offset) bool {
	hasReplacedValues := w.chain.End >= int64(w.consistentFrom)
	// A new chain must first catch up with the chain that it replaces, or the next checkpoint would have fewer records than the
	// last. After an unclean election, the log may end before the old chain does.
	hasCaughtUp := w.chain.End >= min(w.result.restorable.End, int64(highWatermark))
	return hasReplacedValues && hasCaughtUp
}

// correctBacklog keeps turnResult.coveredBytes from drifting. The arguments are the log's values from the start of the turn.
func (w *chainWriter) correctBacklog(appendedBytes int64, highWatermark record.Offset) {
	hasUploadedAll := w.chain.End >= int64(highWatermark)
	// The log counts only the bytes since it was opened, but objects can have older records too.
	isOverestimated := w.result.coveredBytes > appendedBytes
	if hasUploadedAll || isOverestimated {
		w.result.coveredBytes = appendedBytes
	}
}

// readHighWatermark returns the offset up to which a turn may upload.
func (w *chainWriter) readHighWatermark() (record.Offset, error) {
	// ListOffset fails for a topic that clients do not see. A tiered topic uploads while it is being restored, so that it can evict.
	if w.replica.IsDeleted() || w.opts.Store.Image().IsRestoring(w.id.TopicId) {
		return w.replica.HighWatermarkIn(w.epoch)
	}

	// ListOffset fails while a new leader's high watermark may be below the previous leader's (KIP-207).
	const readCommitted = false
	latest, err := w.replica.ListOffset(protocol.LatestTimestamp, w.epoch, readCommitted)
	if err != nil {
		return 0, fmt.Errorf("the backup waits for the partition's high watermark: %w", err)
	}
	return latest.Offset, nil
}

// extend uploads one object with records below the offset until, and adds it to the chain of a partition that is not tiered.
func (w *chainWriter) extend(ctx context.Context, log *commitlog.Log, until record.Offset) error {
	o, err := w.uploadNext(ctx, log, until)
	if err != nil {
		return err
	}
	if w.hasMissedPurge(log) { // The object may lack a tombstone. The next turn begins a new chain.
		return errLogChanged
	}

	if compactedTo := commitlog.Compaction(log).CompactedTo; o.First < int64(compactedTo) {
		w.result.compactedTo = max(w.result.compactedTo, compactedTo)
		w.consistentFrom = log.HighWatermark()
	}
	w.chain = w.chain.Extend(o.link())
	w.result.coveredBytes += o.Size
	return nil
}

// chainID returns the directory of w.chain.
func (w *chainWriter) chainID() archive.ChainID {
	return archive.ChainID{Backup: w.backup, Topic: w.id.TopicId, Partition: w.id.Partition, Number: w.chain.Number}
}

// uploadNext writes an object that continues w.chain with records below the offset until.
func (w *chainWriter) uploadNext(ctx context.Context, log *commitlog.Log, until record.Offset) (*logObject, error) {
	after, err := w.readChainWithOpen(ctx)
	if err != nil {
		return nil, err
	}
	o, err := w.objects.planObject(ctx, w.chainID(), after, log, until)
	if err != nil {
		return nil, err
	}
	return o, w.objects.upload(ctx, o)
}

// readChainWithOpen returns w.chain with its open transactions, and fails like archive.Chain.ReadOpen.
func (w *chainWriter) readChainWithOpen(ctx context.Context) (archive.Chain, error) {
	store, err := w.opts.Buckets.Own()
	if err != nil {
		return archive.Chain{}, err
	}
	position := w.chain
	position.Open, err = w.chain.ReadOpen(ctx, store, w.chainID(), w.opts.Store.Image().Backup().Predecessors)
	return position, err
}
