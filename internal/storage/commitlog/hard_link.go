package commitlog

import (
	"path/filepath"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// A .log file may be a hard link to a segment of the Apache Kafka directory that it was imported from, which must not
// change. Only truncations, appends and repairs modify a .log file in place. They open it with openUnshared, or leave a
// hard link to a rewrite. Everything else renames or removes it. Indexes are never linked.

// openUnshared opens a .log file for writing. A hard link is first replaced with a copy.
func openUnshared(fsys vfs.FS, name string) (vfs.File, error) {
	f, err := fsys.OpenWrite(name)
	if err != nil {
		return nil, err
	}
	replaced, err := unshare(fsys, name, f)
	if err == nil && !replaced {
		return f, nil
	}
	_ = f.Close() // nothing was written
	if err != nil {
		return nil, err
	}
	return fsys.OpenWrite(name)
}

// unshare atomically and durably replaces name with a copy if it is a hard link. f is the open file.
func unshare(fsys vfs.FS, name string, f vfs.File) (replaced bool, err error) {
	if linked, err := vfs.IsHardLinked(f); err != nil || !linked {
		return false, err
	}
	size, err := f.Size()
	if err != nil {
		return false, err
	}
	tmp := name + tmpSuffix
	if err := vfs.RemoveIfExists(fsys, tmp); err != nil {
		return false, err
	}
	if err = copyRange(fsys, tmp, f, 0, size); err == nil {
		err = fsys.Rename(tmp, name)
	}
	if err != nil {
		_ = fsys.Remove(tmp) // the first error is the one that matters
		return false, err
	}
	return true, fsys.SyncDir(filepath.Dir(name))
}

// unshareSealed copies a hard-linked sealed segment that is about to be truncated at c. openUnshared would do it
// later, but with Log.mu held, and a failure would then take the log offline.
func (t *truncation) unshareSealed(c truncationPoint) error {
	l := t.log
	l.mu.Lock()
	s := l.segments[c.i]
	logPath := l.path
	sealed := s != l.segments.active()
	l.mu.Unlock()
	if !sealed || c.pos == 0 {
		return nil
	}
	h, err := l.env.fds.reader(l.env.fs, s, logPath)
	if err != nil {
		return err
	}
	defer h.Unpin()
	replaced, err := unshare(l.env.fs, s.file(logPath, logSuffix), h.file)
	if replaced {
		l.env.fds.drop(s)
	}
	return err
}
