// Package sharepartition delivers the records of the partitions that this broker leads to share groups (KIP-932).
//
// The main types are window, the state machine of one group in one partition, which does no I/O; partition, which
// connects a window to the log, the share coordinator and the waiting fetches; and Manager, which holds the
// partitions and the share sessions that use them.
//
// Invariant: an acknowledgement is confirmed only after the share coordinator has committed every change made up to
// it. A failed write is not rolled back; the partition is discarded and reloaded from the coordinator.
package sharepartition

import (
	"math"
	"slices"
	"sort"
	"time"

	"github.com/travisjeffery/jocko/internal/coordinator/share"
)

// A window is the delivery state of the offsets from start to end. Delivery is complete below start, and has not
// begun from end on.
type window struct {
	start, end int64
	spans      []span // contiguous from start to end; the first is not complete
	// changes holds the transitions since the last takeChanges. Acquisitions are not durable and are not included.
	changes []share.Batch
	dirty   bool // there is something for takeChanges
}

// A span is a range of offsets with the same state.
type span struct {
	first, last int64 // inclusive
	delivery
}

// delivery is the state of one offset. It is comparable, and adjacent spans with equal values are merged.
type delivery struct {
	state    int8      // share.Available, share.Acquired, ...
	count    int16     // number of acquisitions
	rejected bool      // in state Archiving: the cause is a rejection, not the delivery limit
	member   string    // in state Acquired: the lock's owner
	deadline time.Time // in state Acquired: when the lock expires
}

func (s *span) size() int64    { return s.last - s.first + 1 }
func (s *span) complete() bool { return s.state == share.Acknowledged || s.state == share.Archived }

// newWindow restores a window from durable state. Offsets between the batches were never written, so they are
// available. No lock survives a reload.
func newWindow(start int64, batches []share.Batch, deliveryLimit int16) *window {
	w := &window{start: start, end: start}
	for _, b := range batches {
		if b.LastOffset < w.end {
			continue
		}
		w.extend(b.FirstOffset, delivery{state: share.Available})
		d := delivery{state: b.DeliveryState, count: b.DeliveryCount}
		switch d.state {
		case share.Acquired:
			d.state = share.Available
		case share.Archiving:
			d.rejected = d.count < deliveryLimit // the cause is not stored
		}
		w.extend(b.LastOffset+1, d)
	}
	w.normalize()
	return w
}

// extend advances the window's end, if it is lower, and gives the new offsets the state d.
func (w *window) extend(end int64, d delivery) {
	if end <= w.end {
		return
	}
	if n := len(w.spans); n > 0 && w.spans[n-1].delivery == d {
		w.spans[n-1].last = end - 1
	} else {
		w.spans = append(w.spans, span{w.end, end - 1, d})
	}
	w.end = end
}

// spansFrom returns the spans that end at or after offset.
func (w *window) spansFrom(offset int64) []span {
	return w.spans[sort.Search(len(w.spans), func(i int) bool { return w.spans[i].last >= offset }):]
}

// splitAt makes offset the start of a span, if it is inside the window, and returns the number of spans before it.
func (w *window) splitAt(offset int64) int {
	i := len(w.spans) - len(w.spansFrom(offset))
	if i == len(w.spans) || w.spans[i].first >= offset {
		return i
	}
	w.spans = slices.Insert(w.spans, i, w.spans[i])
	w.spans[i].last, w.spans[i+1].first = offset-1, offset
	return i + 1
}

// splitRange returns spans that cover exactly the window's offsets from first to last. They are valid until the next
// split.
func (w *window) splitRange(first, last int64) []span {
	i := w.splitAt(first)
	j := w.splitAt(last + 1)
	return w.spans[i:j]
}

// normalize merges equal neighbors and advances the start past complete records.
func (w *window) normalize() {
	merged := w.spans[:0]
	for _, s := range w.spans {
		switch n := len(merged); {
		case n == 0 && s.complete():
			w.start = s.last + 1
		case n > 0 && merged[n-1].delivery == s.delivery:
			merged[n-1].last = s.last
		default:
			merged = append(merged, s)
		}
	}
	clear(w.spans[len(merged):])
	w.spans = merged
	if cap(merged) > 4*len(merged)+16 { // a burst of gaps must not keep its memory
		w.spans = append([]span(nil), merged...)
	}
}

