package commitlog

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math"
	"path/filepath"
	"strings"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// A RetiredLog is a quarantined directory that may be deleted once other replicas have its committed records.
type RetiredLog struct {
	Dir           string // the path of its log directory
	Name          string // in Dir
	TP            TP     // after a restart, a very long topic name is truncated
	TopicID       protocol.UUID
	HighWatermark record.Offset
}

// retiredPrefix returns the start of the name of the empty file that marks a directory as retired. The high watermark
// follows. The prefix depends on the directory's name, so that the mark lapses if an operator puts the log back in service.
func retiredPrefix(name string) string {
	return fmt.Sprintf("jocko-retired-%08x-", crc32.ChecksumIEEE([]byte(name)))
}

// MarkRetired describes a log after Quarantine, and marks its directory so that Retired lists it after a restart. The mark
// is not durable: without it, the directory is left to the operator. The result is valid despite an error, which is the
// file system's.
func (d *Dirs) MarkRetired(l *Log) (RetiredLog, error) {
	l.mu.Lock()
	path := l.path
	l.mu.Unlock()
	r := RetiredLog{Dir: l.Dir(), Name: filepath.Base(path), TP: l.TP(), TopicID: l.TopicID(), HighWatermark: l.HighWatermark()}
	file, err := d.env.fs.Create(filepath.Join(path, fmt.Sprint(retiredPrefix(r.Name), int64(r.HighWatermark))))
	if err != nil {
		return r, err
	}
	return r, file.Close()
}

// IsRetired reports whether MarkRetired has marked a quarantined directory of a log directory.
func (d *Dirs) IsRetired(dir, name string) bool {
	_, isMarked := d.readRetiredMark(filepath.Join(dir, name))
	return isMarked
}

// Retired returns the quarantined directories that MarkRetired has marked. It skips those that it cannot read.
func (d *Dirs) Retired() (retired []RetiredLog) {
	for _, dir := range d.dirs {
		for _, q := range dir.listQuarantined() {
			path := filepath.Join(dir.path, q.Name)
			highWatermark, isMarked := d.readRetiredMark(path)
			if !isMarked {
				continue
			}
			if id, err := readPartitionMetadata(d.env.fs, path); err == nil {
				retired = append(retired, RetiredLog{Dir: dir.path, Name: q.Name, TP: q.TP, TopicID: id, HighWatermark: highWatermark})
			}
		}
	}
	return retired
}

func (d *Dirs) readRetiredMark(path string) (highWatermark record.Offset, isMarked bool) {
	entries, _ := d.env.fs.ReadDir(path) // an unreadable directory is kept
	prefix := retiredPrefix(filepath.Base(path))
	for _, e := range entries {
		if text, ok := strings.CutPrefix(e.Name, prefix); ok {
			offset, err := parseNumber([]byte(text), math.MaxInt64)
			return record.Offset(offset), err == nil
		}
	}
	return 0, false
}

// IsRemoved reports whether a retired log's directory no longer exists.
func (d *Dirs) IsRemoved(r RetiredLog) bool {
	_, err := d.env.fs.Stat(filepath.Join(r.Dir, r.Name))
	return errors.Is(err, fs.ErrNotExist)
}
