package commitlog

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog/epochs"
)

// Operators delete the oldest segments when a disk fills. That does not move the log start offset, which followers would
// adopt (decision 0070). Empty placeholder segments stand for the missing prefix, and the log stays online. A repair
// fills them from other copies, and AbandonPrefix gives up what none has.

// prefixCheckInterval bounds how long the space of a deleted segment stays in use because its file is open.
const prefixCheckInterval = 10 * time.Second

// markMissingLocked marks a sealed segment of which no batch remains.
func markMissingLocked(l *Log, s *segment) {
	s.missing = true
	s.txns.corrupt = s.txns.corrupt || !s.txns.onDisk // it may have had an index, so its aborts are unknown
	markCorruptLocked(l, s, "log segment missing", missingError(s))
}

func missingError(s *segment) error {
	return fmt.Errorf("%w: %s is missing: %w", protocol.ErrKafkaStorageError, offsetFile(s.base, logSuffix), errMissingBatches)
}

// countMissingPrefixLocked returns the number of oldest segments that hold no record of the log, up to the last missing
// one among them.
func (l *Log) countMissingPrefixLocked() (n int) {
	for i := 0; i < len(l.segments)-1; i++ {
		switch s := l.segments[i]; {
		case s.missing:
			n = i + 1
		case s.size > 0 && l.segments[i+1].base > l.Start():
			return n
		}
	}
	return n
}

// missingPrefix returns the offsets of the missing prefix. They are empty if there is none, or the log is offline.
func (l *Log) missingPrefix() OffsetRange {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.missingPrefixLocked()
}

func (l *Log) missingPrefixLocked() OffsetRange {
	n := l.countMissingPrefixLocked()
	if n == 0 || l.checkAppendLocked() != nil || l.segments[n].base <= l.Start() {
		return OffsetRange{}
	}
	return OffsetRange{l.Start(), l.segments[n].base}
}

// isDeferred reports whether f belongs to the missing prefix of an offline log, which waits until that is loaded.
func (c *logCopy) isDeferred(f *segmentFile) bool { return !c.online && f.base < c.prefixEnd }

// isFirstMissing reports whether f is a placeholder that holds the log start offset. Its replacement is named after its
// first batch, which may begin before that offset.
func (c *logCopy) isFirstMissing(f *segmentFile) bool {
	return f.missing && f == c.files[0] && f.base <= c.start
}

func (d *logDir) checkPrefixes(ctx context.Context) {
	for _, l := range d.list() {
		if ctx.Err() == nil && l.End() > l.Start() && l.claimed.Load() && !l.salvaging.Load() {
			_ = l.checkPrefix() // a read of the segment reports the error
		}
	}
}

// checkPrefix marks the oldest segments as missing whose files were deleted or emptied while the log was open. It removes
// the placeholders below the log start offset.
func (l *Log) checkPrefix() error {
	// Without flushMu, these are only hints. An idle log with one segment costs no system call.
	appended := l.appended.Load()
	isWritten := l.checkedAppends.Swap(appended) != appended
	if len(l.findDeletedPrefix()) == 0 && (!isWritten && l.Corruption() == nil || l.findDeletedActive() == nil) {
		return nil
	}
	if err := l.sealDeletedActive(); err != nil {
		return err
	}
	if err := l.markDeletedPrefix(); err != nil {
		return err
	}
	_, err := l.removeBelowStart()
	return err
}

// findDeletedPrefix returns the sealed segments that have lost all batches, up to the first that still has records.
func (l *Log) findDeletedPrefix() (deleted []*segment) {
	segments := l.segmentsSnapshot()
	for i, s := range segments[:max(len(segments)-1, 0)] {
		l.mu.Lock()
		name, size := s.file(l.path, logSuffix), s.size
		// The target of a symlink may be on a disk that is only unmounted.
		isCheckable := s.synced && !l.hasLinks && l.checkLocked() == nil
		// Followers get a moment to fetch the last records from a file that is still open.
		isReplicating := s.next > l.HighWatermark() && l.env.nowMs()-s.modified < prefixCheckInterval.Milliseconds()
		l.mu.Unlock()
		if !isCheckable || isReplicating {
			break
		}
		switch {
		case size == 0:
		case l.env.isDeletedOrEmpty(name):
			deleted = append(deleted, s)
		case segments[i+1].base > l.Start():
			return deleted
		}
	}
	return deleted
}

