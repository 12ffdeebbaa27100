package repair

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/timing"
)

// A removed replica may have the only intact copy of a record: the remaining ones may be corrupt, or have lost it in a
// salvage. Its log is therefore quarantined, and deleted once they have confirmed all of its committed records.
// Corruption that they find meanwhile is repaired from it. The same applies to the log that a rebuild has replaced.

var retireBackoff = timing.Backoff{Min: time.Second, Max: time.Hour}

// retireWarningDelay is the backoff from which on a log that is still needed is reported.
const retireWarningDelay = time.Minute

// Retire deletes the quarantined log of a removed or rebuilt replica once it is redundant. It does not block. After a restart, the
// directory is left to the operator.
func (r *Repairer) Retire(l *commitlog.Log) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.retired = append(r.retired, l)
	signal(r.retiredWake)
}

func (r *Repairer) takeRetired() []*commitlog.Log {
	r.mu.Lock()
	defer r.mu.Unlock()
	logs := r.retired
	r.retired = nil
	return logs
}

func (r *Repairer) deleteWhenRedundant(ctx context.Context, l *commitlog.Log) {
	logger := r.Logger.With("topic", l.TP().Topic, "partition", l.TP().Partition, "dir", l.Dir())
	warned := false
	for backoff := retireBackoff.Min; ; backoff = retireBackoff.Next(backoff) {
		needed, took, err := r.findNeededOffsets(ctx, l)
		switch {
		case ctx.Err() != nil:
			return
		case err == nil && len(needed) == 0:
			if err := r.Dirs.Delete(l); err != nil {
				logger.Error("failed to delete quarantined log", "error", err)
			}
			return
		case backoff >= retireWarningDelay && !warned:
			warned = true
			logger.Warn("remaining replicas have not confirmed all records; keeping quarantined log",
				"offsets", FormatRanges(needed), "error", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(max(backoff, scanIdleFactor*took)):
		}
	}
}

// findNeededOffsets returns the committed offsets that only a retired log has, and how long the comparison took.
func (r *Repairer) findNeededOffsets(ctx context.Context, l *commitlog.Log,
) (needed []commitlog.OffsetRange, took time.Duration, err error) {
	select {
	case r.retiring <- struct{}{}: // a comparison reads two whole logs
		defer func() { <-r.retiring }()
	case <-ctx.Done():
		return nil, 0, ctx.Err()
	}
	name, exists := r.Dirs.QuarantinedName(l)
	if !exists || r.Store.Image().TopicByID(l.TopicID()) == nil { // an operator has removed it, or deleted the topic
		return nil, 0, nil
	}
	began := time.Now()
	unique, err := r.FindUniqueOffsets(ctx, l.Dir(), name, l.TP())
	for _, u := range unique {
		if u.From < l.HighWatermark() { // later records were uncommitted, or the remaining replicas have just received them
			needed = append(needed, u)
		}
	}
	return needed, time.Since(began), err
}
