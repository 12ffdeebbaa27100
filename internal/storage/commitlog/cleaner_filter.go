package commitlog

import (
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// cleanFilter decides which records compaction retains. It must see a log's batches in order.
//
//	superseded record                  removed
//	record without a key               removed
//	tombstone                          kept for delete.retention.ms after its first compaction
//	record of an aborted transaction   removed
//	transaction marker                 kept while its transaction has batches, then for delete.retention.ms
//	last batch of an active producer   kept, empty if necessary, to preserve its sequence and epoch
//
// Markers are not added to the offset map, because control record keys may equal data keys (KAFKA-14055).
type cleanFilter struct {
	*cleanJob
	keys *offsetMap
	txns *cleanTxns

	mayPurge bool          // expired tombstones and markers may be removed
	purgedTo record.Offset // end of the last one removed from the current group of segments, or 0

	keepRecord func(*record.Record) bool
	expired    bool   // the batch's delete horizon has passed
	count      int    // number of records in the batch
	decisions  []bool // result of keep for each record
	replayed   int    // decisions replayed during the second read
}

// filterResult is what remains of a batch after filtering.
type filterResult struct {
	batch   record.Batch // nil if the batch was removed
	changed bool
	aborted *AbortedTxn // transaction index entry to retain, if the batch is an abort marker
}

func (s *cleanFilter) apply(b record.Batch) (filterResult, error) {
	var out filterResult
	var unneeded, drop bool
	horizon, has := b.DeleteHorizon()
	s.expired = has && horizon <= s.purgeTime && s.mayPurge
	control := b.IsControl()
	if control {
		var err error
		if unneeded, out.aborted, err = s.txns.onControlBatch(b); err != nil {
			return out, err
		}
		drop = unneeded && s.expired
		if drop {
			s.purgedTo = b.NextOffset()
		}
	} else {
		drop = s.txns.onDataBatch(b)
	}
	// A placeholder is the only evidence that its records were lost, and not compacted (see FindUniqueOffsets).
	keepEmpty := s.isLast(b) || b.IsPlaceholder()
	if drop && !keepEmpty {
		s.c.counters.RecordsRead.Add(int64(b.Count()))
		out.changed = true
		return out, nil
	}
	f := record.Filter{
		KeepEmpty: keepEmpty, Horizon: s.now + s.cfg.DeleteRetention.Milliseconds(),
		SetHorizon: control && unneeded,
	}
	switch {
	case drop:
		f.Keep = func(*record.Record) bool { return false }
	case !control:
		s.count = int(b.Count())
		s.decisions = s.decisions[:0]
		s.replayed = 0
		f.Keep = s.keepRecord
	}
	res, err := f.Apply(b, record.NoLimits)
	s.c.counters.RecordsRead.Add(int64(res.Read))
	s.c.counters.RecordsKept.Add(int64(res.Kept))
	out.batch = res.Batch
	out.changed = res.Changed
	return out, err
}

// isLast reports whether b is its producer's last data batch or, if there is none, a marker with the producer's
// current epoch.
func (s *cleanFilter) isLast(b record.Batch) bool {
	if !b.HasProducerID() {
		return false
	}
	last, active := s.producers[b.ProducerID()]
	if !active {
		return false
	}
	if last.offset != noOffset {
		return b.LastOffset() == last.offset
	}
	return b.IsControl() && b.ProducerEpoch() == last.epoch
}

// keep reports whether to retain a record. A batch that changes is read twice; the second read replays the decisions
// of the first.
func (s *cleanFilter) keep(r *record.Record) bool {
	if len(s.decisions) < s.count {
		s.decisions = append(s.decisions, s.decide(r))
		return s.decisions[len(s.decisions)-1]
	}
	s.replayed++
	return s.decisions[s.replayed-1]
}

func (s *cleanFilter) decide(r *record.Record) bool {
	if r.Offset > s.keys.latest {
		return true
	}
	if r.Key == nil || r.Offset < s.keys.get(r.Key) {
		return false
	}
	if r.Value == nil && s.expired {
		s.purgedTo = r.Offset + 1
	}
	return r.Value != nil || !s.expired
}
