package commitlog

import (
	"math"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// A tiered log evicts records with the same code with which retention deletes them. The only difference is an upper bound, Tier.EvictBelow,
// below which the bucket has all records (decision 0080).

// A Tier describes the records of a log that are in tiered storage.
type Tier struct {
	// Start is the partition's log start offset. The lower offsets are deleted, so the log removes them regardless of its limits.
	Start record.Offset
	// EvictBelow is the offset below which the log may evict. Its limits and the disk's usage decide how much of that it does evict.
	EvictBelow record.Offset
}

// retentionLimits are what one pass of retention applies.
type retentionLimits struct {
	// bytes and age are what the log keeps. Each may be Unlimited.
	bytes int64
	age   time.Duration
	// The offsets below start are always removed, and the offsets from end on are never removed.
	start, end record.Offset
}

func (l *Log) loadRetentionLimits() retentionLimits {
	tier, isTiered := l.loadTier()
	switch c := l.Config(); {
	case isTiered:
		return retentionLimits{c.LocalRetentionBytes, c.LocalRetentionAge, tier.Start, tier.EvictBelow}
	case c.Delete:
		return retentionLimits{c.RetentionBytes, c.RetentionAge, 0, math.MaxInt64}
	}
	return retentionLimits{bytes: Unlimited, age: Unlimited, end: 0} // The cleanup policy deletes nothing.
}

// loadTier returns what the log's owner reports about tiered storage. It is the guard of both ways to evict:
// EnforceRetention for local.retention.*, and Evict for the disk's usage. It lowers Tier.EvictBelow to the first open
// transaction, because the last stable offset cannot be below the log's start.
func (l *Log) loadTier() (tier Tier, isTiered bool) {
	l.mu.Lock()
	load := l.watch.owner.Tier
	l.mu.Unlock()
	if load == nil {
		return Tier{}, false
	}
	if tier, isTiered = load(); !isTiered {
		return Tier{}, false
	}
	if first, isOpen := l.FirstUnstable(); isOpen {
		tier.EvictBelow = min(tier.EvictBelow, first)
	}
	return tier, true
}

// EvictableEnd returns the offset below which records are safe to evict: the bucket has them and the outcomes of their
// transactions, and they are below this replica's high watermark and its first open transaction. It is 0 unless the log is
// tiered.
func (l *Log) EvictableEnd() record.Offset {
	tier, _ := l.loadTier()
	return min(tier.EvictBelow, l.HighWatermark())
}

// Evict advances the log start offset, but not beyond EvictableEnd. It fails like SetStart.
func (l *Log) Evict(to record.Offset) error {
	defer l.notifyRetained()
	return l.SetStart(min(to, l.EvictableEnd()))
}

// EvictMissingPrefix evicts the oldest segments whose files were deleted, as far as tiered storage has their records. It fails like
// EnforceRetention.
func (l *Log) EvictMissingPrefix() error {
	missing := l.missingPrefix()
	if missing.From >= min(missing.To, l.EvictableEnd()) {
		return nil
	}
	if err := l.Evict(missing.To); err != nil {
		return err
	}
	_, err := l.removeBelowStart()
	return err
}

// A TimestampBound says that no record from the offset From up to the offset To has a timestamp above Max, in Unix ms.
type TimestampBound struct {
	From, To record.Offset
	Max      int64
}

// extendRemovedLocked returns l.removed as it will be when the n oldest segments are removed too.
func (l *Log) extendRemovedLocked(n int) TimestampBound {
	b := TimestampBound{From: l.segments[0].base, To: l.segments[0].base}
	if l.removed != nil && l.removed.To == b.To { // Otherwise the log was opened, or has restarted, at this offset.
		b = *l.removed
	}
	for i, s := range l.segments[:n] {
		b.To = l.segmentEndLocked(i)
		switch hasTimestamp := s.loaded || s.maxTimestamp >= 0; {
		case s.missing, s.incomplete, !hasTimestamp && s.size > 0:
			b = TimestampBound{From: b.To, To: b.To}
		case s.size > 0:
			b.Max = max(b.Max, s.largestTimestamp())
		}
	}
	return b
}

// BoundEvictedTimestamps returns a bound whose To is the log start offset. The log knows only the timestamps of the records that it has
// had since it was opened, so From is usually above 0. The first call for a segment may read its time index.
func (l *Log) BoundEvictedTimestamps() TimestampBound {
	for _, s := range l.segmentsSnapshot() {
		if s.base < l.Start() {
			_, _ = l.maxTimestampOf(s) // After an error, the bound excludes the segment.
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	start := l.Start()
	b := l.extendRemovedLocked(l.segments.floor(start-1) + 1) // This includes a segment that is evicted in part.
	return TimestampBound{From: min(b.From, start), To: start, Max: b.Max}
}

// FindExpired returns the log start offsets that retention.bytes and retention.ms would give the log if it were not tiered. A result is
// 0 if its limit is Unlimited or removes no segment. FindExpired changes nothing. It fails like EnforceRetention if it cannot read the timestamps of a segment.
func (l *Log) FindExpired(bytes int64, age time.Duration) (bySize, byAge record.Offset, _ error) {
	if err := l.loadTimestamps(); err != nil {
		return 0, 0, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.checkAppendLocked(); err != nil {
		return 0, 0, err
	}
	evicted := l.countExpiredLocked(0, l.belowStart())
	findEnd := func(expired expiry) record.Offset {
		if n := l.countExpiredLocked(evicted, expired); n > evicted {
			return l.segmentEndLocked(n - 1)
		}
		return 0
	}
	return findEnd(l.exceedsRetentionBytesLocked(l.segments[evicted:], bytes)), findEnd(l.exceedsRetentionAgeLocked(age)), nil
}

// SealedEnd returns the base offset of the active segment. It does not block.
func (l *Log) SealedEnd() record.Offset { return record.Offset(l.activeBase.Load()) }
