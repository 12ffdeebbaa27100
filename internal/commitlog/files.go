package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/vfs"
)

// What is done to the files of a partition's folder without knowing its log.

// writeFile writes a whole file under its own name; what was in it is gone. With sync its contents
// are on disk then.
func (e *env) writeFile(name string, data []byte, sync bool) error {
	f, err := e.fs.Create(name)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(data, 0); err == nil && sync {
		err = f.Sync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	return err
}

// replaceFile writes a file that can be computed again: its name changes at once, its durability
// doesn't matter.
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

// saveTail appends to an index file at a position. trim cuts off what the file has behind it. With sync
// all that is on disk then.
func (e *env) saveTail(name string, at int64, tail []byte, trim, sync bool) error {
	f, err := e.fs.OpenWrite(name)
	if err != nil {
		return err
	}
	if trim || at == 0 { // what is there is not of this segment
		err = f.Truncate(at)
	}
	if err == nil && len(tail) > 0 {
		_, err = f.WriteAt(tail, at)
	}
	if err == nil && sync && (len(tail) > 0 || trim) {
		err = f.Datasync()
	}
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	return err
}

// truncateFileLocked cuts a segment's file off. Log.mu is held: nothing is appended to it
// meanwhile.
func (e *env) truncateFileLocked(s *segment, folder string, pos int64) error {
	h, err := e.fds.writer(e.fs, s, folder)
	if err != nil {
		return err
	}
	defer h.Unpin()
	return h.file.Truncate(pos)
}

// removeFromEnd removes segments so that a crash at any moment leaves a log without a hole.
func (e *env) removeFromEnd(gone []*segment, folder string) error {
	for _, s := range slices.Backward(gone) {
		if err := e.removeSegment(s, folder); err != nil {
			return err
		}
		if err := e.fs.SyncDir(folder); err != nil {
			return err
		}
	}
	return nil
}

// removeSegment removes a segment's files at once.
func (e *env) removeSegment(s *segment, folder string) error {
	return e.removeFiles(s, folder, indexSuffix, timeIndexSuffix, txnIndexSuffix, logSuffix)
}

// removeFiles removes some of a segment's files. The others go too where one can't be removed.
func (e *env) removeFiles(s *segment, folder string, suffixes ...string) error {
	e.fds.drop(s)
	e.indexes.drop(s)
	var err error
	for _, suffix := range suffixes {
		removed := e.fs.Remove(s.file(folder, suffix))
		if removed != nil && !errors.Is(removed, fs.ErrNotExist) {
			err = errors.Join(err, removed)
		}
	}
	return err
}

// retireFiles renames a segment's files, which readers may have open, and leaves them to the trash. The
// .log file is renamed first and removed after the others have their names: if a crash comes between, it
// tells the next start what the others are (see tidying).
func (e *env) retireFiles(s *segment, folder string, suffixes []string, trash *trash,
	delay time.Duration,
) error {
	e.fds.drop(s)
	e.indexes.drop(s)
	var retired []string
	for _, suffix := range suffixes {
		name := s.file(folder, suffix)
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
	for _, name := range retired {
		trash.add(name, delay)
	}
	return nil
}

// loadIndexesLocked reads a segment's index files into memory, for a segment that is appended to or
// cut. Log.mu is held, or nothing else uses the log yet.
func (e *env) loadIndexesLocked(s *segment, folder string) error {
	if s.loaded && s.index.dropped == 0 && s.times.dropped == 0 {
		return nil
	}
	offsets, err := readIndexFile(e.fs, s.file(folder, indexSuffix))
	if err != nil {
		return err
	}
	times, err := readIndexFile(e.fs, s.file(folder, timeIndexSuffix))
	if err != nil {
		return err
	}
	if s.loaded {
		s.rejoin(offsets, times)
		e.indexes.drop(s)
		return nil
	}
	s.broken = !s.adopt(offsets, times)
	if s.txns.entries, _, err = e.readTxnIndex(s, folder); err != nil {
		return err
	}
	s.txns.saved = len(s.txns.entries)
	s.loaded = true
	e.indexes.drop(s)
	return nil
}

// readTxnIndex reads a segment's transaction index. whole is false where some of it can't be true.
func (e *env) readTxnIndex(s *segment, folder string) (txns []AbortedTxn, whole bool, err error) {
	b, err := readIndexFile(e.fs, s.file(folder, txnIndexSuffix))
	if err != nil || len(b) == 0 {
		return nil, true, err
	}
	next := s.base + 1<<31
	txns, whole = decodeTxnEntries(b, s.base, next)
	return txns, whole, nil
}
