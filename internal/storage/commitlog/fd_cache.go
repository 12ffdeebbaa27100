package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// handle is a reference-counted open .log file. Each reader and each returned range holds a reference, and the cache
// may close the file when none remain. It is the Pin of the ranges that Log.Read returns.
type handle struct {
	file     vfs.File
	writable bool
	seg      *segment
	cache    *fdCache
	refs     atomic.Int32              // handleClosed once closed
	used     atomic.Bool               // accessed since the clock hand last passed
	retired  atomic.Bool               // removed from the cache; closed with the last reference
	slot     int                       // index in fdCache.ring; guarded by fdCache.mu
	slots    atomic.Pointer[diskSlots] // the log directory's slots; set by reader
}

// diskSlots is a semaphore that limits the threads blocked on one log directory while sending responses.
type diskSlots chan struct{}

// maxDiskSlots is the capacity of a diskSlots.
const maxDiskSlots = 64

// Slots returns the semaphore of the file's log directory. It implements protocol.DiskPin.
func (h *handle) Slots() chan struct{} { return *h.slots.Load() }

const handleClosed = -1 << 30

// ref takes a reference unless the file was closed.
func (h *handle) ref() bool {
	for {
		n := h.refs.Load()
		if n < 0 {
			return false
		}
		if h.refs.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

// Unpin releases a reference.
func (h *handle) Unpin() {
	n := h.refs.Add(-1)
	if n < 0 {
		panic("BUG: segment file unpinned more often than pinned")
	}
	if n == 0 && h.retired.Load() {
		h.tryClose()
	} else if n == 0 && h.cache.overLimit() {
		h.cache.retire(h)
	}
}

// overLimit reports whether the cache exceeds its limit, which happens only while every file is pinned.
func (c *fdCache) overLimit() bool {
	if c.open.Load() <= int64(c.limit) {
		return false
	}
	c.mu.Lock() // open also counts retired files and evictions in progress
	defer c.mu.Unlock()
	return len(c.ring) > c.limit
}

// tryClose closes the file if it has no references, and reports whether it did.
func (h *handle) tryClose() bool {
	if !h.refs.CompareAndSwap(0, handleClosed) {
		return false
	}
	h.seg.handle.CompareAndSwap(h, nil)
	_ = h.file.Close() // all data reported as durable has been synced
	h.cache.open.Add(-1)
	return true
}

// fdCache limits the number of open .log files. It opens files on demand and evicts them with the clock
// (second-chance) algorithm. If all files are pinned, it exceeds the limit and closes files as they are unpinned.
type fdCache struct {
	limit int
	open  atomic.Int64 // open files, including retired ones

	mu   sync.Mutex
	ring []*handle // cached handles, each referenced by its segment
	hand int
	// slots holds the semaphore of each log directory, by path.
	slots map[string]*diskSlots
}

// assignSlots associates h with the semaphore of its log directory.
func (c *fdCache) assignSlots(h *handle, logPath string) *handle {
	if h.slots.Load() != nil {
		return h
	}
	dir := filepath.Dir(logPath)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.slots == nil {
		c.slots = make(map[string]*diskSlots)
	}
	if c.slots[dir] == nil {
		s := make(diskSlots, maxDiskSlots)
		c.slots[dir] = &s
	}
	h.slots.Store(c.slots[dir])
	return h
}

// reader returns a pinned handle for the segment's file, or fs.ErrNotExist if the segment was replaced.
func (c *fdCache) reader(fsys vfs.FS, s *segment, logPath string) (*handle, error) {
	for !s.replaced.Load() {
		if h := s.handle.Load(); h != nil && h.ref() {
			h.used.Store(true)
			return c.assignSlots(h, logPath), nil
		}
		f, err := fsys.Open(s.file(logPath, logSuffix))
		if err != nil {
			return nil, err
		}
		h := c.install(s, f, false)
		if h == nil {
			continue
		}
		if !s.replaced.Load() {
			return c.assignSlots(h, logPath), nil
		}
		c.retire(h) // the opened file may belong to the replacement segment
		h.Unpin()
	}
	return nil, fmt.Errorf("%s: %w", offsetFile(s.base, logSuffix), fs.ErrNotExist)
}

// writer is like reader, but opens the file for appending. The first call creates the file exclusively, so the log
// never writes to a file that it did not create or recover. Log.mu must be held.
func (c *fdCache) writer(fsys vfs.FS, s *segment, logPath string) (*handle, error) {
	for created := s.onDisk; ; created = true {
		h := s.handle.Load()
		if h != nil && h.writable && h.ref() {
			h.used.Store(true)
			return h, nil
		}
		if h != nil && !h.writable {
			c.retire(h)
		}
		f, err := openSegment(fsys, s.file(logPath, logSuffix), created, s.size)
		if err != nil {
			return nil, err
		}
		if h := c.install(s, f, true); h != nil {
			return h, nil
		}
	}
}

// openSegment opens or creates a .log file. An existing file must have at least size bytes.
func openSegment(fsys vfs.FS, name string, created bool, size int64) (vfs.File, error) {
	if !created {
		f, err := fsys.CreateNew(name)
		if errors.Is(err, fs.ErrExist) {
			err = fmt.Errorf("%w: %s already exists and does not belong to this log",
				protocol.ErrKafkaStorageError, name)
		}
		return f, err
	}
	f, err := openUnshared(fsys, name)
	if err != nil {
		return nil, err
	}
	actual, err := f.Size()
	if err == nil && actual < size {
		err = fmt.Errorf("%w: %s has %d bytes, expected %d: %w", protocol.ErrKafkaStorageError, name, actual,
			size, errMissingBatches)
	}
	if err != nil {
		_ = f.Close() // nothing was written
		return nil, err
	}
	return f, nil
}

// install caches f as the segment's handle and returns it pinned. If another goroutine installed one first, it
// closes f and returns nil.
func (c *fdCache) install(s *segment, f vfs.File, writable bool) *handle {
	h := &handle{file: f, writable: writable, seg: s, cache: c}
	h.refs.Store(1)
	h.used.Store(true)
	c.mu.Lock()
	if !s.handle.CompareAndSwap(nil, h) {
		c.mu.Unlock()
		_ = f.Close() // nothing was written
		return nil
	}
	c.open.Add(1)
	h.slot = len(c.ring)
	c.ring = append(c.ring, h)
	victim := c.victimLocked()
	c.mu.Unlock()
	if victim != nil {
		victim.tryClose()
	}
	return h
}

// victimLocked removes and returns a handle to evict if the cache is over its limit. It visits each handle at most
// twice.
func (c *fdCache) victimLocked() *handle {
	if len(c.ring) <= c.limit {
		return nil
	}
	for range 2 * len(c.ring) {
		c.hand = (c.hand + 1) % len(c.ring)
		h := c.ring[c.hand]
		if h.refs.Load() > 0 || h.used.Swap(false) {
			continue
		}
		c.removeLocked(h)
		h.retired.Store(true) // if a reader pins it concurrently, its Unpin closes it
		return h
	}
	return nil
}

func (c *fdCache) removeLocked(h *handle) {
	last := len(c.ring) - 1
	if h.slot > last || c.ring[h.slot] != h {
		return // already removed
	}
	c.ring[h.slot] = c.ring[last]
	c.ring[h.slot].slot = h.slot
	c.ring[last] = nil
	c.ring = c.ring[:last]
}

// retire removes a handle from the cache. The file is closed when the last reference is released.
func (c *fdCache) retire(h *handle) {
	c.mu.Lock()
	c.removeLocked(h)
	c.mu.Unlock()
	h.seg.handle.CompareAndSwap(h, nil)
	h.retired.Store(true)
	h.tryClose()
}

// drop retires the segment's handle, if it has one.
func (c *fdCache) drop(s *segment) {
	if h := s.handle.Load(); h != nil {
		c.retire(h)
	}
}
