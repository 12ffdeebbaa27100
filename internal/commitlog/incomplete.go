package commitlog

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// incompleteFile lists the segments of a log that were missing or shorter than segmentsFile said, as base offset:bytes
// that remain. The next segmentsFile no longer shows the loss. An entry is obsolete once the segment has another size,
// as it does after a repair or a salvage. Kafka ignores the file.
const incompleteFile = "jocko-incomplete"

// recreateSegments creates each listed segment of which no file remains as an empty file, and adds it to files. The loss
// of the first would otherwise pass for a higher log start offset, which the other replicas would adopt.
func (o *logLoader) recreateSegments(files map[string]bool) error {
	l, listed := o.log, o.points.segments
	last := record.Offset(-1) // the recovery point covers a loss after this segment
	for name := range files {
		if base, suffix, ok := parseOffsetFile(name); ok && suffix == logSuffix {
			last = max(last, base)
		}
	}
	created := false
	for i, s := range listed {
		next := last
		if i+1 < len(listed) {
			next = min(next, listed[i+1].base)
		}
		if s.base >= last || next <= o.points.start {
			continue
		}
		// findSegments handles a file that is missing beside its indexes.
		if slices.ContainsFunc(segmentSuffixes, func(suffix string) bool { return files[offsetFile(s.base, suffix)] }) {
			continue
		}
		name := offsetFile(s.base, logSuffix)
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

// detectMissingBatches marks each segment before the active one as corrupt that is shorter than at the last clean
// shutdown, or was at an earlier startup. The remaining batches are still served.
func (o *logLoader) detectMissingBatches(files map[string]bool) error {
	l := o.log
	var known []listedSegment
	if files[incompleteFile] {
		b, err := vfs.ReadFile(l.env.fs, filepath.Join(l.path, incompleteFile))
		if err != nil {
			return err
		}
		known = parseListed(bytes.Fields(b))
	}
	for _, listed := range o.points.segments {
		if s := l.findSealed(listed.base); s != nil && (s.base != listed.base || s.size < max(listed.size, 1)) {
			markIncomplete(l, s)
		}
	}
	for _, listed := range known {
		if s := l.findSealed(listed.base); s != nil && (listedSegment{s.base, s.size}) == listed {
			markIncomplete(l, s)
		}
	}
	incomplete := listIncompleteLocked(l)
	if slices.Equal(incomplete, known) {
		return nil
	}
	return saveIncomplete(l, incomplete)
}

// findSealed returns the segment that covers an offset, or nil if there is none or it is the last.
func (l *Log) findSealed(o record.Offset) *segment {
	i := l.segments.floor(o)
	if i < 0 || i == len(l.segments)-1 {
		return nil
	}
	return l.segments[i]
}

func markIncomplete(l *Log, s *segment) {
	name := offsetFile(s.base, logSuffix)
	if s.size == 0 {
		markCorruptLocked(l, s, "log segment missing",
			fmt.Errorf("%w: %s is missing: %w", protocol.ErrKafkaStorageError, name, errMissingBatches))
		return
	}
	markCorruptLocked(l, s, "log segment truncated",
		fmt.Errorf("%w: %s ends early, at position %d: %w", protocol.ErrKafkaStorageError, name, s.size, errMissingBatches))
}

func listIncompleteLocked(l *Log) (incomplete []listedSegment) {
	for _, s := range l.segments {
		if s.incomplete {
			incomplete = append(incomplete, listedSegment{s.base, s.size})
		}
	}
	return incomplete
}

// updateIncomplete rewrites incompleteFile after a repair, which leaves the size of a segment unchanged if the source's
// compaction has removed the missing batches.
func updateIncomplete(l *Log) error {
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	l.mu.Lock()
	incomplete := listIncompleteLocked(l)
	err := l.checkLocked()
	l.mu.Unlock()
	if err != nil {
		return err
	}
	return saveIncomplete(l, incomplete)
}

// saveIncomplete replaces incompleteFile, or removes it if there are no segments. A full
// disk is not an error, because the log would then be offline instead of being served and repaired.
func saveIncomplete(l *Log, segments []listedSegment) (err error) {
	name := filepath.Join(l.path, incompleteFile)
	if len(segments) == 0 {
		err = l.env.fs.Remove(name)
	} else {
		err = vfs.WriteAtomic(l.env.fs, name, appendListed(nil, segments))
	}
	if errors.Is(err, fs.ErrNotExist) || vfs.IsNoSpace(err) {
		return nil
	}
	return err
}
