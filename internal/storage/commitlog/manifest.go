package commitlog

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// A log's manifest lists the sealed segments that it must have, and their sizes (decision 0068). Without it, a lost
// segment, or the lost end of one, would look like the work of retention or compaction.
//
// Each entry is an empty file in the partition directory, such as jocko-segment-52-870, so no change of the manifest
// needs a free block. Two rules keep it true at every crash point:
//
//   - An entry is added only after its segment is durable. It need not be durable itself, because startup adds it again.
//   - An entry is durably removed before its segment is deleted, shortened or replaced.
//
// Finding a loss removes no entry, and adds one for a lost segment that has none. See manifest_load.go.
const manifestPrefix = "jocko-segment-"

// unknownSize is the size in the entry of a lost segment whose own entry was lost too.
const unknownSize = 1

// manifestEntry is a segment's base offset and the size of its .log file, in bytes.
type manifestEntry struct {
	base record.Offset
	size int64
}

func (e manifestEntry) fileName() string {
	return fmt.Sprintf("%s%d-%d", manifestPrefix, e.base, e.size)
}

// parseManifestEntry is the inverse of fileName. ok is false for any other name.
func parseManifestEntry(name string) (e manifestEntry, ok bool) {
	numbers, ok := strings.CutPrefix(name, manifestPrefix)
	if !ok {
		return e, false
	}
	baseText, sizeText, _ := strings.Cut(numbers, "-")
	base, baseErr := parseNumber([]byte(baseText), math.MaxInt64)
	size, sizeErr := parseNumber([]byte(sizeText), math.MaxInt64)
	e = manifestEntry{record.Offset(base), size}
	return e, baseErr == nil && sizeErr == nil && e.fileName() == name
}

// parseManifest returns the entries among the files of a partition directory, in offset order.
func parseManifest(files map[string]bool) (entries []manifestEntry) {
	for name := range files {
		if e, ok := parseManifestEntry(name); ok {
			entries = append(entries, e)
		}
	}
	slices.SortFunc(entries, func(a, b manifestEntry) int {
		return cmp.Or(cmp.Compare(a.base, b.base), cmp.Compare(a.size, b.size))
	})
	return entries
}

// extendManifestFlushLocked adds the durable segments that have no entry. If the disk is full, the next flush retries.
// Any other failure takes the log directory offline.
func extendManifestFlushLocked(l *Log) {
	if err := addManifestEntriesFlushLocked(l); err != nil {
		_ = l.logDir().ioError("extend segment manifest of "+l.tp.String(), err) // the records are durable
	}
}

func addManifestEntriesFlushLocked(l *Log) error {
	var unlisted []*segment
	l.mu.Lock()
	for _, s := range l.segments {
		if s.synced && !s.inManifest {
			unlisted = append(unlisted, s)
		}
	}
	logPath := l.path
	l.mu.Unlock()
	for _, s := range unlisted {
		file, err := l.env.fs.Create(filepath.Join(logPath, s.manifestEntry().fileName()))
		if err == nil {
			s.inManifest = true
			err = file.Close()
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// manifestEntry returns the entry of a sealed segment. Its size does not change while Log.flushMu is held.
func (s *segment) manifestEntry() manifestEntry { return manifestEntry{s.base, s.size} }

// removeFromManifestFlushLocked durably removes the entries of segments. After an error, their files must not change.
func removeFromManifestFlushLocked(l *Log, segments []*segment) error {
	var entries []manifestEntry
	l.mu.Lock()
	for _, s := range segments {
		if s.inManifest {
			entries = append(entries, s.manifestEntry())
		}
	}
	logPath := l.path
	l.mu.Unlock()
	if err := l.env.removeManifestEntries(logPath, entries); err != nil {
		return err
	}
	for _, s := range segments {
		s.inManifest = false
	}
	return nil
}

// removeManifestEntries durably removes entries, which need not exist, from a partition directory.
func (e *env) removeManifestEntries(logPath string, entries []manifestEntry) error {
	if len(entries) == 0 {
		return nil
	}
	for _, entry := range entries {
		if err := vfs.RemoveIfExists(e.fs, filepath.Join(logPath, entry.fileName())); err != nil {
			return err
		}
	}
	return e.fs.SyncDir(logPath)
}

// createPlaceholders durably gives each lost segment its entry and, unless it has one, an empty .log file. The entries
// come first, because an empty segment is otherwise a valid result of compaction.
func (e *env) createPlaceholders(logPath string, lost []manifestEntry) error {
	if len(lost) == 0 {
		return nil
	}
	logName := func(entry manifestEntry) string { return offsetFile(entry.base, logSuffix) }
	for _, nameOf := range []func(manifestEntry) string{manifestEntry.fileName, logName} {
		for _, entry := range lost {
			file, err := e.fs.CreateNew(filepath.Join(logPath, nameOf(entry)))
			if err == nil {
				err = file.Close()
			}
			if err != nil && !errors.Is(err, fs.ErrExist) {
				return err
			}
		}
		if err := e.fs.SyncDir(logPath); err != nil {
			return err
		}
	}
	return nil
}
