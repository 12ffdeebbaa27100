package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/travisjeffery/jocko/internal/vfs"
)

// errSegmentsChanged: the segments that were to be replaced aren't all there any more. What was to
// replace them is of no use.
var errSegmentsChanged = errors.New("the log's segments have changed")

// replacement puts finished segments into the place of old ones, which must be sealed, on disk and
// side by side. A crash leaves the old ones or, once all new ones have the suffix .swap, the new
// ones. Reads go on undisturbed. Log.flushMu is held from run's beginning to its end.
type replacement struct {
	log     *Log
	old     []*segment
	writers []*segmentWriter // of the new ones, by base offset; there may be none
	folder  string
	pins    []*handle   // files of the new ones that readers need while their names change
	sieve   *cleanSieve // filter that produced the replacement segments, or nil
}

func (r *replacement) run() error {
	l := r.log
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	if err := r.check(); err != nil {
		return err
	}
	if r.sieve != nil {
		if err := r.sieve.recordRemovalsFlushLocked(); err != nil {
			return err
		}
	}
	if err := l.env.fs.SyncDir(r.folder); err != nil {
		return err
	}
	err := r.completeSwaps()
	// the next start may find the new segments complete: nothing may change until then
	if err != nil {
		l.logDir().offline(fmt.Errorf("replace segments of %s: %w", l.tp, err))
		return err
	}
	l.env.indexes.rebuild.Lock() // whoever rebuilds an index is about to write a file of this name
	r.install()
	l.env.indexes.rebuild.Unlock()
	if err := r.settle(); err != nil {
		l.logDir().offline(fmt.Errorf("replace segments of %s: %w", l.tp, err))
		return err // the files stay pinned: what can be read is read through them
	}
	r.unload()
	for _, h := range r.pins {
		h.Unpin()
	}
	return nil
}

// unload lets go of indexes that can be read from files now.
func (r *replacement) unload() {
	l := r.log
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, w := range r.writers {
		l.env.unloadLocked(w.seg)
	}
}

// completeSwaps gives the files of new segments names under which the next start puts them in
// place, and pins them.
func (r *replacement) completeSwaps() error {
	fsys := r.log.env.fs
	// From the last on: while any .cleaned file is left, .swap files of higher offsets don't count.
	for _, w := range slices.Backward(r.writers) {
		for _, suffix := range segmentSuffixes {
			if err := renameIfThere(fsys, w.name(suffix),
				w.seg.file(r.folder, suffix+swapSuffix)); err != nil {
				return err
			}
		}
	}
	if err := fsys.SyncDir(r.folder); err != nil {
		return err
	}
	for _, w := range r.writers {
		f, err := fsys.Open(w.seg.file(r.folder, logSuffix+swapSuffix))
		if err != nil {
			return err
		}
		if h := r.log.env.fds.install(w.seg, f, false); h != nil {
			r.pins = append(r.pins, h)
		}
	}
	return nil
}

// check tells whether the old segments are still there.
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
	r.folder = l.folder
	return nil
}

// install changes the list of segments. The new ones have other names yet: until that has
// changed, they are read through the open file and the indexes in memory.
func (r *replacement) install() {
	l := r.log
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.Index(l.segments, r.old[0])
	list := slices.Clone(l.segments[:i])
	for _, w := range r.writers {
		w.seg.synced = true
		list = append(list, w.seg)
	}
	l.setSegmentsLocked(append(list, l.segments[i+len(r.old):]...))
	for n, s := range list[i:] {
		s.next = l.segments[i+n+1].base
	}
	for _, s := range r.old {
		s.gone.Store(true)
	}
}

// settle renames the files: the old ones leave, the new ones get their names.
func (r *replacement) settle() error {
	l := r.log
	l.mu.Lock()
	trash, delay := &l.dir.trash, l.cfg.FileDeleteDelay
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
		if err := l.env.retireFiles(s, r.folder, suffixes, trash, delay); err != nil {
			return err
		}
	}
	for _, w := range r.writers {
		for _, suffix := range segmentSuffixes {
			if err := renameIfThere(l.env.fs, w.seg.file(r.folder, suffix+swapSuffix),
				w.seg.file(r.folder, suffix)); err != nil {
				return err
			}
		}
	}
	l.changes.Add(1)
	return l.env.fs.SyncDir(r.folder)
}

func renameIfThere(fsys vfs.FS, from, to string) error {
	if err := fsys.Rename(from, to); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
