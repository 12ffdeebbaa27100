package commitlog

import (
	"fmt"
	"path/filepath"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// Startup gives a segment that has lost batches the size that the manifest lists, and creates an empty file if it has
// none. Whatever reads the segment then finds no valid batch where the file ends, as at any other corruption, so no
// reader needs to know about the manifest.

// manifestsCurrent is an entry of the recovery point checkpoint, for a partition that cannot exist. Kafka and older
// Jocko versions, which delete segments without updating the manifests, drop it when they write the checkpoint.
var manifestsCurrent = TP{Topic: "@jocko-segment-manifests"}

// legacySegmentsFile, in a log directory, listed the segments at a clean shutdown before there were manifests.
const legacySegmentsFile = "jocko-segments"

// loadManifest sets o.manifest from the files of the partition directory. It discards a stale manifest.
func (o *logLoader) loadManifest(files map[string]bool) error {
	l := o.log
	entries := parseManifest(files)
	if o.points.staleManifest {
		return l.env.removeManifestEntries(l.path, entries)
	}
	o.manifest = entries
	return nil
}

// recreateSegments creates an empty file for each listed segment of which nothing remains, and adds it to files. The loss
// of the first would otherwise pass for a higher log start offset, which the other replicas would adopt.
func (o *logLoader) recreateSegments(files map[string]bool) error {
	l := o.log
	last := record.Offset(-1) // the recovery point covers a loss after this segment
	for name := range files {
		if base, suffix, ok := parseOffsetFile(name); ok && suffix == logSuffix {
			last = max(last, base)
		}
	}
	created := false
	for i, e := range o.manifest {
		next := last
		if i+1 < len(o.manifest) {
			next = min(next, o.manifest[i+1].base)
		}
		name := offsetFile(e.base, logSuffix)
		if files[name] || e.base >= last || next <= o.points.start || o.hasIndexEntries(e.base) {
			continue
		}
		if err := l.env.writeFile(filepath.Join(l.path, name), nil, true); err != nil {
			return err
		}
		files[name] = true
		created = true
	}
	if !created {
		return nil
	}
	return l.env.fs.SyncDir(l.path)
}

// hasIndexEntries reports whether a segment without a .log file has an index that removeOrphans will report.
func (o *logLoader) hasIndexEntries(base record.Offset) bool {
	return slices.ContainsFunc(segmentSuffixes, func(suffix string) bool {
		b, err := readIndexFile(o.log.env.fs, filepath.Join(o.log.path, offsetFile(base, suffix)))
		return err != nil || !allZero(b)
	})
}

// detectMissingBatches marks each sealed segment as corrupt that is shorter than its entry.
func (o *logLoader) detectMissingBatches() {
	for _, e := range o.manifest {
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
	remaining := s.size
	s.size = size
	// The segment was durable, even if the checkpoint lags. Recovery must not take the loss for a lost write.
	o.points.recovery = max(o.points.recovery, l.segments[l.segments.floor(s.base)+1].base)
	name := offsetFile(s.base, logSuffix)
	if remaining > 0 {
		markCorruptLocked(l, s, "log segment truncated",
			fmt.Errorf("%w: %s ends early, at position %d: %w", protocol.ErrKafkaStorageError, name, remaining, errMissingBatches))
		return
	}
	s.txns.corrupt = !s.txns.onDisk // it may have had an index, so the outcome of its transactions is unknown
	markCorruptLocked(l, s, "log segment missing",
		fmt.Errorf("%w: %s is missing: %w", protocol.ErrKafkaStorageError, name, errMissingBatches))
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
