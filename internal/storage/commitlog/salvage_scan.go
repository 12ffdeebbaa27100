package commitlog

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// A Loss is a part of a log that cannot be salvaged.
type Loss struct {
	From, To record.Offset // the offsets [From, To); empty if the corrupt bytes held no known record
	Bytes    int64         // of corrupt data; 0 if the data is missing
	// Previous and Next are the maximum timestamps of the valid batches around the loss, in Unix ms, or -1.
	Previous, Next int64
}

// An UnknownTxn is a transaction that was open at the start of a loss, and of which nothing shows whether it was aborted
// there.
type UnknownTxn struct {
	ProducerID record.ProducerID
	From, To   record.Offset // its intact records before the loss are within [From, To)
	// Aborted is false if no lost offset is left for an abort marker. The producer's next marker then ends it.
	Aborted bool
}

// A SalvageReport describes the result of a salvage.
type SalvageReport struct {
	Corruption  error // Log.Corruption before the salvage
	Start, End  record.Offset
	Losses      []Loss // in offset order
	UnknownTxns []UnknownTxn
	Quarantined string // path of the directory with the original segments, if any were replaced
}

// LostOffsets returns the number of offsets in all losses.
func (r *SalvageReport) LostOffsets() (n int64) {
	for _, l := range r.Losses {
		n += int64(l.To - l.From)
	}
	return n
}

// salvager scans the files of a log, which may be offline, and rewrites its corrupt segments.
type salvager struct {
	*logCopy
	corruptRanges map[*segmentFile][]corruptRange // the parts of each file that must be replaced
	report        SalvageReport

	// The state after the last valid batch.
	timestamp int64
	epoch     record.LeaderEpoch
	producers map[record.ProducerID]record.ProducerEpoch
	openTxns  map[record.ProducerID]OffsetRange // the offsets of each transaction without a marker

	// See salvage_txn.go.
	gaps         []txnGap
	unindexed    []Loss                          // the losses that may have had an abort marker that no index lists
	indexed      []indexedLoss                   // the other losses that may have had a marker
	abortMarkers []record.Offset                 // of the aborts that the indexes must list
	markers      map[record.Offset]record.Marker // the markers to write, besides those that an index lists
	newAborts    []AbortedTxn                    // the index entries of the aborts among them
}

// A corruptRange is a loss and its place in a segment.
type corruptRange struct {
	loss  int                // index in SalvageReport.Losses
	pos   int64              // of the first corrupt byte
	epoch record.LeaderEpoch // of the last valid batch before it
}

// findLosses finds the losses of l without modifying it.
func (s *salvager) findLosses(ctx context.Context, l *Log) (err error) {
	s.report.Corruption = l.Corruption()
	s.timestamp = record.NoTimestamp
	s.producers = make(map[record.ProducerID]record.ProducerEpoch)
	s.openTxns = make(map[record.ProducerID]OffsetRange)
	s.corruptRanges = make(map[*segmentFile][]corruptRange)
	if s.logCopy, err = listLog(ctx, l); err != nil {
		return err
	}
	s.report.Start = max(s.start, s.files[0].base)
	for _, f := range s.files {
		if f.limit <= l.Start() {
			continue // retention removes it
		}
		if s.isDeferred(f) {
			continue
		}
		if err := s.scanSegment(f); err != nil {
			return err
		}
	}
	s.report.End = s.end
	s.planMarkers()
	return nil
}

// scanSegment finds the corrupt ranges of a segment.
func (s *salvager) scanSegment(f *segmentFile) error {
	cur, err := s.open(f)
	if err != nil {
		return err
	}
	defer cur.close()
	return cur.forEach(func(at span) error {
		if at.isHole() {
			s.addCorruptRange(cur, at)
			return nil
		}
		if err := s.observeTxn(&cur.scan, at.header, at.pos, at.size); err != nil {
			return err
		}
		s.observeBatch(at.header)
		return nil
	})
}

// observeBatch records the header of a valid batch.
func (s *salvager) observeBatch(b record.Batch) {
	for i := len(s.report.Losses) - 1; i >= 0 && s.report.Losses[i].Next < 0; i-- {
		s.report.Losses[i].Next = b.MaxTimestamp()
	}
	s.timestamp = b.MaxTimestamp()
	s.epoch = b.LeaderEpoch()
	if b.IsTransactional() {
		s.producers[b.ProducerID()] = b.ProducerEpoch()
	}
}

// addCorruptRange records a hole as a loss.
func (s *salvager) addCorruptRange(cur *cursor, hole span) {
	f := cur.file
	if f.limit <= s.log.Start() { // retention removed the file during a dry run
		return
	}
	s.recordHole(f, hole)
	s.corruptRanges[f] = append(s.corruptRanges[f], corruptRange{loss: len(s.report.Losses), pos: hole.pos, epoch: s.epoch})
	s.report.Losses = append(s.report.Losses, Loss{
		From: hole.from, To: hole.to, Bytes: hole.size, Previous: s.timestamp, Next: record.NoTimestamp,
	})
	if !mayHaveMarker(&cur.scan, hole) {
		return
	}
	loss := s.report.Losses[len(s.report.Losses)-1]
	if s.indexCovers(f, hole) {
		s.indexed = append(s.indexed, indexedLoss{loss, f})
		s.observeCorruptMarker(&cur.scan, hole)
	} else {
		s.unindexed = append(s.unindexed, loss)
	}
}
