package commitlog

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"slices"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// readIndexFile reads a file. It returns nil without an error if the file does not exist.
func readIndexFile(fsys vfs.FS, name string) ([]byte, error) {
	b, err := vfs.ReadFile(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return b, err
}

// decodeIndexes loads the valid prefix of both index files and reports whether they were intact. Missing entries
// make lookups slower, but not incorrect.
func (s *segment) decodeIndexes(offsets, times []byte) (intact bool) {
	s.indexed = offsets != nil && times != nil
	entries, ok := decodeOffsetEntries(offsets, s.size)
	s.index = offsetIndex{
		entries: entries, saved: len(entries),
		stale: len(offsets) != len(entries)*offsetEntrySize,
	}
	timed, ok2 := decodeTimeEntries(times)
	s.times = timeIndex{
		entries: timed, saved: len(timed), last: timeEntry{timestamp: -1},
		stale: len(times) != len(timed)*timeEntrySize,
	}
	if n := len(timed); n > 0 {
		s.times.last = timed[n-1]
	}
	return ok && ok2
}

// restoreDropped prepends the dropped index entries, read from the files, to those in memory. Missing entries only
// make lookups slower.
func (s *segment) restoreDropped(offsets, times []byte) {
	entries, _ := decodeOffsetEntries(offsets, s.size)
	n := min(len(entries), s.index.dropped)
	s.index.saved -= s.index.dropped - n
	s.index.entries = append(entries[:n:n], s.index.entries...)
	s.index.dropped = 0
	s.index.stale = true
	timed, _ := decodeTimeEntries(times)
	n = min(len(timed), s.times.dropped)
	s.times.saved -= s.times.dropped - n
	s.times.entries = append(timed[:n:n], s.times.entries...)
	s.times.dropped = 0
	s.times.stale = true
}

// loadActive restores the state of the active segment, whose file has size bytes, by scanning from its last index
// entry. It returns errTorn if it finds an invalid batch, in which case the segment needs recovery.
func (o *logLoader) loadActive(s *segment, size int64) error {
	l := o.log
	s.size = size
	if size == 0 {
		s.loaded = true
		s.index.stale = s.onDisk
		s.times.stale = s.onDisk
		return nil
	}
	if err := l.env.loadIndexesLocked(s, l.path); err != nil {
		return err
	}
	if !o.indexesValid(s, size) {
		return o.reindex(s, size)
	}
	from := int64(0)
	if n := len(s.index.entries); n > 0 {
		from = int64(s.index.entries[n-1].pos())
	}
	if n := len(s.times.entries); n > 0 {
		s.maxTimestamp, s.maxTimestampAt = s.times.last.timestamp,
			s.base+record.Offset(s.times.last.rel)
		if s.maxTimestampAt > s.base+1<<31 {
			return errTorn
		}
	}
	return o.rescan(s, from, size)
}

// indexesValid reports whether the active segment's indexes are complete, as after a clean shutdown: the time index
// must end with the largest timestamp. It scans the batches after the last time index entry, which are few unless
// timestamps decreased.
func (o *logLoader) indexesValid(s *segment, size int64) bool {
	l := o.log
	if s.indexCorrupt {
		return false
	}
	h, err := l.env.fds.reader(l.env.fs, s, l.path)
	if err != nil {
		return true // the scan will report the error
	}
	defer h.Unpin()
	sc := newScan(h.file, size)
	defer sc.close()
	v := view{
		log: l, seg: s, logPath: l.path, size: size, next: math.MaxInt64, entries: s.index.entries,
		last: true,
	}
	valid, err := v.timeIndexCovers(&sc, s.times.entries, size)
	return valid && err == nil
}

// reindex rebuilds the active segment's indexes without verifying checksums. The next flush writes them.
func (o *logLoader) reindex(s *segment, size int64) error {
	l := o.log
	h, err := l.env.fds.reader(l.env.fs, s, l.path)
	if err != nil {
		return err
	}
	defer h.Unpin()
	sc := newScan(h.file, size)
	defer sc.close()
	s.resetIndexes()
	for {
		b, _, err := sc.header(s.size)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		if !s.accepts(b) {
			return errTorn
		}
		s.addBatch(b, l.cfg.IndexInterval)
	}
	s.addTime()
	s.checked = checkedRanges{from: size, to: size}
	l.env.counters.RebuiltIndexes.Add(1)
	l.env.opt.Logger.Warn("index rebuilt", "topic", l.tp.Topic, "partition", l.tp.Partition, "segment", int64(s.base))
	l.dir.flusher.request(l, flushAll)
	return nil
}

// resetIndexes resets the segment's in-memory state to that of an empty segment.
func (s *segment) resetIndexes() {
	s.index = offsetIndex{stale: true}
	s.times = newTimeIndex()
	s.times.stale = true
	s.size = 0
	s.sinceIndexed = 0
	s.next = s.base
	s.maxTimestamp, s.maxTimestampAt = record.NoTimestamp, s.base
}

// rescan scans the batch headers from the position of the last index entry, without verifying checksums.
func (o *logLoader) rescan(s *segment, from, size int64) error {
	l := o.log
	h, err := l.env.fds.reader(l.env.fs, s, l.path)
	if err != nil {
		return err
	}
	defer h.Unpin()
	sc := newScan(h.file, size)
	defer sc.close()
	s.next = s.base
	if n := len(s.index.entries); n > 0 {
		b, _, err := sc.header(from)
		if err != nil || b.LastOffset() != s.base+record.Offset(s.index.entries[n-1].rel()) {
			return errors.Join(errTorn, err)
		}
	}
	pos, next := from, s.base
	for {
		b, n, err := sc.header(pos)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return err
		}
		if _, fits := s.relative(b.LastOffset()); b.BaseOffset() < next || !fits {
			return errTorn
		}
		if b.MaxTimestamp() > s.maxTimestamp {
			s.maxTimestamp, s.maxTimestampAt = b.MaxTimestamp(), b.LastOffset()
		}
		next = b.NextOffset()
		pos += n
	}
	s.next = next
	s.sinceIndexed = size - from
	if timed := s.base + record.Offset(s.times.last.rel); s.times.len() > 0 &&
		timed >= max(next, s.base+1) {
		return errTorn // the time index refers to missing records
	}
	s.checked = checkedRanges{from: size, to: size}
	return nil
}

