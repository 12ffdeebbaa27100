package commitlog

import (
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// tail is the end of a log: the segment that is appended to, its file, and the segments that follow
// it. Log.mu is held, or nothing else uses the log yet. Nothing here waits for the disk to sync:
// what belongs to a sealed segment is saved by the flusher.
type tail struct{ log *Log }

// fits tells whether an offset may be in the segment at all.
func (s *segment) fits(o record.Offset) bool {
	_, ok := s.relative(o)
	return ok
}

// writeFileLocked makes the one write of an append. What a failed write has left behind the
// segment's end is cut off.
func (t tail) writeFileLocked(s *segment, buf []byte) error {
	l := t.log
	h, err := l.env.fds.writer(l.env.hurried, s, l.folder)
	if err != nil {
		return l.dir.ioError("open a segment", err)
	}
	defer h.Unpin()
	if !s.onDisk {
		s.onDisk, l.unsynced.contents = true, true
	}
	t.preallocateLocked(s, h.file, int64(len(buf)))
	if _, err := h.file.WriteAt(buf, s.size); err != nil {
		if terr := h.file.Truncate(s.size); terr != nil && !vfs.IsNoSpace(err) {
			l.failLocked(fmt.Errorf("%w: a failed write could not be taken back: %w",
				protocol.ErrKafkaStorageError, terr))
		}
		return l.dir.ioError("append to a segment", err)
	}
	return nil
}

// beginBelowLocked lets an empty log begin at an offset below its start: where the batch begins
// that the start is in.
func (t tail) beginBelowLocked(base record.Offset) {
	l := t.log
	t.replaceEmptyLocked(l.segments.active(), base)
	l.setEndLocked(base)
	l.recoveryPoint.Store(int64(base))
	l.flushed.Store(int64(base))
}

// addLocked begins a new segment at base.
func (t tail) addLocked(base record.Offset) *segment {
	l := t.log
	s := newSegment(base, l.env.nowMs())
	s.jitter = l.env.jitter(l.cfg.SegmentJitter)
	l.setSegmentsLocked(append(slices.Clone(l.segments), s))
	return s
}

// beginLocked adds an empty segment and its file: without it, nothing would tell the log's
// end after a restart.
func (t tail) beginLocked(base record.Offset) error {
	return t.createFileLocked(t.addLocked(base))
}

// createFileLocked makes a segment's file before there is anything to write into it.
func (t tail) createFileLocked(s *segment) error {
	l := t.log
	h, err := l.env.fds.writer(l.env.fs, s, l.folder)
	if err != nil {
		return err
	}
	h.Unpin()
	s.onDisk, l.unsynced.contents = true, true
	return nil
}

// rollLocked begins a new segment at base. The old one is sealed; saving and syncing what belongs
// to it is left to the flusher.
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

// replaceEmptyLocked moves an active segment that holds nothing to another base offset.
func (t tail) replaceEmptyLocked(old *segment, base record.Offset) *segment {
	l := t.log
	if old.base == base {
		return old
	}
	l.env.fds.drop(old)
	if old.onDisk {
		// files of an empty segment that stay do no harm
		_ = l.env.removeSegment(old, l.folder)
	}
	s := newSegment(base, l.env.nowMs())
	s.jitter = old.jitter
	l.setSegmentsLocked(append(append([]*segment{}, l.segments[:len(l.segments)-1]...), s))
	return s
}

const (
	// preallocationStep is the most that is reserved at once for a segment, preallocationMin the
	// least that is worth a call.
	preallocationStep = 16 << 20
	preallocationMin  = 256 << 10
	// preallocationBudget bounds what all logs together may have reserved and not written.
	preallocationBudget = 1 << 30
)

// preallocateLocked reserves space ahead of a segment that grows, as much again as it has, so that
// appends find their blocks: it makes writes cheaper and the file less scattered. Space that can't
// be had is the write's problem.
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
	// a hint: without it the write takes the blocks, or says why not
	_ = f.Preallocate(s.size, n+step)
}

// readFirstTimestampLocked reads what rolling by time counts from, once.
func (t tail) readFirstTimestampLocked(s *segment) error {
	l := t.log
	if s.firstTimestamp != timestampUnknown || s.size == 0 {
		return nil
	}
	h, err := l.env.fds.reader(l.env.fs, s, l.folder)
	if err != nil {
		return l.dir.ioError("read a segment", err)
	}
	defer h.Unpin()
	sc := newScan(h.file, s.size)
	defer sc.close()
	b, _, err := sc.header(0)
	if err != nil {
		return l.dir.ioError("read a segment", err)
	}
	s.firstTimestamp = b.MaxTimestamp()
	return nil
}

// requestSaveLocked asks for what the configuration wants after an append.
func (t tail) requestSaveLocked() {
	l := t.log
	switch {
	case t.unflushed() >= l.cfg.FlushMessages:
		l.dir.flusher.request(l, flushData)
	case l.dirty >= flushBytes:
		l.dir.flusher.request(l, flushAll)
	}
	if l.cfg.FlushAge != Never {
		l.dir.flusher.requestBy(l, l.cfg.FlushAge)
	}
}

// unflushed is how many offsets at the log's end aren't known to be on disk.
func (t tail) unflushed() int64 { return t.log.end.Load() - t.log.flushed.Load() }
