package isr

import (
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// FetchPosition is the state that a follower reports in a fetch request.
type FetchPosition struct {
	Offset record.Offset // fetch offset: the log end offset
	// LastEpoch is the latest leader epoch in the log, even one without records, or -1 if there is none. The leader
	// uses it to detect divergence.
	LastEpoch     record.LeaderEpoch
	LogStart      record.Offset
	HighWatermark record.Offset
	// CompactedTo is the end of the compacted range that the follower is still copying, or 0.
	// CompactedEpoch is the leader epoch of the last offset in that range.
	CompactedTo    record.Offset
	CompactedEpoch record.LeaderEpoch
}

// IsEmpty reports whether the log has neither records nor epochs. Its offsets then cannot be attributed to any
// leader.
func (p FetchPosition) IsEmpty() bool { return p.LastEpoch < 0 && p.LogStart >= p.Offset }

// PositionOf returns the next fetch position of a follower with the given log.
func PositionOf(log Log) FetchPosition {
	return FetchPosition{
		Offset: log.End(), LastEpoch: log.LatestEpoch(), LogStart: log.Start(),
		HighWatermark: log.HighWatermark(),
	}
}

// A Step is the action that a follower takes on a fetch response.
type Step int

const (
	StepAppend        Step = iota // apply the records, high watermark and log start offset
	StepTruncate                  // truncate to TruncationOffset
	StepTruncateFully             // restart with an empty log at the leader's log start offset
	StepBackoff                   // back off and retry
)

// NextStep returns the follower's action for a fetch response with the given error code, leader log start offset and
// diverging end offset. Absent offsets are -1. Divergence takes precedence over the rest of the response, whose high
// watermark refers to different records (KAFKA-14704).
func NextStep(code protocol.Error, logStart, diverging record.Offset) Step {
	switch {
	case code == protocol.ErrOffsetOutOfRange && logStart >= 0:
		return StepTruncateFully
	case code != 0:
		return StepBackoff
	case diverging >= 0:
		return StepTruncate
	}
	return StepAppend
}

// UpdateFollowerHighWatermark advances a follower's high watermark to the leader's, capped at the log end offset,
// and reports whether it moved. The fetched records must be appended first.
func UpdateFollowerHighWatermark(log Log, highWatermark record.Offset) (raised bool) {
	return raiseHighWatermark(log, min(highWatermark, log.End()))
}

// TruncationOffset returns the offset to which a follower truncates given the leader's diverging epoch: the end of
// the largest epoch that both logs contain.
func TruncationOffset(log Log, leader EpochEnd) record.Offset {
	end := log.End()
	if leader.End < 0 { // the leader does not know the epoch; only committed records are known to match
		return min(log.HighWatermark(), end)
	}
	if _, ownEnd := log.EpochEnd(leader.Epoch); ownEnd >= 0 {
		end = min(end, ownEnd) // end of that epoch, or of the closest earlier one in this log
	}
	return min(leader.End, end)
}
