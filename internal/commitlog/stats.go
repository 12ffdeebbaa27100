package commitlog

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/travisjeffery/jocko/internal/vfs"
)

// LogStats holds the metrics of a log.
type LogStats struct {
	Bytes     int64 // total size of all segments
	Segments  int
	Producers int // number of producers with state in the log
}

// Stats returns the log's metrics. It blocks while an append is in flight.
func (l *Log) Stats() LogStats {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := LogStats{Segments: len(l.segments), Producers: len(l.producers.byID)}
	for _, seg := range l.segments {
		s.Bytes += seg.size
	}
	return s
}

// DirStats holds the metrics of a log directory.
type DirStats struct {
	Dir
	LogStats // sum over all its logs
	Logs     int
	// Quarantined is the number of -stray directories, and QuarantinedBytes the size of their files.
	Quarantined      int
	QuarantinedBytes int64
}

// Stats returns the metrics of all log directories, in configuration order. It may block on in-flight appends and
// file system calls.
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
		if _, err := d.env.failFastFS.Stat(path); errors.Is(err, fs.ErrNotExist) {
			d.quarantined.Delete(path)
			return true
		}
		n++
		if size == nil {
			var err error
			if size, err = sumFileSizes(d.env.failFastFS, path); err == nil {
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

// Online returns the number of online log directories. It does not block.
func (d *Dirs) Online() int {
	n := 0
	for _, dir := range d.dirs {
		if dir.Err() == nil {
			n++
		}
	}
	return n
}
