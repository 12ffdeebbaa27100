package commitlog

import (
	"encoding/binary"
	"sort"
)

// A segment's .timeindex file is a list of entries with big-endian integers:
//
//	 0 +---------------------+
//	   | timestamp       (8) |  largest in the segment so far, in ms
//	 8 +---------------------+
//	   | relative offset (4) |  last offset of that batch minus the base offset
//	12 +---------------------+
//
// An entry is added with each .index entry if the largest timestamp has increased, and when the segment is sealed.
// The last entry of a sealed segment therefore holds its largest timestamp. Timestamps increase strictly, and
// offsets never decrease.

const timeEntrySize = 12

type timeEntry struct {
	timestamp int64
	rel       uint32
}

// timeIndex is the in-memory part of a segment's time index. See offsetIndex for the fields.
type timeIndex struct {
	entries []timeEntry
	dropped int
	saved   int
	stale   bool
	last    timeEntry // last entry, even if dropped; its timestamp is -1 if there is none
}

func newTimeIndex() timeIndex { return timeIndex{last: timeEntry{timestamp: -1}} }

func (x *timeIndex) len() int { return x.dropped + len(x.entries) }

// add appends an entry if timestamp is larger than the last one.
func (x *timeIndex) add(timestamp int64, rel uint32) {
	if timestamp > x.last.timestamp {
		x.last = timeEntry{timestamp, rel}
		x.entries = append(x.entries, x.last)
	}
}

// floorTime finds the last entry at or below timestamp.
func floorTime(entries []timeEntry, timestamp int64) (timeEntry, bool) {
	i := sort.Search(len(entries), func(i int) bool { return entries[i].timestamp > timestamp })
	if i == 0 {
		return timeEntry{}, false
	}
	return entries[i-1], true
}

func encodeTimeEntries(dst []byte, entries []timeEntry) []byte {
	for _, e := range entries {
		dst = binary.BigEndian.AppendUint64(dst, uint64(e.timestamp))
		dst = binary.BigEndian.AppendUint32(dst, e.rel)
	}
	return dst
}

func decodeTimeEntry(b []byte) timeEntry {
	return timeEntry{int64(binary.BigEndian.Uint64(b)), binary.BigEndian.Uint32(b[8:])}
}

// decodeTimeEntries decodes entries up to the first invalid one. ok is false if the remaining bytes are not all
// zero. Zeros are preallocated space, except for an all-zero first entry that is the only entry or is followed by a
// non-zero one.
func decodeTimeEntries(b []byte) (entries []timeEntry, ok bool) {
	n := len(b) / timeEntrySize
	n = 1 + sort.Search(max(n-1, 0), func(i int) bool {
		return decodeTimeEntry(b[(i+1)*timeEntrySize:]) == timeEntry{}
	})
	entries = make([]timeEntry, 0, n)
	for len(b) >= timeEntrySize {
		e := decodeTimeEntry(b)
		if e == (timeEntry{}) && (len(entries) > 0 || beginsWithZeros(b[timeEntrySize:])) ||
			e.timestamp < 0 {
			break
		}
		if n := len(entries); n > 0 && (e.timestamp <= entries[n-1].timestamp ||
			e.rel < entries[n-1].rel) {
			break
		}
		entries = append(entries, e)
		b = b[timeEntrySize:]
	}
	return entries, allZero(b)
}

// beginsWithZeros reports whether b starts with an all-zero entry.
func beginsWithZeros(b []byte) bool {
	return len(b) >= timeEntrySize && decodeTimeEntry(b) == timeEntry{}
}
