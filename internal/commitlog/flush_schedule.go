package commitlog

import "time"

// This file decides which flushes an append requests.

const (
	// MaxCatchUpUnsynced is the number of bytes by which a follower that is catching up may fetch ahead of its flushes. It keeps such a
	// follower from filling the disk's queue, behind which the producers of other partitions would wait. A flush starts at half of it,
	// so that the follower can continue meanwhile.
	MaxCatchUpUnsynced = 8 << 20
	// maxCatchUpFlushDelay bounds the wait of a deferred flush if no further append follows.
	maxCatchUpFlushDelay = time.Second
)

// scheduleFlushesLocked requests the flushes that are due after an append.
func (l *Log) scheduleFlushesLocked() {
	if l.cfg.Durable() || l.unflushed() >= l.cfg.FlushMessages {
		l.requestSyncLocked()
	}
	l.scheduleBackgroundFlushesLocked()
	if l.cfg.FlushAge != Never && !l.cfg.Durable() {
		l.dir.flusher.requestAfter(l, l.cfg.FlushAge)
	}
}

// mayDeferSyncLocked reports whether an append that nobody waits for may share its sync with later ones. Only an append that is too large
// for the journal may, because no later append then uses the journal, and none is left waiting behind a gap that no flush closes.
func (l *Log) mayDeferSyncLocked(appendedBytes int) bool {
	return l.cfg.Durable() && appendedBytes > maxJournaledBytes && l.unsyncedBytesLocked() < MaxCatchUpUnsynced/2
}

// scheduleCatchUpFlushesLocked replaces scheduleFlushesLocked for an append whose sync is deferred.
func (l *Log) scheduleCatchUpFlushesLocked() {
	l.scheduleBackgroundFlushesLocked()
	l.dir.flusher.requestAfter(l, maxCatchUpFlushDelay)
}

// scheduleBackgroundFlushesLocked requests the flushes that bound the time of a recovery and the amount of dirty pages.
func (l *Log) scheduleBackgroundFlushesLocked() {
	if l.dirty-l.flushingBytes >= flushBytes {
		l.dir.flusher.request(l, flushAll)
	}
	if s := l.segments.active(); s.writeback.isDue(s.size) {
		l.dir.flusher.request(l, flushBehind)
	}
}

// UnsyncedBytes returns the bytes that have not been synced in place, in the segments that have unflushed records.
func (l *Log) UnsyncedBytes() int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.unsyncedBytesLocked()
}

func (l *Log) unsyncedBytesLocked() (n int64) {
	for _, s := range l.segments[max(l.segments.floor(l.FlushedOffset()), 0):] {
		n += s.size - max(s.syncedSize, 0)
	}
	return n
}

// unflushed returns the number of offsets above the flushed offset.
func (l *Log) unflushed() int64 { return l.end.Load() - l.flushed.Load() }
