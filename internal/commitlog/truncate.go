package commitlog

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
)

// Truncate removes all batches that reach the offset or go beyond it, and what is known of them: as
// a follower does whose leader has other records there. The log then ends at the offset or, if that
// was inside a batch, before it. A higher offset than the log's end changes nothing but the leader
// epochs. It returns when what was removed can't come back after a crash, and puts nothing on disk
// of what stays.
func (l *Log) Truncate(to record.Offset) error {
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	t := truncation{l}
	if err := t.check(); err != nil {
		return err
	}
	return t.to(to)
}

// TruncateFully removes everything; the log goes on at the offset.
func (l *Log) TruncateFully(at record.Offset) error {
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	t := truncation{l}
	if err := t.check(); err != nil {
		return err
	}
	return t.fully(at)
}

// truncation removes the end of a log, or all of it. Log.flushMu is held from beginning to end: no
// save and no other truncation comes between. Log.mu is given up in between, and appends are
// refused by Log.cutting meanwhile, because the log's end is lower before the files and the
// producers are.
type truncation struct{ log *Log }

// check refuses what can't be cut: while a move isn't on disk, what is cut would come back with the
// old folder.
func (t *truncation) check() error {
	l := t.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.checkLocked(); err != nil || l.left == nil {
		return err
	}
	return fmt.Errorf("%w: the move of %s isn't on disk", protocol.ErrKafkaStorageError, l.tp)
}

func (t *truncation) to(to record.Offset) error {
	l := t.log
	l.mu.Lock()
	if to >= l.End() {
		l.epochs.TruncateEnd(to) // their file is written with the next flush, see AssignEpochStart
		l.mu.Unlock()
		return nil
	}
	base := l.segments[0].base
	l.mu.Unlock()
	if to < base {
		return t.fully(to)
	}
	return t.cut(to)
}

// lowerRecoveryPoint makes the next start scan from the offset on, before bytes below the old
// recovery point change. What is flushed below held stays so.
func (t *truncation) lowerRecoveryPoint(to, held record.Offset) error {
	l := t.log
	l.mu.Lock()
	lower := int64(to) < l.recoveryPoint.Load()
	if lower {
		l.recoveryPoint.Store(int64(to))
	}
	l.flushed.Store(min(l.flushed.Load(), int64(held)))
	if l.cleanedTo.Load() > int64(to) { // what comes in its place was never compacted
		l.cleanedTo.Store(int64(to))
	}
	dir := l.dir
	l.mu.Unlock()
	if !lower {
		return nil
	}
	return dir.checkpointer.writeNow(recoveryPoints | cleanerOffsets)
}

// cutPoint is where a log is cut.
type cutPoint struct {
	i    int           // index of the segment
	pos  int64         // where its bytes end
	held record.Offset // end of the last batch that stays, or the segment's base
	next record.Offset // the log's new end: above held in a gap that compaction left
}

// cut truncates within the log: to is above the first base offset and below the end. Appends are
// refused from when the end is lower until the files and the producers are too.
//
// Nothing of what stays is synced. Bytes are never written in the place of others: what is appended
// goes into a new segment, whose name is on disk before the first append. After a power cut the
// file before it may have its old length again, and the next start, which looks at it because the
// recovery point was lowered first, cuts it where the new segment begins. Segments behind it are
// removed one by one, names synced, for else one of them could come back behind new records. Leader
// epochs are learnt from the batches, and producers from snapshots at or below the recovery point.
func (t *truncation) cut(to record.Offset) error {
	l := t.log
	c, err := t.findPoint(to)
	if err != nil {
		return l.readError(err)
	}
	point := c.held
	if c.pos > 0 {
		point-- // the next start looks at the segment that is cut, where another follows it
	}
	if err := t.lowerRecoveryPoint(point, c.held); err != nil {
		return err
	}
	committed := c.next < l.HighWatermark() // only after an unclean election
	segments, folder := t.lowerEnd(c)
	err = t.removeFrom(segments, c.i+1, folder)
	if err == nil {
		l.mu.Lock()
		err = t.cutSegmentLocked(segments[c.i], c)
		l.mu.Unlock()
	}
	if err == nil {
		err = t.rewindProducers(c.next)
	}
	if err == nil {
		err = l.env.fs.SyncDir(folder)
	}
	if err == nil && committed { // the old checkpoints would call the next records deleted, or committed
		err = l.logDir().checkpointer.writeNow(logStarts | highWatermarks)
	}
	if err != nil {
		return t.failed(err)
	}
	l.mu.Lock()
	l.segments.active().snapshot = l.producers.encodeSnapshot() // as when a segment is rolled
	l.cutting = false
	l.dir.flusher.request(l, flushAll)
	l.mu.Unlock()
	// recovery takes it for a lost write unless there is a snapshot, and all before it is synced
	if c.held < c.next {
		return t.save()
	}
	return nil
}

