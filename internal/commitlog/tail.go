package commitlog

import (
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// tail writes to the active segment and creates new ones. Log.mu must be held unless the log is still being loaded.
// Its methods never fsync; the flusher flushes sealed segments.
type tail struct{ log *Log }

// fits reports whether o is within the segment's range of relative offsets.
func (s *segment) fits(o record.Offset) bool {
	_, ok := s.relative(o)
	return ok
}

// writeFileLocked performs the single write of an append. If the write fails, it truncates any partial data.
func (t tail) writeFileLocked(s *segment, buf []byte) error {
	l := t.log
	h, err := l.env.fds.writer(l.env.failFastFS, s, l.path)
	if err != nil {
		return l.dir.ioError("open segment", err)
	}
	defer h.Unpin()
	if !s.onDisk {
		s.onDisk, l.unsynced.contents = true, true
	}
	t.preallocateLocked(s, h.file, int64(len(buf)))
	if _, err := h.file.WriteAt(buf, s.size); err != nil {
		if terr := h.file.Truncate(s.size); terr != nil && !vfs.IsNoSpace(err) {
			l.failLocked(fmt.Errorf("%w: truncate after failed write: %w",
				protocol.ErrKafkaStorageError, terr))
		}
		return l.dir.ioError("append to segment", err)
	}
	return nil
}

// rebaseEmptyLocked moves the end of an empty log down to base, the first offset of the batch that contains the log
// start offset.
func (t tail) rebaseEmptyLocked(base record.Offset) {
	l := t.log
	t.replaceEmptyLocked(l.segments.active(), base)
	l.setEndLocked(base)
	l.recoveryPoint.Store(int64(base))
	l.flushed.Store(int64(base))
}

// addLocked adds an empty segment at base without creating its file.
func (t tail) addLocked(base record.Offset) *segment {
	l := t.log
	s := newSegment(base, l.env.nowMs())
	s.jitter = l.env.jitter(l.cfg.SegmentJitter)
	l.setSegmentsLocked(append(slices.Clone(l.segments), s))
	return s
}

// createSegmentLocked adds an empty segment and creates its file, whose name preserves the log end offset across a
// restart.
func (t tail) createSegmentLocked(base record.Offset) error {
	return t.createFileLocked(t.addLocked(base))
}

// createFileLocked creates a segment's empty .log file.
func (t tail) createFileLocked(s *segment) error {
	l := t.log
	h, err := l.env.fds.writer(l.env.fs, s, l.path)
	if err != nil {
		return err
	}
	h.Unpin()
	s.onDisk, l.unsynced.contents = true, true
	return nil
}

// rollLocked seals the active segment, queues it for the flusher, and starts a new one at base.
func (t tail) rollLocked(base record.Offset) *segment {
	l := t.log
	old := l.segments.active()
	if old.size == 0 {
		return t.replaceEmptyLocked(old, base)
	}
	old.addTime()
	old.sealed, old.modified = true, l.env.nowMs()
	s := t.addLocked(base)
	s.snapshot = l.producers.encodeSnapshot()
	l.dir.flusher.request(l, flushAll)
	return s
}

// replaceEmptyLocked replaces an empty active segment with one at base.
func (t tail) replaceEmptyLocked(old *segment, base record.Offset) *segment {
	l := t.log
	if old.base == base {
		return old
	}
	l.env.fds.drop(old)
	if old.onDisk {
		// Leftover files of an empty segment are harmless.
		_ = l.env.removeSegment(old, l.path)
	}
	s := newSegment(base, l.env.nowMs())
	s.jitter = old.jitter
	l.setSegmentsLocked(append(append([]*segment{}, l.segments[:len(l.segments)-1]...), s))
	return s
}

const (
	// preallocationStep and preallocationMin are the largest and smallest number of bytes preallocated at once.
	preallocationStep = 16 << 20
	preallocationMin  = 256 << 10
	// preallocationBudget limits the unused preallocated space of all logs combined.
	preallocationBudget = 1 << 30
)

// preallocateLocked preallocates space ahead of a growing segment, up to doubling its size. This makes writes
// cheaper and reduces fragmentation. Errors are ignored.
func (t tail) preallocateLocked(s *segment, f vfs.File, n int64) {
	l := t.log
	if s.size+n <= s.preallocated {
		return
	}
	// The measurement interval is at most an eighth of the space above the reserve.
	logs, budget := max(l.dir.logCount.Load(), 1), l.dir.space.interval.Load()
	step := min(s.size, preallocationStep, min(budget, preallocationBudget)/logs)
	if l.cfg.Preallocate {
		step = min(l.cfg.SegmentBytes-s.size-n, budget/logs)
	}
	if roll := l.space.policy.RollBytes; roll > 0 {
		step = min(step, roll-s.size-n)
	}
	if step < preallocationMin {
		return
	}
	s.preallocated = s.size + n + step
	// This is only a hint. If space is short, the write reports it.
	_ = f.Preallocate(s.size, n+step)
}

// readFirstTimestampLocked loads the first batch's timestamp for time-based rolling, unless it is already known.
func (t tail) readFirstTimestampLocked(s *segment) error {
	l := t.log
	if s.firstTimestamp != timestampUnknown || s.size == 0 {
		return nil
	}
	h, err := l.env.fds.reader(l.env.fs, s, l.path)
	if err != nil {
		return l.dir.ioError("read segment", err)
	}
	defer h.Unpin()
	sc := newScan(h.file, s.size)
	defer sc.close()
	b, _, err := sc.header(0)
	if err != nil {
		return l.dir.ioError("read segment", err)
	}
	s.firstTimestamp = b.MaxTimestamp()
	return nil
}

// scheduleFlushesLocked requests the flushes that are due after an append.
func (t tail) scheduleFlushesLocked() {
	l := t.log
	switch {
	case t.unflushed() >= l.cfg.FlushMessages:
		l.dir.flusher.request(l, flushData)
	case l.dirty >= flushBytes:
		l.dir.flusher.request(l, flushAll)
	}
	if l.cfg.FlushAge != Never {
		l.dir.flusher.requestAfter(l, l.cfg.FlushAge)
	}
}

// unflushed returns the number of offsets above the flushed offset.
func (t tail) unflushed() int64 { return t.log.end.Load() - t.log.flushed.Load() }
