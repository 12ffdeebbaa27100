package repair

import (
	"context"
	"errors"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// A removed replica may have the only intact copy of a record: the remaining ones may be corrupt, or have lost it in a
// salvage. Its log is therefore quarantined, and deleted once they have confirmed all of its committed records.
// Corruption that they find meanwhile is repaired from it. The same applies to the log that a rebuild has replaced.

var retireBackoff = timing.Backoff{Min: time.Second, Max: time.Hour}

// retireWarningDelay is the backoff from which on a log that is still needed is reported.
const retireWarningDelay = time.Minute

// Retire deletes the quarantined log of a removed or rebuilt replica once it is redundant. It does not block.
// The work resumes after a restart.
func (r *Repairer) Retire(l *commitlog.Log) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.retired = append(r.retired, l)
	r.retiredWake.Notify()
}

func (r *Repairer) takeRetired() []*commitlog.Log {
	r.mu.Lock()
	defer r.mu.Unlock()
	logs := r.retired
	r.retired = nil
	return logs
}

// A retirement is a log that awaits its deletion.
type retirement struct {
	commitlog.RetiredLog
	log *commitlog.Log // nil if it was retired before the last restart
	// topicSeen is set if the metadata has had the topic in this run, so that its absence shows its deletion.
	topicSeen bool
}

var errUnknownTopic = errors.New("the metadata has no topic with its ID")

func (r *Repairer) startRetirement(ctx context.Context, l *commitlog.Log) {
	retired, _ := r.Dirs.MarkRetired(l) // without the mark, a restart leaves the directory to the operator
	r.deleteWhenRedundant(ctx, retirement{RetiredLog: retired, log: l, topicSeen: true})
}

func (r *Repairer) deleteRetired(l retirement) error {
	switch {
	case l.log != nil:
		return r.Dirs.Delete(l.log)
	case r.Dirs.IsRemoved(l.RetiredLog):
		return nil
	}
	return r.Dirs.RemoveQuarantined(l.Dir, l.Name)
}

func (r *Repairer) deleteWhenRedundant(ctx context.Context, l retirement) {
	logger := r.Logger.With("topic", l.TP.Topic, "partition", l.TP.Partition, "dir", l.Dir)
	warned := false
	for backoff := retireBackoff.Min; ; backoff = retireBackoff.Next(backoff) {
		l.topicSeen = l.topicSeen || r.Store.Image().TopicByID(l.TopicID) != nil
		needed, took, err := r.findNeededOffsets(ctx, l)
		switch {
		case ctx.Err() != nil:
			return
		case err == nil && len(needed) == 0:
			if err := r.deleteRetired(l); err != nil {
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
		case <-time.After(min(max(backoff, scanIdleFactor*took), retireBackoff.Max)):
		}
	}
}

// findNeededOffsets returns the committed offsets that only a retired log has, and how long the comparison took.
func (r *Repairer) findNeededOffsets(ctx context.Context, l retirement,
) (needed []commitlog.OffsetRange, took time.Duration, err error) {
	select {
	case r.retiring <- struct{}{}: // a comparison reads two whole logs
		defer func() { <-r.retiring }()
	case <-ctx.Done():
		return nil, 0, ctx.Err()
	}
	topic := r.Store.Image().TopicByID(l.TopicID)
	switch {
	case r.Dirs.IsRemoved(l.RetiredLog): // by an operator
		return nil, 0, nil
	case topic == nil && l.topicSeen: // the topic has been deleted
		return nil, 0, nil
	case topic == nil: // after a restart, the metadata may be incomplete or restored from an older copy
		return nil, 0, errUnknownTopic
	}
	began := time.Now()
	unique, err := r.FindUniqueOffsets(ctx, l.Dir, l.Name, commitlog.TP{Topic: topic.Name, Partition: l.TP.Partition})
	for _, u := range unique {
		if u.From < l.HighWatermark { // later records were uncommitted, or the remaining replicas have just received them
			needed = append(needed, u)
		}
	}
	return needed, time.Since(began), err
}
