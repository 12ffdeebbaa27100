package commitlog

import (
	"errors"
	"io"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// Timestamp lookups hold Log.mu to inspect a segment but not to read its files, so callers retry if the segments
// change.

// TimestampOffset is the result of a lookup by timestamp.
type TimestampOffset struct {
	Timestamp int64 // ms
	Offset    record.Offset
	Epoch     record.LeaderEpoch // leader epoch of the batch, or -1
}

// OffsetForTimestamp returns the first record, in offset order, whose timestamp is at or after the given one. ok is
// false if there is none. It returns CORRUPT_MESSAGE if the search reaches an invalid batch, and a storage error if a
// file cannot be read.
func (l *Log) OffsetForTimestamp(timestamp int64) (found TimestampOffset, ok bool, err error) {
	return l.OffsetForTimestampFrom(timestamp, 0)
}

// OffsetForTimestampFrom is like OffsetForTimestamp, but ignores the records below an offset.
func (l *Log) OffsetForTimestampFrom(timestamp int64, from record.Offset) (found TimestampOffset, ok bool, err error) {
	for {
		changes := l.generation.Load()
		found, ok, err = l.findTimestamp(timestamp, from)
		if err == nil || l.generation.Load() == changes {
			return found, ok, l.readError(err)
		}
	}
}

func (l *Log) findTimestamp(timestamp int64, from record.Offset) (found TimestampOffset, ok bool, err error) {
	for _, s := range l.listSegmentsFrom(from) {
		largest, err := l.maxTimestampOf(s)
		if err != nil {
			return found, false, err
		}
		if largest < timestamp {
			continue
		}
		if found, ok, err = l.searchSegment(s, timestamp, from); ok || err != nil {
			return found, ok, err
		}
	}
	return found, false, nil
}

// MaxTimestamp returns the first record with the largest timestamp at or above the log start offset. It fails like
// OffsetForTimestamp.
func (l *Log) MaxTimestamp() (found TimestampOffset, ok bool, err error) {
	return l.MaxTimestampFrom(0)
}

// MaxTimestampFrom is like MaxTimestamp, but ignores the records below an offset.
func (l *Log) MaxTimestampFrom(from record.Offset) (found TimestampOffset, ok bool, err error) {
	for {
		changes := l.generation.Load()
		found, ok, err = l.findMaxTimestamp(from)
		if err == nil || l.generation.Load() == changes {
			return found, ok, l.readError(err)
		}
	}
}

// listSegmentsFrom returns the segments that may have offsets from the given one on.
func (l *Log) listSegmentsFrom(from record.Offset) []*segment {
	segments := l.segmentsSnapshot()
	return segments[max(segments.floor(from), 0):]
}

func (l *Log) findMaxTimestamp(from record.Offset) (found TimestampOffset, ok bool, err error) {
	var best *segment
	largest := int64(record.NoTimestamp)
	for _, s := range l.listSegmentsFrom(from) {
		ts, err := l.maxTimestampOf(s)
		if err != nil {
			return found, false, err
		}
		// The record with that timestamp may be below the log start offset.
		if start := max(l.Start(), from); ts > largest && s.base < start {
			if ts, err = l.maxTimestampFrom(s, start); err != nil {
				return found, false, err
			}
		}
		if ts > largest {
			best, largest = s, ts
		}
	}
	if best == nil {
		return found, false, nil
	}
	return l.searchSegment(best, largest, from)
}

// maxTimestampFrom returns the largest timestamp in a segment at or above offset from, or -1 if there is none. It reads
// only batch headers, except for a batch that straddles from.
func (l *Log) maxTimestampFrom(s *segment, from record.Offset) (_ int64, err error) {
	l.mu.Lock()
	v := l.timeIndexViewLocked(s)
	l.mu.Unlock()
	defer func() { v.recordCorruption(err) }()
	largest := int64(record.NoTimestamp)
	h, err := l.env.fds.reader(l.env.fs, s, v.logPath)
	if err != nil {
		return largest, err
	}
	defer h.Unpin()
	v.expireChecks(h.file, 0, v.size)
	sc := newScan(h.file, v.size)
	defer sc.close()
	var first record.Batch
	var pos int64
	err = v.withIndex(func() (err error) {
		first, _, pos, err = v.find(&sc, from)
		return err
	})
	for err == nil && first != nil {
		b, size, e := sc.header(pos)
		if errors.Is(e, io.EOF) {
			return largest, nil
		}
		if e != nil {
			return largest, v.corruptError(pos, e)
		}
		ts := b.MaxTimestamp()
		if b.BaseOffset() < from {
			ts, err = v.largestInBatch(h, pos, size, from)
		}
		largest = max(largest, ts)
		pos += size
	}
	return largest, err
}

func (v *view) largestInBatch(h *handle, pos, size int64, from record.Offset) (int64, error) {
	largest := int64(record.NoTimestamp)
	if err := v.checkRange(h, &fileRange{from: pos, to: pos + size}); err != nil {
		return largest, err
	}
	_, err := readBatch(h, pos, size, func(_ record.Batch, rec *record.Record) bool {
		if rec.Offset >= from {
			largest = max(largest, rec.Timestamp)
		}
		return false
	})
	return largest, err
}

// maxTimestampOf returns the largest timestamp in a segment, or -1 if there is none. It caches the value from the time
// index.
func (l *Log) maxTimestampOf(s *segment) (int64, error) {
	l.mu.Lock()
	known := s.loaded || s.maxTimestamp >= 0 || s.size == 0
	largest := s.maxTimestamp
	v := newViewLocked(l, s)
	l.mu.Unlock()
	if known {
		return largest, nil
	}
	times, err := v.readTimeIndex()
	v.recordCorruption(err)
	if err != nil || len(times) == 0 {
		return record.NoTimestamp, err
	}
	last := times[len(times)-1]
	l.mu.Lock()
	defer l.mu.Unlock()
	s.maxTimestamp, s.maxTimestampAt = last.timestamp, s.base+record.Offset(last.rel)
	return s.maxTimestamp, nil
}

// searchSegment returns the segment's first record at or above both from and the log start offset whose timestamp is at or
// after the given one.
func (l *Log) searchSegment(s *segment, timestamp int64, from record.Offset) (
	found TimestampOffset, ok bool, err error,
) {
	l.mu.Lock()
	v := l.timeIndexViewLocked(s)
	times := s.times
	isLoaded := s.loaded
	l.mu.Unlock()
	defer func() { v.recordCorruption(err) }()
	h, err := l.env.fds.reader(l.env.fs, s, v.logPath)
	if err != nil {
		return found, false, err
	}
	defer h.Unpin()
	var pos int64
	switch {
	case timestamp <= 0: // No entry is earlier, so the oldest record is found without any index.
	case isLoaded:
		pos, err = v.findTimeInLoaded(h, &times, timestamp)
	default:
		pos, err = v.findTimeInUnloaded(h, timestamp)
	}
	if err != nil {
		return found, false, err
	}
	return v.scanTime(h, pos, timestamp, max(l.Start(), from))
}

// timeIndexViewLocked is like Log.viewLocked, but s may have been removed from the log.
func (l *Log) timeIndexViewLocked(s *segment) view {
	if i := slices.Index(l.segments, s); i >= 0 {
		return l.viewLocked(i, s.base)
	}
	return newViewLocked(l, s)
}

// scanTime scans batch headers from pos, and decodes only the batches whose maximum timestamp is large enough.
func (v *view) scanTime(h *handle, pos, timestamp int64, start record.Offset) (
	found TimestampOffset, ok bool, err error,
) {
	sc := newScan(h.file, v.size)
	defer sc.close()
	// Expiring the checks takes time for each page, so it stays just ahead of the scan.
	expiredTo := pos
	prepareRead := func(end int64) {
		if end > expiredTo {
			expiredTo = end + 2*scanBufferSize
			v.expireChecks(h.file, pos, min(expiredTo, v.size))
		}
	}
	for {
		prepareRead(pos + scanBufferSize)
		b, size, err := sc.header(pos)
		if errors.Is(err, io.EOF) {
			return found, false, nil
		}
		if err != nil {
			return found, false, v.corruptError(pos, err)
		}
		if b.MaxTimestamp() >= timestamp && b.LastOffset() >= start {
			prepareRead(pos + size)
			if err := v.checkRange(h, &fileRange{from: pos, to: pos + size}); err != nil {
				return found, false, err
			}
			if found, ok, err = searchBatch(h, pos, size, timestamp, start); ok || err != nil {
				return found, ok, err
			}
		}
		pos += size
	}
}

func searchBatch(h *handle, pos, size, timestamp int64,
	start record.Offset,
) (found TimestampOffset, ok bool, err error) {
	ok, err = readBatch(h, pos, size, func(b record.Batch, rec *record.Record) bool {
		found = TimestampOffset{rec.Timestamp, rec.Offset, b.LeaderEpoch()}
		return rec.Timestamp >= timestamp && rec.Offset >= start
	})
	return found, ok, err
}

// readBatch calls match for each record of a batch until it returns true.
func readBatch(h *handle, pos, size int64,
	match func(record.Batch, *record.Record) bool,
) (ok bool, err error) {
	buf := make([]byte, size)
	if _, err := h.file.ReadAt(buf, pos); err != nil {
		return false, err
	}
	b, _, err := record.Next(buf)
	if err != nil {
		return false, errors.Join(protocol.ErrCorruptMessage, err)
	}
	r := record.Read(b, record.NoLimits)
	defer r.Close()
	for r.Next() {
		if match(b, r.Record()) {
			return true, nil
		}
	}
	if err := r.Err(); err != nil {
		return false, errors.Join(protocol.ErrCorruptMessage, err)
	}
	return false, nil
}