// lowerEnd makes the log end at the cut, for appends and readers. It returns the segments that
// there were.
func (t *truncation) lowerEnd(c cutPoint) (segments segmentList, folder string) {
	l := t.log
	l.mu.Lock()
	defer l.mu.Unlock()
	l.cutting = true
	segments = l.segments
	l.dirty += c.pos
	for _, s := range segments[c.i:] {
		l.dirty -= s.size
	}
	l.dirty = max(l.dirty, 0)
	l.setSegmentsLocked(slices.Clone(segments[:c.i+1]))
	l.cuts.Add(1)
	l.setEndLocked(c.next)
	l.start.Store(min(l.start.Load(), int64(c.next))) // inside the batch that went
	l.highWatermark.Store(min(l.highWatermark.Load(), int64(c.next)))
	l.epochs.TruncateEnd(c.next)
	return segments, l.folder
}

// removeFrom removes the segments from the i-th on, so that a crash at any moment leaves a log
// without a hole. A segment before one that goes may have been cut by a truncation that nothing has
// put on disk yet: the name of the segment behind it was all that told of the cut.
func (t *truncation) removeFrom(segments segmentList, i int, folder string) error {
	for n := len(segments) - 1; n >= i; n-- {
		if n > 0 {
			if err := t.syncCut(segments[n-1], folder); err != nil {
				return err
			}
		}
		if err := t.log.env.removeFromEnd(segments[n:n+1], folder); err != nil {
			return err
		}
	}
	return nil
}

// syncCut syncs a segment whose file may be longer on disk than it is.
func (t *truncation) syncCut(s *segment, folder string) error {
	l := t.log
	l.mu.Lock()
	unknown := s.onDisk && !s.synced && s.syncedSize < 0
	l.mu.Unlock()
	if !unknown {
		return nil
	}
	save := save{log: l, folder: folder}
	return save.syncLogFile(s)
}

// failed takes the log offline: it was truncated in part, and only the next start can tell how far.
func (t *truncation) failed(err error) error {
	l := t.log
	err = l.logDir().ioError("truncate "+l.tp.String(), err)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.failLocked(err)
	return err
}

// findPoint finds where the log is cut so that no batch reaches the offset.
func (t *truncation) findPoint(to record.Offset) (cutPoint, error) {
	l := t.log
	l.mu.Lock()
	i := l.segments.floor(to)
	v := l.viewLocked(i, to)
	folder := l.folder
	l.mu.Unlock()
	c := cutPoint{i: i, held: v.seg.base, next: to}
	if v.size == 0 {
		return c, nil
	}
	h, err := l.env.fds.reader(l.env.fs, v.seg, folder)
	if err != nil {
		return c, err
	}
	defer h.Unpin()
	sc := newScan(h.file, v.size)
	defer sc.close()
	err = v.withIndex(func() error { return v.findCut(&sc, &c, to) })
	return c, err
}

