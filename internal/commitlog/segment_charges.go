package commitlog

import (
	"cmp"
	"fmt"
	"math"

	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/tenant"
)

// A topic's configs and its records' timestamps can make every batch start a segment, which needs more memory than the
// batch needs disk space. Owner.Account is therefore charged for a log's small segments, and they stop being rolled when
// it cannot afford them (decision 0057). Records are never rejected for that.
//
// Each roll also adds a producer snapshot and partial blocks, which retention.bytes does not count. Once those outweigh
// the records of too many segments, a segment is rolled only when its records outweigh them. Skipping the snapshot is no
// alternative: retention, compaction and recovery rely on one at the base offset of every segment.
const (
	// segmentCost estimates the memory of a sealed segment, in bytes.
	segmentCost = 640
	// minSegmentBytes is the least segment.bytes. A segment can always be rolled before it exceeds it.
	minSegmentBytes = 1 << 20
	// smallSegmentBytes is the size below which a segment is small. Most that are rolled for their size are larger.
	smallSegmentBytes = minSegmentBytes / 2
	// freeSmallSegments is the number of small segments that a log may always have, so that retention and compaction
	// make progress. The charge for the partition covers them.
	freeSmallSegments = 2
	// maxExcessOverhead is the segmentCharge.excess from which rolls are postponed. It is enough for about 300 nearly empty
	// segments of a log with few producers.
	maxExcessOverhead = 4 << 20
)

// segmentCharge is the state of the charge for a log's small segments. Log.mu guards it.
type segmentCharge struct {
	small    int32 // sealed small segments, including the free ones; 0 if nobody is charged
	wasteful int32 // sealed segments that are smaller than their overhead on disk; 0 if nobody is charged
	excess   int64 // bytes by which they are smaller, in total
	reported bool  // a roll of the active segment was postponed, and reported
}

func (c segmentCharge) bytes() int64 { return int64(max(c.small-freeSmallSegments, 0)) * segmentCost }

// chargeSegmentsLocked updates the charge after the segments have changed or the log has gone offline.
func (l *Log) chargeSegmentsLocked() {
	account := l.watch.owner.Account
	if account == nil {
		return
	}
	var next segmentCharge
	for i, s := range l.segments {
		if l.err != nil || i == len(l.segments)-1 {
			break
		}
		if s.size < smallSegmentBytes {
			next.small++
		}
		if excess := l.estimateOverheadLocked(s) - s.size; excess > 0 {
			next.wasteful++
			next.excess += excess
		}
	}
	account.ChargeSegments(next.bytes() - l.segmentCharge.bytes())
	l.segmentCharge = next
}

// estimateOverheadLocked returns the bytes on disk that a segment needs however few records it has, once it is rolled.
func (l *Log) estimateOverheadLocked(s *segment) int64 {
	return segmentOverhead + cmp.Or(s.snapshotSize, l.producers.maxSnapshotSize())
}

// postponeRollForMemoryLocked reports whether the active segment s, which is due to be rolled, must take another n bytes
// that end at offset last. Small segments may fill only a quarter of a share, which leaves the rest to the tenant's clients.
func (l *Log) postponeRollForMemoryLocked(s *segment, n int64, last record.Offset) bool {
	c, account := &l.segmentCharge, l.watch.owner.Account
	if c.small < freeSmallSegments || s.size == 0 || s.size >= smallSegmentBytes || s.size+n > minSegmentBytes {
		return false
	}
	if !s.fits(last) || account.CanAffordSegment(segmentCost) {
		return false
	}
	l.reportPostponedRollLocked("small segments use a quarter of the share of client.state.max.bytes")
	return true
}

// postponeRollForDiskLocked is like postponeRollForMemoryLocked for the overhead on disk. It can make a segment exceed
// segment.bytes, but only up to the size of a producer snapshot.
func (l *Log) postponeRollForDiskLocked(s *segment, n int64, last record.Offset) bool {
	if c := &l.segmentCharge; c.wasteful < freeSmallSegments || c.excess < maxExcessOverhead {
		return false
	}
	if s.size >= l.estimateOverheadLocked(s) || s.size+n > math.MaxInt32 || !s.fits(last) {
		return false
	}
	l.reportPostponedRollLocked("their producer snapshots and indexes need more disk space than their records")
	return true
}

// reportPostponedRollLocked audits and counts the first postponed roll of the active segment.
func (l *Log) reportPostponedRollLocked(cause string) {
	if l.segmentCharge.reported {
		return
	}
	l.segmentCharge.reported = true
	reason := fmt.Errorf("small segments of topic %s are not rolled, because %s", l.tp.Topic, cause)
	_ = l.watch.owner.Account.Reject(tenant.SmallSegments, reason) // the append succeeds
}
