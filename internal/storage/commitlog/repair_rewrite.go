package commitlog

import (
	"errors"
	"io"
	"math"
	"syscall"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// A segment of an online log is rewritten if its holes cannot be filled in place: the file is short, missing,
// hard-linked or unwritable, or the sources were compacted to another point. The replacement is swapped in like a
// compacted segment, so it needs space for one segment, and a crash leaves the old or the new one.

// errNoSource means that no source has batches that can replace a hole.
var errNoSource = errors.New("no source has the missing batches")

// rewriteFile replaces f with a segment without holes. It returns errNoSource unless all of them can be filled.
func (r *repairer) rewriteFile(f *segmentFile, holes []span) error {
	l := r.log
	size := f.fileSize
	base := f.base
	lacksAborts := false
	planned := r.currentState()
	for _, h := range holes { // a dry run, because most attempts fail again and copying a segment is expensive
		size -= h.size
		err := r.fillHole(f, h, &planned, func(batches []byte) error {
			if size == 0 && len(batches) > 0 && r.isFirstMissing(f) {
				base = min(record.Batch(batches).BaseOffset(), r.start)
			}
			size += int64(len(batches))
			lacksAborts = lacksAborts || !r.hasAborts(f, batches)
			return nil
		})
		if err != nil {
			return err
		}
	}
	if err := r.checkSpace(size); err != nil {
		return err
	}
	if err := r.sealFile(f); err != nil {
		return err
	}
	if err := r.dirs.cleaner.acquire(r.ctx, l); err != nil { // compaction uses the same file names
		return err
	}
	defer r.dirs.cleaner.release(l)
	w, err := newSegmentWriter(l, base)
	if err != nil {
		return err
	}
	filled, merged, err := r.writeReplacement(w, f, holes)
	if err == nil {
		err = r.saveMergedState(merged)
	}
	if err == nil {
		swap := replacement{log: l, old: []*segment{f.seg}, writers: []*segmentWriter{w}}
		err = swap.run()
	}
	if err != nil {
		w.abort()
		return err
	}
	r.compaction = merged.compaction // for the holes of the next files
	r.cleanedTo = merged.cleanedTo
	r.report.Bytes += filled
	for _, h := range holes {
		r.report.Repaired = append(r.report.Repaired, OffsetRange{h.from, h.to})
	}
	if lacksAborts {
		return rebuildTxnIndex(l, w.seg)
	}
	return nil
}

// rebuildTxnIndex rebuilds a transaction index that was lost with its abort markers. A lookup would do that too, but
// by then other corruption may prevent it, and Kafka trusts the file.
func rebuildTxnIndex(l *Log, s *segment) error {
	_, err := l.verifyTxnIndexOnce(s)
	if errors.Is(err, protocol.ErrCorruptMessage) { // an earlier segment is still corrupt, so the next lookup retries
		return nil
	}
	return err
}

// checkSpace returns ENOSPC unless size bytes fit. It may use half of the reserve, which producers cannot take from it.
func (r *repairer) checkSpace(size int64) error {
	total, free, err := r.env.fs.Usage(r.path)
	if err == nil && size > free-r.env.opt.Reserve(total)/2 {
		return syscall.ENOSPC
	}
	return err
}

// sealFile makes a segment replaceable. If it was not, it returns errSegmentsChanged, because it may have grown.
func (r *repairer) sealFile(f *segmentFile) error {
	l := r.log
	l.mu.Lock()
	synced := f.seg.synced
	active := f.seg == l.segments.active()
	l.mu.Unlock()
	if synced && f != r.lastFile() && f.limit <= r.durableEnd {
		return nil
	}
	if active {
		if err := l.Roll(); err != nil {
			return err
		}
	}
	if err := l.Flush(); err != nil {
		return err
	}
	return errSegmentsChanged
}

// mergedState is the compaction of a log as the batches of other copies change it. Each extent must be checked against the
// state after the previous ones: one may bring back a record, and the next may lack its tombstone.
type mergedState struct {
	compaction CompactionState
	cleanedTo  record.Offset // the batches may include records that are superseded from this offset on
}

func (r *repairer) currentState() mergedState { return mergedState{r.compaction, r.cleanedTo} }

func (m *mergedState) add(other mergedState) {
	if other.compaction.CompactedTo > m.compaction.CompactedTo {
		m.compaction.CompactedTo = other.compaction.CompactedTo
		m.compaction.Epoch = other.compaction.Epoch
	}
	m.compaction.PurgedTo = max(m.compaction.PurgedTo, other.compaction.PurgedTo)
	m.cleanedTo = min(m.cleanedTo, other.cleanedTo)
}

// writeReplacement writes the valid batches of f and the contents of its holes, and returns the size of the latter.
func (r *repairer) writeReplacement(w *segmentWriter, f *segmentFile, holes []span) (
	filled int64, merged mergedState, err error,
) {
	merged = r.currentState()
	cur, err := r.openCurrent(f)
	if err != nil {
		return 0, merged, err
	}
	defer cur.close()
	var pos int64
	for _, h := range holes {
		if err := copyBatches(w, &cur.scan, pos, h.pos); err != nil {
			return 0, merged, err
		}
		err := r.fillHole(f, h, &merged, func(batches []byte) error {
			filled += int64(len(batches))
			if f.fileSize+filled > math.MaxInt32 { // positions in an index are 31 bits
				return errNoSource
			}
			for b := range (&Extent{Batches: batches}).batches() {
				if !w.seg.accepts(b) { // the sources have changed since the dry run
					return errNoSource
				}
			}
			return w.append(batches)
		})
		if err != nil {
			return 0, merged, err
		}
		pos = h.pos + h.size
	}
	if err := copyBatches(w, &cur.scan, pos, f.fileSize); err != nil {
		return 0, merged, err
	}
	index, err := r.log.readStoredTxns(f.seg)
	if err != nil {
		return 0, merged, err
	}
	w.seg.txns = txnList{entries: index.entries, verifiedFrom: unverified, corrupt: index.corrupt}
	r.log.mu.Lock()
	w.seg.modified = f.seg.modified // time retention uses it if records have no timestamps
	r.log.mu.Unlock()
	return filled, merged, w.finish()
}

// saveMergedState makes the state durable before the batches that it describes become visible.
func (r *repairer) saveMergedState(merged mergedState) error {
	l := r.log
	err := UpdateCompaction(l, func(own CompactionState) CompactionState {
		merged.add(mergedState{compaction: own, cleanedTo: merged.cleanedTo})
		return merged.compaction
	})
	if err != nil {
		return err
	}
	// The cleaner must see the superseded records before it purges a tombstone, or their keys would reappear.
	l.flushMu.Lock()
	l.cleanedTo.Store(min(l.cleanedTo.Load(), int64(merged.cleanedTo)))
	l.flushMu.Unlock()
	// Above the checkpointed recovery point, recovery would mistake gaps for lost writes.
	return l.logDir().checkpointer.writeNow(recoveryPoints | cleanerOffsets)
}

// fillHole passes the batches that replace a hole to write, in order, and adds their state to merged. It returns
// errNoSource if some are missing.
func (r *repairer) fillHole(f *segmentFile, h span, merged *mergedState, write func([]byte) error) error {
	batches, err := r.findExactFit(f, h)
	if err != nil {
		return err
	}
	if batches != nil {
		return write(batches)
	}
	// floor bounds the next batch, which may start below the log start offset. Earlier ones are not needed.
	floor := h.from
	if h.pos == 0 && r.isFirstMissing(f) {
		floor = 0
	}
	for next := max(h.from, r.start); next < h.to; floor = next {
		e, state, err := r.fetchMergeable(f, floor, OffsetRange{next, h.to}, *merged)
		if err != nil {
			return err
		}
		if err := write(e.Batches); err != nil {
			return err
		}
		merged.add(state)
		next = e.To
	}
	return nil
}

// fetchMergeable returns an extent that starts at want.From and can be merged into a log in state own, or errNoSource.
func (r *repairer) fetchMergeable(f *segmentFile, floor record.Offset, want OffsetRange, own mergedState,
) (Extent, mergedState, error) {
	for _, source := range r.sources {
		for _, e := range source(r.ctx, r.query(want.From, want.To)) {
			if e.From != want.From || e.To <= e.From || !r.acceptsAll(&e, floor, e.To) || !r.toleratesExtra(f, &e, own) {
				continue
			}
			revives, err := r.mayRevive(f, &e)
			if err != nil {
				return Extent{}, mergedState{}, err
			}
			if revives {
				continue
			}
			state := mergedState{cleanedTo: math.MaxInt64}
			if r.isCompacted(f) {
				state.cleanedTo = max(e.From, e.CleanedTo)
			}
			if isComplete(&e) {
				return e, state, nil
			}
			ok, err := r.toleratesRemoved(&e, own)
			if err != nil || ok {
				state.compaction = e.Compaction
				state.compaction.PurgedTo = min(e.Compaction.PurgedTo, e.To)
				return e, state, err
			}
		}
	}
	return Extent{}, mergedState{}, errNoSource
}

// isComplete reports whether an extent has a record for each of its offsets.
func isComplete(e *Extent) bool {
	next := e.From
	for b := range e.batches() {
		if b.BaseOffset() > next || b.Count() != b.LastOffsetDelta()+1 {
			return false
		}
		next = b.NextOffset()
	}
	return next >= e.To
}

// toleratesExtra reports whether it is harmless that e may have records that this log's compaction had removed.
func (r *repairer) toleratesExtra(f *segmentFile, e *Extent, own mergedState) bool {
	if !r.isCompacted(f) {
		return true
	}
	if own.compaction.PurgedTo > max(e.From, e.CleanedTo) {
		return false // a record would reappear after its tombstone is gone
	}
	for b := range e.batches() {
		// This log may have dropped the transaction's marker, or its entry in the transaction index.
		if b.IsTransactional() && !b.IsControl() && b.Count() > 0 && e.CleanedTo < own.compaction.CompactedTo {
			return false
		}
	}
	return true
}

// mayRevive reports whether e may have a record that this log had removed for a tombstone that a salvage has since lost.
func (r *repairer) mayRevive(f *segmentFile, e *Extent) (bool, error) {
	cleaned := max(e.From, e.CleanedTo)
	if !r.isCompacted(f) || cleaned >= r.compaction.CompactedTo {
		return false, nil
	}
	end, err := r.findSalvagedEnd()
	return end > cleaned, err
}

// findSalvagedEnd returns the end of the last salvaged loss that starts in the compacted part of the log, or 0.
func (r *repairer) findSalvagedEnd() (end record.Offset, err error) {
	if r.salvagedTo != nil {
		return *r.salvagedTo, nil
	}
	err = r.forEachBatchBelow(r.compaction.CompactedTo, func(b record.Batch) {
		if b.IsPlaceholder() {
			end = b.NextOffset()
		}
	})
	if err == nil {
		r.salvagedTo = &end
	}
	return end, err
}

// toleratesRemoved reports whether this log can do without the records that the compaction of e has removed.
func (r *repairer) toleratesRemoved(e *Extent, own mergedState) (bool, error) {
	c := e.Compaction
	epoch := r.epochs.At(e.To - 1)
	sameHistory := e.Online && epoch != record.NoLeaderEpoch && epoch == e.epochAt(e.To-1)
	hasNewerRecords := e.From < c.CompactedTo && c.CompactedTo <= r.end && r.epochs.At(c.CompactedTo-1) == c.Epoch
	switch {
	case !sameHistory || !hasNewerRecords:
		return false, nil
	case c.PurgedTo <= e.From || own.cleanedTo >= c.CompactedTo:
		return true, nil
	case own.cleanedTo < min(e.To, c.PurgedTo):
		return false, nil // an earlier record may depend on a tombstone that was purged
	}
	open, err := r.hasOpenTxn(e.From) // it may depend on a marker that was purged
	return !open, err
}

// hasOpenTxn reports whether a transaction has records, but no marker, among the intact batches below an offset.
func (r *repairer) hasOpenTxn(at record.Offset) (bool, error) {
	open := make(map[record.ProducerID]bool)
	err := r.forEachBatchBelow(at, func(b record.Batch) {
		switch {
		case !b.IsTransactional():
		case b.IsControl():
			delete(open, b.ProducerID())
		case b.Count() > 0:
			open[b.ProducerID()] = true
		}
	})
	return len(open) > 0, err
}

// forEachBatchBelow calls fn with the header of each intact batch that starts below an offset.
func (r *repairer) forEachBatchBelow(end record.Offset, fn func(record.Batch)) error {
	for _, f := range r.files {
		if f.base >= end {
			break
		}
		cur, err := r.openCurrent(f)
		if err != nil {
			return err
		}
		err = cur.forEach(func(s span) error {
			if s.from >= end {
				return io.EOF
			}
			if !s.isHole() {
				fn(s.header)
			}
			return nil
		})
		cur.close()
		if err != nil {
			return err
		}
	}
	return nil
}
