package upload

import (
	"cmp"
	"context"
	"math"
	"time"

	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/remotelog"
)

// The leader of a tiered partition enforces retention.ms and retention.bytes by having a higher start of the chain committed. The
// replicas' logs follow that start, and the collector deletes the objects once no retained checkpoint has them. This file finds the
// new start in the bucket. expireLocal finds it in the local log, so that the disks do not depend on the bucket.

const (
	// retentionSlackDivisor lets a chain exceed a limit by 1/32 before the leader acts, because each search lists the chain's objects.
	retentionSlackDivisor = 32
	// retentionSearchTimeout bounds the searches of one check, during which the partition uploads nothing.
	retentionSearchTimeout = time.Minute
)

// A sizeSearch is the end of a chain and its retention.bytes at a successful search. Another search for both would delete nothing.
type sizeSearch struct{ end, limit int64 }

// expire deletes the records that retention.bytes and retention.ms no longer keep, and measures the chain after any deletion. It fails
// only if the commit fails. If the bucket cannot be searched, the records stay until a later check.
func (w *chainWriter) expire(ctx context.Context, limits replica.TierConfig) error {
	remote := w.replica.Remote()
	if remote == nil || remote.Chain.IsEmpty() {
		return nil
	}
	chain := remote.Chain
	cutoffMs := w.opts.ExpiryTime(limits.RetentionAge).UnixMilli() - limits.RetentionAge.Milliseconds()
	exceedsAge := limits.RetentionAge >= 0 && cutoffMs-chain.FirstTimestamp > limits.RetentionAge.Milliseconds()/retentionSlackDivisor
	exceedsSize := limits.RetentionBytes >= 0 && chain.Bytes-limits.RetentionBytes > limits.RetentionBytes/retentionSlackDivisor
	// A small limit stays exceeded after a search, because only whole blocks are deleted.
	exceedsSize = exceedsSize && w.lastSizeSearch != sizeSearch{chain.End, limits.RetentionBytes}
	if !exceedsAge && !exceedsSize && !chain.IsEstimated {
		return nil
	}

	searchCtx, cancel := context.WithTimeout(ctx, retentionSearchTimeout)
	defer cancel()
	measured, err := w.searchRetained(searchCtx, *remote, limits, cutoffMs)
	var change archive.TierChange = measured
	if err != nil {
		change = archive.TrimTier{Start: measured.Measured.First}
		if suppressed, isAllowed := w.logLimiter.Allow("retention", time.Now()); isAllowed && ctx.Err() == nil {
			w.opts.Logger.Warn("cannot search tiered storage for expired records; keeping them until the next check",
				"topic", w.replica.Topic, "partition", w.id.Partition, "suppressed", suppressed, "error", err)
		}
	}
	hasFoundNothing := err != nil && measured.Measured.First <= chain.Start
	if hasFoundNothing || w.replica.TierConfig() != limits { // An operator may have raised a limit during the search.
		return nil
	}
	defer w.replica.Wake()
	if commitErr := w.commitTier(ctx, change); commitErr != nil || err != nil {
		return commitErr
	}
	w.lastSizeSearch = sizeSearch{chain.End, limits.RetentionBytes}
	return nil
}

// searchRetained returns what the limits keep of a chain. Records from before cutoffMs have exceeded retention.ms. After an error, only
// the start of the result is valid, and the records below it are known to have expired.
func (w *chainWriter) searchRetained(ctx context.Context, remote remotelog.Partition, limits replica.TierConfig, cutoffMs int64) (archive.MeasureTier, error) {
	reader := w.opts.Remote
	m := archive.MeasureTier{Measured: archive.Range{First: remote.Chain.Start, End: remote.Chain.End}}
	var ageErr error
	if limits.RetentionAge >= 0 {
		m.Measured.First, ageErr = reader.FindUnexpired(ctx, &remote, cutoffMs)
	}
	if m.Measured.IsEmpty() {
		return m, nil
	}

	// The search by age fails at a missing object that may have retained records. retention.bytes may still delete that object.
	remote.Chain.Start = m.Measured.First
	maxBytes := limits.RetentionBytes
	if maxBytes < 0 {
		maxBytes = math.MaxInt64
	}
	start, bytes, err := reader.FindSizeLimit(ctx, &remote, maxBytes)
	if err != nil {
		return m, cmp.Or(ageErr, err)
	}
	m.Measured.First, m.Bytes = start, bytes
	if !m.Measured.IsEmpty() {
		m.FirstTimestamp, err = reader.FindBlockTimestamp(ctx, &remote, start)
	}
	return m, cmp.Or(ageErr, err)
}