func (e *env) isDeletedOrEmpty(name string) bool {
	info, err := e.failFastFS.Stat(name)
	return errors.Is(err, fs.ErrNotExist) || err == nil && info.Size == 0
}

// findDeletedActive returns the active segment if it has lost all batches, or nil.
func (l *Log) findDeletedActive() *segment {
	l.mu.Lock()
	if l.checkAppendLocked() != nil || l.hasLinks || l.segments.active().size == 0 {
		l.mu.Unlock()
		return nil
	}
	s := l.segments.active()
	name := s.file(l.path, logSuffix)
	l.mu.Unlock()
	if !l.env.isDeletedOrEmpty(name) {
		return nil
	}
	return s
}

// sealDeletedActive starts a new segment if the file of the active one was deleted, because appends to that would be lost.
// The old one is then like any other lost segment. If the whole directory is gone, the log goes offline instead.
func (l *Log) sealDeletedActive() error {
	op := flushOp{log: l}
	return op.run(func() (after func(), err error) {
		after = func() {}
		s := l.findDeletedActive()
		if s == nil {
			return after, nil
		}
		l.mu.Lock()
		file, err := l.env.failFastFS.OpenWrite(s.file(l.path, logSuffix)) // for the flush
		if errors.Is(err, fs.ErrNotExist) {
			l.failLocked(fmt.Errorf("%w: %s was removed while the broker was running", protocol.ErrKafkaStorageError, l.path))
		}
		l.mu.Unlock()
		if err != nil {
			return after, err
		}
		if err := errors.Join(file.Close(), l.Roll()); err != nil {
			return after, err
		}
		after, err = op.allFlushLocked()
		l.mu.Lock()
		defer l.mu.Unlock()
		markCorruptLocked(l, s, "log segment missing", missingError(s))
		return after, err
	})
}

func (l *Log) markDeletedPrefix() error {
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	deleted := l.findDeletedPrefix()
	var entries []manifestEntry
	l.mu.Lock()
	deleted = slices.DeleteFunc(deleted, func(s *segment) bool { return s.missing })
	for _, s := range deleted {
		entries = append(entries, s.manifestEntry())
		l.env.fds.drop(s)
	}
	logPath := l.path
	l.mu.Unlock()
	if err := l.env.createPlaceholders(logPath, entries); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range deleted {
		s.inManifest = true
		s.txns.corrupt = true
		markMissingLocked(l, s)
		l.epochs.MarkDirty() // its checkpoint may have been as old
		l.generation.Add(1)
	}
	return nil
}

// A LostPrefix is the oldest records of a log, whose files were deleted and which no other copy had.
type LostPrefix struct {
	OffsetRange
	Time time.Time // when they were given up
}

// LostPrefix returns the last loss since the log was loaded, or nil. The caller must not modify it.
func (l *Log) LostPrefix() *LostPrefix {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lostPrefix
}

// AbandonPrefix advances the log start offset to an offset in the missing prefix, or to its end. The caller must have
// found that no other copy has a lower one. It returns the offsets given up, which are empty if they are no longer
// missing, and a storage error if their placeholders have been overwritten or cannot be removed yet.
func (l *Log) AbandonPrefix(to record.Offset) (lost OffsetRange, err error) {
	if err := l.checkPlaceholders(); err != nil {
		return lost, storageError(err)
	}
	l.mu.Lock()
	if missing := l.missingPrefixLocked(); missing.From < to && to <= missing.To {
		lost = OffsetRange{missing.From, to}
		total := lost
		if l.lostPrefix != nil && l.lostPrefix.To == lost.From {
			total.From = l.lostPrefix.From
		}
		l.lostPrefix = &LostPrefix{total, time.Now()}
		if to > l.HighWatermark() { // no follower can fetch them, so they would never be committed
			l.highWatermark.Store(int64(to))
			l.producers.onHighWatermark(to)
		}
		l.advanceStartLocked(to)
	}
	l.mu.Unlock()
	l.notifyRetained()
	_, err = l.removeBelowStart()
	return lost, err
}

// checkPlaceholders returns an error if an operator has put a file of the missing prefix back.
func (l *Log) checkPlaceholders() error {
	var names []string
	l.mu.Lock()
	for _, s := range l.segments[:l.countMissingPrefixLocked()] {
		if s.missing {
			names = append(names, s.file(l.path, logSuffix))
		}
	}
	l.mu.Unlock()
	for _, name := range names {
		if info, err := l.env.fs.Stat(name); err == nil && info.Size > 0 {
			return fmt.Errorf("%s was restored while the broker was running, and is loaded at its next start", name)
		}
	}
	return nil
}

