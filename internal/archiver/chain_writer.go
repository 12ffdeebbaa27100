package archiver

import (
	"context"
	"errors"
	"time"

	"github.com/travisjeffery/jocko/internal/archive"
	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/replica"
)

const (
	objectBytes = 64 << 20
	blockBytes  = 256 << 10
	// minRebaseBytes keeps a small compacted log from being uploaded again and again.
	minRebaseBytes = 1 << 20
	// transactionWait is how long a round waits for the markers of open transactions.
	transactionWait = time.Second
)

// progress is what others may know of a chainWriter.
type progress struct {
	published      archive.Chain // the last position that can be restored
	completedRound int64
	coveredBytes   int64     // of the log's AppendedBytes
	expiresAt      time.Time // when the retention of a tiered partition is next enforced
	uploadedAt     time.Time // of its last object
}

// A chainWriter uploads a partition during one leader epoch. It implements rules 1, 3 and 4 of decision 0079.
type chainWriter struct {
	uploader *uploader
	backup   string
	id       partitionID
	epoch    record.LeaderEpoch
	replica  *replica.Partition

	progress
	chain    archive.Chain
	purgedTo record.Offset // of the log while the chain was empty, which cannot have missed those purges
	// consistentFrom is where the chain has the successors of the values that compaction had removed, and their markers.
	consistentFrom record.Offset

	round    int64
	goal     record.Offset
	settleBy time.Time // until when the round waits for transactions, or zero once it has

	uncommitted *archive.TierChange // for an object that is uploaded, or nil
	oldest      oldestBlock
}

func (w *chainWriter) isCurrent(img *metadata.Image) bool {
	return img.Backup().Id == w.backup && isInEpoch(img, w.id, w.epoch)
}

var (
	errTransactionsOpen = errors.New("transactions are about to end")
	errLogChanged       = errors.New("the log was compacted during the upload")
)

// advance uploads at most one object towards the goal of a round, which requested it at a metadata index. It can
// be repeated after any error.
func (w *chainWriter) advance(ctx context.Context, round, requestedIndex int64) error {
	img := w.uploader.archiver.Store.Image()
	log := w.replica.Log()
	if log == nil || !w.isCurrent(img) || ctx.Err() != nil {
		return protocol.ErrNotLeaderOrFollower
	}
	committed := img.Archive(w.id.TopicId, w.id.Partition)
	if committed.IsTiered {
		return w.advanceTier(ctx, log, round)
	}
	wantsTier := w.replica.TierConfig().IsEnabled
	if wantsTier {
		if err := w.uploader.confirmOwnership(ctx); err != nil {
			return err
		}
	}
	// The topic is excluded, unless a round has requested it since. A chain that began now could be deleted before it is committed.
	if isRetired(committed) && requestedIndex <= committed.Chain.Number {
		if wantsTier {
			return w.enableTier(ctx, archive.NewChain(0, int64(log.Start())))
		}
		return errors.New("the topic is excluded from the backup")
	}
	appended := log.AppendedBytes()
	highWatermark, err := w.beginTurn(log, round)
	if err != nil {
		return err
	}

	w.followLog(img, log)
	// A replacement must first catch up, or the backup would lack records.
	if wantsTier && (w.published == w.chain || w.published.Start == w.published.End) {
		return w.enableTier(ctx, w.chain)
	}
	if w.chain.End < int64(highWatermark) {
		if err := w.extend(ctx, log, highWatermark); err != nil {
			return err
		}
	}
	if w.chain.End >= int64(highWatermark) || w.coveredBytes > appended {
		w.coveredBytes = appended
	}

	if w.chain.End >= max(int64(w.consistentFrom), min(w.published.End, int64(highWatermark))) {
		w.published = w.chain
	}
	if w.published == w.chain && w.chain.End >= int64(w.goal) {
		w.completedRound = round
	}
	return nil
}

// beginTurn returns the high watermark, once the round has its goal.
func (w *chainWriter) beginTurn(log *commitlog.Log, round int64) (record.Offset, error) {
	if w.uploader.archiver.Store.Image().IsRestoring(w.id.TopicId) { // no round waits for it
		w.completedRound = round
		return w.replica.HighWatermarkIn(w.epoch)
	}
	latest, err := w.replica.ListOffset(-1, w.epoch, false) // it waits for the high watermark of a new leader
	if err == nil && !w.setGoal(log, round, latest.Offset) {
		err = errTransactionsOpen
	}
	return latest.Offset, err
}

