package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/archive"
	"github.com/travisjeffery/jocko/internal/bucket"
	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/replica"
)

// The leader of a tiered partition does not run ahead of its ArchiveRecord, and does not wait for rounds: only a commit frees the disks.

// retentionSlack is the divisor of a limit by which a chain may exceed it, because each enforcement costs a listing.
const retentionSlack = 32

// addTieredLocked creates the uploads of the partitions that this broker leads, and that are or are to be tiered.
func (u *uploader) addTieredLocked(img *metadata.Image) {
	a := u.archiver
	a.Replicas.All(func(p *replica.Partition) bool {
		if leader, _ := p.Leader(); leader == a.Store.Self() && (p.TierConfig().IsEnabled || img.Tier(p.TopicID, p.Index) != nil) {
			_, _ = u.findLocked(partitionID{TopicId: p.TopicID, Partition: p.Index}) // it no longer leads
		}
		return true
	})
}

func (u *uploader) scheduleTierLocked(img *metadata.Image, p *upload) {
	if (p.err == nil || time.Now().After(p.retryAt)) && p.needsTierTurn(img) {
		u.scheduleLocked(p)
	}

	// A deletion must not wait for a turn, which waits for the bucket.
	w := p.writer
	start := int64(w.replica.RequestedStart(w.epoch))
	if chain := img.Tier(w.id.TopicId, w.id.Partition); chain == nil || start <= chain.Start || p.isTrimming {
		return
	}
	p.isTrimming = true
	u.archiver.committer.submit(w, archive.TierChange{Action: archive.TierTrim, Chain: archive.Chain{Start: start, End: -1}}, func(error) {
		u.mu.Lock()
		defer u.mu.Unlock()
		p.isTrimming = false // the next scan repeats a failed one
		w.replica.Wake()
	})
}

func (p *upload) needsTierTurn(img *metadata.Image) bool {
	w := p.writer
	c := w.replica.TierConfig()
	log := w.replica.Log()
	chain := img.Tier(w.id.TopicId, w.id.Partition)
	if chain == nil || log == nil {
		return log != nil && c.IsEnabled
	}
	return c.IsDiscarded || p.err != nil || time.Now().After(p.expiresAt) || p.isUploadDue(log, archive.Chain(*chain))
}

// isUploadDue reports whether an upload would let the log evict more.
func (p *progress) isUploadDue(log *commitlog.Log, chain archive.Chain) bool {
	isSealed := int64(max(log.SealedEnd(), log.Start())) > chain.End
	hasOutcomes := chain.StableEnd < min(chain.End, int64(log.SealedEnd())) && time.Since(p.uploadedAt) > transactionWait
	return chain.End < int64(log.HighWatermark()) && (isSealed || hasOutcomes || p.hasFullObject(log))
}

// An ownership is the last evidence that this broker's bucket has this cluster's backup, and that no other cluster writes to it.
type ownership struct {
	backup string
	number int64
	at     time.Time
}

// confirmOwnership is what a round does before it requests uploads (rule 7 of decision 0079).
func (u *uploader) confirmOwnership(ctx context.Context) error {
	a := u.archiver
	img := a.Store.Image()
	b := img.Backup()
	store, err := a.OwnBucket()
	switch last := u.ownership.Load(); {
	case err != nil:
		return err
	case b.Number < 0:
		return errors.New("the backup has not begun: see `jocko backup status`")
	case b.Generation != img.Generation().ID:
		return errOtherGeneration
	case bucket.IsDir(a.URL): // a lost mount can replace it with an empty one at any time, and its listings cost nothing
	case last != nil && last.backup == b.Id && last.number == b.Number && time.Since(last.at) < a.interval():
		return nil
	}

	ctx, cancel := context.WithTimeoutCause(ctx, probeTimeout, errors.New("it does not respond"))
	defer cancel()
	names, err := archive.ListCheckpoints(ctx, store, b.Id, b.Number)
	current := a.Store.Image().Backup()
	switch {
	case err != nil:
		return err
	case len(names) == 0:
		return a.newOtherBucketError()
	case slices.ContainsFunc(names, func(n archive.Name) bool { return isForeign(current, n) }):
		return newCopyError(b.Id)
	}
	u.ownership.Store(&ownership{b.Id, b.Number, time.Now()})
	return nil
}

