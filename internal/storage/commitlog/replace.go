package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// errSegmentsChanged means that the segments to be replaced have changed, so the replacement is obsolete.
var errSegmentsChanged = errors.New("log segments changed")

// replacement swaps finished segments in for old ones, which must be sealed, synced and contiguous. A crash leaves
// the old segments, or the new ones once all of them have the .swap suffix. Reads continue throughout. run holds
// Log.flushMu.
type replacement struct {
	log     *Log
	old     []*segment
	writers []*segmentWriter // new segments, by base offset; may be empty
	logPath string
	pins    []*handle    // keeps the new files readable while they are renamed
	filter  *cleanFilter // filter that produced the replacement segments, or nil
}

func (r *replacement) run() error {
	l := r.log
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	if err := r.check(); err != nil {
		return err
	}
	if err := l.leaveJournalFlushLocked(r.old); err != nil {
		return err
	}
	if r.filter != nil {
		if err := r.filter.recordRemovalsFlushLocked(); err != nil {
			return err
		}
	}
	if err := l.env.fs.SyncDir(r.logPath); err != nil {
		return err
	}
	err := r.renameToSwap()
	if err == nil { // not earlier, because a crash would then keep an incomplete segment without its entry
		err = removeFromManifestFlushLocked(l, r.old)
	}
	// The next startup may find a complete swap, so the log must not change until then.
	if err != nil {
		l.logDir().markOffline(fmt.Errorf("replace segments of %s: %w", l.tp, err))
		return err
	}
	l.env.indexes.rebuild.Lock() // a concurrent index rebuild would write to the same file name
	r.install()
	l.env.indexes.rebuild.Unlock()
	if err := r.renameFiles(); err != nil {
		l.logDir().markOffline(fmt.Errorf("replace segments of %s: %w", l.tp, err))
		return err // the files stay pinned so that they remain readable
	}
	r.unload()
	extendManifestFlushLocked(l)
	for _, h := range r.pins {
		h.Unpin()
	}
	return nil
}

// unload releases the in-memory indexes, which can now be read from their files.
func (r *replacement) unload() {
	l := r.log
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, w := range r.writers {
		l.env.unloadLocked(w.seg)
	}
}

// renameToSwap renames the new segments' files to .swap, so that the next startup would complete the replacement,
// and pins them.
func (r *replacement) renameToSwap() error {
	fsys := r.log.env.fs
	// Rename newest first: startup ignores .swap files at or above the lowest .cleaned file.
	for _, w := range slices.Backward(r.writers) {
		for _, suffix := range segmentSuffixes {
			if err := renameIfExists(fsys, w.name(suffix),
				w.seg.file(r.logPath, suffix+swapSuffix)); err != nil {
				return err
			}
		}
	}
	if err := fsys.SyncDir(r.logPath); err != nil {
		return err
	}
	for _, w := range r.writers {
		f, err := fsys.Open(w.seg.file(r.logPath, logSuffix+swapSuffix))
		if err != nil {
			return err
		}
		if h := r.log.env.fds.install(w.seg, f, false); h != nil {
			r.pins = append(r.pins, h)
		}
	}
	return nil
}

// check returns errSegmentsChanged unless the old segments are still in the log and synced.
func (r *replacement) check() error {
	l := r.log
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.checkLocked(); err != nil {
		return err
	}
	i := slices.Index(l.segments, r.old[0])
	if i < 0 || i+len(r.old) >= len(l.segments) ||
		!slices.Equal(l.segments[i:i+len(r.old)], r.old) {
		return errSegmentsChanged
	}
	for _, s := range r.old {
		if !s.synced {
			return errSegmentsChanged
		}
	}
	r.logPath = l.path
	return nil
}

// install updates the segment list. Until their files are renamed, the new segments are read through the pinned
// handles and in-memory indexes.
func (r *replacement) install() {
	l := r.log
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.segments, r.old[0])
	list := slices.Clone(l.segments[:i])
	for _, w := range r.writers {
		w.seg.synced = true
		w.seg.snapshotSize = r.old[len(r.old)-1].snapshotSize // the snapshot that follows the replacement stays
		list = append(list, w.seg)
	}
	l.setSegmentsLocked(append(list, l.segments[i+len(r.old):]...))
	for n, s := range list[i:] {
		s.next = l.segments[i+n+1].base
	}
	for _, s := range r.old {
		s.replaced.Store(true)
	}
}

// renameFiles retires the old files and gives the new ones their final names.
func (r *replacement) renameFiles() error {
	l := r.log
	l.mu.Lock()
	trash := &l.dir.trash
	delay := l.cfg.FileDeleteDelay
	l.mu.Unlock()
	for _, s := range r.old {
		suffixes := segmentSuffixes
		if !slices.ContainsFunc(r.writers, func(w *segmentWriter) bool {
			return w.seg.base == s.base
		}) {
			suffixes = append(slices.Clone(suffixes), snapshotSuffix)
			l.mu.Lock()
			l.snapshots = l.snapshots.without(s.base)
			l.mu.Unlock()
		}
		if err := l.env.retireFiles(s, r.logPath, suffixes, trash, delay); err != nil {
			return err
		}
	}
	for _, w := range r.writers {
		for _, suffix := range segmentSuffixes {
			if err := renameIfExists(l.env.fs, w.seg.file(r.logPath, suffix+swapSuffix),
				w.seg.file(r.logPath, suffix)); err != nil {
				return err
			}
		}
	}
	l.generation.Add(1)
	return l.env.fs.SyncDir(r.logPath)
}

func renameIfExists(fsys vfs.FS, from, to string) error {
	if err := fsys.Rename(from, to); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
