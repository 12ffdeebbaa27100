package commitlog

import (
	"cmp"
	"maps"
	"path/filepath"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// No index lists commit markers, so a salvage infers the lost ones. Otherwise a replica that is copied from the log
// would keep the transaction open, and end it with the producer's next marker, which may be an abort.
//
// The inference needs the transaction index of the lost range. Without it, a transaction that may have ended there is
// aborted, because the producer's next commit marker would expose its records.

// A txnGap is a range with a loss between a transactional batch and the producer's next valid batch.
type txnGap struct {
	id         record.ProducerID
	epoch      record.ProducerEpoch
	first      record.Offset // of the transaction
	last, next record.Offset // the last offset before the range and the first after it, or the log end offset
	unfinished bool          // next is an abort marker or the log end offset
}

// observeTxn tracks the open transactions, given the header, position and size of each valid batch.
func (s *salvager) observeTxn(sc *scan, b record.Batch, pos, size int64) error {
	if !b.IsTransactional() {
		return nil
	}
	if !b.IsControl() {
		s.addTxnGap(b.ProducerID(), b.BaseOffset(), false)
		txn, open := s.openTxns[b.ProducerID()]
		if !open {
			txn.From = b.BaseOffset()
		}
		txn.To = b.NextOffset()
		s.openTxns[b.ProducerID()] = txn
		return nil
	}
	if b.Count() == 0 || size > maxControlBatch {
		return nil
	}
	data, err := sc.bytes(pos, int(size))
	if err != nil {
		return err
	}
	if m, err := readMarker(record.Batch(data)); err == nil && m.isMarker {
		if m.aborted {
			s.observeAbort(b.ProducerID(), b.BaseOffset())
		}
		s.addTxnGap(b.ProducerID(), b.BaseOffset(), m.aborted)
		delete(s.openTxns, b.ProducerID())
	}
	return nil
}

// observeAbort records an abort marker, unless it ends no transaction or its index entry need not be written yet.
func (s *salvager) observeAbort(id record.ProducerID, at record.Offset) {
	if _, open := s.openTxns[id]; open && (s.online || at < s.durableEnd) {
		s.abortMarkers = append(s.abortMarkers, at)
	}
}

// observeCorruptMarker calls observeAbort if a hole is one batch that still looks like an abort marker.
func (s *salvager) observeCorruptMarker(sc *scan, hole span) {
	if hole.size != markerSize {
		return
	}
	data, err := sc.bytes(hole.pos, int(markerSize))
	if err != nil {
		return
	}
	// The record is not parsed, because the corrupt byte may be one of its lengths.
	const afterType = 8 // bytes of the value with its length, and of the header count
	b := record.Batch(data)
	if b.IsControl() && record.ControlType(b[markerSize-afterType-1]) == record.Abort {
		s.observeAbort(b.ProducerID(), hole.from)
	}
}

// An indexedLoss is a loss in a segment whose transaction index is valid or absent.
type indexedLoss struct {
	Loss
	file *segmentFile
}

// distrustIndexes moves the losses to s.unindexed whose segment has an abort marker that is not listed. A deleted index
// looks like that of a segment without aborts.
func (s *salvager) distrustIndexes(listed map[record.Offset]bool) {
	unlisted := slices.DeleteFunc(s.abortMarkers, func(at record.Offset) bool { return listed[at] })
	for _, loss := range s.indexed {
		if slices.ContainsFunc(unlisted, func(at record.Offset) bool { return loss.file.base <= at && at < loss.file.limit }) {
			s.unindexed = append(s.unindexed, loss.Loss)
		}
	}
	slices.SortStableFunc(s.unindexed, func(a, b Loss) int { return cmp.Compare(a.From, b.From) })
}

// addTxnGap records a gap if the producer has an open transaction, and a loss follows its last batch.
func (s *salvager) addTxnGap(id record.ProducerID, next record.Offset, unfinished bool) {
	losses := s.report.Losses
	if txn, open := s.openTxns[id]; open && len(losses) > 0 && losses[len(losses)-1].From >= txn.To {
		s.gaps = append(s.gaps, txnGap{id, s.producers[id], txn.From, txn.To - 1, next, unfinished})
	}
}

// markerSize is the size of a batch with a transaction marker.
var markerSize = int64(len((&record.Marker{}).Batch()))

// mayHaveMarker reports whether a hole has offsets, and is not exactly one batch of another size than a marker.
func mayHaveMarker(sc *scan, hole span) bool {
	if hole.from >= hole.to || hole.size == 0 {
		return hole.from < hole.to
	}
	b, size, err := sc.header(hole.pos)
	return err != nil || size != hole.size || size == markerSize || b.NextOffset() != hole.to
}

// indexCovers reports whether the transaction indexes list every abort marker that was in a hole of f.
func (s *salvager) indexCovers(f *segmentFile, hole span) bool {
	if !s.online && hole.to > s.durableEnd { // an index is written when its segment is flushed
		return false
	}
	if _, corrupt, err := s.readAborted(f); err != nil || corrupt != nil {
		return false
	}
	if f.seg != nil {
		s.log.mu.Lock()
		contradicted := f.seg.txns.corrupt
		s.log.mu.Unlock()
		if contradicted {
			return false
		}
	}
	// A segment without aborts has no index, but that of a missing segment may have been lost with it.
	return !slices.ContainsFunc(s.findMissingSegments(f, hole), func(base record.Offset) bool {
		b, _ := readIndexFile(s.env.fs, filepath.Join(s.path, offsetFile(base, txnIndexSuffix)))
		return len(b) == 0
	})
}

// findMissingSegments returns the base offsets of the segments in a hole of f of which no batch remains.
func (s *salvager) findMissingSegments(f *segmentFile, hole span) (bases []record.Offset) {
	for _, e := range s.manifest {
		bases = append(bases, e.base)
	}
	for _, name := range s.orphans {
		base, _, _ := parseOffsetFile(name)
		bases = append(bases, base)
	}
	bases = slices.DeleteFunc(bases, func(base record.Offset) bool { return base <= f.base || base >= hole.to })
	switch {
	case f.fileSize == 0:
		bases = append(bases, f.base)
	case hole.size == 0 && !f.incomplete && len(bases) == 0: // nothing shows that f had these offsets
		bases = append(bases, hole.from)
	}
	return bases
}

// planMarkers assigns lost offsets to the markers of the transactions that may have ended in a loss.
func (s *salvager) planMarkers() {
	for _, id := range slices.Sorted(maps.Keys(s.openTxns)) {
		s.addTxnGap(id, s.report.End, true)
	}
	if len(s.gaps) == 0 {
		return
	}
	s.markers = make(map[record.Offset]record.Marker)
	aborted := make(map[record.ProducerID][]AbortedTxn)
	taken := make(map[record.Offset]bool)
	intact := true
	for _, seg := range s.files {
		txns, corrupt, err := s.readAborted(seg)
		intact = intact && err == nil && corrupt == nil
		for _, t := range txns {
			aborted[t.ProducerID] = append(aborted[t.ProducerID], t)
			taken[t.LastOffset] = true
		}
	}
	s.distrustIndexes(taken)
	known := s.planAbortMarkers(aborted, taken)
	if intact { // otherwise an aborted transaction could be mistaken for a committed one
		s.planCommitMarkers(known, aborted, taken)
	}
	for i := range s.newAborts {
		s.newAborts[i].LastStable = s.findLastStable(s.newAborts[i].LastOffset, aborted)
	}
}

// planAbortMarkers reports and aborts each transaction whose outcome is unknown. It returns the gaps of the others.
func (s *salvager) planAbortMarkers(aborted map[record.ProducerID][]AbortedTxn, taken map[record.Offset]bool,
) (known []txnGap) {
	known = slices.Clone(s.gaps)
	for _, loss := range s.unindexed {
		open := s.readOpenTxnsAfter(loss.To)
		known = slices.DeleteFunc(known, func(g txnGap) bool {
			start, isOpen := open[g.id]
			continues := isOpen && start <= g.last
			listed := slices.ContainsFunc(aborted[g.id], func(t AbortedTxn) bool {
				return t.FirstOffset <= g.last && g.last < t.LastOffset
			})
			if loss.From <= g.last || loss.From >= g.next || continues || listed {
				return false
			}
			s.abort(g, loss.From, taken)
			return true
		})
	}
	return known
}

// abort reports the transaction of a gap, and assigns its abort marker the first free lost offset from an offset on.
func (s *salvager) abort(g txnGap, from record.Offset, taken map[record.Offset]bool) {
	at, ok := s.findLostOffset(from, g.next, taken)
	s.report.UnknownTxns = append(s.report.UnknownTxns, UnknownTxn{ProducerID: g.id, From: g.first, To: g.last + 1, Aborted: ok})
	if !ok {
		return
	}
	taken[at] = true
	s.markers[at] = record.Marker{Type: record.Abort, ProducerID: g.id, ProducerEpoch: g.epoch}
	s.newAborts = append(s.newAborts, AbortedTxn{ProducerID: g.id, FirstOffset: g.first, LastOffset: at})
}

// findLastStable returns the last stable offset after the marker at a lost offset.
func (s *salvager) findLastStable(at record.Offset, aborted map[record.ProducerID][]AbortedTxn) record.Offset {
	stable := at + 1
	for _, g := range s.gaps {
		ended := slices.ContainsFunc(aborted[g.id], func(t AbortedTxn) bool { return g.last < t.LastOffset && t.LastOffset < at })
		for o, m := range s.markers {
			ended = ended || m.ProducerID == g.id && g.last < o && o <= at
		}
		if g.last < at && at < g.next && !ended {
			stable = min(stable, g.first)
		}
	}
	return stable
}

// planCommitMarkers assigns a lost offset to a commit marker for each transaction of gaps that is neither aborted nor
// open, and that no later commit marker ends.
func (s *salvager) planCommitMarkers(gaps []txnGap, aborted map[record.ProducerID][]AbortedTxn, taken map[record.Offset]bool) {
	open, known := s.readOpenTxns()
	var committed []txnGap // next is the exclusive bound of the marker's offset
	for _, g := range gaps {
		bound := known // the start of the producer's first transaction after g.last that is not known to be committed
		if start, ok := open[g.id]; ok {
			bound = start
		}
		if i := slices.IndexFunc(aborted[g.id], func(t AbortedTxn) bool { return t.LastOffset > g.last }); i >= 0 {
			bound = min(bound, aborted[g.id][i].FirstOffset)
		}
		// bound > g.last shows that the transaction at g.last was committed. Its marker is needed if an aborted or open
		// transaction, or the end of the log, follows. Otherwise the producer's next commit marker ends it.
		if bound > g.last && (g.unfinished || bound <= g.next) {
			g.next = min(g.next, bound)
			committed = append(committed, g)
		}
	}
	// The markers with the tightest bounds choose first, so that another does not take their only lost offset.
	slices.SortStableFunc(committed, func(a, b txnGap) int { return cmp.Compare(a.next, b.next) })
	for _, g := range committed {
		if at, ok := s.findLostOffset(g.last, g.next, taken); ok {
			s.markers[at] = record.Marker{Type: record.Commit, ProducerID: g.id, ProducerEpoch: g.epoch}
			taken[at] = true
		}
	}
}

// findLostOffset returns the first lost offset in [from, to) that is not taken.
func (s *salvager) findLostOffset(from, to record.Offset, taken map[record.Offset]bool) (record.Offset, bool) {
	for _, loss := range s.report.Losses {
		for at := max(loss.From, from); at < min(loss.To, to); at++ {
			if !taken[at] {
				return at, true
			}
		}
	}
	return 0, false
}

// readOpenTxns returns the first offsets of the transactions that were open at offset at. For an offline log, that is
// the offset of the newest intact producer snapshot, or 0.
func (s *salvager) readOpenTxns() (open map[record.ProducerID]record.Offset, at record.Offset) {
	l := s.log
	l.mu.Lock()
	online := l.err == nil
	producers := l.producers.list()
	at = l.End()
	l.mu.Unlock()
	if !online {
		producers, at = s.readNewestSnapshot()
	}
	return findTxnStarts(producers), at
}

// readOpenTxnsAfter returns the first offsets of the transactions that were open at the earliest offset from end on for
// which that is known, or nil if there is none.
func (s *salvager) readOpenTxnsAfter(end record.Offset) map[record.ProducerID]record.Offset {
	for _, at := range s.listSnapshots() {
		if at < end {
			continue
		}
		if producers, ok := s.readSnapshot(at); ok {
			return findTxnStarts(producers)
		}
	}
	if open, at := s.readOpenTxns(); at >= end {
		return open
	}
	return nil
}

// findTxnStarts returns the first offset of each open transaction.
func findTxnStarts(producers []ProducerState) map[record.ProducerID]record.Offset {
	open := make(map[record.ProducerID]record.Offset)
	for _, p := range producers {
		if p.TxnStart != noOffset {
			open[p.ID] = p.TxnStart
		}
	}
	return open
}

// readNewestSnapshot returns the newest intact producer snapshot and its offset, or 0 if there is none.
func (s *salvager) readNewestSnapshot() ([]ProducerState, record.Offset) {
	for _, at := range slices.Backward(s.listSnapshots()) {
		if producers, ok := s.readSnapshot(at); ok {
			return producers, at
		}
	}
	return nil, 0
}

// listSnapshots returns the offsets of the log's producer snapshots, in order.
func (s *salvager) listSnapshots() (offsets []record.Offset) {
	entries, _ := s.env.fs.ReadDir(s.path)
	for _, e := range entries {
		if at, suffix, _ := parseOffsetFile(e.Name); suffix == snapshotSuffix && at <= s.report.End {
			offsets = append(offsets, at)
		}
	}
	return offsets
}

// readSnapshot returns the producer snapshot at an offset. ok is false if it is unreadable or corrupt.
func (s *salvager) readSnapshot(at record.Offset) (producers []ProducerState, ok bool) {
	var state producerState
	b, err := readIndexFile(s.env.fs, filepath.Join(s.path, offsetFile(at, snapshotSuffix)))
	if err != nil || state.loadSnapshot(b, at, 0) != nil {
		return nil, false
	}
	return state.list(), true
}