// setGoal reports whether the round has its goal.
func (w *chainWriter) setGoal(log *commitlog.Log, round int64, highWatermark record.Offset) bool {
	if w.round != round {
		w.round = round
		w.goal = highWatermark
		w.settleBy = time.Now().Add(transactionWait)
	}
	if w.settleBy.IsZero() {
		return true
	}
	if first, isOpen := log.FirstUnstable(); isOpen && first < w.goal && time.Now().Before(w.settleBy) {
		return false
	}
	w.goal = log.HighWatermark() // it includes the markers
	w.settleBy = time.Time{}
	return true
}

// followLog advances the chain's start, or begins another chain if the log does not continue it.
func (w *chainWriter) followLog(img *metadata.Image, log *commitlog.Log) {
	c := &w.chain
	committed := img.Archive(w.id.TopicId, w.id.Partition)
	lastEpoch := log.EpochFor(record.Offset(c.End - 1)) // before the start, which may make the log forget it
	start := int64(log.Start())
	if c.Start == c.End {
		w.purgedTo = commitlog.Compaction(log).PurgedTo
	}

	logger := w.uploader.archiver.Logger
	switch {
	case c.Number == 0, committed.IsBroken && c.Number <= committed.Chain.Number, start > c.End:
	case c.End > int64(log.End()), start < c.End && int32(lastEpoch) != c.LastEpoch:
		if c.Start < c.End {
			logger.Warn("log has diverged from its backup; uploading it again", "topic", w.replica.Topic, "partition", w.id.Partition, "backup_end", c.End)
		}
	case w.hasMissedPurge(log), *c == w.published && log.Config().Compact && c.Bytes > 2*log.Size()+minRebaseBytes:
		logger.Debug("replacing the backup of a compacted log", "topic", w.replica.Topic, "partition", w.id.Partition)
	default:
		*c = c.Trim(start)
		return
	}
	*c = archive.NewChain(max(int64(img.Index()), c.Number+1, committed.Chain.Number+1), start)
	w.purgedTo = commitlog.Compaction(log).PurgedTo
}

// hasMissedPurge reports whether the log may have lost a tombstone or a marker that follows the chain.
func (w *chainWriter) hasMissedPurge(log *commitlog.Log) bool {
	return commitlog.Compaction(log).PurgedTo > max(record.Offset(w.chain.End), w.purgedTo)
}

// extend adds an object to the chain of a partition that is not tiered.
func (w *chainWriter) extend(ctx context.Context, log *commitlog.Log, until record.Offset) error {
	o := w.newObject(ctx, log, until)
	if err := o.plan(); err != nil {
		return err
	}
	if err := w.upload(ctx, o); err != nil {
		return err
	}
	if w.hasMissedPurge(log) {
		return errLogChanged
	}

	if o.First < int64(commitlog.Compaction(log).CompactedTo) {
		w.consistentFrom = log.HighWatermark()
	}
	w.chain = w.chain.Extend(o.Object, &o.index)
	w.coveredBytes += o.Size
	return nil
}

// newObject returns the empty object that follows the chain.
func (w *chainWriter) newObject(ctx context.Context, log *commitlog.Log, until record.Offset) *logObject {
	u := w.uploader
	o := &logObject{log: log, until: until, pace: func(bytes int) { u.pacer.wait(ctx, bytes) }, uploadMs: u.archiver.Now().UnixMilli()}
	o.Object = archive.Object{
		Chain: archive.ChainID{Backup: w.backup, Topic: w.id.TopicId, Partition: w.id.Partition, Number: w.chain.Number},
		First: w.chain.End, End: w.chain.End, ID: u.archiver.newNonce(), Previous: w.chain.LastObject,
	}
	o.index.ChainMaxTimestamp = w.chain.MaxTimestamp
	o.followsOpen = w.chain.StableEnd < w.chain.End
	return o
}

func (w *chainWriter) upload(ctx context.Context, o *logObject) error {
	u := w.uploader
	store, err := u.archiver.OwnBucket()
	if err != nil {
		return err
	}
	// Otherwise a power failure could leave the log shorter than its backup, and all of it would be uploaded again.
	if err := o.log.WaitFlushed(ctx, record.Offset(o.End)); err != nil {
		return err
	}
	if err := o.put(ctx, store); err != nil {
		return err
	}
	u.objectCount.Add(1)
	u.uploadedBytes.Add(o.Size)
	return nil
}
