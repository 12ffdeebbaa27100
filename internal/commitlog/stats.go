package commitlog

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/travisjeffery/jocko/internal/vfs"
)

// LogStats is what metrics tell of a log.
type LogStats struct {
	Bytes     int64 // of all segments
	Segments  int
	Producers int // that the log remembers
}

// Stats sums up the log. It waits for a write in hand.
func (l *Log) Stats() LogStats {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := LogStats{Segments: len(l.segments), Producers: len(l.producers.byID)}
	for _, seg := range l.segments {
		s.Bytes += seg.size
	}
	return s
}

// DirStats is what metrics tell of a log directory.
type DirStats struct {
	Dir
	LogStats // of all its logs together
	Logs     int
	// Quarantined is the number of -stray directories, and QuarantinedBytes the size of their files.
	Quarantined      int
	QuarantinedBytes int64
}

// Stats describes all log directories, in the order of the configuration. It waits for writes in
// hand and for the file systems.
func (d *Dirs) Stats() []DirStats {
	list := d.List()
	out := make([]DirStats, len(list))
	for i, dir := range d.dirs {
		logs := dir.list()
		out[i] = DirStats{Dir: list[i], Logs: len(logs)}
		out[i].Quarantined, out[i].QuarantinedBytes = dir.measureQuarantine()
		for _, l := range logs {
			s := l.Stats()
			out[i].Bytes += s.Bytes
			out[i].Segments += s.Segments
			out[i].Producers += s.Producers
		}
	}
	return out
}

// measureQuarantine returns the number and size of the quarantined directories that still exist. Operators
// remove them at any time; until then they do not change, so each is measured once.
func (d *logDir) measureQuarantine() (n int, bytes int64) {
	d.quarantined.Range(func(key, size any) bool {
		path := key.(string)
		if _, err := d.env.hurried.Stat(path); errors.Is(err, fs.ErrNotExist) {
			d.quarantined.Delete(path)
			return true
		}
		n++
		if size == nil {
			var err error
			if size, err = sumFileSizes(d.env.hurried, path); err == nil {
				d.quarantined.Store(path, size)
			}
		}
		bytes += size.(int64)
		return true
	})
	return n, bytes
}

func sumFileSizes(fsys vfs.FS, dir string) (bytes int64, err error) {
	entries, err := fsys.ReadDir(dir)
	for _, e := range entries {
		info, statErr := fsys.Stat(filepath.Join(dir, e.Name))
		bytes, err = bytes+info.Size, errors.Join(err, statErr)
	}
	return bytes, err
}

// Online counts the log directories that can be used. It waits for nothing.
func (d *Dirs) Online() int {
	n := 0
	for _, dir := range d.dirs {
		if dir.Err() == nil {
			n++
		}
	}
	return n
}
