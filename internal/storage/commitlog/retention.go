package commitlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// Retention has two steps: it advances the log start offset, and once that is stored, it removes the segments below.
// It unlists them with Log.mu and Log.flushMu held, and renames their files with only flushMu held.

// SetStart advances the log start offset, for DeleteRecords or to follow the leader. Lower offsets become
// unreadable, and the next retention pass removes the segments entirely below it. An offset at or below the current
// one is ignored; one above the high watermark returns OFFSET_OUT_OF_RANGE.
func (l *Log) SetStart(o record.Offset) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.checkLocked(); err != nil {
		return err
	}
	if o > l.HighWatermark() {
		return fmt.Errorf("%w: new start offset %d is above the high watermark %d",
			protocol.ErrOffsetOutOfRange, o, l.HighWatermark())
	}
	l.advanceStartLocked(o)
	return nil
}

// advanceStartLocked raises the log start offset to at least o, and reports whether that has changed it.
func (l *Log) advanceStartLocked(o record.Offset) bool {
	if o <= l.Start() {
		return false
	}
	l.start.Store(int64(o))
	l.epochs.TruncateStart(o)
	l.dir.checkpointer.notifyChanged(logStarts)
	return true
}

// notifyRetained tells the log's owner that the log has advanced its start offset. No lock may be held.
func (l *Log) notifyRetained() {
	l.mu.Lock()
	retained := l.watch.owner.Retained
	l.mu.Unlock()
	if retained != nil {
		retained()
	}
}

// FlushStart blocks until the log start offset set by SetStart is durable. One checkpoint write covers all logs in
// the directory. If space is scarce, it also frees the deleted segments. It returns a storage error if either fails, or
// while a move of the log is not yet durable. The offset then stays in effect, but may be lost in a crash.
func (l *Log) FlushStart() error {
	if l.pendingMoveSource() != nil {
		l.flushMu.Lock() // wait until the move is durable
		source := l.pendingMoveSource()
		l.flushMu.Unlock()
		if source != nil {
			return fmt.Errorf("%w: move of %s is not yet durable", protocol.ErrKafkaStorageError,
				l.tp)
		}
	}
	dir := l.logDir()
	err := dir.checkpointer.flushStarts()
	if err != nil && !vfs.IsNoSpace(err) {
		return err
	}
	if err == nil && !dir.isSpaceScarce() {
		return nil
	}
	// Producers, and perhaps the checkpoint itself, need the space before the next retention pass.
	if _, err := l.EnforceRetention(); err != nil {
		return err
	}
	dir.emptyTrash(context.Background())
	return dir.checkpointer.flushStarts()
}

// FlushedStart returns the durable log start offset: no lower record reappears after a crash. It catches up with the
// log start offset at the next checkpoint.
func (l *Log) FlushedStart() record.Offset {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.dir.checkpointer; c.savedStartChanges.Load() < c.startChanges.Load() {
		return min(max(record.Offset(l.startSaved.Load()), l.segments[0].base), l.Start())
	}
	return l.Start()
}

// EnforceRetention removes the segments below the log start offset and then, with cleanup.policy=delete, the oldest
// segments that exceed retention.bytes or retention.ms. It removes only entire segments below the high watermark,
// and none from an unclaimed log. A tiered log evicts by its local limits instead. It returns the number removed.
//
// It stops at a segment whose timestamps cannot be read or that cannot be removed, and returns CORRUPT_MESSAGE or a
// storage error. Segments removed before that stay removed. A log that was deleted is not an error.
func (l *Log) EnforceRetention() (int, error) {
	limits := l.loadRetentionLimits()
	if !l.mayHaveDeletableSegments(limits) {
		return 0, nil
	}
	expireErr := l.expireSegments(limits)
	n, err := l.removeBelowStart()
	err = cmp.Or(err, expireErr)
	if errors.Is(err, errDeleted) {
		return n, nil // the log was deleted after the caller listed it
	}
	return n, err
}

// mayHaveDeletableSegments is a cheap check that spares most logs a retention pass. Segments are removed oldest first, so
// it examines only the first one, unless a timestamp is unknown: the pass loads them all, and ListDeletable needs them.
func (l *Log) mayHaveDeletableSegments(limits retentionLimits) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.segments[0]
	switch {
	case !l.claimed.Load():
		return false
	case l.salvaging.Load(): // waiting for flushMu would delay retention of the directory's other logs
		return false
	case l.checkLocked() != nil: // the pass returns the error
		return true
	case len(l.segments) == 1 && s.size == 0:
		return false
	}
	return max(l.Start(), limits.start) > s.base || s.size == 0 || limits.bytes >= 0 ||
		slices.ContainsFunc(l.segments, func(s *segment) bool { return !s.loaded && s.maxTimestamp < 0 }) ||
		limits.age >= 0 && l.env.expiryMs(limits.age)-s.largestTimestamp() > limits.age.Milliseconds()
}

