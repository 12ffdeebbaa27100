package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/storage/commitlog/journal"
)

// This file makes the records durable that a crash has left in the journal or in the page cache.

// syncAllAtStartupFrom is the number of files from which startup syncs the whole file system instead of each file.
const syncAllAtStartupFrom = 16

// discardStaleJournal removes a journal that lies beside the marker of a clean shutdown. Such a shutdown leaves no journal, so this one is
// left over from an earlier copy of the directory, and its positions belong to other files.
func (d *logDir) discardStaleJournal() error {
	if _, err := d.env.fs.Stat(filepath.Join(d.path, cleanShutdownFile)); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	for _, name := range journal.FileNames {
		err := d.env.fs.Remove(filepath.Join(d.path, name))
		if errors.Is(err, fs.ErrNotExist) {
			continue
		}
		if err == nil {
			d.env.opt.Logger.Warn("removed a journal that is older than the last clean shutdown", "dir", d.path, "file", name)
			err = d.env.fs.SyncDir(d.path)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// recoverDir replays the journal of the previous run, and then loads the logs, which recovery finds as if only the process had crashed.
// Meanwhile it syncs their segments and removes the journal. If a crash lets a replay undo what recovery has cut off, the next recovery
// cuts it off again, because nothing has been appended yet.
func (d *Dirs) recoverDir(dir *logDir) error {
	replayed, err := dir.replayJournal()
	if err != nil {
		return err
	}
	loaded := make(chan error, 1)
	go func() { loaded <- d.loadDir(dir) }()
	finishErr := replayed.Finish(dir.syncFiles) // As a new goroutine, it would wait for a CPU until the loading has ended.
	loadErr := <-loaded
	if finishErr != nil {
		return explainReplayError(finishErr)
	}
	return loadErr
}

// replayJournal restores the segments from the journal of the previous run.
func (d *logDir) replayJournal() (journal.Replayed, error) {
	replayed, err := journal.Replay(journal.ReplayOptions{
		FS: d.env.fs, Dir: d.path, OpenWrite: func(path string) (vfs.File, error) { return openUnshared(d.env.fs, path) },
	})
	if err != nil {
		return replayed, explainReplayError(err)
	}
	if replayed.Files > 0 {
		d.sameBoot = false // Writes were lost, so the file system was detached.
		d.env.opt.Logger.Info("restored records from the journal", "dir", d.path, "partitions", replayed.Files, "bytes", replayed.Bytes)
	}
	for _, name := range replayed.Missing {
		d.env.opt.Logger.Error("segment with records in the journal is missing; a copy of it may lack its last records", "dir", d.path, "file", name)
	}
	return replayed, nil
}

func explainReplayError(err error) error {
	switch {
	case errors.Is(err, journal.ErrCorrupt):
		return fmt.Errorf("%w. It may hold acknowledged records of the last %v. To start without them, move %s and %s out of the directory",
			err, 2*journal.Lifetime, journal.FileNames[0], journal.FileNames[1])
	case vfs.IsNoSpace(err):
		return fmt.Errorf("restore acknowledged records from the journal: %w. Free some space, and restart", err)
	default:
		return fmt.Errorf("restore acknowledged records from the journal: %w", err)
	}
}

// syncFiles syncs files in the directory's logs. It skips those that recovery has removed.
func (d *logDir) syncFiles(paths []string) error {
	isSyncedTogether := len(paths) >= syncAllAtStartupFrom && d.trySyncAll()
	errs := make([]error, len(paths))
	runParallel(closeWorkers, len(paths), func(i int) {
		if isSyncedTogether && d.sharesDeviceWith(filepath.Dir(paths[i])) {
			return
		}
		if err := syncFile(d.env.fs, paths[i]); !errors.Is(err, fs.ErrNotExist) {
			errs[i] = err
		}
	})
	return errors.Join(errs...)
}

// trySyncAll syncs the file system that holds the directory, and reports whether that has succeeded. If not, the caller must sync
// each file, because the error may concern an unrelated one.
func (d *logDir) trySyncAll() bool {
	if d.lock.SyncAll() != nil {
		return false
	}
	if err := d.env.fs.SyncDir(d.path); err != nil { // Only this fails on a file system that has become read-only.
		d.markOffline(&syncError{err})
		return false
	}
	return true
}

// sharesDeviceWith reports whether a path is on the directory's file system.
func (d *logDir) sharesDeviceWith(path string) bool {
	device, err := d.env.fs.Device(path)
	return err == nil && device == d.device
}

// isOnDeviceOf reports whether a sync of the file system of d covers all of the log's files.
func (l *Log) isOnDeviceOf(d *logDir) bool {
	l.mu.Lock()
	logPath := l.path
	hasLinks := l.hasLinks || l.unsynced.promote
	l.mu.Unlock()
	return !hasLinks && d.sharesDeviceWith(logPath)
}

// recoveredSync is the one sync of the file system that serves all logs that a directory has recovered at startup.
type recoveredSync struct {
	mu diskLock
	// unflushed maps the logs with unflushed records to their generation at startup. It is nil if they are few, or if the sync has failed.
	unflushed map[*Log]int64
	isDone    bool
}

// listRecovered notes the logs that have just been loaded with unflushed records.
func (d *logDir) listRecovered() {
	unflushed := make(map[*Log]int64)
	for _, l := range d.list() {
		if l.unflushed() > 0 {
			unflushed[l] = l.Generation()
		}
	}
	if len(unflushed) >= syncAllAtStartupFrom {
		d.recoveredSync.unflushed = unflushed
	}
}

// syncRecovered syncs the file system unless that has been done, and reports whether the sync covers l in the returned generation.
func (d *logDir) syncRecovered(l *Log) (generation int64, isCovered bool) {
	s := &d.recoveredSync
	s.mu.Lock()
	defer s.mu.Unlock()
	generation, isCovered = s.unflushed[l]
	if isCovered && !s.isDone && !d.trySyncAll() {
		s.unflushed = nil
		return 0, false
	}
	s.isDone = s.isDone || isCovered
	delete(s.unflushed, l)
	return generation, isCovered
}

// FlushRecovered blocks until the records of a log that was loaded after a crash are durable. One sync serves all logs of a directory
// with many of them. It fails like Flush.
func (l *Log) FlushRecovered() error {
	if l.unflushed() <= 0 {
		return nil
	}
	d := l.logDir()
	if generation, isCovered := d.syncRecovered(l); isCovered && l.isOnDeviceOf(d) {
		l.flushMu.Lock()
		l.mu.Lock()
		if s := l.segments.active(); l.Generation() == generation && l.AppendedBytes() == 0 && s.size > 0 {
			s.syncedSize, l.unsynced = s.size, unsyncedEntries{}
		}
		l.mu.Unlock()
		l.flushMu.Unlock()
	}
	return l.flushData()
}