// commitTier fails unless the change is in the image. The writer continues from there in any case.
func (w *chainWriter) commitTier(ctx context.Context, change archive.TierChange) error {
	a := w.uploader.archiver
	if err := a.committer.commit(ctx, w, change); err != nil {
		return err
	}
	img := a.Store.Image()
	committed := w.followRecord()
	if change.Apply(committed, int64(img.Index())) != committed || !w.isCurrent(img) {
		return protocol.ErrNotLeaderOrFollower
	}
	return nil
}

func (w *chainWriter) followRecord() protocol.ArchiveRecord {
	committed := w.uploader.archiver.Store.Image().Archive(w.id.TopicId, w.id.Partition)
	w.chain = archive.Chain(committed.Chain)
	w.published = w.chain
	return committed
}

func (w *chainWriter) enableTier(ctx context.Context, chain archive.Chain) error {
	return w.commitTier(ctx, archive.TierChange{Action: archive.TierEnable, Chain: chain})
}

// advanceTier is advance for a tiered partition.
func (w *chainWriter) advanceTier(ctx context.Context, log *commitlog.Log, round int64) error {
	a := w.uploader.archiver
	start := log.Start() // before the record; see package replica
	if !w.followRecord().IsTiered {
		return nil
	}
	c := w.replica.TierConfig()
	if c.IsDiscarded {
		return w.disableTier(ctx, log)
	}
	appended := log.AppendedBytes()
	highWatermark, err := w.beginTurn(log, round)
	if err != nil {
		return err
	}

	isExpiryDue := time.Now().After(w.expiresAt)
	isOutdated := isExpiryDue && c.LocalAge >= 0 && c.LocalAge < a.interval() // the next round would be too late for the active segment
	if w.chain.End < int64(highWatermark) && (w.completedRound != round || isOutdated || w.isUploadDue(log, w.chain)) {
		if err := w.extendTier(ctx, log, start, highWatermark); err != nil {
			return err
		}
	}
	if w.chain.End >= int64(highWatermark) || w.coveredBytes > appended {
		w.coveredBytes = appended
	}
	if w.chain.End >= int64(w.goal) {
		w.completedRound = round
	}
	if !isExpiryDue {
		return nil
	}
	w.expiresAt = time.Now().Add(config.LogRetentionCheckIntervalMs.In(a.Config(a.Store.Image())))
	return w.expire(ctx, c)
}

func (w *chainWriter) disableTier(ctx context.Context, log *commitlog.Log) error {
	if err := log.SetStart(min(record.Offset(w.chain.Start), log.HighWatermark())); err != nil {
		return err
	}
	deleted := int64(log.Start()) - w.chain.Start
	if err := w.commitTier(ctx, archive.TierChange{Action: archive.TierDisable, Chain: archive.Chain{Start: int64(log.Start())}}); err != nil {
		return err
	}
	w.replica.Wake()
	w.uploader.archiver.Logger.Info("tiered storage disabled", "topic", w.replica.Topic, "partition", w.id.Partition, "deleted_offsets", deleted)
	return nil
}

// extendTier commits one more object. It uploads none again if only its commit has failed.
func (w *chainWriter) extendTier(ctx context.Context, log *commitlog.Log, start, until record.Offset) error {
	if int64(start) > w.chain.End && w.chain.Start == w.chain.End { // retention was just ahead of the change that enabled tiering
		return w.commitTier(ctx, archive.TierChange{Action: archive.TierTrim, Chain: archive.Chain{Start: int64(start), End: -1}})
	}
	if err := w.uploader.confirmOwnership(ctx); err != nil {
		return err
	}
	if c := w.uncommitted; c == nil || c.Chain.Start != w.chain.End || c.Previous != w.chain.LastObject {
		o, index, err := w.prepareNext(ctx, log, start, until)
		if err != nil {
			return err
		}
		if err := w.uploader.confirmOwnership(ctx); err != nil { // the object may be in another directory
			return err
		}
		empty := archive.NewChain(w.chain.Number, o.First)
		w.uncommitted = &archive.TierChange{Action: archive.TierExtend, Chain: empty.Extend(o, index), Previous: o.Previous}
		w.coveredBytes += o.Size
		w.uploadedAt = time.Now()
	}
	return w.commitTier(ctx, *w.uncommitted)
}

