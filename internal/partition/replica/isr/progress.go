package isr

import (
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// Progress is the leader's view of one follower in the current epoch. It never reads the clock; callers pass the
// time.
type Progress struct {
	ID metadata.BrokerID
	// BrokerEpoch is the broker epoch of the last fetch, or -1 before the first.
	BrokerEpoch int64
	End         record.Offset // log end offset, or -1 before the first fetch in this epoch
	// LogStart is the follower's log start offset, or -1 before the first fetch.
	LogStart record.Offset
	// LastCaughtUp is the last time the follower was known to have the leader's entire log. For ISR members it
	// starts at the beginning of the epoch.
	LastCaughtUp time.Time
	// LastFetch is the time of the replica's last fetch in this epoch, and Round the latest leadership
	// check that it has acknowledged.
	LastFetch time.Time
	Round     Round
	Fetcher   FetcherID // that sent the last fetch
	// sent is the leader's log end offset at the last response, and sentAt the time of that response. A follower
	// that reaches sent was caught up at sentAt.
	sent   record.Offset
	sentAt time.Time
	// expected is the log end offset that the response in flight gives the follower, or -1.
	expected record.Offset
}

// NewProgress returns the progress of a follower that has not fetched in this epoch.
func NewProgress(id metadata.BrokerID, caughtUp time.Time) *Progress {
	return &Progress{ID: id, BrokerEpoch: -1, End: -1, LogStart: -1, LastCaughtUp: caughtUp, sent: -1, expected: -1}
}

// recordFetch records that the follower has all records below end.
func (p *Progress) recordFetch(brokerEpoch int64, end, leaderEnd record.Offset, now time.Time) {
	switch {
	case end >= leaderEnd:
		p.LastCaughtUp = now
	case p.sent >= 0 && end >= p.sent && p.sentAt.After(p.LastCaughtUp):
		p.LastCaughtUp = p.sentAt
	}
	if brokerEpoch != p.BrokerEpoch {
		p.sent = -1 // what the previous process received does not show that this one keeps up
	}
	p.BrokerEpoch, p.End = brokerEpoch, end
	p.expected = -1
}

// recordResponse records that a fetch response is being read for the follower.
func (p *Progress) recordResponse(leaderEnd record.Offset, now time.Time) {
	// A busy leader commits further records even during the read. So if the last response reached the log end, this one
	// is expected to, until the read shows otherwise.
	if p.sent >= 0 && p.End >= p.sent {
		p.expected = leaderEnd
	}
	p.sent, p.sentAt = leaderEnd, now
}

// recordAppend records that the leader appended at offset from. A follower that had reached that offset was caught
// up until now, however old its last fetch is.
func (p *Progress) recordAppend(from record.Offset, now time.Time) {
	if p.End >= from {
		p.LastCaughtUp = now
	}
}

// isLagging reports whether the follower has been behind the leader for longer than maxLag, by any number of
// records.
func (p *Progress) isLagging(leaderEnd record.Offset, now time.Time, maxLag time.Duration) bool {
	return p.End != leaderEnd && now.Sub(p.LastCaughtUp) > maxLag
}

// ListSlowFollowers returns the followers that the high watermark waits for, and that have been behind for longer than
// maxLag. Below min.insync.replicas it does not advance anyway, so only the members of the ISR count then.
func (l *Leader) ListSlowFollowers(s *State, end record.Offset, minISR int, now time.Time, maxLag time.Duration,
) (slow []metadata.BrokerID) {
	for _, f := range l.Followers {
		isAwaited := slices.Contains(s.ISRState.ISR, f.ID) || len(s.ISRState.ISR) >= minISR && s.ISRState.InMaximalISR(f.ID)
		if isAwaited && f.isLagging(end, now, maxLag) {
			slow = append(slow, f.ID)
		}
	}
	return slow
}

// canJoinISR reports whether the follower has reached both the high watermark and start, the leader epoch start
// offset. Below start, the leader itself does not know what is committed.
func (p *Progress) canJoinISR(highWatermark, start record.Offset) bool {
	return p.End >= 0 && p.End >= highWatermark && p.End >= start
}

// retainsDeletedRecords reports whether the follower still has records below the leader's log start offset, which
// would reappear if it became leader.
func (p *Progress) retainsDeletedRecords(logStart record.Offset) bool { return p.LogStart < logStart }
