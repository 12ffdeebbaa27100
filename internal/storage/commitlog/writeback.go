package commitlog

import (
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
)

// Partitions that share a producer fill at the same rate. If their records reached the disk only with a flush, all
// would write flushBytes at once, and appends would wait behind that burst. So a log writes behind its appends in
// small steps, which leaves little for the flush.

const (
	// writebackStep is the unit of writeback, in bytes. It is a multiple of the largest page cache folio, so an append
	// never waits for a page that is being written.
	writebackStep = 2 << 20
	// readerMemory is how long a log counts as having readers after a read of its files.
	readerMemory = time.Minute
)

// writeback tracks how much of a growing file has been handed to the device.
type writeback struct{ started int64 } // a multiple of writebackStep

// isDue reports whether a file of the given size has a complete step to write.
func (w *writeback) isDue(size int64) bool { return size >= w.started+writebackStep }

// advance returns the complete steps of a file of the given size that it has not returned before.
func (w *writeback) advance(size int64) (from, to int64) {
	from = w.started
	w.started = size - size%writebackStep
	return from, w.started
}

// writeBehind starts the writeback of the active segment's complete steps. If nobody is expected to read the earlier
// ones, it evicts them, which leaves the page cache to the partitions that this broker leads.
func writeBehind(l *Log) {
	l.mu.Lock()
	s := l.segments.active()
	from, to := s.writeback.advance(s.size)
	// The cleaner reads a compacted log, and so does a coordinator after a failover.
	isUnread := l.isReplicating && !l.cfg.Compact && l.env.nowMs()-l.lastReadMs > readerMemory.Milliseconds()
	if isUnread {
		s.forgetChecks()
	}
	l.mu.Unlock()
	h := s.handle.Load()
	if h == nil || !h.ref() {
		return // the file is closed, so the log is not busy
	}
	defer h.Unpin()
	vfs.StartWriteback(h.file, from, to)
	if isUnread {
		vfs.Evict(h.file, 0, from)
	}
}
