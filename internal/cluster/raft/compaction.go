package raft

import (
	"slices"

	"github.com/hashicorp/raft-wal/types"
)

// Raft can only keep a number of entries behind a snapshot, whatever their size. It is therefore configured to keep one,
// and the log store chooses how much of the range that Raft offers is deleted.

// compactionEnd returns the last entry to delete after a snapshot, or 0. The snapshot covers the entries up to covered,
// and last is the last entry of the log. The trailing entries that remain spare a lagging follower the snapshot.
func (ls *logStore) compactionEnd(covered, last uint64) uint64 {
	byCount := min(covered, last-min(last, ls.trailingEntries))
	// A follower that installs a large snapshot needs the entries that are appended meanwhile.
	trailingBytes := max(ls.limit, ls.s.snaps.newestSize())
	return max(byCount, lastEntryBeyond(ls.s.table.segments(), covered, trailingBytes))
}

// lastEntryBeyond returns the last entry of the newest segment that is more than the given bytes before the segment with
// entry index, or 0.
//
// The segment just before that one never qualifies. A leader that has missed an acknowledgement repeats the append,
// which is within one segment, and Raft rejects it unless the preceding entry is still in the log.
func lastEntryBeyond(segments []types.SegmentInfo, index uint64, bytes int64) uint64 {
	for _, info := range slices.Backward(segments) {
		if info.SealTime.IsZero() || info.MaxIndex >= index {
			continue
		}
		if bytes < 0 {
			return info.MaxIndex
		}
		bytes -= int64(info.IndexStart) // the index follows the entries
	}
	return 0
}
