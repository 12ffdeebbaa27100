package commitlog

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"math"
	"path/filepath"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

const (
	compactionFile   = "jocko-compaction"
	compactionFormat = "version: 0\ncompacted_to: %d\nepoch: %d\npurged_to: %d\n"
)

// CompactionState bounds what compaction has removed from a log, or from the log it was copied from.
// Replication uses it to detect stale replicas (decision 0025). The offsets are exclusive, and exceed the
// log end offset while a follower is copying a compacted range. The zero value means nothing was removed.
type CompactionState struct {
	// CompactedTo is the exclusive end offset of the cleaner's offset map.
	CompactedTo record.Offset
	// Epoch is the leader epoch of offset CompactedTo-1.
	Epoch record.LeaderEpoch
	// PurgedTo bounds the tombstones and transaction markers that were removed after delete.retention.ms.
	// It is at most CompactedTo.
	PurgedTo record.Offset
}

// Compaction returns the compaction state of l. It takes no lock.
func Compaction(l *Log) CompactionState {
	if s := l.compaction.Load(); s != nil {
		return *s
	}
	return CompactionState{}
}

// UpdateCompaction replaces the compaction state of l with the result of update, and returns when that is durable. The
// cleaner cannot change the state in between. If the state cannot be written, it returns a storage error, and
// Compaction still returns the old state.
func UpdateCompaction(l *Log, update func(CompactionState) CompactionState) error {
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	return l.logDir().ioError("write "+compactionFile, saveCompactionFlushLocked(l, update(Compaction(l))))
}

func saveCompactionFlushLocked(l *Log, s CompactionState) error {
	l.mu.Lock()
	dir := l.path
	err := l.checkLocked()
	l.mu.Unlock()
	if err != nil || s == Compaction(l) {
		return err
	}
	if err := vfs.WriteAtomic(l.env.fs, filepath.Join(dir, compactionFile), s.encode()); err != nil {
		return err
	}
	l.compaction.Store(&s)
	return nil
}

func (s CompactionState) encode() []byte {
	b := fmt.Appendf(nil, compactionFormat, s.CompactedTo, s.Epoch, s.PurgedTo)
	return fmt.Appendf(b, "crc32: %08x\n", crc32.ChecksumIEEE(b))
}

func decodeCompaction(b []byte) (s CompactionState, ok bool) {
	_, err := fmt.Sscanf(string(b), compactionFormat, &s.CompactedTo, &s.Epoch, &s.PurgedTo)
	return s, err == nil && bytes.Equal(b, s.encode())
}

// loadCompaction reads the state file. If it is corrupt, any committed record may have been removed.
func (o *logLoader) loadCompaction() error {
	l := o.log
	path := filepath.Join(l.path, compactionFile)
	b, err := vfs.ReadFile(l.env.fs, path)
	if err != nil {
		return err
	}
	s, ok := decodeCompaction(b)
	if !ok {
		l.env.opt.Logger.Warn("corrupt compaction state; assuming compaction up to the high watermark", "file", path)
		hw := l.HighWatermark()
		s = CompactionState{CompactedTo: hw, Epoch: l.EpochFor(hw - 1), PurgedTo: hw}
	}
	l.compaction.Store(&s)
	return nil
}

// CleanerLimits is what the owner of a log requires of the cleaner, beyond the log's config.
type CleanerLimits struct {
	// Below is the offset below which the cleaner may look for the latest value of a key.
	Below record.Offset
	// KeepsTombstones keeps the expired tombstones and markers, because a copy of the log may not have reached them yet.
	KeepsTombstones bool
	// RestoredMs is when the log was restored from a backup, in Unix ms, or 0. Its tombstones and markers may have expired long before.
	// They stay for delete.retention.ms after that time, so that a consumer that has read a value also reaches the value's tombstone.
	RestoredMs int64
}

func (l *Log) cleanerLimits() CleanerLimits {
	l.mu.Lock()
	limit := l.watch.owner.LimitCleaner
	l.mu.Unlock()
	if limit == nil {
		return CleanerLimits{Below: math.MaxInt64}
	}
	return limit()
}

// mayPurge reports whether the job may remove expired tombstones and markers. It must not while another log directory is catching up
// with the log, because purging one that the copy has not reached would invalidate the copy. CleanerLimits has the other reasons.
func (j *cleanJob) mayPurge() bool {
	l := j.log
	d := j.c.dirs
	d.mu.RLock()
	m := d.moves[l.tp]
	d.mu.RUnlock()
	l.mu.Lock()
	isMoving := m != nil && m.to != l.dir
	l.mu.Unlock()
	limits := l.cleanerLimits()
	isRecentlyRestored := limits.RestoredMs > 0 && j.now-limits.RestoredMs < j.cfg.DeleteRetention.Milliseconds()
	return !isMoving && !limits.KeepsTombstones && !isRecentlyRestored
}

// recordRemovalsFlushLocked extends the compaction state before a cleaned group of segments is swapped in.
func (s *cleanFilter) recordRemovalsFlushLocked() error {
	l := s.log
	if l.truncations.Load() != s.truncations { // the key map may refer to truncated records
		return errSegmentsChanged
	}
	if !l.Config().Compact { // The policy has changed during the pass. Tiered storage may already be uploading the log as it is.
		return errSegmentsChanged
	}
	state := Compaction(l)
	if to := s.keys.latest + 1; to > state.CompactedTo {
		state.CompactedTo, state.Epoch = to, l.EpochFor(to-1)
	}
	if s.purgedTo > 0 {
		// Markers do not expire in offset order. Advance in any case, so that a partial copy sees the change.
		state.PurgedTo = max(s.purgedTo, min(state.PurgedTo+1, state.CompactedTo))
		if state.PurgedTo > state.CompactedTo { // a marker beyond a full key map
			state.CompactedTo, state.Epoch = state.PurgedTo, l.EpochFor(state.PurgedTo-1)
		}
		s.purgedTo = 0
	}
	return saveCompactionFlushLocked(l, state)
}
