package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
)

func newLog(e *env, dir *logDir, tp TP, folder string, cfg LogConfig) *Log {
	l := &Log{env: e, tp: tp, dir: dir, folder: folder, cfg: &cfg, flushMu: newDiskLock()}
	l.home.Store(dir)
	l.cleanedTo.Store(-1)
	l.space.log = l
	return l
}

// openPoints is what the last run left for one log.
type openPoints struct {
	clean                 bool
	recovery, high, start record.Offset
	segments              []record.Offset // see segmentsFile
}

// opening loads a log from its folder: its segments, epochs and producers, as the last run left
// them. Nothing else uses the log yet, so that no lock is held.
type opening struct {
	log    *Log
	points openPoints
}

func (o *opening) run() (err error) {
	l := o.log
	t := tidying{env: l.env, folder: l.folder}
	if err := t.run(); err != nil {
		return err
	}
	l.scattered = t.links
	if l.topicID, err = readPartitionMetadata(l.env.fs, l.folder); err != nil {
		return err
	}
	if err := o.findSegments(t.files); err != nil {
		return err
	}
	o.findHole()
	if err := o.loadEpochs(); err != nil {
		return err
	}
	scanned, err := o.loadSegments()
	if err != nil {
		return err
	}
	o.setBounds()
	if err := o.completeEpochs(); err != nil {
		return err
	}
	if t.files[compactionFile] {
		if err := o.loadCompaction(); err != nil {
			return err
		}
	}
	if scanned {
		o.points.clean = false
	}
	limit := l.End()
	if !o.points.clean {
		// what lies below the log can't be replayed
		limit = min(limit, max(o.points.recovery, l.segments[0].base))
	}
	return o.finish(limit)
}

// setBounds derives the offsets from the segments and checkpoints.
func (o *opening) setBounds() {
	l, p := o.log, &o.points
	end := l.segments.active().next
	start := min(max(p.start, l.segments[0].base), end)
	l.start.Store(int64(start))
	l.end.Store(int64(end))
	l.highWatermark.Store(int64(min(max(p.high, start), end)))
	flushed := end
	if !p.clean {
		flushed = max(min(p.recovery, end), l.segments[0].base)
	}
	l.recoveryPoint.Store(int64(flushed))
	l.flushed.Store(int64(flushed))
	l.epochs.TruncateEnd(end)
	l.epochs.TruncateStart(start)
}

// finish replays the producers, from a snapshot at or below the limit.
func (o *opening) finish(limit record.Offset) error {
	l, p := o.log, &o.points
	kept, gone := l.snapshots.split(l.End() + 1)
	l.snapshots, l.unsynced.contents = kept, true
	if err := l.env.removeSnapshots(l.folder, gone); err != nil {
		return err
	}
	if len(l.snapshots) == 0 && p.clean { // Kafka writes none where there never was a producer
		l.producers.reset(l.End())
		return nil
	}
	load := producerLoad{log: l}
	if err := load.load(limit, !p.clean); err != nil {
		return err
	}
	if !p.clean {
		o.requestSave()
	}
	return nil
}

// requestSave asks for what the log would have asked for if all that recovery looked at had just been appended.
// What is less than that waits, as it does after an append: a broker that was killed with thousands of logs
// doesn't sync each of them when it is back, while others need the disk.
func (o *opening) requestSave() {
	l := o.log
	active := l.segments.active()
	l.dirty = active.size - min(active.checked.from, active.size)
	if n := len(l.segments); n > 1 && !l.segments[n-2].synced {
		l.dir.flusher.request(l, flushAll)
	}
	tail{l}.requestSaveLocked()
}

