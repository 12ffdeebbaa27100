package upload

import (
	"errors"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/remotemeta"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// Objects are immutable, and checkpoints refer to them, so a chain is never truncated or rewritten. If the log no longer continues the
// chain, the leader begins a new chain and uploads the whole log again (rule 3 of decision 0079). The old chain stays until the
// checkpoints that have it expire. None of this applies to a tiered partition, whose log lacks the older records.

// A newChainReason says why a leader begins a new chain. The values appear in the broker's log.
type newChainReason string

const (
	// keepChain means that there is no reason.
	keepChain newChainReason = ""

	reasonFirstUpload   newChainReason = "this is the partition's first upload"
	reasonMissingObject newChainReason = "the bucket lacks an object of the partition"
	reasonWasExcluded   newChainReason = "the topic has joined the backup after being excluded or restored"
	// reasonDeletedBeforeUpload means that retention or DeleteRecords has moved the log's start beyond the chain's end.
	reasonDeletedBeforeUpload newChainReason = "records were deleted before their upload"
	// reasonLogEndsEarlier and reasonEpochDiffers mean that the partition has lost committed records, as in an unclean election.
	reasonLogEndsEarlier newChainReason = "the log ends before its backup does"
	reasonEpochDiffers   newChainReason = "the log has other records than its backup at the same offsets"
	// reasonMissedPurge means that a restore of the old chain could bring back a deleted key or an aborted record.
	reasonMissedPurge newChainReason = "compaction removed a tombstone or a transaction marker before its upload"
	// reasonOutgrewLog bounds the backup of a compacted topic, because a chain keeps the values that compaction removes later.
	reasonOutgrewLog newChainReason = "the backup has grown to twice the size of the compacted log"
	// reasonErasedValues matters only to tiered storage. Its consumers read the chain, and must not see more than the log shows them.
	reasonErasedValues newChainReason = "the topic is being tiered, and its backup may have values that compaction has removed"
	// reasonLacksIndexes ensures that every chain that is continued can become tiered.
	reasonLacksIndexes newChainReason = "an earlier version has uploaded the partition without indexes"
)

// minExcessBytes is how much a chain must exceed twice the size of a compacted log for reasonOutgrewLog. It keeps a small log from
// being uploaded again in every round.
const minExcessBytes = 1 << 20

// followLog prepares w.chain for the next upload. It either raises the chain's start to the log's start, or begins a new chain there.
func (w *chainWriter) followLog(img *metadata.Image, log *commitlog.Log, wantsTier bool) {
	// The epoch is read before the start. The log forgets the epochs below its start, so in the other order a concurrent deletion
	// would appear to be a divergence.
	epochAtChainEnd := log.EpochFor(record.Offset(w.chain.End - 1))
	logStart := int64(log.Start())
	if w.chain.IsEmpty() {
		w.purgedBeforeChain = commitlog.Compaction(log).PurgedTo
	}

	committed := remotemeta.FindProgress(img, w.id)
	reason := w.decideNewChain(committed, log, logStart, epochAtChainEnd)
	isCompacted := log.Config().Compact
	w.hasFinalValues = w.hasFinalValues && !isCompacted
	if reason == keepChain && wantsTier && !isCompacted && w.mayHaveErasedValues(log) {
		reason = reasonErasedValues
	}
	if reason == keepChain {
		w.chain = w.chain.Trim(logStart)
		return
	}

	number := max(int64(img.Index()), w.chain.Number+1, committed.Chain.Number+1) // See archive.Chain.Number.
	w.logNewChain(reason, number)
	w.chain = archive.NewChain(number, logStart)
	w.purgedBeforeChain = commitlog.Compaction(log).PurgedTo
	w.hasFinalValues = !isCompacted
}

// mayHaveErasedValues reports whether compaction has removed records from the log that w.chain may have, or may still do so.
func (w *chainWriter) mayHaveErasedValues(log *commitlog.Log) bool {
	wasCompacted := !w.chain.IsEmpty() && commitlog.Compaction(log).CompactedTo > log.Start()
	return log.Config().Compact || wasCompacted && !w.hasFinalValues
}

// decideNewChain returns the first reason for which w.chain must be replaced, or keepChain. epochAtChainEnd is the leader epoch that
// the log has at the chain's last offset.
func (w *chainWriter) decideNewChain(committed archive.Progress, log *commitlog.Log, logStart int64, epochAtChainEnd record.LeaderEpoch,
) newChainReason {
	chain := w.chain
	switch unusable := committed.CheckUsable(chain); {
	case chain.Number == 0:
		return reasonFirstUpload
	case errors.Is(unusable, archive.ErrChainBroken):
		return reasonMissingObject
	case errors.Is(unusable, archive.ErrChainExcluded):
		return reasonWasExcluded
	case chain.LacksIndexes():
		return reasonLacksIndexes
	case logStart > chain.End:
		return reasonDeletedBeforeUpload
	case int64(log.End()) < chain.End:
		return reasonLogEndsEarlier
	case logStart < chain.End && int32(epochAtChainEnd) != chain.LastEpoch:
		return reasonEpochDiffers
	case w.hasMissedPurge(log):
		return reasonMissedPurge
	case w.hasOutgrownLog(log):
		return reasonOutgrewLog
	}
	return keepChain
}

// hasMissedPurge reports whether compaction may have removed a tombstone or a transaction marker that the chain has not reached yet.
// The chain would then keep a record without the later record that cancels it (decision 0025).
func (w *chainWriter) hasMissedPurge(log *commitlog.Log) bool {
	return commitlog.Compaction(log).PurgedTo > max(record.Offset(w.chain.End), w.purgedBeforeChain)
}

// hasOutgrownLog reports whether a new chain of a compacted log would be much smaller than the current one.
func (w *chainWriter) hasOutgrownLog(log *commitlog.Log) bool {
	// A chain that is still catching up is left to finish, or the backup of a busy log might never become restorable.
	return !w.isCatchingUp() && log.Config().Compact && w.chain.Bytes > 2*log.Size()+minExcessBytes
}

// logNewChain logs that w.chain is about to be replaced with the chain that has the given number.
func (w *chainWriter) logNewChain(reason newChainReason, number int64) {
	logger := w.opts.Logger.With("topic", w.replica.Topic, "partition", w.id.Partition, "chain", number, "reason", string(reason))
	hasDiverged := reason == reasonLogEndsEarlier || reason == reasonEpochDiffers
	switch {
	case hasDiverged && !w.chain.IsEmpty(): // The backup has records that the partition has lost, and the operator may want them.
		logger.Warn("log has diverged from its backup; uploading it again", "backup_end", w.chain.End)
	case reason == reasonFirstUpload, reason == reasonDeletedBeforeUpload:
		// No record is uploaded twice, and these reasons are frequent: the repartition topics of Kafka Streams have one in every round.
		logger.Debug("uploading the whole partition to the backup")
	default:
		logger.Info("uploading the whole partition to the backup")
	}
}
