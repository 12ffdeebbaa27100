package commitlog

import (
	"encoding/binary"
	"hash/crc32"
	"math"
	"slices"
	"sort"

	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// A segment's .txnindex file lists the aborted transactions whose marker is in the segment, in marker order, with
// big-endian integers:
//
//	 0 +------------------------+
//	   | version            (2) |  0
//	 2 +------------------------+
//	   | producer id        (8) |
//	10 +------------------------+
//	   | first offset       (8) |  of the transaction
//	18 +------------------------+
//	   | last offset        (8) |  of its marker
//	26 +------------------------+
//	   | last stable offset (8) |  after the marker was written
//	34 +------------------------+
//
// The file exists only if it has entries.

const txnEntrySize = 34

// AbortedTxn is an entry of the transaction index.
type AbortedTxn struct {
	ProducerID  record.ProducerID
	FirstOffset record.Offset
	LastOffset  record.Offset // offset of the abort marker
	LastStable  record.Offset // last stable offset after the marker was written
}

// txnList is a segment's transaction index.
type txnList struct {
	entries []AbortedTxn // nil while the segment is not loaded, unless unsaved is set
	saved   int          // number of entries in the file

	// verifiedFrom is the offset from which the index is known to list exactly the segment's abort markers, because
	// this run has appended or replayed them. It may be unverified.
	verifiedFrom record.Offset
	// stableAtEnd is the first offset of the oldest transaction that is open at the end of a sealed segment, or else
	// that end. No later index has a transaction that starts below it. It is 0 if unknown.
	stableAtEnd record.Offset
	checksum    uint32 // of the file while the segment is not loaded; meaningless if verifiedFrom is unverified

	onDisk       bool // the file exists
	unsaved      bool // entries were rebuilt while the segment was not loaded, and the file is outdated
	corrupt      bool // entries are known to be wrong or incomplete
	unverifiable bool // the last verification found corrupt batches
}

// unverified is the txnList.verifiedFrom of an index of which no part is known to be correct.
const unverified = record.Offset(math.MaxInt64)

// A txnFileVersion changes whenever the file of an unloaded transaction index is rewritten, or becomes verified.
type txnFileVersion struct {
	checksum   uint32
	isVerified bool
}

func (t *txnList) fileVersion() txnFileVersion {
	return txnFileVersion{checksum: t.checksum, isVerified: t.verifiedFrom != unverified}
}

// unload drops the entries, which the file must hold.
func (t *txnList) unload() {
	t.checksum = checksumTxnEntries(t.entries)
	t.entries = nil
	t.saved = 0
	t.unsaved = false
}

// truncate drops the entries from offset next on, which becomes the end of the segment.
func (t *txnList) truncate(next record.Offset) {
	n := len(t.entries)
	for n > 0 && t.entries[n-1].LastOffset >= next {
		n--
	}
	t.entries = slices.Clone(t.entries[:n])
	t.saved = min(t.saved, n)
	t.verifiedFrom = min(t.verifiedFrom, next)
	t.stableAtEnd = 0
}

func checksumTxnEntries(txns []AbortedTxn) uint32 {
	return crc32.Checksum(encodeTxnEntries(nil, txns), castagnoli)
}

func encodeTxnEntries(dst []byte, txns []AbortedTxn) []byte {
	for _, t := range txns {
		dst = binary.BigEndian.AppendUint16(dst, 0)
		dst = binary.BigEndian.AppendUint64(dst, uint64(t.ProducerID))
		dst = binary.BigEndian.AppendUint64(dst, uint64(t.FirstOffset))
		dst = binary.BigEndian.AppendUint64(dst, uint64(t.LastOffset))
		dst = binary.BigEndian.AppendUint64(dst, uint64(t.LastStable))
	}
	return dst
}

// decodeTxnEntries decodes a transaction index. If an entry is invalid, it returns the preceding entries and false.
func decodeTxnEntries(b []byte, base, next record.Offset) (txns []AbortedTxn, ok bool) {
	txns = make([]AbortedTxn, 0, len(b)/txnEntrySize)
	for len(b) >= txnEntrySize {
		t := AbortedTxn{
			ProducerID:  record.ProducerID(binary.BigEndian.Uint64(b[2:])),
			FirstOffset: record.Offset(binary.BigEndian.Uint64(b[10:])),
			LastOffset:  record.Offset(binary.BigEndian.Uint64(b[18:])),
			LastStable:  record.Offset(binary.BigEndian.Uint64(b[26:])),
		}
		version := binary.BigEndian.Uint16(b)
		ordered := len(txns) == 0 || t.LastOffset > txns[len(txns)-1].LastOffset
		if version != 0 || t.ProducerID < 0 || t.FirstOffset < 0 || t.FirstOffset >= t.LastOffset ||
			!ordered ||
			t.LastOffset < base || t.LastOffset >= next || t.LastStable < 0 {
			return txns, false
		}
		txns = append(txns, t)
		b = b[txnEntrySize:]
	}
	return txns, len(b) == 0
}

// collectAborted appends the transactions that overlap [from, to) to dst. done is true if no later entry can
// overlap.
func collectAborted(dst, txns []AbortedTxn, from, to record.Offset) (out []AbortedTxn, done bool) {
	// The entries before the first may be unverified, so they must not end the search.
	first := sort.Search(len(txns), func(i int) bool { return txns[i].LastOffset >= from })
	for _, t := range txns[first:] {
		if t.FirstOffset < to {
			dst = append(dst, t)
		}
		if t.LastStable >= to {
			return dst, true
		}
	}
	return dst, false
}
