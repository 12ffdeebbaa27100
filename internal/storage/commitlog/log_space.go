package commitlog

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/storage/retention"
)

// LogSpace is the disk space accounting of one log, and the policy that the disk monitor set for
// it. Its fields are guarded by Log.mu, which every method acquires.
type LogSpace struct {
	log    *Log
	policy LogPolicy

	writeAttempted bool  // see LogUsage.WriteAttempted
	leaderBytes    int64 // size of the leader's log while this replica is outside the ISR, otherwise 0
}

// Space returns the log's disk space accounting.
func (l *Log) Space() *LogSpace { return &l.space }

// LogPolicy is the disk monitor's decision for a log.
type LogPolicy struct {
	// RollBytes rolls segments before they reach segment.bytes. It never rejects a batch. 0 disables it.
	RollBytes int64
	Throttle  time.Duration // returned to producers
	// Reject fails producers' writes, because early deletion cannot shorten the topic and the space left is for others.
	Reject  bool
	CatchUp CatchUp
}

// CatchUp controls whether a replica outside the ISR may copy records.
type CatchUp uint8

// The values of CatchUp.
const (
	CatchUpWithinBudget CatchUp = iota // allowed if its lag fits in DirPolicy.CopyBudget
	CatchUpAllowed
	CatchUpPaused
)

// SetPolicy replaces the log's policy.
func (s *LogSpace) SetPolicy(p LogPolicy) {
	s.log.mu.Lock()
	defer s.log.mu.Unlock()
	s.policy = p
}

// RejectsWrites reports whether producers' writes fail for lack of space.
func (s *LogSpace) RejectsWrites() bool {
	s.log.mu.Lock()
	defer s.log.mu.Unlock()
	return s.policy.Reject || s.log.dir.full.Load()
}

// AdmitWrite subjects a mirror's write to the limits of a producer's. It returns how long the writer must pause afterwards, or
// an error that wraps KAFKA_STORAGE_ERROR if there is no space.
func (s *LogSpace) AdmitWrite() (throttle time.Duration, err error) {
	s.log.mu.Lock()
	defer s.log.mu.Unlock()
	return s.policy.Throttle, s.admitWriteLocked()
}

// admitWriteLocked returns an error that wraps KAFKA_STORAGE_ERROR if there is no space for a producer's write.
func (s *LogSpace) admitWriteLocked() error {
	s.writeAttempted = true
	if s.policy.Reject {
		return errNoSpaceForExempt
	}
	return s.log.dir.checkSpace()
}

// LogUsage is the disk usage of a log, in bytes.
type LogUsage struct {
	Bytes    int64 // segments that extend beyond the log start offset
	Active   int64 // the part of Bytes in the active segment
	Expired  int64 // segments entirely below the log start offset, with their overhead
	Overhead int64 // preallocation, and an estimate of indexes, snapshots and partial blocks
	Lag      int64 // left to copy from the leader, if the replica is outside the ISR

	WriteAttempted bool // a write was attempted since the previous call of Measure
}

// segmentOverhead estimates the fixed cost of a segment with 4 KiB blocks: two indexes, a producer
// snapshot and half a block of the log file.
const segmentOverhead = 14 << 10

// Measure returns the log's disk usage and resets LogUsage.WriteAttempted. It performs no I/O.
func (s *LogSpace) Measure() LogUsage {
	l := s.log
	l.mu.Lock()
	defer l.mu.Unlock()
	u := LogUsage{Active: l.segments.active().size, WriteAttempted: s.writeAttempted}
	s.writeAttempted = false
	for i, seg := range l.segments {
		var overhead int64
		if seg.indexed && seg.size > 0 {
			// A topic can make its indexes large with index.interval.bytes. They must not count as other files.
			overhead = segmentOverhead + int64(seg.index.saved)*offsetEntrySize + int64(seg.times.saved)*timeEntrySize
		}
		if !seg.synced {
			overhead += max(seg.preallocated-seg.size, 0)
		}
		if i+1 < len(l.segments) && l.segments[i+1].base <= l.Start() {
			u.Expired += seg.size + overhead
		} else {
			u.Bytes += seg.size
			u.Overhead += overhead
		}
	}
	if s.leaderBytes > 0 {
		u.Lag = max(s.leaderBytes-u.Bytes, 1)
	}
	return u
}

// LiveBytes returns the size of the segments that extend beyond the log start offset.
func (s *LogSpace) LiveBytes() int64 {
	s.log.mu.Lock()
	defer s.log.mu.Unlock()
	return s.liveBytesLocked()
}

func (s *LogSpace) liveBytesLocked() (bytes int64) {
	for _, seg := range s.liveSegmentsLocked() {
		bytes += seg.size
	}
	return bytes
}

func (s *LogSpace) liveSegmentsLocked() segmentList {
	l := s.log
	return l.segments[max(l.segments.floor(l.Start()), 0):]
}

// ListDeletable returns the sealed segments between the log start offset and the last stable offset,
// oldest first, and the size of the replicated segments that an open transaction excludes.
func (s *LogSpace) ListDeletable() (closed []retention.Segment, txnBytes int64) {
	l := s.log
	l.mu.Lock()
	defer l.mu.Unlock()
	firstUnstable, open := l.producers.firstUnstable()
	live := s.liveSegmentsLocked()
	for i, seg := range live[:len(live)-1] {
		next := live[i+1].base
		newest := min(seg.modified, seg.largestTimestamp())
		switch {
		case next > l.HighWatermark():
			return closed, txnBytes
		case open && next > firstUnstable:
			txnBytes += seg.size
		default:
			closed = append(closed, retention.Segment{Bytes: seg.size, Newest: newest, Next: int64(next)})
		}
	}
	return closed, txnBytes
}

// AdmitFetch returns an error if a follower has no space for n fetched bytes. leaderBytes is the
// size of the leader's log if the follower is outside the ISR, and 0 otherwise. Followers may use
// half of the reserve. The error wraps KAFKA_STORAGE_ERROR; [ErrReclaiming] is short-lived.
func (s *LogSpace) AdmitFetch(n, leaderBytes int64) error {
	l := s.log
	l.mu.Lock()
	defer l.mu.Unlock()
	dir := l.dir
	s.writeAttempted = true
	s.leaderBytes = 0
	if leaderBytes > 0 {
		size := s.liveBytesLocked()
		s.leaderBytes = max(leaderBytes, size+n)
		switch c := s.policy.CatchUp; {
		case c == CatchUpPaused:
			return errDoesNotFit
		case c == CatchUpWithinBudget && s.leaderBytes-size > dir.space.copyBudget.Load():
			l.env.spaceChecks.Notify()
			return errDoesNotFit
		}
	}
	switch {
	case dir.reclaiming():
		l.env.spaceChecks.Notify()
		return ErrReclaiming
	case dir.space.critical.Load():
		return dir.checkSpace()
	}
	return nil
}

// reclaimPollInterval is how often AwaitReclaim checks for progress.
const reclaimPollInterval = 5 * time.Millisecond

// AwaitReclaim blocks while the log's disk is close to its reserve and deletion is expected to free
// space. It returns [ErrReclaiming] if ctx ends first.
func (s *LogSpace) AwaitReclaim(ctx context.Context) error {
	l := s.log
	for l.logDir().reclaiming() {
		l.mu.Lock()
		s.writeAttempted = true
		l.mu.Unlock()
		l.env.spaceChecks.Notify()
		if !timing.Sleep(ctx, reclaimPollInterval) {
			return ErrReclaiming
		}
	}
	return nil
}
