package upload

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// This file has the turn of a tiered partition (decision 0080). Replicas evict only what the controller has committed, so waiting for
// the next round could fill the disks. The leader therefore has each object committed as soon as it is uploaded, and every turn starts
// from the committed position.

var errChangeRejected = protocol.Reject(protocol.ErrNotLeaderOrFollower, "the controller has rejected a change to tiered storage, "+
	"because the partition's leader or state had changed; the current leader continues from the committed position")

// advanceTier runs one turn of a tiered partition. It uploads and commits an object if one is due, and then enforces retention.
func (w *chainWriter) advanceTier(ctx context.Context, log *commitlog.Log, wanted goal) error {
	// The log's start is read before the committed position. An eviction follows a commit, so in the other order a concurrent eviction
	// would appear to be a gap between the chain and the log.
	logStart := log.Start()
	if !w.followCommitted().State.IsTiered() { // Tiering has just been disabled.
		return nil
	}
	tierConfig := w.replica.TierConfig()
	stable := log.LastStable() // It is read before the high watermark, so the markers of its transactions are below that.
	appendedBytes := log.AppendedBytes()
	highWatermark, err := w.readHighWatermark()
	if err != nil {
		return err
	}

	isRetentionDue := time.Now().After(w.result.retentionDueAt)
	isRoundWaiting := !w.result.completed.covers(wanted)
	// A quiet partition normally uploads its active segment in the next round. If local.retention.ms is shorter than the time between
	// rounds, it must upload sooner.
	hasShortLocalAge := tierConfig.LocalAge >= 0 && tierConfig.LocalAge < w.opts.interval()
	isEvictionWaiting := isRetentionDue && hasShortLocalAge
	wantsUpload := isRoundWaiting || isEvictionWaiting || w.result.isUploadDue(log, w.chain)
	if wantsUpload && w.chain.End < int64(highWatermark) {
		if err := w.extendTier(ctx, log, logStart, highWatermark); err != nil {
			return err
		}
		if w.chain.End >= int64(highWatermark) {
			if err := w.settleTransactions(stable); err != nil {
				return err
			}
		}
	}
	w.correctBacklog(appendedBytes, highWatermark)
	w.result.completeIfReached(wanted)

	if !isRetentionDue {
		return nil
	}
	w.result.retentionDueAt = time.Now().Add(config.LogRetentionCheckIntervalMs.In(w.opts.Config(w.opts.Store.Image())))
	return w.expire(ctx, tierConfig)
}

// isUploadDue reports whether a tiered partition has enough to upload without waiting for a round.
func (r *turnResult) isUploadDue(log *commitlog.Log, chain archive.Chain) bool {
	sealedEnd := int64(log.SealedEnd())
	switch {
	case chain.End >= int64(log.HighWatermark()): // The chain has all committed records.
		return false
	case chain.End < sealedEnd: // A sealed segment waits for its upload before it can be evicted.
		return true
	case chain.End < int64(log.Start()): // Consumers wait until the gap between the chain and the log is closed.
		return true
	case r.hasFullObject(log):
		return true
	}
	// A transaction that was open at the last upload keeps a sealed segment on the disks, until another object has its marker. That
	// object is due once, when all transactions in the sealed segments have ended.
	isHeldByTransaction := chain.StableEnd < sealedEnd && int64(r.uploadedStable) < sealedEnd
	return isHeldByTransaction && int64(log.LastStable()) >= sealedEnd
}

// settleTransactions follows an upload that has reached the high watermark. stable is the log's last stable offset from before that
// upload. If the chain still has an open transaction below it, the log has lost the marker, and eviction would stop there for ever.
func (w *chainWriter) settleTransactions(stable record.Offset) error {
	w.result.uploadedStable = stable
	if w.chain.StableEnd >= int64(stable) {
		return nil
	}
	return w.replica.AbortLostTransactions(w.epoch, int64(stable))
}

// followCommitted moves the writer to the partition's committed position, and returns the committed state.
func (w *chainWriter) followCommitted() archive.Progress {
	committed := remotemeta.FindProgress(w.opts.Store.Image(), w.id)
	w.chain = committed.Chain
	w.result.restorable = committed.Chain
	return committed
}

// commitTier sends a change to the controller, waits for the decision, and moves the writer to the committed position. It succeeds if
// the change was committed or has become obsolete, such as an object whose offsets DeleteRecords has just deleted.
func (w *chainWriter) commitTier(ctx context.Context, change archive.TierChange) error {
	if err := w.committer.commit(ctx, w.leadership, change); err != nil {
		return err
	}
	// The response does not say what the controller decided. But no change applies to its own result, so a change that would still
	// apply was not committed.
	img := w.opts.Store.Image()
	_, rejection := change.Apply(w.followCommitted(), remotemeta.NewCommitPoint(img))
	wouldStillApply := rejection == nil
	if wouldStillApply || !w.isCurrent(img) {
		return errChangeRejected
	}
	return nil
}

