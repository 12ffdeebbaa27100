package commitlog

import (
	"path/filepath"
	"slices"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// snapshotList holds the offsets of a log's producer snapshots in ascending order. It is never modified in place. A
// snapshot is added after its file is written and removed before its file is deleted, so every listed file exists.
type snapshotList []record.Offset

// latest returns the highest offset, or noOffset.
func (s snapshotList) latest() record.Offset {
	if len(s) == 0 {
		return noOffset
	}
	return s[len(s)-1]
}

func (s snapshotList) has(o record.Offset) bool {
	_, found := slices.BinarySearch(s, o)
	return found
}

func (s snapshotList) with(o record.Offset) snapshotList {
	i, found := slices.BinarySearch(s, o)
	if found {
		return s
	}
	return slices.Insert(slices.Clone(s), i, o)
}

func (s snapshotList) without(o record.Offset) snapshotList {
	i, found := slices.BinarySearch(s, o)
	if !found {
		return s
	}
	return slices.Delete(slices.Clone(s), i, i+1)
}

// split returns the snapshots below o and those at or above it.
func (s snapshotList) split(o record.Offset) (below, from snapshotList) {
	i, _ := slices.BinarySearch(s, o)
	return s[:i:i], s[i:]
}

// within returns the snapshots that are not at a segment's base offset.
func (s snapshotList) within(segments segmentList) snapshotList {
	bases := make(map[record.Offset]bool, len(segments))
	for _, seg := range segments {
		bases[seg.base] = true
	}
	return slices.DeleteFunc(slices.Clone(s), func(o record.Offset) bool { return bases[o] })
}

// removeSnapshots removes the files of snapshots.
func (e *env) removeSnapshots(logPath string, snapshots snapshotList) error {
	for _, o := range snapshots {
		if err := vfs.RemoveIfExists(e.fs, filepath.Join(logPath, offsetFile(o, snapshotSuffix))); err != nil {
			return err
		}
	}
	return nil
}
