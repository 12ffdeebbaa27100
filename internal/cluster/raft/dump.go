package raft

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	hraft "github.com/hashicorp/raft"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
)

// Dump reads the Raft directory without modifying or locking it. It passes the records of the latest snapshot to fn
// in chunks, with the snapshot's index and term, and then each later log entry. Raft's internal entries and entries
// discarded for a stale term are passed without records. The directory does not show whether the last entries are
// committed.
//
// It stops at the first error of fn or of the file system, or at data that is corrupt (ErrCorrupt) or cannot be decoded
// (ErrUnsupportedFormat). fn may have received earlier records by then.
func Dump(fsys vfs.FS, dir string, fn func(index, term uint64,
	recs []metadata.Record) error,
) error {
	metas, err := listSnapshots(fsys, dir)
	if err != nil {
		return err
	}
	var from uint64
	if len(metas) > 0 {
		last := metas[0]
		from, err = eachRecord(fsys, dir, last, func(recs []metadata.Record) error {
			return fn(last.Index, last.Term, recs)
		})
		if err != nil {
			return err
		}
	}
	return eachEntryAfter(fsys, dir, from, func(l *hraft.Log) error {
		recs, err := recordsIn(l)
		if err != nil {
			return err
		}
		return fn(l.Index, l.Term, recs)
	})
}

// listSnapshots returns the metadata of the snapshots in dir, newest first. If some are unreadable, it returns the
// others together with an error.
func listSnapshots(fsys vfs.FS, dir string) (metas []*hraft.SnapshotMeta, err error) {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var errs []error
	for _, e := range entries {
		if !strings.HasSuffix(e.Name, snapshotSuffix) {
			continue
		}
		meta, r, err := openSnapshot(fsys, filepath.Join(dir, e.Name))
		if err != nil {
			errs = append(errs, err)
			continue
		}
		r.Close()
		metas = append(metas, meta)
	}
	slices.SortFunc(metas, compareSnapshots)
	return metas, errors.Join(errs...)
}

// eachRecord passes a snapshot's records to fn and returns the index of the last entry it covers.
func eachRecord(fsys vfs.FS, dir string, meta *hraft.SnapshotMeta,
	fn func([]metadata.Record) error,
) (uint64, error) {
	_, r, err := openSnapshot(fsys, filepath.Join(dir, meta.ID+snapshotSuffix))
	if err != nil {
		return 0, err
	}
	defer r.Close()
	index, err := readRecords(r, fn)
	return max(index, meta.Index), err
}

// recordsIn returns the records of an entry, or nil if the entry has no effect.
func recordsIn(l *hraft.Log) ([]metadata.Record, error) {
	if l.Type != hraft.LogCommand {
		return nil, checkType(l)
	}
	term, d, err := decodeTerm(l)
	if err != nil || term != l.Term {
		return nil, err
	}
	return decodeRecords(l, d)
}

// eachEntryAfter calls fn for each log entry after index from.
func eachEntryAfter(fsys vfs.FS, dir string, from uint64, fn func(*hraft.Log) error) error {
	state, err := loadSegments(fsys, filepath.Join(dir, segmentsFile))
	if err != nil {
		return err
	}
	for i := range state.Segments {
		err := eachEntry(fsys, dir, &state.Segments[i], func(l *hraft.Log) error {
			if l.Index <= from {
				return nil
			}
			return fn(l)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// eachEntry reads a segment up to its last complete append and calls fn for the entries that are still part of the
// log.
func eachEntry(fsys vfs.FS, dir string, info *types.SegmentInfo,
	fn func(*hraft.Log) error,
) error {
	name := filepath.Join(dir, segment.FileName(*info))
	b, err := vfs.ReadFile(fsys, name)
	if errors.Is(err, fs.ErrNotExist) && info.SealTime.IsZero() {
		return nil // listed but not yet created
	}
	if err != nil {
		return err
	}
	for at := 0; ; {
		next, ok := nextBatch(b, at)
		if !ok {
			return nil
		}
		for _, payload := range next.entries {
			l, _, err := decodeEntry(payload)
			if err == nil && l.Index >= info.MinIndex && (info.SealTime.IsZero() ||
				l.Index <= info.MaxIndex) {
				err = fn(&l)
			}
			if err != nil {
				return fmt.Errorf("%s, append at %d: %w", name, at, err)
			}
		}
		if next.index != 0 {
			return nil
		}
		at = next.end
	}
}
