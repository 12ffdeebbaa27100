package commitlog

import (
	"errors"
	"io"
	"math"
	"syscall"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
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
	lacksAborts := false
	for _, h := range holes { // a dry run, because most attempts fail again and copying a segment is expensive
		size -= h.size
		_, err := r.fillHole(f, h, func(batches []byte) error {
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
	w, err := newSegmentWriter(l, f.base)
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

// mergedState is what the batches of another copy change about the compaction of a log.
type mergedState struct {
	compaction CompactionState
	cleanedTo  record.Offset // the batches may include records that are superseded from this offset on
}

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
	merged.cleanedTo = math.MaxInt64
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
		state, err := r.fillHole(f, h, func(batches []byte) error {
			filled += int64(len(batches))
			if f.fileSize+filled > math.MaxInt32 { // positions in an index are 31 bits
				return errNoSource
			}
			return w.append(batches)
		})
		if err != nil {
			return 0, merged, err
		}
		merged.add(state)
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

// fillHole passes the batches that replace a hole to write, in order. It returns errNoSource if some are missing.
func (r *repairer) fillHole(f *segmentFile, h span, write func([]byte) error) (mergedState, error) {
	merged := mergedState{cleanedTo: math.MaxInt64}
	batches, err := r.findExactFit(f, h)
	if err != nil {
		return merged, err
	}
	if batches != nil {
		return merged, write(batches)
	}
	// floor bounds the next batch, which may start below the log start offset. Earlier ones are not needed.
	for floor, next := h.from, max(h.from, r.start); next < h.to; floor = next {
		e, state, err := r.fetchMergeable(f, floor, OffsetRange{next, h.to})
		if err != nil {
			return merged, err
		}
		if err := write(e.Batches); err != nil {
			return merged, err
		}
		merged.add(state)
		next = e.To
	}
	return merged, nil
}

// fetchMergeable returns an extent that starts at want.From and can be merged into the log, or errNoSource.
func (r *repairer) fetchMergeable(f *segmentFile, floor record.Offset, want OffsetRange) (Extent, mergedState, error) {
	for _, source := range r.sources {
		for _, e := range source(r.ctx, r.query(want.From, want.To)) {
			if e.From != want.From || e.To <= e.From || !r.acceptsAll(&e, floor, e.To) || !r.toleratesExtra(f, &e) {
				continue
			}
			state := mergedState{cleanedTo: math.MaxInt64}
			if r.isCompacted(f) {
				state.cleanedTo = max(e.From, e.CleanedTo)
			}
			if isComplete(&e) {
				return e, state, nil
			}
			ok, err := r.toleratesRemoved(&e)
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
func (r *repairer) toleratesExtra(f *segmentFile, e *Extent) bool {
	if !r.isCompacted(f) {
		return true
	}
	if r.compaction.PurgedTo > max(e.From, e.CleanedTo) {
		return false // a record would reappear after its tombstone is gone
	}
	for b := range e.batches() {
		// This log may have dropped the transaction's marker, or its entry in the transaction index.
		if b.IsTransactional() && !b.IsControl() && b.Count() > 0 && e.CleanedTo < r.compaction.CompactedTo {
			return false
		}
	}
	return true
}

// toleratesRemoved reports whether this log can do without the records that the compaction of e has removed.
func (r *repairer) toleratesRemoved(e *Extent) (bool, error) {
	c := e.Compaction
	epoch := r.epochs.At(e.To - 1)
	sameHistory := e.Online && epoch != record.NoLeaderEpoch && epoch == e.epochAt(e.To-1)
	hasNewerRecords := e.From < c.CompactedTo && c.CompactedTo <= r.end && r.epochs.At(c.CompactedTo-1) == c.Epoch
	switch {
	case !sameHistory || !hasNewerRecords:
		return false, nil
	case c.PurgedTo <= e.From || r.cleanedTo >= c.CompactedTo:
		return true, nil
	case r.cleanedTo < min(e.To, c.PurgedTo):
		return false, nil // an earlier record may depend on a tombstone that was purged
	}
	open, err := r.hasOpenTxn(e.From) // it may depend on a marker that was purged
	return !open, err
}

// hasOpenTxn reports whether a transaction has records, but no marker, among the intact batches below an offset.
func (r *repairer) hasOpenTxn(at record.Offset) (bool, error) {
	open := make(map[record.ProducerID]bool)
	for _, f := range r.files {
		if f.base >= at {
			break
		}
		cur, err := r.openCurrent(f)
		if err != nil {
			return false, err
		}
		err = cur.forEach(func(s span) error {
			switch b := s.header; {
			case s.from >= at:
				return io.EOF
			case s.isHole() || !b.IsTransactional():
			case b.IsControl():
				delete(open, b.ProducerID())
			case b.Count() > 0:
				open[b.ProducerID()] = true
			}
			return nil
		})
		cur.close()
		if err != nil {
			return false, err
		}
	}
	return len(open) > 0, nil
}