// minIndexShare is the index memory, in bytes, that an active segment may always use.
const minIndexShare = 16 << 10

// trimIndexesLocked drops the flushed index entries of the active segment from memory if they exceed the log's share
// of the index cache. Lookups of older offsets then read the file.
func (d *logDir) trimIndexesLocked(s *segment) {
	share := max(d.env.opt.IndexCacheBytes/max(d.logCount.Load(), 1), minIndexShare)
	if d.env.opt.IndexCacheBytes < 0 {
		share = 0
	}
	if s.index.dropped > 0 {
		d.env.indexes.drop(s) // the cached copy of the file is now incomplete
	}
	if inMemory := len(s.index.entries)*offsetEntrySize +
		len(s.times.entries)*16; int64(inMemory) <= share || !s.loaded {
		return
	}
	s.index.entries = slices.Clone(s.index.entries[s.index.saved-s.index.dropped:])
	s.index.dropped = s.index.saved
	s.times.entries = slices.Clone(s.times.entries[s.times.saved-s.times.dropped:])
	s.times.dropped = s.times.saved
}

// unloadLocked moves a sealed segment's index into the cache.
func (e *env) unloadLocked(s *segment) {
	if s.index.dropped == 0 {
		e.indexes.put(s, s.index.entries)
	}
	s.loaded = false
	s.index = offsetIndex{dropped: s.index.len(), saved: s.index.saved}
	s.times.dropped = s.times.len()
	s.times.entries = nil
	s.txns.unload()
}