// prepareNext returns an object in the bucket that continues the chain.
func (w *chainWriter) prepareNext(ctx context.Context, log *commitlog.Log, start, until record.Offset) (archive.Object, *archive.Index, error) {
	if replica.DivergesFromChain(log, w.chain) {
		return archive.Object{}, nil, errors.New("the log no longer continues tiered storage, until the partition has its next leader epoch")
	}
	isGap := int64(start) > w.chain.End
	if isGap {
		if o, index, err := w.findUncommitted(ctx, start); index != nil || err != nil {
			return o, index, err
		}
		until = start
	}

	o := w.newObject(ctx, log, until)
	o.isGap = isGap
	o.index.HasLostOutcomes = int64(start) >= w.chain.End && max(w.chain.Start, w.chain.StableEnd) < w.chain.End
	if err := o.plan(); err != nil {
		return o.Object, nil, err
	}
	if err := w.upload(ctx, o); err != nil {
		return o.Object, nil, err
	}
	if isGap {
		w.uploader.archiver.Logger.Error("records were lost before their upload; tiered storage continues after them",
			"topic", w.replica.Topic, "partition", w.id.Partition, "from", o.First, "to", o.End)
	}
	return o.Object, &o.index, nil
}

// findUncommitted returns the successor of the chain's last object from which the bucket reaches furthest towards the log's start,
// if there is one. The metadata lacks it if it was restored from an older copy, or the log has lost files since the upload.
func (w *chainWriter) findUncommitted(ctx context.Context, start record.Offset) (best archive.Object, _ *archive.Index, _ error) {
	store, err := w.uploader.archiver.OwnBucket()
	remote := w.replica.Remote()
	if err != nil || remote == nil {
		return best, nil, cmp.Or(err, error(protocol.ErrNotLeaderOrFollower))
	}
	rest := archive.Chain{Start: w.chain.End, End: int64(w.replica.HighWatermark())}
	listed, err := archive.ListCandidates(ctx, store, remote.ID, rest, remote.Predecessors)
	if err != nil {
		return best, nil, err
	}

	slices.SortFunc(listed, func(a, b archive.Object) int { return cmp.Compare(b.End, a.End) })
	reach := make(map[int64]int64) // by ID, the highest end among the object's successors
	for _, o := range listed {
		end := max(o.End, reach[o.ID])
		if o.IsPartial || end <= reach[o.Previous] || o.Previous == w.chain.LastObject && o.First != w.chain.End {
			continue
		}
		reach[o.Previous] = end
		if o.Previous == w.chain.LastObject {
			best = o
		}
	}
	if best.ID == 0 {
		return best, nil, nil
	}
	index, err := best.ReadIndex(ctx, store)
	if err != nil {
		return best, nil, fmt.Errorf("the log starts at %d, after the end of tiered storage: %w", start, err)
	}
	return best, index, nil
}

// An oldestBlock is the result of the last search for expired records.
type oldestBlock struct {
	start    int64 // of the chain; the result is void once that has moved
	newestMs int64 // 0 if there was no block
}

// expire applies retention.ms and retention.bytes to the chain. The Reader reports a failed search.
func (w *chainWriter) expire(ctx context.Context, c replica.TierConfig) error {
	a := w.uploader.archiver
	remote := w.replica.Remote()
	if remote == nil || remote.Chain.Start == remote.Chain.End {
		return nil
	}
	searching, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	trim := archive.Chain{Start: remote.Chain.Start, End: -1}
	if c.RetentionBytes >= 0 && remote.Chain.Bytes-c.RetentionBytes > c.RetentionBytes/retentionSlack {
		if start, bytes, err := a.Remote.FindSizeLimit(searching, remote, c.RetentionBytes); err == nil {
			trim = archive.Chain{Start: start, End: remote.Chain.End, Bytes: bytes}
		}
	}

	cutoff := a.Now().UnixMilli() - c.RetentionAge.Milliseconds()
	isKnownFresh := w.oldest.start == remote.Chain.Start && w.oldest.newestMs >= cutoff-c.RetentionAge.Milliseconds()/retentionSlack
	if c.RetentionAge >= 0 && !isKnownFresh {
		w.oldest.start, w.oldest.newestMs, _ = a.Remote.FindUnexpired(searching, remote, cutoff)
		if w.oldest.start > trim.Start {
			trim = archive.Chain{Start: w.oldest.start, End: -1}
		}
	}
	if trim.Start == remote.Chain.Start || w.replica.TierConfig() != c { // an operator may just have raised a limit
		return nil
	}
	defer w.replica.Wake()
	return w.commitTier(ctx, archive.TierChange{Action: archive.TierTrim, Chain: trim})
}
