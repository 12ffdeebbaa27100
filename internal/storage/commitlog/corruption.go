package commitlog

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog/epochs"
)

// All evidence of corruption ends in markCorruptLocked, which marks a segment, or in failLocked, which takes the log
// offline. Both add the log to env.corrupt, from which its repair starts.

// errMissingBatches is wrapped by the error for a segment that ends too early.
var errMissingBatches = errors.New("batches are missing")

// corruptLogs collects the logs with new evidence of corruption.
type corruptLogs struct {
	found timing.Signal // signaled when logs is not empty

	mu   sync.Mutex
	logs []*Log
}

func (c *corruptLogs) add(l *Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.logs = append(c.logs, l)
	c.found.Notify()
}

// CorruptionFound returns a channel that receives when TakeCorruptLogs has a result.
func (d *Dirs) CorruptionFound() <-chan struct{} { return d.env.corrupt.found }

// TakeCorruptLogs returns the logs that have gone offline, or in which a further segment was found to be corrupt, since
// the last call. A log may be listed more than once. It does not block.
func (d *Dirs) TakeCorruptLogs() []*Log {
	c := &d.env.corrupt
	c.mu.Lock()
	defer c.mu.Unlock()
	logs := c.logs
	c.logs = nil
	return logs
}

// Corruption returns the error that took the log offline, or else the corruption of its oldest corrupt segment. In the
// latter case the intact parts are still served. It returns nil after a repair, and if the log was deleted or its log
// directory is offline, which implies nothing about the files.
func (l *Log) Corruption() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.dir.Err() != nil, errors.Is(l.err, errDeleted):
		return nil
	case l.err != nil:
		return l.err
	}
	for _, s := range l.segments {
		if s.corruption != nil {
			return s.corruption
		}
	}
	return nil
}

// markCorruptLocked stores and logs the first corruption of a segment.
func markCorruptLocked(l *Log, s *segment, text string, err error) {
	s.incomplete = s.incomplete || errors.Is(err, errMissingBatches)
	if s.corruption != nil {
		return
	}
	s.corruption = err
	s.forgetChecks()
	l.env.counters.CorruptLogs.Add(1)
	l.env.corrupt.add(l)
	l.env.opt.Logger.Error(text, "topic", l.tp.Topic, "partition", l.tp.Partition, "dir", l.dir.path, "error", err)
}

// recordCorruption marks the view's segment as corrupt. It returns false if err is not a corruption error or the view
// is stale.
func (v *view) recordCorruption(err error) bool {
	l := v.log
	if !errors.Is(err, protocol.ErrCorruptMessage) {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if v.generation != l.generation.Load() {
		return false // replaced or truncated concurrently; the read is retried
	}
	l.env.counters.ReadCorruptions.Add(1)
	markCorruptLocked(l, v.seg, corruptReadMessage, err)
	return true
}

// recordMissingSegment marks a segment as corrupt if err says that its file does not exist, as after a deletion by hand.
// It ignores other errors, and a file that the log itself has renamed or deleted. Log.mu must not be held.
func (l *Log) recordMissingSegment(err error) {
	failed, ok := errors.AsType[*fs.PathError](err)
	if !ok || !errors.Is(err, fs.ErrNotExist) {
		return
	}
	// File names match the segments while flushMu is held. A read must not wait for a flush, and its client retries.
	if !l.flushMu.TryLock() {
		return
	}
	defer l.flushMu.Unlock()
	if _, err := l.env.failFastFS.Stat(failed.Path); !errors.Is(err, fs.ErrNotExist) {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	i := slices.IndexFunc(l.segments, func(s *segment) bool { return s.size > 0 && s.file(l.path, logSuffix) == failed.Path })
	if i >= 0 && l.checkLocked() == nil {
		markCorruptLocked(l, l.segments[i], corruptReadMessage, fmt.Errorf("%w: %w", protocol.ErrCorruptMessage, failed))
	}
}

const corruptReadMessage = "corrupt data detected; rejecting reads of the affected range"

// recordHole marks the segment in which a scan of an online log found a hole, unless the log has changed since.
func (c *logCopy) recordHole(f *segmentFile, hole span) {
	l := c.log
	if !c.online {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.generation == l.generation.Load() && !c.isObsolete(hole) {
		markCorruptLocked(l, f.seg, corruptReadMessage, fmt.Errorf("%w: %s: no valid batch at position %d",
			protocol.ErrCorruptMessage, offsetFile(f.base, logSuffix), hole.pos))
	}
}

// isObsolete reports whether a hole has no bytes, and only offsets that have been deleted.
func (c *logCopy) isObsolete(hole span) bool { return hole.size == 0 && hole.to <= c.start }

// Reverify makes the next read of offset o use the file and verify it, even if that was done recently. A leader calls
// it when a follower has rejected the batches that it sent.
func (l *Log) Reverify(o record.Offset) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.segments[max(l.segments.floor(o), 0):] { // a read skips segments that compaction has emptied
		s.forgetChecks()
	}
	l.generation.Add(1) // invalidates cached batches
}

// contradictsEpochs reports whether the leader epoch of a batch, which its checksum does not cover, differs from the
// one that the cache has for its offsets.
func contradictsEpochs(c *epochs.Cache, b record.Batch) bool {
	known := c.At(b.LastOffset())
	return known != record.NoLeaderEpoch && known != b.LeaderEpoch()
}

// sharesContradiction reports whether a neighbor of b, which may be nil, contradicts the cache with the same epoch.
// Then the batch is right and the cache is wrong, because its checkpoint has no checksum either.
func sharesContradiction(c *epochs.Cache, b record.Batch, neighbors ...record.Batch) bool {
	return slices.ContainsFunc(neighbors, func(n record.Batch) bool {
		return n != nil && n.LeaderEpoch() == b.LeaderEpoch() && contradictsEpochs(c, n)
	})
}