func (v *view) findCut(sc *scan, c *cutPoint, to record.Offset) error {
	b, _, pos, err := v.find(sc, to)
	if err != nil {
		return err
	}
	c.pos, c.next = pos, to
	if b == nil {
		c.pos = v.size
	} else {
		c.next = min(to, b.BaseOffset())
	}
	c.held, err = v.endBefore(sc, c.pos)
	return err
}

// endBefore is the end of the last batch below a position where a batch begins or the segment ends.
func (v *view) endBefore(sc *scan, pos int64) (record.Offset, error) {
	var at int64
	if e, ok := floorPosition(v.entries, pos-1); ok {
		if _, err := v.entryBatch(sc, e); err != nil {
			return 0, err
		}
		at = int64(e.pos())
	}
	next := v.seg.base
	for at < pos {
		b, size, err := sc.header(at)
		if err != nil {
			return 0, v.damaged(at, err)
		}
		at, next = at+size, b.NextOffset()
	}
	return next, nil
}

// cutSegmentLocked makes the segment end at a position, and begins a new one where the log goes on:
// bytes that stay may be on their way to a client, and no other bytes take the place of those that
// go. Where nothing of the segment stays, the new one takes its place.
func (t *truncation) cutSegmentLocked(s *segment, c cutPoint) (err error) {
	l := t.log
	l.changes.Add(1) // a read that has begun since the end was lowered knows the segment's old size
	if c.pos == 0 {
		err = t.restartSegmentLocked(s, s.base)
		if err != nil || c.held == c.next {
			return err
		}
	} else if err = l.env.truncateFileLocked(s, l.folder, c.pos); err == nil {
		err = t.reloadSegmentLocked(s, c.pos, c.held)
	}
	if err != nil {
		return err
	}
	s = l.segments.active()
	s.addTime()
	s.sealed = true
	return tail{l}.beginLocked(c.next)
}

// restartSegmentLocked replaces the active segment, of which nothing is left, by an empty one.
// Where it keeps its name, a new file takes the old one's place in one step: without any, nothing
// would tell where the log goes on.
func (t *truncation) restartSegmentLocked(s *segment, next record.Offset) error {
	l := t.log
	l.setSegmentsLocked(slices.Clone(l.segments[:len(l.segments)-1]))
	if next != s.base {
		if err := l.env.removeSegment(s, l.folder); err != nil {
			return err
		}
		return tail{l}.beginLocked(next)
	}
	err := l.env.removeFiles(s, l.folder, indexSuffix, timeIndexSuffix, txnIndexSuffix)
	if err != nil {
		// with entries and no batches, the segment would look like one that lost them
		return err
	}
	if err := l.env.replaceFile(s.file(l.folder, logSuffix), nil); err != nil {
		return err
	}
	l.unsynced.contents = true
	tail{l}.addLocked(next).onDisk = true
	return nil
}

// reloadSegmentLocked brings a segment's account in line with a file that was cut at pos.
func (t *truncation) reloadSegmentLocked(s *segment, pos int64, next record.Offset) error {
	l := t.log
	if err := l.env.loadIndexesLocked(s, l.folder); err != nil {
		return err
	}
	s.size, s.next, s.sealed, s.synced, s.preallocated, s.syncedSize = pos, next, false, false, 0,
		-1
	s.checked.cut(pos)
	n, _ := slices.BinarySearchFunc(s.index.entries, pos, func(e offsetEntry, p int64) int {
		return int(int64(e.pos()) - p)
	})
	s.index = offsetIndex{
		entries: slices.Clone(s.index.entries[:n]), saved: min(s.index.saved, n),
		stale: true,
	}
	rel := s.clampRelative(next)
	n, _ = slices.BinarySearchFunc(s.times.entries, rel, func(e timeEntry, r uint32) int {
		return int(int64(e.rel) - int64(r))
	})
	last := timeEntry{timestamp: -1}
	if n > 0 {
		last = s.times.entries[n-1]
	}
	s.times = timeIndex{
		entries: slices.Clone(s.times.entries[:n]), saved: min(s.times.saved, n),
		last: last, stale: true,
	}
	n = len(s.txns.entries)
	for n > 0 && s.txns.entries[n-1].LastOffset >= next {
		n--
	}
	s.txns.entries, s.txns.saved = slices.Clone(s.txns.entries[:n]), min(s.txns.saved, n)
	s.sinceIndexed = pos
	if n := len(s.index.entries); n > 0 {
		s.sinceIndexed -= int64(s.index.entries[n-1].pos())
	}
	s.maxTimestamp, s.maxTimestampAt = last.timestamp, s.base+record.Offset(last.rel)
	return t.raiseTimestampLocked(s)
}

