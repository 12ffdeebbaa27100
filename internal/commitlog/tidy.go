package commitlog

import (
	"errors"
	"io"
	"math"
	"path/filepath"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/record"
)

// tidying makes order in a partition's folder before it is opened: it removes what an interrupted
// operation left there, or finishes that operation.
type tidying struct {
	env    *env
	folder string
	files  map[string]bool // what is there; links to folders aside
	links  bool            // some are links
}

// run lists the folder and removes what an interrupted operation left in it, or finishes that
// operation.
func (t *tidying) run() error {
	entries, err := t.env.fs.ReadDir(t.folder)
	if err != nil {
		return err
	}
	cleaned := record.Offset(math.MaxInt64) // the lowest base of an unfinished replacement
	for _, e := range entries {
		if plain, ok := strings.CutSuffix(e.Name, cleanedSuffix); ok {
			if base, _, ok := parseOffsetFile(plain); ok {
				cleaned = min(cleaned, base)
			}
		}
	}
	t.files = make(map[string]bool)
	var rest []string
	for _, e := range entries {
		t.links = t.links || e.Link
		switch {
		case e.IsDir:
		case leftOver(e.Name, cleaned):
			rest = append(rest, e.Name)
		default:
			t.files[e.Name] = true
		}
	}
	rest = append(rest, t.takeDeleted(rest)...)
	// .cleaned files go last: as long as one is there, .swap files don't count. .deleted ones come before
	// them, and after the indexes that takeDeleted finds.
	slices.SortStableFunc(rest, func(a, b string) int {
		return strings.Compare(filepath.Ext(b), filepath.Ext(a))
	})
	for _, name := range rest {
		if err := t.env.fs.Remove(filepath.Join(t.folder, name)); err != nil {
			return err
		}
	}
	return t.finishSwaps()
}

// takeDeleted takes the indexes of segments whose deletion was interrupted out of the files. Kafka renames
// a segment's .log file first, too. An index without any .log file is something else: somebody removed
// that by hand.
func (t *tidying) takeDeleted(rest []string) (indexes []string) {
	for _, name := range rest {
		segment, ok := strings.CutSuffix(name, logSuffix+deletedSuffix)
		if !ok || t.files[segment+logSuffix] {
			continue // another has taken its place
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

// finishSwaps completes a replacement of segments that was interrupted: a .swap file is complete,
// so the segments whose offsets it covers go and it takes their place. The .log files are renamed
// first: as long as one has the suffix, everything that bears a plain name in its range belongs to
// the old segments.
func (t *tidying) finishSwaps() error {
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
		if err := t.env.fs.Rename(filepath.Join(t.folder, name), filepath.Join(t.folder,
			plain)); err != nil {
			return err
		}
		delete(t.files, name)
		t.files[plain] = true
	}
	return t.env.fs.SyncDir(t.folder)
}

func logFirst(name string) string {
	if strings.HasSuffix(name, logSuffix+swapSuffix) {
		return "0" + name
	}
	return "1" + name
}

// removeSwapped removes the segments that .swap files cover.
func (t *tidying) removeSwapped(swaps []string) error {
	lo, hi := record.Offset(-1), record.Offset(-1)
	for _, name := range swaps {
		base, suffix, ok := parseOffsetFile(strings.TrimSuffix(name, swapSuffix))
		if !ok || suffix != logSuffix {
			continue
		}
		next, err := t.endOfFile(filepath.Join(t.folder, name), base)
		if err != nil {
			return err
		}
		if lo < 0 || base < lo {
			lo = base
		}
		hi = max(hi, next, base+1) // one that is empty takes the place of its namesake all the same
	}
	for name := range t.files {
		base, suffix, ok := parseOffsetFile(name)
		if ok && slices.Contains(segmentSuffixes, suffix) && lo <= base && base < hi {
			if err := t.env.fs.Remove(filepath.Join(t.folder, name)); err != nil {
				return err
			}
			delete(t.files, name)
		}
	}
	return nil
}

// endOfFile is the offset after the last batch of a .log file that is not in use yet.
func (t *tidying) endOfFile(name string, base record.Offset) (record.Offset, error) {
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

// leftOver tells whether a file of ours is the rest of something that was interrupted. cleaned is
// the lowest base offset among .cleaned files: .swap files from there on were made by a replacement
// that wasn't complete.
func leftOver(name string, cleaned record.Offset) bool {
	if plain, ok := strings.CutSuffix(name, swapSuffix); ok {
		base, _, _ := parseOffsetFile(plain)
		return isPartitionFile(plain) && base >= cleaned
	}
	for _, suffix := range [...]string{deletedSuffix, tmpSuffix, cleanedSuffix} {
		if plain, ok := strings.CutSuffix(name, suffix); ok {
			return isPartitionFile(plain)
		}
	}
	return false
}

// isPartitionFile tells whether a name is one that this package gives to a file of a partition's
// folder.
func isPartitionFile(name string) bool {
	_, suffix, ok := parseOffsetFile(name)
	return name == epochFile || name == metadataFile || name == compactionFile ||
		ok && (suffix == snapshotSuffix || slices.Contains(segmentSuffixes, suffix))
}
