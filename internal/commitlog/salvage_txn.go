package commitlog

import (
	"cmp"
	"maps"
	"path/filepath"
	"slices"

	"github.com/travisjeffery/jocko/internal/record"
)

// No index lists commit markers, so a salvage infers the lost ones. Otherwise a replica that is copied from the log
// would keep the transaction open, and end it with the producer's next marker, which may be an abort.

// A txnGap is a range with a loss between a transactional batch and the producer's next valid batch.
type txnGap struct {
	id         record.ProducerID
	epoch      record.ProducerEpoch
	last, next record.Offset // base offsets of the two batches; next is the log end offset if there is none
	unfinished bool          // next is an abort marker or the log end offset
}

// observeTxn tracks the open transactions, given the header, position and size of each valid batch.
func (s *salvager) observeTxn(sc *scan, b record.Batch, pos, size int64) error {
	if !b.IsTransactional() {
		return nil
	}
	if !b.IsControl() {
		s.addTxnGap(b.ProducerID(), b.BaseOffset(), false)
		s.openTxns[b.ProducerID()] = b.BaseOffset()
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
		s.addTxnGap(b.ProducerID(), b.BaseOffset(), m.aborted)
		delete(s.openTxns, b.ProducerID())
	}
	return nil
}

// addTxnGap records a gap if the producer has an open transaction, and a loss follows its last batch.
func (s *salvager) addTxnGap(id record.ProducerID, next record.Offset, unfinished bool) {
	losses := s.report.Losses
	if last, open := s.openTxns[id]; open && len(losses) > 0 && losses[len(losses)-1].From > last {
		s.gaps = append(s.gaps, txnGap{id, s.producers[id], last, next, unfinished})
	}
}

// planCommitMarkers assigns a lost offset to a commit marker for each transaction that is neither aborted nor open,
// and that no later commit marker ends. It assigns none if an aborted transaction could be mistaken for one.
func (s *salvager) planCommitMarkers() {
	for _, id := range slices.Sorted(maps.Keys(s.openTxns)) {
		s.addTxnGap(id, s.report.End, true)
	}
	if len(s.gaps) == 0 {
		return
	}
	aborted := make(map[record.ProducerID][]AbortedTxn)
	taken := make(map[record.Offset]bool)
	for _, seg := range s.files {
		txns, corrupt, err := s.readAborted(seg)
		if err != nil || corrupt != nil {
			return
		}
		for _, t := range txns {
			aborted[t.ProducerID] = append(aborted[t.ProducerID], t)
			taken[t.LastOffset] = true
		}
	}
	open, known := s.readOpenTxns()
	var committed []txnGap // next is the exclusive bound of the marker's offset
	for _, g := range s.gaps {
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
	s.commits = make(map[record.Offset]record.Marker)
	for _, g := range committed {
		if at, ok := s.findLostOffset(g.last, g.next, taken); ok {
			s.commits[at] = record.Marker{Type: record.Commit, ProducerID: g.id, ProducerEpoch: g.epoch}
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
	open = make(map[record.ProducerID]record.Offset)
	for _, p := range producers {
		if p.TxnStart != noOffset {
			open[p.ID] = p.TxnStart
		}
	}
	return open, at
}

// readNewestSnapshot returns the newest intact producer snapshot and its offset, or 0 if there is none.
func (s *salvager) readNewestSnapshot() ([]ProducerState, record.Offset) {
	entries, _ := s.log.env.fs.ReadDir(s.path)
	for _, e := range slices.Backward(entries) {
		if at, suffix, _ := parseOffsetFile(e.Name); suffix == snapshotSuffix && at <= s.report.End {
			var state producerState
			if b, err := readIndexFile(s.log.env.fs, filepath.Join(s.path, e.Name)); err == nil && state.loadSnapshot(b, at, 0) == nil {
				return state.list(), at
			}
		}
	}
	return nil, 0
}
