package commitlog

import (
	"fmt"

	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/tenant"
)

// A topic's configs and its records' timestamps can make every batch start a segment, which needs more memory than the
// batch needs disk space. Owner.Account is therefore charged for a log's small segments, and they stop being rolled when
// it cannot afford them (decision 0057). Records are never rejected for that.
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
)

// segmentCharge is the state of the charge for a log's small segments. Log.mu guards it.
type segmentCharge struct {
	small    int32 // sealed small segments, including the free ones; 0 if nobody is charged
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
		if l.err == nil && i < len(l.segments)-1 && s.size < smallSegmentBytes {
			next.small++
		}
	}
	account.Charge(next.bytes() - l.segmentCharge.bytes())
	l.segmentCharge = next
}

// postponeRollLocked reports whether the active segment s, which is due to be rolled, must take another n bytes that end
// at offset last. Small segments may fill only half of a share, so that they never stop the tenant's clients.
func (l *Log) postponeRollLocked(s *segment, n int64, last record.Offset) bool {
	c, account := &l.segmentCharge, l.watch.owner.Account
	if c.small < freeSmallSegments || s.size == 0 || s.size >= smallSegmentBytes || s.size+n > minSegmentBytes {
		return false
	}
	if !s.fits(last) || account.State()+segmentCost <= account.Share()/2 {
		return false
	}
	if !c.reported {
		c.reported = true
		reason := fmt.Errorf("small segments of topic %s are not rolled, because half of the share of client.state.max.bytes is used",
			l.tp.Topic)
		_ = account.Reject(tenant.SmallSegments, reason) // the append succeeds
	}
	return true
}
