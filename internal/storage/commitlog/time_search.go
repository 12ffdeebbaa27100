package commitlog

import (
	"errors"
	"io"
	"io/fs"
	"math"
	"sort"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// A time index is searched in its file, so a lookup reads a few entries however large the segment is. The functions of this
// file return the position at which to start scanning for a timestamp: that of the last indexed batch with a smaller one, or 0.

// findTimeInLoaded searches the entries in memory, and the file only for those that were dropped from memory.
func (v *view) findTimeInLoaded(h *handle, times *timeIndex, timestamp int64) (int64, error) {
	entry, isFound := floorTime(times.entries, timestamp-1)
	if !isFound && times.dropped > 0 {
		var err error
		if entry, isFound, err = v.floorTimeInFile(times.dropped, timestamp-1); err != nil && !errors.Is(err, errIndex) {
			return 0, err
		}
	}
	if !isFound {
		return 0, nil
	}
	pos, err := v.locateTimeEntry(h, entry)
	if errors.Is(err, errStaleTimeEntry) {
		return 0, nil
	}
	return pos, err
}

// findTimeInUnloaded reads the whole index only to validate it: at its first use, and after a search has met a wrong entry.
func (v *view) findTimeInUnloaded(h *handle, timestamp int64) (int64, error) {
	if v.seg.timeIndexValid.Load() {
		var pos int64
		entry, isFound, err := v.floorTimeInFile(math.MaxInt32, timestamp-1)
		if isFound {
			pos, err = v.locateTimeEntry(h, entry)
		}
		if !errors.Is(err, errIndex) && !errors.Is(err, errStaleTimeEntry) {
			return pos, err
		}
	}
	entries, err := v.readTimeIndex()
	if err != nil {
		return 0, err
	}
	return v.findTimeInLoaded(h, &timeIndex{entries: entries}, timestamp)
}

var errStaleTimeEntry = errors.New("an entry of the time index does not match its batch")

// locateTimeEntry returns the position of the batch that an entry refers to, or errStaleTimeEntry.
func (v *view) locateTimeEntry(h *handle, entry timeEntry) (pos int64, err error) {
	err = v.withIndex(func() error {
		offset := v.seg.base + record.Offset(entry.rel)
		begin, end := v.readBounds(offset, 0)
		v.expireChecks(h.file, begin, end)
		sc := newScan(h.file, v.size)
		defer sc.close()
		b, _, at, err := v.find(&sc, offset)
		if err == nil && (b == nil || b.MaxTimestamp() != entry.timestamp) {
			return errStaleTimeEntry
		}
		pos = at
		return err
	})
	return pos, err
}

// floorTimeInFile is floorTime for at most the first limit entries of the index file. It returns errIndex if the file is
// missing or empty.
func (v *view) floorTimeInFile(limit int, timestamp int64) (entry timeEntry, isFound bool, err error) {
	f, err := v.log.env.fs.Open(v.seg.file(v.logPath, timeIndexSuffix))
	if errors.Is(err, fs.ErrNotExist) {
		return entry, false, errIndex
	}
	if err != nil {
		return entry, false, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return entry, false, err
	}
	if size < timeEntrySize {
		return entry, false, errIndex
	}
	return searchTimeFile(f, min(int(size/timeEntrySize), limit), timestamp)
}

// searchTimeFile is floorTime for the first count entries of f. It returns errIndex if f has fewer.
func searchTimeFile(f vfs.File, count int, timestamp int64) (floor timeEntry, isFound bool, err error) {
	buf := make([]byte, timeEntrySize)
	sort.Search(count, func(i int) (isLater bool) {
		if n, readErr := f.ReadAt(buf, int64(i)*timeEntrySize); n < len(buf) {
			err = readErr
			return true
		}
		entry := decodeTimeEntry(buf)
		isPreallocated := i > 0 && entry == timeEntry{}
		if isPreallocated || entry.timestamp > timestamp {
			return true
		}
		floor, isFound = entry, true // Each such probe lies after the previous one.
		return false
	})
	if errors.Is(err, io.EOF) {
		err = errIndex
	}
	return floor, isFound && err == nil, err
}