// loadTimestamps ensures that the segments from the log start offset on know their largest timestamps.
func (l *Log) loadTimestamps() error {
	segments := l.segmentsSnapshot()
	for _, s := range segments[max(segments.floor(l.Start()), 0):] {
		if l.loadIndexedTimestamp(s) {
			continue
		}
		if _, err := l.maxTimestampOf(s); err != nil {
			return l.readError(err)
		}
	}
	return nil
}

// expireSegments advances the log start offset past the segments that exceed the limits.
func (l *Log) expireSegments(limits retentionLimits) error {
	if err := l.loadTimestamps(); err != nil {
		return err
	}
	l.mu.Lock()
	advanced := false
	if l.checkAppendLocked() == nil { // during a truncation, the segments are not final
		advanced = l.advanceStartLocked(min(limits.start, l.HighWatermark()))
		n := l.countExpiredLocked(0, l.belowStart())
		n = l.countExpiredLocked(n, l.exceedsRetentionBytesLocked(l.segments[n:], limits.bytes))
		n = l.countExpiredLocked(n, l.exceedsRetentionAgeLocked(limits.age))
		for n > 0 && l.segmentEndLocked(n-1) > limits.end {
			n--
		}
		advanced = n > 0 && l.advanceStartLocked(l.segmentEndLocked(n-1)) || advanced
	}
	l.mu.Unlock()
	if advanced {
		l.notifyRetained()
	}
	return nil
}

// segmentEndLocked returns the exclusive bound of the offsets of segment i.
func (l *Log) segmentEndLocked(i int) record.Offset {
	if i+1 < len(l.segments) {
		return l.segments[i+1].base
	}
	return l.End()
}

// expiry reports whether a segment may be removed. next is the base offset of the following segment. It is called
// for the oldest segment first.
type expiry func(s *segment, next record.Offset) bool

func (l *Log) belowStart() expiry {
	start := l.Start()
	return func(_ *segment, next record.Offset) bool { return next <= start }
}

// exceedsRetentionBytesLocked expires one of the retained segments only if at least retention.bytes remain without it.
func (l *Log) exceedsRetentionBytesLocked(retained []*segment, limit int64) expiry {
	excess := -limit
	for _, s := range retained {
		excess += s.size
	}
	return func(s *segment, _ record.Offset) bool {
		if limit < 0 || excess-s.size < 0 {
			return false
		}
		excess -= s.size
		return true
	}
}

func (l *Log) exceedsRetentionAgeLocked(age time.Duration) expiry {
	now := l.env.expiryMs(age)
	return func(s *segment, _ record.Offset) bool {
		// A segment that has lost batches may have lost its time index too, so it waits for the next complete one.
		newest := int64(record.NoTimestamp)
		for i := l.segments.floor(s.base) + 1; s.incomplete && i < len(l.segments); i++ {
			newest = max(newest, s.maxTimestamp, s.indexedTimestamp)
			s = l.segments[i]
		}
		return age >= 0 && now-max(newest, s.largestTimestamp()) > age.Milliseconds()
	}
}

// removeBelowStart removes the segments below the log start offset, and returns their number. The active segment is
// rolled first, and never removed if it is empty.
func (l *Log) removeBelowStart() (int, error) {
	l.flushMu.Lock()
	n, after, err := l.removeBelowStartFlushLocked()
	l.flushMu.Unlock()
	after()
	return n, err
}

// loadIndexedTimestamp reports whether a segment is incomplete, and if so sets its indexedTimestamp. Unlike
// maxTimestampOf, it does not compare the time index with the batches, some of which are lost.
func (l *Log) loadIndexedTimestamp(s *segment) (incomplete bool) {
	l.mu.Lock()
	incomplete = s.incomplete
	name := s.file(l.path, timeIndexSuffix)
	l.mu.Unlock()
	if !incomplete {
		return false
	}
	b, _ := readIndexFile(l.env.fs, name) // without the index, only the next segment counts
	if entries, ok := decodeTimeEntries(b); ok && len(entries) > 0 {
		l.mu.Lock()
		defer l.mu.Unlock()
		s.indexedTimestamp = entries[len(entries)-1].timestamp
	}
	return true
}