// extendTier adds one object with records below the offset until to the committed chain.
func (w *chainWriter) extendTier(ctx context.Context, log *commitlog.Log, logStart, until record.Offset) error {
	// Ordinary retention can delete records between the request for EnableTier and its commit. An empty chain just follows the log.
	if w.chain.IsEmpty() && int64(logStart) > w.chain.End {
		return w.commitTier(ctx, archive.TrimTier{Start: int64(logStart)})
	}
	if err := w.guard.confirmOwnership(ctx); err != nil {
		return err
	}

	onlyCommitHasFailed := w.lastUpload != nil && w.lastUpload.Follows(w.chain)
	if !onlyCommitHasFailed {
		link, err := w.prepareNext(ctx, log, logStart, until)
		if err != nil {
			return err
		}
		// If a mount was lost during the upload, the object is in the empty directory below the mount point, and must not be committed.
		if err := w.guard.confirmOwnership(ctx); err != nil {
			return err
		}
		w.lastUpload = &link
		w.result.coveredBytes += link.Bytes
	}
	defer w.replica.Wake() // A consumer may be waiting for the markers in the object, or for the end of a gap.
	return w.commitTier(ctx, archive.ExtendTier{Link: *w.lastUpload})
}

// prepareNext ensures that the bucket has an object that continues the chain, and returns that object.
func (w *chainWriter) prepareNext(ctx context.Context, log *commitlog.Log, logStart, until record.Offset) (archive.Link, error) {
	if replica.DivergesFromChain(log, w.chain) { // A replica repairs this only when it begins to lead: see replica/tier.go.
		return archive.Link{}, fmt.Errorf("the local log has diverged from the records in the bucket, "+
			"which end at offset %d in leader epoch %d. Nothing more is uploaded, so the disks fill up until the next leader election: "+
			"restart this broker to cause an election. If the new leader's log has also diverged, that broker quarantines its log",
			w.chain.End, w.chain.LastEpoch)
	}
	if int64(logStart) > w.chain.End {
		return w.closeGap(ctx, logStart)
	}
	o, err := w.uploadNext(ctx, log, until)
	if err != nil {
		return archive.Link{}, err
	}
	return o.link(), nil
}

// closeGap returns the next object for a chain that ends before the log starts. Such a gap appears if the metadata was recovered from
// an older copy, or if files of the log were deleted. The bucket may still have the records, in objects whose commit is unknown. If it
// does not, they are lost, and an object without records lets consumers move past their offsets.
func (w *chainWriter) closeGap(ctx context.Context, logStart record.Offset) (archive.Link, error) {
	store, err := w.opts.Buckets.Own()
	if err != nil {
		return archive.Link{}, err
	}
	link, isFound, err := w.findUncommitted(ctx, store)
	if err != nil {
		return archive.Link{}, fmt.Errorf("the local log lacks %d offsets from %d on, and uploads wait until the bucket can be searched for them: %w",
			int64(logStart)-w.chain.End, w.chain.End, err)
	}
	if isFound {
		return link, nil
	}

	after, err := w.readChainWithOpen(ctx)
	if err != nil {
		return archive.Link{}, err
	}
	if link, err = archive.WriteGap(ctx, store, w.chainID(), after, after.Open.Items(), int64(logStart), w.opts.NewNonce()); err != nil {
		return archive.Link{}, err
	}
	w.opts.Logger.Error("records were lost before their upload; tiered storage continues after them",
		"topic", w.replica.Topic, "partition", w.id.Partition, "from", link.First, "to", link.End)
	return link, nil
}

// findUncommitted searches the bucket for an object that follows the committed chain.
func (w *chainWriter) findUncommitted(ctx context.Context, store bucket.Store) (_ archive.Link, isFound bool, _ error) {
	remote := w.replica.Remote()
	if remote == nil {
		return archive.Link{}, false, errChangeRejected
	}
	// This range names no last object, so ListCandidates never finds it complete, and lists all predecessors too.
	uncommittedRange := archive.Chain{Start: w.chain.End, End: int64(w.replica.HighWatermark())}
	listed, err := archive.ListCandidates(ctx, store, remote.ID, uncommittedRange, remote.Predecessors)
	if err != nil {
		return archive.Link{}, false, err
	}

	next, isFound := chooseLongestBranch(w.chain, listed)
	if !isFound {
		return archive.Link{}, false, nil
	}
	index, err := next.ReadIndex(ctx, store)
	if err != nil {
		return archive.Link{}, false, err
	}
	return archive.NewLink(next, index), true, nil
}

// chooseLongestBranch returns one of the listed objects that directly follow the chain. Failed uploads and deposed leaders can leave
// several, each the root of a branch of later objects. The branch that reaches the highest offset recovers the most records.
func chooseLongestBranch(chain archive.Chain, listed []archive.Object) (best archive.Object, isFound bool) {
	// reach maps an object's ID to the highest end among the objects that follow it, directly or not. The objects are visited from
	// the highest end down, so the entry of an object is final when the object is visited.
	reach := make(map[int64]int64)
	slices.SortFunc(listed, func(a, b archive.Object) int { return cmp.Compare(b.End, a.End) })
	for _, o := range listed {
		isRoot := o.Previous == chain.LastObject
		beginsElsewhere := isRoot && o.First != chain.End
		if o.IsUnfinished || beginsElsewhere {
			continue
		}
		branchEnd := max(o.End, reach[o.ID])
		if branchEnd <= reach[o.Previous] { // Another branch from the same object is at least as long.
			continue
		}
		reach[o.Previous] = branchEnd
		if isRoot {
			best, isFound = o, true
		}
	}
	return best, isFound
}
