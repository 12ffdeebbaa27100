package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// QuarantinedDir is a directory with the suffix -stray, which Kafka also uses for replicas that it does not load.
// Retention does not apply to it, because it may hold the only copy of its records.
type QuarantinedDir struct {
	Name  string // in its log directory
	TP    TP     // a very long topic name is truncated
	Bytes int64
}

// Quarantined lists the quarantined directories of the log directory with the given path, sorted by name.
func (d *Dirs) Quarantined(path string) []QuarantinedDir {
	if dir := d.dirByPath(path); dir != nil {
		return dir.listQuarantined()
	}
	return nil
}

// dirByPath returns the log directory with the given path, or nil.
func (d *Dirs) dirByPath(path string) *logDir {
	for _, dir := range d.dirs {
		if filepath.Clean(dir.path) == filepath.Clean(path) {
			return dir
		}
	}
	return nil
}

// listQuarantined returns the quarantined directories that still exist. They do not change until they are removed,
// so each is measured once.
func (d *logDir) listQuarantined() (found []QuarantinedDir) {
	d.quarantined.Range(func(key, size any) bool {
		path := key.(string)
		if _, err := d.env.failFastFS.Stat(path); errors.Is(err, fs.ErrNotExist) {
			d.quarantined.Delete(path)
			return true
		}
		if size == nil { // not measured yet; after an error, the next call tries again
			var err error
			if size, err = sumFileSizes(d.env.failFastFS, path); err == nil {
				d.quarantined.Store(path, size)
			}
		}
		tp, _, _ := parsePartitionDir(filepath.Base(path))
		found = append(found, QuarantinedDir{filepath.Base(path), tp, size.(int64)})
		return true
	})
	slices.SortFunc(found, func(a, b QuarantinedDir) int { return strings.Compare(a.Name, b.Name) })
	return found
}

// findQuarantined returns the paths of a partition's quarantined directories, sorted. It does not access the disk.
func (d *logDir) findQuarantined(tp TP) (paths []string) {
	d.quarantined.Range(func(key, _ any) bool {
		path := key.(string)
		// A very long topic name is truncated in the directory's name.
		if found, _, _ := parsePartitionDir(filepath.Base(path)); found.Partition == tp.Partition &&
			strings.HasPrefix(tp.Topic, found.Topic) {
			paths = append(paths, path)
		}
		return true
	})
	slices.Sort(paths)
	return paths
}

// sumFileSizes returns the size of the files in dir. With an error, it returns the size of those that it could measure.
func sumFileSizes(fsys vfs.FS, dir string) (bytes int64, err error) {
	entries, err := fsys.ReadDir(dir)
	for _, e := range entries {
		info, statErr := fsys.Stat(filepath.Join(dir, e.Name))
		bytes += info.Size
		err = errors.Join(err, statErr)
	}
	return bytes, err
}

// RemoveQuarantined deletes a directory that Quarantined lists, which needs no free space. It returns
// RESOURCE_NOT_FOUND for any other name, so a client cannot use it to delete a log. If the removal fails, it returns
// KAFKA_STORAGE_ERROR, the log directory stays online, and the remaining files are still listed.
func (d *Dirs) RemoveQuarantined(path, name string) error {
	dir := d.dirByPath(path)
	if dir == nil || !slices.ContainsFunc(dir.listQuarantined(), func(q QuarantinedDir) bool { return q.Name == name }) {
		return protocol.Reject(protocol.ErrResourceNotFound, fmt.Sprintf("%s has no quarantined directory %s", path, name))
	}
	// Until the checkpoints are rewritten, the directory shows that the log did not vanish; see HadRecords. On a full
	// disk the removal proceeds anyway, and the replica is at worst rebuilt.
	tp, _, _ := parsePartitionDir(name)
	_ = dir.checkpointer.purgeStale(tp)
	err := removePartitionDir(d.env.fs, filepath.Join(dir.path, name))
	dir.quarantined.Store(filepath.Join(dir.path, name), nil) // if some files remain, measure them again
	d.env.spaceChecks.Notify()
	if err != nil {
		return protocol.Reject(protocol.ErrKafkaStorageError, err.Error())
	}
	return nil
}

// createExcerptDir durably creates a quarantined directory for a part of the log, and returns its path. It records the
// topic ID unless that is zero.
func (l *Log) createExcerptDir(topicID protocol.UUID) (string, error) {
	path, err := l.logDir().newPartitionPath(l.tp, dirStray)
	if err != nil {
		return "", err
	}
	if err := l.env.fs.Mkdir(path); err != nil {
		return "", err
	}
	err = l.env.writeFile(filepath.Join(path, excerptFile), nil, true)
	if err == nil && topicID != (protocol.UUID{}) {
		err = l.env.writeFile(filepath.Join(path, metadataFile), encodePartitionMetadata(topicID), true)
	}
	if err == nil {
		err = l.env.fs.SyncDir(filepath.Dir(path))
	}
	if err != nil {
		return "", errors.Join(err, l.env.fs.RemoveAll(path))
	}
	return path, nil
}

