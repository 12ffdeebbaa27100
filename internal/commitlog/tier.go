package commitlog

import (
	"math"
	"time"

	"github.com/travisjeffery/jocko/internal/record"
)

// Eviction is retention with a ceiling: a tiered log removes only what tiered storage has (decision 0080).

// A Tier describes the records of a log that are in tiered storage.
type Tier struct {
	Start record.Offset // the lower offsets are deleted from the partition
	End   record.Offset // the lower offsets may be evicted
}

// retentionLimits are what one pass of retention applies.
type retentionLimits struct {
	bytes int64         // or Unlimited
	age   time.Duration // or Unlimited
	// The offsets below start are removed in any case, and those from end on in none.
	start, end record.Offset
}

func (l *Log) loadRetentionLimits() retentionLimits {
	tier, isTiered := l.loadTier()
	switch c := l.Config(); {
	case isTiered:
		return retentionLimits{c.LocalRetentionBytes, c.LocalRetentionAge, tier.Start, tier.End}
	case c.Delete:
		return retentionLimits{c.RetentionBytes, c.RetentionAge, 0, math.MaxInt64}
	}
	return retentionLimits{bytes: Unlimited, age: Unlimited}
}

// loadTier keeps open transactions local, because the last stable offset cannot be below the log's start.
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
		tier.End = min(tier.End, first)
	}
	return tier, true
}

// EvictableEnd returns the offset below which tiered storage has all records. It is 0 unless the log is tiered.
func (l *Log) EvictableEnd() record.Offset {
	tier, _ := l.loadTier()
	return min(tier.End, l.HighWatermark())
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

// SealedEnd returns the base offset of the active segment. It does not block.
func (l *Log) SealedEnd() record.Offset { return record.Offset(l.activeBase.Load()) }
