package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// txnVerifier compares a segment's transaction index with its batches, and rebuilds the index if they differ. The file
// has no checksum, and a missing one looks like a segment without aborts, so only the batches can confirm it. That is
// needed once per run: afterwards a checksum in memory protects the file.
//
// It holds no lock while it scans. If Log.generation changes meanwhile, it changes nothing and its result is invalid.
type txnVerifier struct {
	log  *Log
	seg  *segment
	wrap func(vfs.File) vfs.File // throttles the scans; may be nil

	generation int64
	upToSeg    segmentList   // the segments up to and including seg
	until      record.Offset // the next segment's base offset, or the log end offset at the start
	active     bool          // seg was the active segment at the start

	// The results of the last scan.
	found []AbortedTxn
	// emptyAborts holds the abort markers that end no transaction, by offset, each with the widest entry that would
	// cover none of its producer's batches. A salvage leaves such markers and their entries.
	emptyAborts map[record.Offset]AbortedTxn
	scannedTo   record.Offset // the offset after the last batch
	stableAtEnd record.Offset
}

// verifyTxnIndexOnce returns a segment's verified transaction index. Concurrent callers share one scan.
func (l *Log) verifyTxnIndexOnce(s *segment) (storedTxns, error) {
	l.mu.Lock()
	if s.txnScanMu == nil {
		s.txnScanMu = newDiskLock()
	}
	scanMu := s.txnScanMu
	l.mu.Unlock()
	scanMu.Lock()
	defer scanMu.Unlock()
	v := txnVerifier{log: l, seg: s}
	return v.run()
}

// run returns the verified index. If corrupt batches prevent that, it returns the stored index, so that the intact
// parts of the log are still served, or CORRUPT_MESSAGE if there is evidence against that index too.
func (v *txnVerifier) run() (storedTxns, error) {
	l, s := v.log, v.seg
	if !v.start() {
		return storedTxns{}, nil
	}
	index, err := l.readStoredTxns(s)
	if err != nil || index.verifiedFrom <= s.base {
		return index, err
	}
	if index.unverifiable && l.Corruption() != nil {
		return v.fallBack(index)
	}
	if v.scan(false) == nil {
		index, err = l.readStoredTxns(s) // it may have grown
		if err != nil {
			return index, err
		}
		if !index.corrupt && slices.Equal(index.entries, v.merge(index.entries)) {
			return v.confirm(index), nil
		}
	}
	// The batches may be what is corrupt, so they replace the index only if their checksums match.
	err = v.scan(true)
	if errors.Is(err, protocol.ErrCorruptMessage) {
		return v.markUnverifiable()
	}
	if err != nil {
		return index, err
	}
	return v.rebuild()
}

// start captures the log's state. It returns false if the segment is no longer in the log.
func (v *txnVerifier) start() bool {
	l := v.log
	l.mu.Lock()
	defer l.mu.Unlock()
	i := l.segments.floor(v.seg.base)
	if i < 0 || l.segments[i] != v.seg {
		return false
	}
	v.generation = l.generation.Load()
	v.upToSeg = l.segments[:i+1]
	v.active = i == len(l.segments)-1
	v.until = l.End()
	if !v.active {
		v.until = l.segments[i+1].base
	}
	return true
}