// removeBelowStartFlushLocked implements removeBelowStart. The caller must invoke after with no lock held.
func (l *Log) removeBelowStartFlushLocked() (n int, after func(), err error) {
	after = func() {}
	l.mu.Lock()
	if err = l.checkLocked(); err == nil {
		n = l.countExpiredLocked(0, l.belowStart())
	}
	if n > 0 && n == len(l.segments) {
		l.rollLocked(l.End())
	}
	active := l.segments.active()
	needsFile := n > 0 && !active.onDisk
	if needsFile {
		err = l.createFileLocked(active)
	}
	// The directory entry and producer snapshot of the new first segment must be durable before the old segments are
	// removed.
	needsFlush := needsFile && err == nil || n > 0 && err == nil && !l.segments[n].synced &&
		(n == len(l.segments)-1 || l.segments[n].snapshot != nil)
	l.mu.Unlock()
	if needsFlush {
		op := flushOp{log: l}
		after, err = op.allFlushLocked()
	}
	if n > 0 && vfs.IsNoSpace(err) && l.Err() == nil {
		n, err = l.prepareRemovalWithoutSpace(n)
	}
	if err == nil {
		err = l.dropSegmentsFlushLocked(n)
	}
	if err != nil {
		return 0, after, l.logDir().ioError("remove segments of "+l.tp.String(), err)
	}
	return n, after, nil
}

// prepareRemovalWithoutSpace prepares the removal of up to n segments when nothing can be written, and
// returns how many may be removed. It makes only the new first segment's directory entry durable.
// The producer snapshot follows with the next flush; a crash before that forgets producers whose
// records were all removed.
func (l *Log) prepareRemovalWithoutSpace(n int) (int, error) {
	l.mu.Lock()
	for n > 0 && !l.segments[n].onDisk {
		n--
	}
	logPath := l.path
	l.dir.flusher.request(l, flushAll)
	l.mu.Unlock()
	return n, l.env.fs.SyncDir(logPath)
}

// countExpiredLocked returns the number of oldest segments that are expired, given that n of them are.
func (l *Log) countExpiredLocked(n int, expired expiry) int {
	for ; n < len(l.segments); n++ {
		s, next := l.segments[n], l.segmentEndLocked(n)
		if s == l.segments.active() && s.size == 0 || next > l.HighWatermark() || !expired(s, next) {
			break
		}
	}
	return n
}

// dropSegmentsFlushLocked removes the n oldest segments from the log. Their files are renamed now and deleted after
// file.delete.delay.ms.
func (l *Log) dropSegmentsFlushLocked(n int) error {
	if n == 0 {
		return nil
	}
	segments := l.segmentsSnapshot()
	removed, first := segments[:n], segments[n].base
	if int64(first) > l.startSaved.Load() {
		// A full disk needs the space first. After a crash just then, the segments are reported as a missing prefix.
		if err := l.logDir().checkpointer.flushStarts(); err != nil && !vfs.IsNoSpace(err) {
			return err
		}
	}
	if err := l.leaveJournalFlushLocked(removed); err != nil {
		return err
	}
	if err := removeFromManifestFlushLocked(l, removed); err != nil {
		return err
	}
	l.mu.Lock()
	l.removed = new(l.extendRemovedLocked(n))
	l.setSegmentsLocked(slices.Clone(l.segments[n:]))
	if int64(first) > l.recoveryPoint.Load() {
		l.recoveryPoint.Store(int64(first))
	}
	l.unsynced.contents = true
	logPath := l.path
	delay := l.cfg.FileDeleteDelay
	trash := &l.dir.trash
	l.mu.Unlock()
	l.env.counters.DeletedSegments.Add(int64(n))
	for _, s := range removed {
		if err := l.retireSegment(s, logPath, trash, delay); err != nil {
			return err
		}
	}
	return nil
}

// retireSegment renames a segment's files and schedules their removal.
func (l *Log) retireSegment(s *segment, logPath string, trash *trash,
	delay time.Duration,
) error {
	l.mu.Lock()
	l.snapshots = l.snapshots.without(s.base)
	l.mu.Unlock()
	suffixes := append(slices.Clone(segmentSuffixes), snapshotSuffix)
	return l.env.retireFiles(s, logPath, suffixes, trash, delay)
}