// isExcerpt reports whether a quarantined directory holds only a part of a log, which has stayed in service.
func isExcerpt(fsys vfs.FS, path string) bool {
	_, err := fsys.Stat(filepath.Join(path, excerptFile))
	return err == nil
}

// QuarantineDiverged is like Quarantine for a log that may have other records than the replicas at the same offsets.
// FindUniqueOffsets then does not assume that a replica has removed them. It fails like Quarantine, or with the file
// system's error and the log unchanged if the directory cannot be marked.
func (d *Dirs) QuarantineDiverged(l *Log) error {
	if err := l.markDiverged(); err != nil {
		return err
	}
	return d.Quarantine(l)
}

func (l *Log) markDiverged() error {
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	l.mu.Lock()
	path := l.path
	l.mu.Unlock()
	if err := l.env.writeFile(filepath.Join(path, divergedFile), nil, true); err != nil {
		return err
	}
	return l.env.fs.SyncDir(path)
}

// QuarantineSuffix durably copies the batches that Truncate(from) would remove to a new quarantined directory, and
// returns its path, or "" if there are none. Nothing may be appended meanwhile. It returns a storage error if the log
// is offline or unreadable, ENOSPC if the copy would use the disk's reserve, or the file system's error if the copy fails.
// It then leaves no copy.
func (l *Log) QuarantineSuffix(from record.Offset) (string, error) {
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	t := truncation{l}
	if err := t.check(); err != nil {
		return "", err
	}
	from = max(from, l.Start())
	if from >= l.End() {
		return "", nil
	}
	start, err := t.findPoint(from)
	if err != nil {
		return "", l.readError(err)
	}
	if err := l.checkSuffixSpaceFlushLocked(start); err != nil {
		return "", err
	}
	path, err := l.createExcerptDir(protocol.UUID{})
	if err != nil {
		return "", err
	}
	if err := l.copySuffixFlushLocked(start, path); err != nil {
		return "", errors.Join(err, l.env.fs.RemoveAll(path))
	}
	l.logDir().quarantined.Store(path, nil)
	return path, nil
}

// checkSuffixSpaceFlushLocked returns ENOSPC unless a copy of the log from start on fits beyond the disk's reserve.
func (l *Log) checkSuffixSpaceFlushLocked(start truncationPoint) error {
	l.mu.Lock()
	needed := -start.pos
	for _, s := range l.segments[start.i:] {
		needed += s.size
	}
	path := l.path
	l.mu.Unlock()
	total, free, err := l.env.fs.Usage(path)
	if err == nil && needed > free-l.env.opt.Reserve(total) {
		return syscall.ENOSPC
	}
	return err
}

// copySuffixFlushLocked copies the .log files from start on to the directory at path.
func (l *Log) copySuffixFlushLocked(start truncationPoint, path string) error {
	l.mu.Lock()
	segments := l.segments[start.i:]
	logPath := l.path
	l.mu.Unlock()
	for i, s := range segments {
		base, pos := s.base, int64(0)
		if i == 0 {
			base, pos = start.next, start.pos
		}
		l.mu.Lock()
		size := s.size
		l.mu.Unlock()
		if pos == size {
			continue
		}
		file, err := l.env.fs.Open(filepath.Join(logPath, offsetFile(s.base, logSuffix)))
		if err != nil {
			return err
		}
		err = copyRange(l.env.fs, filepath.Join(path, offsetFile(base, logSuffix)), file, pos, size)
		if err := errors.Join(err, file.Close()); err != nil {
			return err
		}
	}
	return l.env.fs.SyncDir(path)
}

// QuarantinePath renames a directory that is not a log, so that a broker ignores it and lists it as partition 0 of
// a quarantined topic with the directory's name. It returns the new path. It returns the file system's error: with ""
// if the rename failed, and with the new path if the rename may not be durable.
func QuarantinePath(fsys vfs.FS, path string) (string, error) {
	parent := filepath.Dir(path)
	renamed := filepath.Join(parent, partitionDirName(TP{Topic: filepath.Base(path)}, dirStray, newRuntimeRand()))
	if err := fsys.Rename(path, renamed); err != nil {
		return "", err
	}
	return renamed, fsys.SyncDir(parent)
}