// scan replays the batches from the last producer snapshot before the segment. It reads only headers and markers unless
// checked is set. After an error, v.found holds the transactions up to that point.
func (v *txnVerifier) scan(checked bool) error {
	v.found = nil
	v.emptyAborts = make(map[record.Offset]AbortedTxn)
	p := producerLoader{log: v.log, wrap: v.wrap}
	from, err := p.loadSnapshot(v.upToSeg[0].base, v.seg.base)
	if err != nil {
		return err
	}
	afterMarker := make(map[record.ProducerID]record.Offset)
	p.onMarker = func(b record.Batch, m marker) {
		id, at := b.ProducerID(), b.BaseOffset()
		p.state.onHighWatermark(at + 1) // forgets the ended transaction, which would slow down each later marker
		endedTxn := len(v.found) > 0 && v.found[len(v.found)-1].LastOffset == at
		if m.aborted && !endedTxn {
			v.emptyAborts[at] = AbortedTxn{id, afterMarker[id], at, p.state.lastStableAfter(completedTxn{last: at})}
		}
		afterMarker[id] = at + 1
	}
	collect := func(t AbortedTxn) {
		if t.LastOffset >= v.seg.base {
			v.found = append(v.found, t)
		}
	}
	for i := max(v.upToSeg.floor(from), 0); i < len(v.upToSeg); i++ {
		until := v.until
		if i+1 < len(v.upToSeg) {
			until = v.upToSeg[i+1].base
		}
		var invalid error
		if checked {
			until, invalid = v.checkBatches(v.upToSeg[i], until)
		}
		if err := p.replay(v.upToSeg[i], max(from, v.upToSeg[i].base), until, collect); err != nil {
			return err
		}
		if invalid != nil {
			return invalid
		}
	}
	v.scannedTo = p.state.end
	v.stableAtEnd = v.until
	if first, open := p.state.firstUnstable(); open {
		v.stableAtEnd = first
	}
	return nil
}

// checkBatches verifies the checksums of a segment. It returns until, or after an error the end of the valid batches.
func (v *txnVerifier) checkBatches(s *segment, until record.Offset) (record.Offset, error) {
	l := v.log
	l.mu.Lock()
	if v.generation != l.generation.Load() {
		l.mu.Unlock()
		return s.base, nil
	}
	segmentView := l.viewLocked(l.segments.floor(s.base), s.base)
	incomplete := s.incomplete
	l.mu.Unlock()
	if incomplete {
		return s.base, fmt.Errorf("%w: %s: %w", protocol.ErrCorruptMessage, offsetFile(s.base, logSuffix), errMissingBatches)
	}
	if segmentView.size == 0 {
		return until, nil
	}
	h, err := l.env.fds.reader(l.env.fs, s, segmentView.logPath)
	if err != nil {
		return s.base, err
	}
	defer h.Unpin()
	file := h.file
	if v.wrap != nil {
		file = v.wrap(file)
	}
	r := fileRange{to: segmentView.size}
	if err := segmentView.verifyBatches(file, &r); err != nil {
		segmentView.recordCorruption(err)
		return min(r.next, until), err
	}
	return until, nil
}

// merge returns the entries that the scan found, and the stored ones that it could not have found.
func (v *txnVerifier) merge(stored []AbortedTxn) []AbortedTxn {
	merged := slices.Clone(v.found)
	for _, t := range stored {
		if v.isBeyondScan(t) {
			merged = append(merged, t)
		}
	}
	slices.SortFunc(merged, func(a, b AbortedTxn) int { return cmp.Compare(a.LastOffset, b.LastOffset) })
	return merged
}

// isBeyondScan reports whether the batches can neither confirm nor refute a stored entry.
func (v *txnVerifier) isBeyondScan(t AbortedTxn) bool {
	switch {
	case t.LastOffset >= v.until:
		return v.active // appended since
	case t.LastOffset >= v.scannedTo: // the marker was lost with the end of the file, unless the offset is wrong
		return !slices.ContainsFunc(v.found, func(f AbortedTxn) bool {
			return f.ProducerID == t.ProducerID && f.FirstOffset == t.FirstOffset
		})
	}
	widest, ok := v.emptyAborts[t.LastOffset]
	return ok && t.ProducerID == widest.ProducerID && t.FirstOffset >= widest.FirstOffset && t.LastStable <= widest.LastStable
}

// confirm records that the stored index is correct.
func (v *txnVerifier) confirm(index storedTxns) storedTxns {
	l, s := v.log, v.seg
	checksum := checksumTxnEntries(index.entries)
	l.mu.Lock()
	defer l.mu.Unlock()
	if v.generation == l.generation.Load() {
		if index.fromFile {
			s.txns.checksum = checksum
		}
		v.markVerifiedLocked()
	}
	index.stableAtEnd = s.txns.stableAtEnd
	return index
}

