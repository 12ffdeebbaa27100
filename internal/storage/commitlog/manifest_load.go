package commitlog

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// Startup gives a segment that has lost batches the size that the manifest lists, and creates an empty file if it has
// none. Whatever reads the segment then finds no valid batch where the file ends, as at any other corruption, so no
// reader needs to know about the manifest.

// manifestsCurrent is an entry of the recovery point checkpoint, for a partition that cannot exist. Kafka and older
// Jocko versions, which delete segments without updating the manifests, drop it when they write the checkpoint.
var manifestsCurrent = TP{Topic: "@jocko-segment-manifests"}

// legacySegmentsFile, in a log directory, listed the segments at a clean shutdown before there were manifests.
const legacySegmentsFile = "jocko-segments"

// recreateSegments creates a placeholder for each sealed segment that has no file, and adds it to files and o.manifest.
func (o *logLoader) recreateSegments(files map[string]bool) error {
	known := o.listKnownSegments(files)
	for len(known) > 0 && !files[offsetFile(known[len(known)-1].base, logSuffix)] {
		known = known[:len(known)-1] // the recovery point covers a loss at the end
	}
	var lost []manifestEntry
	for i, e := range known {
		if name := offsetFile(e.base, logSuffix); !files[name] && known[i+1].base > o.points.start {
			lost = append(lost, e)
			files[name] = true
			files[e.fileName()] = true
		}
	}
	o.manifest = parseManifest(files)
	return o.log.env.createPlaceholders(o.log.path, lost)
}

// listKnownSegments returns the segments of which there is any trace, in offset order: a file, an index that is not
// empty, a manifest entry, or the log start offset.
func (o *logLoader) listKnownSegments(files map[string]bool) []manifestEntry {
	known := parseManifest(files)
	for name := range files {
		base, suffix, ok := parseOffsetFile(name)
		isOrphan := ok && slices.Contains(segmentSuffixes, suffix) && !files[offsetFile(base, logSuffix)]
		if ok && suffix == logSuffix || isOrphan && o.hasIndexEntries(name) {
			known = append(known, manifestEntry{base, unknownSize})
		}
	}
	// A stable sort keeps the manifest's entry of each segment, which has its size.
	slices.SortStableFunc(known, func(a, b manifestEntry) int { return cmp.Compare(a.base, b.base) })
	known = slices.CompactFunc(known, func(a, b manifestEntry) bool { return a.base == b.base })
	// Kafka deletes segments before it stores their end as the start, and a crash may lose any that were not flushed.
	p := &o.points
	if p.hasStart && !p.staleManifest && len(known) > 0 && p.start < min(known[0].base, p.recovery) {
		known = slices.Insert(known, 0, manifestEntry{p.start, unknownSize})
	}
	return known
}

// hasIndexEntries reports whether an index file shows that its segment had records.
func (o *logLoader) hasIndexEntries(name string) bool {
	b, err := readIndexFile(o.log.env.fs, filepath.Join(o.log.path, name))
	return err != nil || !allZero(b)
}

// detectMissingBatches marks each sealed segment as corrupt that is shorter than its entry.
func (o *logLoader) detectMissingBatches() {
	for _, e := range slices.Backward(o.manifest) {
		if s := o.findSealed(e.base); s != nil && s.size < e.size {
			o.markIncomplete(s, e.size)
		}
	}
}

// findSealed returns the segment with a base offset, or nil if there is none or it is the last.
func (o *logLoader) findSealed(base record.Offset) *segment {
	segments := o.log.segments
	i := segments.floor(base)
	if i < 0 || i == len(segments)-1 || segments[i].base != base {
		return nil
	}
	return segments[i]
}

// markIncomplete marks a sealed segment as corrupt, and gives it the size that its file should have.
func (o *logLoader) markIncomplete(s *segment, size int64) {
	l := o.log
	next := l.segments[l.segments.floor(s.base)+1]
	remaining := s.size
	s.size = size
	// The segment was durable, even if the checkpoint lags. Recovery must not take the loss for a lost write.
	o.points.recovery = max(o.points.recovery, next.base)
	name := offsetFile(s.base, logSuffix)
	if remaining > 0 {
		markCorruptLocked(l, s, "log segment truncated",
			fmt.Errorf("%w: %s ends early, at position %d: %w", protocol.ErrKafkaStorageError, name, remaining, errMissingBatches))
		return
	}
	s.modified = next.modified
	markMissingLocked(l, s)
}

// reconcileManifest makes the manifest match the segments after a successful load. An incomplete segment keeps its entry,
// because it has that entry's size. Entries after the last segment are removed: the recovery point covers their loss.
func (o *logLoader) reconcileManifest() error {
	l := o.log
	var obsolete []manifestEntry
	for _, e := range o.manifest {
		if s := o.findSealed(e.base); s != nil && s.size == e.size {
			s.inManifest = true
		} else {
			obsolete = append(obsolete, e)
		}
	}
	if err := l.env.removeManifestEntries(l.path, obsolete); err != nil {
		return err
	}
	err := addManifestEntriesFlushLocked(l)
	if vfs.IsNoSpace(err) || vfs.IsTooManyFiles(err) { // the next flush retries
		return nil
	}
	return err
}