// raiseTimestampLocked looks for larger timestamps behind the last time index entry.
func (t *truncation) raiseTimestampLocked(s *segment) error {
	l := t.log
	h, err := l.env.fds.reader(l.env.fs, s, l.folder)
	if err != nil {
		return err
	}
	defer h.Unpin()
	sc := newScan(h.file, s.size)
	defer sc.close()
	var pos int64
	if e, ok := floorOffset(s.index.entries, s.clampRelative(s.maxTimestampAt)); ok &&
		s.maxTimestamp >= 0 {
		pos = int64(e.pos())
	}
	for {
		b, size, err := sc.header(pos)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if errors.Is(err, errTorn) {
			return fmt.Errorf("%w: no batch at position %d of %s", protocol.ErrCorruptMessage, pos,
				offsetFile(s.base, logSuffix))
		}
		if err != nil {
			return err
		}
		if b.MaxTimestamp() > s.maxTimestamp {
			s.maxTimestamp, s.maxTimestampAt = b.MaxTimestamp(), b.LastOffset()
		}
		pos += size
	}
}

// fully begins the log anew at an offset.
func (t *truncation) fully(at record.Offset) error {
	l := t.log
	if err := t.lowerRecoveryPoint(0, 0); err != nil {
		return err
	}
	l.mu.Lock()
	l.cutting = true
	segments, folder := l.segments, l.folder
	keep := 0
	if segments[0].base == at {
		keep = 1
	}
	l.cuts.Add(1)
	l.setSegmentsLocked(segments[:1:1])
	l.mu.Unlock()
	err := errors.Join(t.removeFrom(segments, keep, folder), t.removeSnapshots(folder, 0))
	l.mu.Lock()
	err = errors.Join(err, t.restartSegmentLocked(segments[0], at))
	l.setEndLocked(at)
	for _, o := range []interface{ Store(int64) }{
		&l.start, &l.highWatermark, &l.flushed,
		&l.recoveryPoint,
	} {
		o.Store(int64(at))
	}
	l.epochs.Clear()
	l.producers.reset(at)
	l.dirty = 0
	l.cutting = false
	dir := l.dir
	l.mu.Unlock()
	if err != nil {
		return t.failed(err)
	}
	if err := t.save(); err != nil {
		return err
	}
	return dir.checkpointer.writeNow(recoveryPoints | logStarts | highWatermarks)
}

// save makes a truncation durable: epochs, names and what is left.
func (t *truncation) save() error {
	save := save{log: t.log}
	_, err := save.allFlushLocked() // nobody waits for offsets that were cut off
	return err
}

// rewindProducers brings the producers' state back to a lower offset.
func (t *truncation) rewindProducers(to record.Offset) error {
	l := t.log
	l.mu.Lock()
	folder, behind := l.folder, l.producers.end <= to && len(l.producers.byID) == 0
	l.mu.Unlock()
	if err := t.removeSnapshots(folder, to+1); err != nil {
		return err
	}
	if behind {
		return nil
	}
	p := producerLoad{log: l}
	return p.load(to, false)
}

// removeSnapshots removes the snapshots at or above an offset.
func (t *truncation) removeSnapshots(folder string, from record.Offset) error {
	l := t.log
	l.mu.Lock()
	kept, gone := l.snapshots.split(from)
	l.snapshots = kept
	l.unsynced.contents = true
	l.mu.Unlock()
	return l.env.removeSnapshots(folder, gone)
}
