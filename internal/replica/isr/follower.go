package isr

import (
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
)

// FetchPosition is what a follower's next fetch says of it.
type FetchPosition struct {
	Offset record.Offset // to fetch from: the log's end
	// LastEpoch is the latest epoch that the log knows, whether or not it wrote: the leader finds
	// by it where the logs part. -1 of a log that knows none.
	LastEpoch     record.LeaderEpoch
	LogStart      record.Offset
	HighWatermark record.Offset
	// CompactedTo is the end of the compacted range that the follower is still copying, or 0.
	// CompactedEpoch is the leader epoch of the last offset in that range.
	CompactedTo    record.Offset
	CompactedEpoch record.LeaderEpoch
}

// Blank reports whether the log has neither records nor epochs. Then nothing tells which leader's offsets it counts in.
func (p FetchPosition) Blank() bool { return p.LastEpoch < 0 && p.LogStart >= p.Offset }

// PositionOf is where a follower with the log fetches next.
func PositionOf(log Log) FetchPosition {
	return FetchPosition{
		Offset: log.End(), LastEpoch: log.LatestEpoch(), LogStart: log.Start(),
		HighWatermark: log.HighWatermark(),
	}
}

// A Step is what a follower does with a leader's answer.
type Step int

const (
	TakeOver   Step = iota // the records, the high watermark and the log start offset
	Truncate               // to Parting
	BeginAgain             // with an empty log, at the leader's log start offset
	Pause                  // and ask again
)

// StepAfter is what a follower does with an answer: code is its error, logStart the leader's log start
// offset, diverging where the logs part. Either is -1 if the answer doesn't say. Where the logs part
// comes before anything else: the high watermark of the same answer is that of other records
// (KAFKA-14704).
func StepAfter(code protocol.Error, logStart, diverging record.Offset) Step {
	switch {
	case code == protocol.ErrOffsetOutOfRange && logStart >= 0:
		return BeginAgain
	case code != 0:
		return Pause
	case diverging >= 0:
		return Truncate
	}
	return TakeOver
}

// Follow raises a follower's high watermark to its leader's, as far as that lies within the log. It
// reports whether it moved. What the answer brought is appended first.
func Follow(log Log, highWatermark record.Offset) (raised bool) {
	return raise(log, min(highWatermark, log.End()))
}

// Parting is where a follower's log must be cut, as far as one answer of the leader's tells: where the
// largest epoch ends that both know.
func Parting(log Log, leader EpochEnd) record.Offset {
	end := log.End()
	if leader.End < 0 { // the leader knows nothing of it: what is committed is the same
		return min(log.HighWatermark(), end)
	}
	if _, ownEnd := log.EpochEnd(leader.Epoch); ownEnd >= 0 {
		end = min(end, ownEnd) // of that epoch, or of the one before it that this log has
	}
	return min(leader.End, end)
}
