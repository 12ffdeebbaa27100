package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// This file contains operations on a partition's files that do not depend on a Log.

// writeFile creates or overwrites a file in place, and syncs it if sync is set.
func (e *env) writeFile(name string, data []byte, sync bool) error {
	f, err := e.fs.Create(name)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, 0)
	if err == nil && sync {
		err = f.Sync()
	}
	return cmp.Or(err, f.Close())
}

// replaceFile atomically replaces a file without syncing it. The contents must be rebuildable.
func (e *env) replaceFile(name string, data []byte) error {
	err := e.writeFile(name+tmpSuffix, data, false)
	if err == nil {
		err = e.fs.Rename(name+tmpSuffix, name)
	}
	if err != nil {
		return fmt.Errorf("replace %s: %w", name, err)
	}
	return nil
}

// writeTail writes tail to an index file at position at. If trim is set, it first truncates the file there. If sync
// is set, it syncs the changes.
func (e *env) writeTail(name string, at int64, tail []byte, trim, sync bool) error {
	f, err := e.fs.OpenWrite(name)
	if err != nil {
		return err
	}
	if trim || at == 0 { // any existing contents belong to another segment
		err = f.Truncate(at)
	}
	if err == nil && len(tail) > 0 {
		_, err = f.WriteAt(tail, at)
	}
	if err == nil && sync && (len(tail) > 0 || trim) {
		err = f.Datasync()
	}
	return cmp.Or(err, f.Close())
}

// truncateFileLocked truncates a segment's .log file at pos. Log.mu must be held to exclude appends.
func (e *env) truncateFileLocked(s *segment, logPath string, pos int64) error {
	h, err := e.fds.writer(e.fs, s, logPath)
	if err != nil {
		return err
	}
	defer h.Unpin()
	return h.file.Truncate(pos)
}

// removeFromEnd durably removes segments newest first, so that a crash cannot leave a gap in the log.
func (e *env) removeFromEnd(segments []*segment, logPath string) error {
	for _, s := range slices.Backward(segments) {
		if err := e.removeSegment(s, logPath); err != nil {
			return err
		}
		if err := e.fs.SyncDir(logPath); err != nil {
			return err
		}
	}
	return nil
}

// removeSegment removes a segment's files immediately.
func (e *env) removeSegment(s *segment, logPath string) error {
	return e.removeFiles(s, logPath, indexSuffix, timeIndexSuffix, txnIndexSuffix, logSuffix)
}

// removeFiles removes the segment's files with the given suffixes, continuing after errors.
func (e *env) removeFiles(s *segment, logPath string, suffixes ...string) error {
	e.fds.drop(s)
	e.indexes.drop(s)
	var err error
	for _, suffix := range suffixes {
		err = errors.Join(err, vfs.RemoveIfExists(e.fs, s.file(logPath, suffix)))
	}
	return err
}

// retireFiles renames a segment's files, which readers may have open, and schedules their removal. The .log file is
// renamed first and removed only after the others are renamed, so that the next startup can recognize an interrupted
// deletion (see dirCleanup).
func (e *env) retireFiles(s *segment, logPath string, suffixes []string, trash *trash,
	delay time.Duration,
) error {
	e.fds.drop(s)
	e.indexes.drop(s)
	var retired []string
	for _, suffix := range suffixes {
		name := s.file(logPath, suffix)
		err := e.fs.Rename(name, name+deletedSuffix)
		if vfs.IsNoSpace(err) { // the longer name needs another directory block
			err = e.fs.Remove(name)
		}
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err != nil {
			return err
		}
		retired = append(retired, name+deletedSuffix)
	}
	for _, name := range retired { // they are removed together, so they can share the size
		trash.add(name, (s.size+s.snapshotSize)/int64(len(retired)), delay)
	}
	return nil
}

// loadIndexesLocked loads a segment's indexes into memory before an append or truncation. Log.mu must be held unless
// the log is still being loaded.
func (e *env) loadIndexesLocked(s *segment, logPath string) error {
	if s.loaded && s.index.dropped == 0 && s.times.dropped == 0 {
		return nil
	}
	offsets, err := readIndexFile(e.fs, s.file(logPath, indexSuffix))
	if err != nil {
		return err
	}
	times, err := readIndexFile(e.fs, s.file(logPath, timeIndexSuffix))
	if err != nil {
		return err
	}
	if s.loaded {
		s.restoreDropped(offsets, times)
		e.indexes.drop(s)
		return nil
	}
	s.indexCorrupt = !s.decodeIndexes(offsets, times)
	if !s.txns.unsaved {
		if err := e.loadTxnIndex(&s.txns, s, logPath); err != nil {
			return err
		}
	}
	s.txns.unsaved = false // the next flush writes the entries
	s.loaded = true
	e.indexes.drop(s)
	return nil
}

// loadTxnIndex reads the valid entries of a segment's transaction index into t. It marks t as corrupt if there are
// others, or if the file has changed since it was verified.
func (e *env) loadTxnIndex(t *txnList, s *segment, logPath string) error {
	if !t.onDisk {
		return nil
	}
	b, err := readIndexFile(e.fs, s.file(logPath, txnIndexSuffix))
	if err != nil {
		return err
	}
	entries, intact := decodeTxnEntries(b, s.base, s.base+1<<31)
	t.entries = entries
	t.saved = len(entries)
	if !intact || t.verifiedFrom != unverified && crc32.Checksum(b, castagnoli) != t.checksum {
		t.corrupt = true
		t.verifiedFrom = unverified
	}
	return nil
}
