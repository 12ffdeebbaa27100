package commitlog

import (
	"errors"
	"io"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// dirCleanup prepares a partition directory for loading. It completes interrupted operations or removes their
// leftovers.
type dirCleanup struct {
	env     *env
	logPath string
	files   map[string]bool // remaining files, excluding directories
	links   bool            // some entries are symlinks
}

// run lists the directory, removes leftover files and completes interrupted swaps.
func (t *dirCleanup) run() error {
	entries, err := t.env.fs.ReadDir(t.logPath)
	if err != nil {
		return err
	}
	cleaned := record.Offset(math.MaxInt64) // lowest base offset of an incomplete replacement
	for _, e := range entries {
		if plain, ok := strings.CutSuffix(e.Name, cleanedSuffix); ok {
			if base, _, ok := parseOffsetFile(plain); ok {
				cleaned = min(cleaned, base)
			}
		}
	}
	t.files = make(map[string]bool)
	var leftovers []string
	for _, e := range entries {
		t.links = t.links || e.Link
		switch {
		case e.IsDir:
		case isLeftover(e.Name, cleaned):
			leftovers = append(leftovers, e.Name)
		default:
			t.files[e.Name] = true
		}
	}
	leftovers = append(leftovers, t.takeDeletedIndexes(leftovers)...)
	// Remove .cleaned files last, because their presence invalidates .swap files. Remove .deleted files before them,
	// but after the indexes that takeDeletedIndexes found.
	slices.SortStableFunc(leftovers, func(a, b string) int {
		return strings.Compare(filepath.Ext(b), filepath.Ext(a))
	})
	for _, name := range leftovers {
		if err := vfs.RemoveIfExists(t.env.fs, filepath.Join(t.logPath, name)); err != nil {
			return err
		}
	}
	return t.finishSwaps()
}

// takeDeletedIndexes removes from t.files, and returns, the indexes of segments whose deletion was interrupted. Like
// Kafka, deletion renames the .log file first. An index with no .log or .log.deleted file means that the segment was
// removed manually.
func (t *dirCleanup) takeDeletedIndexes(leftovers []string) (indexes []string) {
	for _, name := range leftovers {
		segment, ok := strings.CutSuffix(name, logSuffix+deletedSuffix)
		if !ok || t.files[segment+logSuffix] {
			continue // another segment has replaced it
		}
		for _, suffix := range segmentSuffixes {
			if t.files[segment+suffix] {
				delete(t.files, segment+suffix)
				indexes = append(indexes, segment+suffix)
			}
		}
	}
	return indexes
}

// finishSwaps completes an interrupted segment replacement. A .swap file is complete, so it replaces the segments
// whose offsets it covers. The .log files are renamed first: while a .log.swap file exists, all unsuffixed files in
// its range belong to the old segments.
func (t *dirCleanup) finishSwaps() error {
	var swaps []string
	for name := range t.files {
		if plain, ok := strings.CutSuffix(name, swapSuffix); ok && isPartitionFile(plain) {
			swaps = append(swaps, name)
		}
	}
	if len(swaps) == 0 {
		return nil
	}
	if err := t.removeSwapped(swaps); err != nil {
		return err
	}
	slices.SortFunc(swaps, func(a, b string) int { // .log before its indexes
		return strings.Compare(logFirst(a), logFirst(b))
	})
	for _, name := range swaps {
		plain := strings.TrimSuffix(name, swapSuffix)
		if err := t.env.fs.Rename(filepath.Join(t.logPath, name), filepath.Join(t.logPath,
			plain)); err != nil {
			return err
		}
		delete(t.files, name)
		t.files[plain] = true
	}
	return t.env.fs.SyncDir(t.logPath)
}

func logFirst(name string) string {
	if strings.HasSuffix(name, logSuffix+swapSuffix) {
		return "0" + name
	}
	return "1" + name
}

// removeSwapped removes the segments that .swap files cover, and their manifest entries.
func (t *dirCleanup) removeSwapped(swaps []string) error {
	lo, hi := record.Offset(-1), record.Offset(-1)
	for _, name := range swaps {
		base, suffix, ok := parseOffsetFile(strings.TrimSuffix(name, swapSuffix))
		if !ok || suffix != logSuffix {
			continue
		}
		next, err := t.readEndOffset(filepath.Join(t.logPath, name), base)
		if err != nil {
			return err
		}
		if lo < 0 || base < lo {
			lo = base
		}
		hi = max(hi, next, base+1) // an empty segment still replaces the one with its base offset
	}
	return t.removeSegments(lo, hi)
}

// cleanManifest removes all manifest entries if they are stale. Otherwise it removes what an earlier copy of the
// directory has left, as after rsync without --delete: a segment that was compacted since then has a second entry, and
// the segments that were merged into it still exist.
func (t *dirCleanup) cleanManifest(isStale bool) error {
	entries := parseManifest(t.files)
	if isStale {
		return t.removeEntries(func(manifestEntry) bool { return true })
	}
	for i := 1; i < len(entries); i++ {
		base := entries[i].base
		if base == entries[i-1].base && t.files[offsetFile(base, logSuffix)] {
			if err := t.removeEarlierCopy(base); err != nil {
				return err
			}
		}
	}
	return nil
}

// removeEarlierCopy keeps the entry that matches a segment, if it has one, and removes the segments that it covers.
func (t *dirCleanup) removeEarlierCopy(base record.Offset) error {
	name := filepath.Join(t.logPath, offsetFile(base, logSuffix))
	info, err := t.env.fs.Stat(name)
	current := manifestEntry{base, info.Size}
	if err != nil || !t.files[current.fileName()] {
		return nil // loading reports it
	}
	end, err := t.readEndOffset(name, base)
	if err != nil {
		return err
	}
	if t.hasSegmentFrom(end) { // otherwise the last offset is corrupt
		if err := t.removeSegments(base+1, end); err != nil {
			return err
		}
	}
	t.env.opt.Logger.Info("removing leftovers of an earlier copy of a segment", "file", name)
	return t.removeEntries(func(e manifestEntry) bool { return e.base == base && e != current })
}

func (t *dirCleanup) hasSegmentFrom(o record.Offset) bool {
	for name := range t.files {
		if base, suffix, ok := parseOffsetFile(name); ok && suffix == logSuffix && base >= o {
			return true
		}
	}
	return false
}

// removeEntries durably removes the selected manifest entries.
func (t *dirCleanup) removeEntries(selected func(manifestEntry) bool) error {
	entries := slices.DeleteFunc(parseManifest(t.files), func(e manifestEntry) bool { return !selected(e) })
	for _, e := range entries {
		delete(t.files, e.fileName())
	}
	return t.env.removeManifestEntries(t.logPath, entries)
}

// removeSegments removes the segments with base offsets in [lo, hi), and their manifest entries.
func (t *dirCleanup) removeSegments(lo, hi record.Offset) error {
	if err := t.removeEntries(func(e manifestEntry) bool { return lo <= e.base && e.base < hi }); err != nil {
		return err
	}
	for name := range t.files {
		base, suffix, ok := parseOffsetFile(name)
		if ok && slices.Contains(segmentSuffixes, suffix) && lo <= base && base < hi {
			if err := vfs.RemoveIfExists(t.env.fs, filepath.Join(t.logPath, name)); err != nil {
				return err
			}
			delete(t.files, name)
		}
	}
	return nil
}

// readEndOffset returns the offset after the last batch of a .log file that is not yet in use.
func (t *dirCleanup) readEndOffset(name string, base record.Offset) (record.Offset, error) {
	f, err := t.env.fs.Open(name)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return 0, err
	}
	sc := newScan(f, size)
	defer sc.close()
	next := base
	for pos := int64(0); ; {
		b, n, err := sc.header(pos)
		if errors.Is(err, io.EOF) || errors.Is(err, errTorn) {
			return next, nil
		}
		if err != nil {
			return 0, err
		}
		next = b.NextOffset()
		pos += n
	}
}

// isLeftover reports whether name is a file left by an interrupted operation. cleaned is the lowest base offset of
// any .cleaned file; .swap files at or above it belong to an incomplete replacement.
func isLeftover(name string, cleaned record.Offset) bool {
	if plain, ok := strings.CutSuffix(name, swapSuffix); ok {
		base, _, _ := parseOffsetFile(plain)
		return isPartitionFile(plain) && base >= cleaned
	}
	for _, suffix := range [...]string{deletedSuffix, tmpSuffix, cleanedSuffix} {
		if plain, ok := strings.CutSuffix(name, suffix); ok {
			return isPartitionFile(plain)
		}
	}
	return strings.HasSuffix(name, vfs.UnlinkedSuffix)
}

// isPartitionFile reports whether name is a file that this package creates in a partition directory.
func isPartitionFile(name string) bool {
	_, suffix, ok := parseOffsetFile(name)
	return name == epochFile || name == metadataFile || name == compactionFile ||
		ok && (suffix == snapshotSuffix || slices.Contains(segmentSuffixes, suffix))
}
