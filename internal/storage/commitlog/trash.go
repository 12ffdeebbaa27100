package commitlog

import (
	"container/heap"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// trash removes files and directories after a grace period for readers and operators. Their suffixes ensure that the
// next startup removes any that remain. The grace period ends early when space is scarce; see logDir.measureSpace.
type trash struct {
	mu     sync.Mutex
	items  trashHeap
	groups map[string]*trashGroup // by parent directory
	wake   timing.Signal

	// bytes estimates the disk space of the items, including one that is being removed. It is 0 only if there are none.
	bytes  atomic.Int64
	urgent atomic.Bool // all items are due
}

type trashItem struct {
	at    time.Time
	name  string
	isDir bool
	bytes int64
	group *trashGroup
}

// trashGroup represents the items in one directory, so that they can be dropped without a search.
type trashGroup struct {
	items   int
	dropped bool
}

// add schedules the removal of a file. bytes is its size, or 0 if that is small or unknown.
func (t *trash) add(name string, bytes int64, delay time.Duration) {
	t.push(trashItem{at: time.Now().Add(delay), name: name, bytes: bytes})
}

// addDir is like add for a partition directory.
func (t *trash) addDir(name string, bytes int64, delay time.Duration) {
	t.push(trashItem{at: time.Now().Add(delay), name: name, bytes: bytes, isDir: true})
}

// setUrgent determines whether items are removed without their grace period.
func (t *trash) setUrgent(urgent bool) {
	if was := t.urgent.Swap(urgent); urgent && !was {
		t.wake.Notify()
	}
}

// blockSize is the least disk space that an item counts as, in bytes.
const blockSize = 4 << 10

func (t *trash) push(i trashItem) {
	i.bytes = max(i.bytes, blockSize)
	t.bytes.Add(i.bytes)
	t.mu.Lock()
	defer t.mu.Unlock()
	parent := filepath.Dir(i.name)
	if i.group = t.groups[parent]; i.group == nil {
		i.group = new(trashGroup)
		t.groups[parent] = i.group
	}
	i.group.items++
	heap.Push(&t.items, i)
	t.wake.Notify()
}

// dropUnder drops the pending removals of the entries of dir, which has been renamed.
func (t *trash) dropUnder(dir string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	dir = filepath.Clean(dir)
	if g := t.groups[dir]; g != nil {
		g.dropped = true
		delete(t.groups, dir)
	}
}

// popLocked takes the next item and reports whether it is still to be removed.
func (t *trash) popLocked() (i trashItem, ok bool) {
	i = heap.Pop(&t.items).(trashItem)
	if i.group.items--; i.group.items == 0 && !i.group.dropped {
		delete(t.groups, filepath.Dir(i.name))
	}
	return i, !i.group.dropped
}

// run removes items as they become due, until ctx ends. It calls emptied after an urgent removal.
func (t *trash) run(ctx context.Context, fsys vfs.FS, log *slog.Logger, emptied func()) {
	timer := time.NewTimer(time.Hour)
	defer timer.Stop()
	for {
		if t.urgent.Load() {
			t.removeAll(ctx, fsys, log)
			emptied()
		}
		timer.Reset(t.removeDue(ctx, fsys, log, time.Now()))
		select {
		case <-ctx.Done():
			return
		case <-t.wake:
		case <-timer.C:
		}
	}
}

// removeAll removes the items whatever their grace period, which can be as long as a time.Duration.
func (t *trash) removeAll(ctx context.Context, fsys vfs.FS, log *slog.Logger) {
	t.removeDue(ctx, fsys, log, time.Now().AddDate(300, 0, 0))
}

// removeDue removes the items that are due and returns the time until the next one.
func (t *trash) removeDue(ctx context.Context, fsys vfs.FS, log *slog.Logger,
	now time.Time,
) time.Duration {
	for ctx.Err() == nil {
		t.mu.Lock()
		if len(t.items) == 0 || t.items[0].at.After(now) {
			wait := time.Hour
			if len(t.items) > 0 {
				wait = t.items[0].at.Sub(now)
			}
			t.mu.Unlock()
			return wait
		}
		i, ok := t.popLocked()
		t.mu.Unlock()
		if ok {
			if err := i.remove(fsys); err != nil {
				log.Warn("failed to remove deleted file; will retry at next startup", "name", i.name, "error", err)
			}
		}
		t.bytes.Add(-i.bytes)
	}
	return time.Hour
}

func (i trashItem) remove(fsys vfs.FS) error {
	if i.isDir {
		return removePartitionDir(fsys, i.name)
	}
	return vfs.RemoveIfExists(fsys, i.name)
}

// removePartitionDir removes a partition directory. If it is a symlink, the partition's files and the link are
// removed, but the target directory remains.
func removePartitionDir(fsys vfs.FS, name string) error {
	entries, err := fsys.ReadDir(name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	for _, e := range entries {
		_, _, ours := parseOffsetFile(e.Name)
		for _, prefix := range []string{epochFile, metadataFile, compactionFile, manifestPrefix} {
			ours = ours || strings.HasPrefix(e.Name, prefix)
		}
		if e.IsDir || !ours {
			continue
		}
		if err := vfs.RemoveIfExists(fsys, filepath.Join(name, e.Name)); err != nil {
			return err
		}
	}
	return fsys.RemoveAll(name)
}

// trashHeap is a min-heap ordered by removal time.
type trashHeap []trashItem

func (h trashHeap) Len() int           { return len(h) }
func (h trashHeap) Less(i, j int) bool { return h[i].at.Before(h[j].at) }
func (h trashHeap) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *trashHeap) Push(x any)        { *h = append(*h, x.(trashItem)) }
func (h *trashHeap) Pop() any {
	old := *h
	x := old[len(old)-1]
	*h = old[:len(old)-1]
	return x
}