// restoreEpochs completes the leader epochs of a missing prefix, if their checkpoint was deleted with it. Logs that
// have the same epoch at an offset agree on all earlier ones, so it takes them from the replicas that do.
func (r *repairer) restoreEpochs() {
	l := r.log
	for _, source := range r.sources {
		if !r.online || r.prefixEnd <= r.start || len(r.epochs.Entries) == 0 || r.epochs.Entries[0].Start <= r.start {
			return
		}
		first := r.epochs.Entries[0]
		q := r.query(first.Start, first.Start+1)
		q.HeadersOnly = true
		q.ReplicaOnly = true
		for _, e := range source(r.ctx, q) {
			l.mu.Lock()
			known := l.epochs.Entries
			if e.From < e.To && e.epochAt(first.Start) == first.Epoch && len(known) > 0 && known[0] == first {
				l.epochs.Entries = slices.Concat(e.Epochs, known[1:])
				l.epochs.TruncateStart(l.Start())
				r.epochs = epochs.Cache{Entries: l.epochs.Entries}
			}
			l.mu.Unlock()
		}
	}
}

// divideMissing divides file i in two if it is a placeholder that cannot be restored as one segment: it may stand for
// many, and the sources may have only a part. Each half is a placeholder, so a crash loses no evidence.
func (r *repairer) divideMissing(i int) error {
	f, l := r.files[i], r.log
	if !f.missing {
		return nil
	}
	at := r.findDivision(f)
	if at <= f.base || at >= f.limit {
		return nil
	}
	if err := r.checkSpace(0); err != nil {
		return err
	}
	if err := r.lockFile(f); err != nil {
		return err
	}
	defer l.flushMu.Unlock()
	if err := l.env.createPlaceholders(r.path, []manifestEntry{{at, unknownSize}}); err != nil {
		l.logDir().markOffline(fmt.Errorf("repair %s: %w", l.tp, err)) // the files may no longer match the segments
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	rest := &segment{
		base: at, next: f.limit, size: unknownSize, modified: f.seg.modified, maxTimestamp: record.NoTimestamp,
		txns: txnList{verifiedFrom: unverified, corrupt: true}, corruption: f.seg.corruption,
		sealed: true, synced: true, onDisk: true, inManifest: true, incomplete: true, missing: true,
	}
	f.seg.next = at
	f.seg.txns.corrupt = true
	l.setSegmentsLocked(slices.Insert(slices.Clone(l.segments), l.segments.floor(at)+1, rest))
	r.files = slices.Insert(r.files, i+1, &segmentFile{base: at, seg: rest, suspect: true, incomplete: true, missing: true})
	r.setLimits()
	return nil
}

// findDivision returns the first offset of a placeholder at which a segment is full, or at which the batches of the
// sources begin or end. It returns f.limit if there is none.
func (r *repairer) findDivision(f *segmentFile) record.Offset {
	capacity := max(f.wantSize, r.log.Config().SegmentBytes)
	var size int64
	from := max(f.base, r.start)
	for next := from; next < f.limit; {
		e := r.fetchHeaders(next, f.limit)
		switch {
		case e.From > next && next == from:
			return e.From
		case e.From > next:
			return next
		}
		for header := range slices.Chunk(e.Batches, record.HeaderSize) {
			b := record.Batch(header)
			size += int64(batchSize(b))
			if b.BaseOffset() > from && (size > capacity || b.LastOffset()-f.base >= math.MaxInt32) {
				return b.BaseOffset()
			}
		}
		next = e.To
	}
	return f.limit
}

// fetchHeaders returns the lowest extent of [from, to) that any source has in this log's leader epochs, with only the
// headers of its batches. If there is none, it is empty and starts at to.
func (r *repairer) fetchHeaders(from, to record.Offset) Extent {
	q := r.query(from, to)
	q.HeadersOnly = true
	history := r.history()
	lowest := Extent{OffsetRange: OffsetRange{to, to}}
	for _, source := range r.sources {
		for _, e := range source(r.ctx, q) {
			if e.From < lowest.From && slices.Equal(history.SharedOffsets(&e), []OffsetRange{e.OffsetRange}) {
				lowest = e
			}
		}
		if lowest.From == from {
			break
		}
	}
	return lowest
}
