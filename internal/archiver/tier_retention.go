package archiver

import (
	"cmp"
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/archive"
	"github.com/travisjeffery/jocko/internal/remotelog"
	"github.com/travisjeffery/jocko/internal/replica"
)

// The leader of a tiered partition enforces retention.ms and retention.bytes by having a higher start of the chain committed. The
// replicas' logs follow that start, and the collector deletes the objects once no retained checkpoint has them.

const (
	// retentionSlackDivisor lets a chain exceed a limit by 1/32 before the leader acts, because each search lists the chain's objects.
	retentionSlackDivisor = 32
	// retentionSearchTimeout bounds the searches of one check, during which the partition uploads nothing.
	retentionSearchTimeout = time.Minute
)

// An ageSearch is the result of a search for the first block that retention.ms keeps.
type ageSearch struct {
	// start is the first offset of that block. The result is useful only while the chain starts there.
	start int64
	// maxTimestamp is the largest timestamp in the block, in Unix ms. It is 0 if the search failed or found no block.
	maxTimestamp int64
}

// expire deletes the records that retention.bytes and retention.ms no longer keep. It fails only if the commit fails. If the bucket
// cannot be searched, the records stay until a later check.
func (w *chainWriter) expire(ctx context.Context, limits replica.TierConfig) error {
	remote := w.replica.Remote()
	if remote == nil || remote.Chain.IsEmpty() {
		return nil
	}
	searchCtx, cancel := context.WithTimeout(ctx, retentionSearchTimeout)
	defer cancel()
	bySize, sizeErr := w.findTrimBySize(searchCtx, remote, limits.RetentionBytes)
	byAge, ageErr := w.findTrimByAge(searchCtx, remote, limits.RetentionAge)
	if err := cmp.Or(sizeErr, ageErr); err != nil && ctx.Err() == nil {
		if suppressed, isAllowed := w.uploader.logLimiter.Allow("retention", time.Now()); isAllowed {
			w.uploader.archiver.Logger.Warn("cannot search tiered storage for expired records; keeping them until the next check",
				"topic", w.replica.Topic, "partition", w.id.Partition, "suppressed", suppressed, "error", err)
		}
	}

	var trim archive.TierChange
	switch {
	case w.replica.TierConfig() != limits: // An operator may have raised a limit during the search.
		return nil
	case byAge.Start > bySize.Start:
		trim = byAge
	case bySize.Start > remote.Chain.Start:
		trim = bySize
	default:
		return nil
	}
	defer w.replica.Wake()
	return w.commitTier(ctx, trim)
}

// findTrimBySize returns the trim that retention.bytes requires. A negative limit keeps everything. If nothing is to be deleted, or
// the search fails, the trim has the chain's current start.
func (w *chainWriter) findTrimBySize(ctx context.Context, remote *remotelog.Partition, limit int64) (archive.TrimTierToSize, error) {
	unchanged := archive.TrimTierToSize{Start: remote.Chain.Start}
	if limit < 0 || remote.Chain.Bytes-limit <= limit/retentionSlackDivisor {
		return unchanged, nil
	}
	start, bytes, err := w.uploader.archiver.Remote.FindSizeLimit(ctx, remote, limit)
	if err != nil {
		return unchanged, err
	}
	return archive.TrimTierToSize{Start: start, MeasuredEnd: remote.Chain.End, MeasuredBytes: bytes}, nil
}

// findTrimByAge returns the trim that retention.ms requires. A negative limit keeps everything. If nothing is to be deleted, the trim
// has the chain's current start. If the search fails, the trim covers the records that were found to be expired until then.
func (w *chainWriter) findTrimByAge(ctx context.Context, remote *remotelog.Partition, limit time.Duration) (archive.TrimTier, error) {
	a := w.uploader.archiver
	cutoffMs := a.Now().UnixMilli() - limit.Milliseconds()
	slackMs := limit.Milliseconds() / retentionSlackDivisor
	last := w.lastAgeSearch
	isFirstBlockKept := last.start == remote.Chain.Start && last.maxTimestamp >= cutoffMs-slackMs
	if limit < 0 || isFirstBlockKept {
		return archive.TrimTier{Start: remote.Chain.Start}, nil
	}
	start, maxTimestamp, err := a.Remote.FindUnexpired(ctx, remote, cutoffMs)
	w.lastAgeSearch = ageSearch{start: start, maxTimestamp: maxTimestamp}
	return archive.TrimTier{Start: start}, err
}
