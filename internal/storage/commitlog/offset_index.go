package commitlog

import (
	"encoding/binary"
	"sort"
)

// A segment's .index file is a list of entries with big-endian integers:
//
//	 0 +---------------------+
//	   | relative offset (4) |  last offset of a batch minus the segment's base offset
//	 4 +---------------------+
//	   | position        (4) |  start of that batch in the .log file
//	 8 +---------------------+
//
// Both columns increase strictly. A batch gets an entry if it is more than index.interval.bytes past the previous
// indexed batch, so a lookup needs one binary search and a short scan. The index of an unsealed segment may end with
// zeros, because Kafka preallocates the file.

const offsetEntrySize = 8

// offsetEntry holds the relative offset in its upper half, the position in its lower half: entries
// compare by offset.
type offsetEntry uint64

func makeOffsetEntry(rel, pos uint32) offsetEntry { return offsetEntry(rel)<<32 | offsetEntry(pos) }

func (e offsetEntry) rel() uint32 { return uint32(e >> 32) }
func (e offsetEntry) pos() uint32 { return uint32(e) }

// offsetIndex is the in-memory part of a segment's offset index: all entries since the last flush, and usually the
// earlier ones too.
type offsetIndex struct {
	entries []offsetEntry
	dropped int  // number of entries before entries[0], which are only in the file
	saved   int  // number of entries in the file, including dropped ones
	stale   bool // the file has stale bytes after the saved entries
}

func (x *offsetIndex) len() int { return x.dropped + len(x.entries) }

func (x *offsetIndex) add(rel, pos uint32) {
	x.entries = append(x.entries, makeOffsetEntry(rel, pos))
}

// coversInMemory reports whether a lookup of rel needs only the entries in memory.
func (x *offsetIndex) coversInMemory(rel uint32) bool {
	return x.dropped == 0 || len(x.entries) > 0 && x.entries[0].rel() <= rel
}

// floorOffset finds the last entry at or below rel.
func floorOffset(entries []offsetEntry, rel uint32) (offsetEntry, bool) {
	i := sort.Search(len(entries), func(i int) bool { return entries[i].rel() > rel })
	if i == 0 {
		return 0, false
	}
	return entries[i-1], true
}

// floorPosition finds the last entry whose batch begins at or below pos.
func floorPosition(entries []offsetEntry, pos int64) (offsetEntry, bool) {
	i := sort.Search(len(entries), func(i int) bool { return int64(entries[i].pos()) > pos })
	if i == 0 {
		return 0, false
	}
	return entries[i-1], true
}

func encodeOffsetEntries(dst []byte, entries []offsetEntry) []byte {
	for _, e := range entries {
		dst = binary.BigEndian.AppendUint64(dst, uint64(e))
	}
	return dst
}

// decodeOffsetEntries decodes entries up to the first invalid one. ok is false if the remaining bytes are not all
// zero. limit is the size of the .log file.
func decodeOffsetEntries(b []byte, limit int64) (entries []offsetEntry, ok bool) {
	entries = make([]offsetEntry, 0, countOffsetEntries(b))
	prev := int64(-1)
	for len(b) >= offsetEntrySize {
		e := offsetEntry(binary.BigEndian.Uint64(b))
		if n := len(entries); n > 0 && e.rel() <= entries[n-1].rel() || int64(e.pos()) <= prev ||
			int64(e.pos()) >= limit {
			break
		}
		if e == 0 { // the first batch of a segment never has an entry
			break
		}
		entries = append(entries, e)
		prev = int64(e.pos())
		b = b[offsetEntrySize:]
	}
	return entries, allZero(b)
}

// countOffsetEntries estimates the number of entries before the trailing zeros.
func countOffsetEntries(b []byte) int {
	n := len(b) / offsetEntrySize
	return sort.Search(n, func(i int) bool {
		return binary.BigEndian.Uint64(b[i*offsetEntrySize:]) == 0
	})
}

func allZero(b []byte) bool {
	for _, c := range b {
		if c != 0 {
			return false
		}
	}
	return true
}