// setState makes a durable transition. It keeps the delivery count and drops the lock. The caller must call normalize
// afterwards.
func (w *window) setState(s *span, state int8) {
	s.delivery = delivery{state: state, count: s.count}
	w.changes = share.AppendBatch(w.changes, share.Batch{
		FirstOffset: s.first, LastOffset: s.last, DeliveryState: state, DeliveryCount: s.count,
	})
	w.dirty = true
}

// takeChanges returns the changes since the last call, without epochs. Changes below the start offset are omitted,
// because that offset implies them.
func (w *window) takeChanges() share.State {
	var complete int64
	for i := range w.spans {
		if w.spans[i].complete() {
			complete += w.spans[i].size()
		}
	}
	changes := slices.DeleteFunc(w.changes, func(b share.Batch) bool { return b.LastOffset < w.start })
	w.changes = nil
	w.dirty = false
	return share.State{
		StartOffset: w.start, DeliveryCompleteCount: int32(min(complete, math.MaxInt32)), Batches: changes,
	}
}

// remainingLocks returns how many more offsets the window may cover, which is negative after an overshoot. As in Kafka,
// complete offsets behind an incomplete one count too, so one slow record eventually stops new deliveries.
func (w *window) remainingLocks(cfg *groupConfig) int64 { return cfg.maxLocks - (w.end - w.start) }

// nextAvailable returns the first offset from offset on that could be acquired. ok is false if the limit on record
// locks prevents any acquisition.
func (w *window) nextAvailable(offset int64, cfg *groupConfig) (next int64, ok bool) {
	for _, s := range w.spansFrom(offset) {
		if s.state == share.Available {
			return max(s.first, offset), true
		}
	}
	return w.end, offset <= w.end && w.remainingLocks(cfg) > 0
}

// archiveAvailable archives the available offsets from first to last, which have no record to deliver. first must not
// be above the window's end.
func (w *window) archiveAvailable(first, last int64) {
	w.extend(last+1, delivery{state: share.Available})
	spans := w.splitRange(first, last)
	for i := range spans {
		if spans[i].state == share.Available {
			w.setState(&spans[i], share.Archived)
		}
	}
	w.normalize()
}

// advanceToLogStart archives the offsets below the log start offset, even acquired ones, and returns how many of them
// were available. Records that await the dead-letter queue keep their state.
func (w *window) advanceToLogStart(logStart int64) (lost int64) {
	if logStart <= w.start {
		return 0
	}
	w.extend(logStart, delivery{state: share.Available})
	spans := w.splitRange(w.start, logStart-1)
	for i := range spans {
		switch s := &spans[i]; s.state {
		case share.Available:
			lost += s.size()
			fallthrough
		case share.Acquired:
			w.setState(s, share.Archived)
		}
	}
	w.normalize()
	return lost
}

// release ends an unsuccessful delivery. The records become available again unless they have reached the limit.
func (w *window) release(s *span, cfg *groupConfig) {
	if s.count < cfg.deliveryLimit {
		w.setState(s, share.Available)
		return
	}
	w.archiveOrDeadLetter(s, cfg, false)
}

// archiveOrDeadLetter ends the delivery of records that could not be processed.
func (w *window) archiveOrDeadLetter(s *span, cfg *groupConfig, rejected bool) {
	if cfg.deadLetterTopic == "" {
		w.setState(s, share.Archived)
		return
	}
	w.setState(s, share.Archiving)
	s.rejected = rejected
}

// releaseIf releases the acquired records that match and returns their number.
func (w *window) releaseIf(cfg *groupConfig, match func(*span) bool) (released int64) {
	for i := range w.spans {
		if s := &w.spans[i]; s.state == share.Acquired && match(s) {
			released += s.size()
			w.release(s, cfg)
		}
	}
	w.normalize()
	return released
}

// nextExpiry returns the earliest lock deadline, or the zero time if no record is acquired.
func (w *window) nextExpiry() (next time.Time) {
	for i := range w.spans {
		if s := &w.spans[i]; s.state == share.Acquired && (next.IsZero() || s.deadline.Before(next)) {
			next = s.deadline
		}
	}
	return next
}

// listArchivingSpans returns a copy of the spans that await the dead-letter queue.
func (w *window) listArchivingSpans() (spans []span) {
	for i := range w.spans {
		if w.spans[i].state == share.Archiving {
			spans = append(spans, w.spans[i])
		}
	}
	return spans
}

// archiveSpans completes spans that listArchivingSpans returned.
func (w *window) archiveSpans(done []span) {
	for _, d := range done {
		spans := w.splitRange(d.first, d.last)
		for i := range spans {
			w.setState(&spans[i], share.Archived)
		}
	}
	w.normalize()
}