func (v *txnVerifier) markVerifiedLocked() {
	t := &v.seg.txns
	t.verifiedFrom = 0
	t.corrupt = false
	t.unverifiable = false
	if !v.active {
		t.stableAtEnd = v.stableAtEnd
	}
}

// markUnverifiable keeps lookups from repeating the scan until the log is repaired.
func (v *txnVerifier) markUnverifiable() (storedTxns, error) {
	l, s := v.log, v.seg
	index, err := l.readStoredTxns(s)
	if err != nil {
		return index, err
	}
	_, compacted := l.CleanedTo() // then the scan may differ from an intact index
	if !compacted && !listsAll(index.entries, v.found) {
		index.corrupt = true
	}
	l.mu.Lock()
	if v.generation == l.generation.Load() {
		s.txns.unverifiable = true
		s.txns.corrupt = index.corrupt
	}
	l.mu.Unlock()
	return v.fallBack(index)
}

// listsAll reports whether index has an entry with the producer and marker of each of txns.
func listsAll(index, txns []AbortedTxn) bool {
	for _, t := range txns {
		i, found := slices.BinarySearchFunc(index, t.LastOffset, func(e AbortedTxn, o record.Offset) int {
			return cmp.Compare(e.LastOffset, o)
		})
		if !found || index[i].ProducerID != t.ProducerID {
			return false
		}
	}
	return true
}

func (v *txnVerifier) fallBack(index storedTxns) (storedTxns, error) {
	if index.corrupt {
		return index, fmt.Errorf("%w: %s is invalid, and so are the batches that would rebuild it",
			protocol.ErrCorruptMessage, offsetFile(v.seg.base, txnIndexSuffix))
	}
	return index, nil
}

// rebuild replaces the index with the result of a checked scan.
func (v *txnVerifier) rebuild() (storedTxns, error) {
	l, s := v.log, v.seg
	l.flushMu.Lock() // it keeps the segment loaded or unloaded, and its file names valid
	defer l.flushMu.Unlock()
	index, err := l.readStoredTxns(s)
	if err != nil {
		return index, err
	}
	l.mu.Lock()
	if err := l.checkLocked(); err != nil || v.generation != l.generation.Load() {
		l.mu.Unlock()
		return index, err
	}
	if !index.fromFile {
		index.entries = s.txns.entries // appends do not take flushMu
	}
	s.txns.entries = v.merge(index.entries)
	s.txns.saved = 0
	v.markVerifiedLocked()
	if s.loaded {
		s.index.stale = true // the flush then truncates the index files
		l.dir.flusher.request(l, flushAll)
	} else {
		s.txns.unsaved = true
	}
	index.txnList = s.txns
	logPath := l.path
	l.mu.Unlock()
	v.reportRebuild()
	if index.unsaved {
		v.saveFlushLocked(s.file(logPath, txnIndexSuffix), index.entries)
	}
	return index, nil
}

func (v *txnVerifier) reportRebuild() {
	l := v.log
	fields := []any{"topic", l.tp.Topic, "partition", l.tp.Partition, "segment", int64(v.seg.base)}
	if _, compacted := l.CleanedTo(); compacted { // an intact index may refer to batches that have been removed
		l.env.opt.Logger.Info("transaction index of compacted log rebuilt", fields...)
		return
	}
	l.env.counters.RebuiltIndexes.Add(1)
	l.env.opt.Logger.Warn("transaction index rebuilt", fields...)
}

// saveFlushLocked writes the index of an unloaded segment. If that fails, the entries stay in memory.
func (v *txnVerifier) saveFlushLocked(name string, entries []AbortedTxn) {
	l, s := v.log, v.seg
	var err error
	if len(entries) > 0 {
		err = vfs.WriteAtomic(l.env.fs, name, encodeTxnEntries(nil, entries))
	} else {
		err = l.env.fs.Remove(name)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		l.env.opt.Logger.Warn("failed to save rebuilt transaction index", "topic", l.tp.Topic,
			"partition", l.tp.Partition, "segment", int64(s.base), "error", err)
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s.txns.onDisk = len(entries) > 0
	s.txns.unload()
}
