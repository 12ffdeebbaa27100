package commitlog

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"slices"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// loadEntries loads the view's offset index from the cache or the file. A missing or corrupt index is rebuilt.
func (v *view) loadEntries() error {
	l := v.log
	if v.entries != nil {
		return nil
	}
	entries, ok := l.env.indexes.get(v.seg)
	if !ok {
		var err error
		if entries, err = v.readOffsetIndex(); err != nil {
			return err
		}
		l.env.indexes.put(v.seg, entries)
	}
	v.entries = entries
	if entries == nil {
		v.entries = []offsetEntry{}
	}
	return nil
}

func (v *view) readOffsetIndex() ([]offsetEntry, error) {
	l := v.log
	b, err := vfs.ReadFile(l.env.fs, v.seg.file(v.logPath, indexSuffix))
	if err == nil {
		if entries, ok := decodeOffsetEntries(b, v.size); ok {
			return entries, nil
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	offsets, _, err := v.rebuildIndexes()
	return offsets, err
}

// checkTruncated returns an error if the index file extends beyond the rebuilt index, which means that the segment
// has lost batches. The index file must then be kept, because it is the only evidence for later reads.
func (v *view) checkTruncated(computed []offsetEntry) error {
	b, err := vfs.ReadFile(v.log.env.fs, v.seg.file(v.logPath, indexSuffix))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	stored, ok := decodeOffsetEntries(b, math.MaxInt32)
	n := len(stored)
	if ok && n > len(computed) && slices.Equal(stored[:len(computed)], computed) &&
		v.seg.base+record.Offset(stored[n-1].rel()) < v.next {
		return v.truncatedError()
	}
	return nil
}

// replacedError returns the error for a segment whose files have been replaced.
func (v *view) replacedError() error {
	return fmt.Errorf("%s: %w", offsetFile(v.seg.base, logSuffix), fs.ErrNotExist)
}

func (v *view) truncatedError() error {
	return fmt.Errorf("%w: %s: segment truncated at position %d; %w that its index refers to",
		protocol.ErrCorruptMessage, offsetFile(v.seg.base, logSuffix), v.size, errMissingBatches)
}

// checkEmpty returns an error if an empty sealed segment has lost its batches. Compaction can leave empty segments,
// but their indexes are empty too.
func (v *view) checkEmpty() error {
	l := v.log
	if v.entries != nil {
		return nil // the index is in memory; the files may not be renamed yet
	}
	for _, suffix := range []string{indexSuffix, timeIndexSuffix} {
		b, err := readIndexFile(l.env.fs, v.seg.file(v.logPath, suffix))
		if err != nil {
			return err
		}
		if v.seg.replaced.Load() {
			return v.replacedError()
		}
		if !allZero(b) {
			err := v.truncatedError()
			v.recordCorruption(err)
			return err
		}
	}
	return nil
}

func (v *view) readTimeIndex() ([]timeEntry, error) {
	l := v.log
	b, err := vfs.ReadFile(l.env.fs, v.seg.file(v.logPath, timeIndexSuffix))
	if err == nil {
		entries, ok := decodeTimeEntries(b)
		if ok {
			if ok, err = v.validateTimeIndex(entries); err != nil {
				return nil, err
			}
		}
		if ok {
			return entries, nil
		}
	} else if !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	_, times, err := v.rebuildIndexes()
	return times, err
}

// withIndex loads the view's offset index and calls fn. If fn returns errIndex, it rebuilds the index and calls fn
// again.
func (v *view) withIndex(fn func() error) error {
	if err := v.loadEntries(); err != nil {
		return err
	}
	err := fn()
	if !errors.Is(err, errIndex) {
		return err
	}
	if v.entries, _, err = v.rebuildIndexes(); err != nil {
		return err
	}
	return fn()
}

// rebuildIndexes rebuilds a segment's indexes from its validated batches and writes them. Indexes held in memory are
// written by the next flush instead.
func (v *view) rebuildIndexes() ([]offsetEntry, []timeEntry, error) {
	l := v.log
	l.env.indexes.rebuild.Lock()
	defer l.env.indexes.rebuild.Unlock()
	if v.seg.replaced.Load() {
		return nil, nil, v.replacedError()
	}
	s, err := v.scanSegment()
	if err == nil {
		err = v.checkTruncated(s.index.entries)
	}
	if err != nil {
		v.recordCorruption(err)
		return nil, nil, err
	}
	l.env.counters.RebuiltIndexes.Add(1)
	l.env.opt.Logger.Warn("index rebuilt", "topic", l.tp.Topic, "partition", l.tp.Partition,
		"segment", int64(v.seg.base))
	if v.adoptRebuilt(s) {
		return s.index.entries, s.times.entries, nil
	}
	l.env.indexes.put(v.seg, s.index.entries)
	if !v.sealed {
		// The next flush writes the index files of an unsealed segment.
		return s.index.entries, s.times.entries, nil
	}
	s.addTime()
	err = l.env.replaceFile(v.seg.file(v.logPath, indexSuffix), encodeOffsetEntries(nil,
		s.index.entries))
	if err == nil {
		err = l.env.replaceFile(v.seg.file(v.logPath, timeIndexSuffix), encodeTimeEntries(nil,
			s.times.entries))
	}
	if err != nil && !vfs.IsNoSpace(err) {
		return nil, nil, err
	}
	return s.index.entries, s.times.entries, nil // if the disk is full, serve from memory
}

// adoptRebuilt installs rebuilt indexes in a segment whose indexes are in memory, and reports whether it did. It
// keeps the entries appended since the rebuild.
func (v *view) adoptRebuilt(rebuilt *segment) bool {
	l, s := v.log, v.seg
	l.mu.Lock()
	defer l.mu.Unlock()
	if !s.loaded || s.index.dropped > 0 {
		return false
	}
	offsets := slices.Clone(rebuilt.index.entries)
	for _, e := range s.index.entries {
		if int64(e.pos()) >= rebuilt.size {
			offsets = append(offsets, e)
		}
	}
	times := newTimeIndex()
	times.entries = slices.Clone(rebuilt.times.entries)
	times.last = rebuilt.times.last
	for _, t := range s.times.entries {
		if s.base+record.Offset(t.rel) >= rebuilt.next {
			times.add(t.timestamp, t.rel)
		}
	}
	times.stale = true
	s.index = offsetIndex{entries: offsets, stale: true}
	s.times = times
	if s.size == rebuilt.size {
		s.maxTimestamp, s.maxTimestampAt = rebuilt.maxTimestamp, rebuilt.maxTimestampAt
	}
	return true
}

// validateTimeIndex reports whether a time index is complete. For a sealed segment, the expensive scan for larger
// timestamps after the last entry runs only once.
func (v *view) validateTimeIndex(times []timeEntry) (bool, error) {
	l := v.log
	h, err := l.env.fds.reader(l.env.fs, v.seg, v.logPath)
	if err != nil {
		return false, err
	}
	defer h.Unpin()
	until := v.size
	if v.sealed && v.seg.timeIndexValid.Load() {
		until = 0
	}
	valid := true
	err = v.withIndex(func() (err error) {
		sc := newScan(h.file, v.size)
		defer sc.close()
		valid, err = v.timeIndexCovers(&sc, times, until)
		return err
	})
	if valid && err == nil && v.sealed {
		v.seg.timeIndexValid.Store(true)
	}
	return valid, err
}

// timeIndexCovers reports whether the last time index entry matches its batch, and no later batch that starts at or
// below position until has a larger timestamp.
func (v *view) timeIndexCovers(sc *scan, times []timeEntry, until int64) (bool, error) {
	largest := int64(record.NoTimestamp)
	pos := int64(0)
	if n := len(times); n > 0 {
		largest = times[n-1].timestamp
		b, size, at, err := v.find(sc, v.seg.base+record.Offset(times[n-1].rel))
		if err != nil || b == nil || b.MaxTimestamp() != largest {
			return false, err
		}
		pos = at + size
	}
	for pos <= until {
		b, size, err := sc.header(pos)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return false, v.corruptError(pos, err)
		}
		if b.MaxTimestamp() > largest {
			return false, nil
		}
		pos += size
	}
	return true, nil
}

// scanSegment validates all batches of a segment and returns the segment state rebuilt from them.
func (v *view) scanSegment() (*segment, error) {
	l := v.log
	h, err := l.env.fds.reader(l.env.fs, v.seg, v.logPath)
	if err != nil {
		return nil, err
	}
	defer h.Unpin()
	sc := newCheckedScan(h.file, v.size)
	defer sc.close()
	s := newSegment(v.seg.base, 0)
	interval := l.Config().IndexInterval
	var header [record.HeaderSize]byte
	for {
		b, size, err := sc.header(s.size)
		if errors.Is(err, io.EOF) {
			return s, nil
		}
		if err != nil {
			return nil, v.corruptError(s.size, err)
		}
		copy(header[:], b)
		if ok, err := sc.check(s.size, size, b.CRC()); err != nil || !ok || !s.accepts(header[:]) ||
			record.Batch(header[:]).LastOffset() >= v.next {
			return nil, errors.Join(err, v.corruptError(s.size, errTorn))
		}
		s.addBatch(header[:], interval)
	}
}

// accepts reports whether the offsets of batch b are valid for the segment's next batch.
func (s *segment) accepts(b []byte) bool {
	h := record.Batch(b)
	_, fits := s.relative(h.LastOffset())
	return h.BaseOffset() >= s.next && fits
}