// findSegments makes the list of segments from the names of files, and removes indexes without a
// log.
func (o *opening) findSegments(files map[string]bool) error {
	l := o.log
	var orphans []string
	for name := range files {
		base, suffix, ok := parseOffsetFile(name)
		if !ok {
			continue
		}
		switch suffix {
		case logSuffix:
			info, err := l.env.fs.Stat(filepath.Join(l.folder, name))
			if errors.Is(err, fs.ErrNotExist) {
				return fmt.Errorf("%w: %s is a link to nothing", protocol.ErrKafkaStorageError,
					name)
			}
			if err != nil {
				return err
			}
			s := newSegment(base, info.ModTime.UnixMilli())
			s.jitter = l.env.jitter(l.cfg.SegmentJitter)
			s.size, s.onDisk, s.loaded, s.syncedSize = info.Size, true, false, -1
			s.txns.onDisk = files[offsetFile(base, txnIndexSuffix)]
			l.segments = append(l.segments, s)
		case snapshotSuffix:
			l.snapshots = append(l.snapshots, base)
		case indexSuffix, timeIndexSuffix, txnIndexSuffix:
			if !files[offsetFile(base, logSuffix)] {
				orphans = append(orphans, name)
			}
		}
	}
	slices.SortFunc(l.segments, func(a, b *segment) int {
		return int(min(max(a.base-b.base, -1), 1))
	})
	slices.Sort(l.snapshots)
	if err := o.removeOrphans(orphans); err != nil {
		return err
	}
	if start := o.points.start; len(l.segments) == 0 && start > 0 {
		return tail{l}.beginLocked(start)
	}
	if len(l.segments) == 0 {
		tail{l}.addLocked(0)
	}
	return nil
}

// removeOrphans removes indexes whose .log file is gone. Behind the last segment, an interrupted removal
// leaves such. In front of another segment none does, see tidying: there, entries without a .log file
// mean that records are missing, unless all of them were deleted before.
func (o *opening) removeOrphans(names []string) error {
	l := o.log
	for _, name := range names {
		path := filepath.Join(l.folder, name)
		base, _, _ := parseOffsetFile(name)
		next := l.segments.floor(base) + 1
		if next < len(l.segments) && o.points.start < l.segments[next].base {
			entries, err := readIndexFile(l.env.fs, path)
			if err != nil {
				return err
			}
			if !allZero(entries) {
				return fmt.Errorf("%w: %s is missing, %s is there", protocol.ErrKafkaStorageError,
					offsetFile(base, logSuffix), name)
			}
		}
		if err := l.env.fs.Remove(path); err != nil {
			return err
		}
	}
	return nil
}

// loadEpochs reads the leader epochs.
func (o *opening) loadEpochs() error {
	l := o.log
	b, err := readIndexFile(l.env.fs, filepath.Join(l.folder, epochFile))
	if err != nil || b == nil {
		return err
	}
	entries, err := decodeEpochs(b)
	if l.epochs.Loaded(entries, err == nil); err != nil {
		l.env.opt.Logger.Warn("leader epochs are computed anew", "partition", l.tp.String(),
			"error", err)
	}
	return nil
}

// completeEpochs computes from the batches which leader epochs came before those that are known:
// where the file was missing or damaged, or the log's start has fallen back because its checkpoint
// was older.
func (o *opening) completeEpochs() error {
	l := o.log
	until := l.End()
	if len(l.epochs.Entries) > 0 {
		until = l.epochs.Entries[0].Start
	}
	if until <= l.Start() {
		return nil
	}
	r := recovery{log: l}
	first, err := r.epochs(until)
	if err != nil || len(first) == 0 {
		return err
	}
	known := l.epochs.Entries
	if len(known) > 0 && first[len(first)-1].Epoch >= known[0].Epoch {
		known = known[1:]
	}
	l.epochs.Entries = append(first, known...)
	return nil
}

// loadSegments gives the segments their accounts. After a clean stop only the last one is looked
// into; if that isn't what a clean stop leaves, and after any other stop, everything from the
// recovery point on is checked: scanned tells so.
func (o *opening) loadSegments() (scanned bool, err error) {
	l, p := o.log, &o.points
	active := l.segments.active()
	for i, s := range l.segments[:len(l.segments)-1] {
		s.sealed, s.synced, s.next = true, true, l.segments[i+1].base
	}
	if p.clean {
		size := active.size
		err := o.loadActive(active, size)
		if err == nil && active.next < p.recovery {
			err = errTorn // bytes that were on disk are missing
		}
		if err == nil {
			active.syncedSize = size
			l.dir.shedLocked(active)
			return false, nil
		}
		if !errors.Is(err, errTorn) {
			return true, err
		}
		l.env.opt.Logger.Warn("a log that was closed in order is not in order: it is recovered",
			"partition", l.tp.String())
		active.size = size
	}
	for _, s := range l.segments[max(l.segments.floor(p.recovery), 0):] {
		s.synced = false
	}
	r := recovery{log: l, point: p.recovery}
	return true, r.run()
}
