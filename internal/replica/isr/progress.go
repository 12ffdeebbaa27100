package isr

import (
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/record"
)

// Progress is what a leader knows of another replica in its epoch. It looks at no clock: it is told
// the time.
type Progress struct {
	ID metadata.BrokerID
	// BrokerEpoch is that of the process that fetched last, -1 before.
	BrokerEpoch int64
	End         record.Offset // -1: it hasn't fetched in this epoch
	// LogStart is the replica's log start offset, -1 as long as End is.
	LogStart record.Offset
	// CaughtUp is the last time at which the replica was known to have all that the leader had. Of a
	// replica that was in sync when the epoch began it is that time.
	CaughtUp time.Time
	// LastFetch is the time of the replica's last fetch in this epoch, and Round the latest leadership
	// check that it has acknowledged.
	LastFetch time.Time
	Round     Round
	// sent is the leader's end when the replica was last answered, and sentAt when that was: once the
	// replica has it, it had everything then.
	sent   record.Offset
	sentAt time.Time
}

// NewProgress is what is known of a replica that wasn't heard of in this epoch.
func NewProgress(id metadata.BrokerID, caughtUp time.Time) *Progress {
	return &Progress{ID: id, BrokerEpoch: -1, End: -1, LogStart: -1, CaughtUp: caughtUp, sent: -1}
}

// hear takes in what a fetch says: the replica has everything below end.
func (p *Progress) hear(brokerEpoch int64, end, leaderEnd record.Offset, now time.Time) {
	switch {
	case end >= leaderEnd:
		p.CaughtUp = now
	case p.sent >= 0 && end >= p.sent && p.sentAt.After(p.CaughtUp):
		p.CaughtUp = p.sentAt
	}
	p.BrokerEpoch, p.End = brokerEpoch, end
}

// answer notes that the replica is sent what it lacks.
func (p *Progress) answer(leaderEnd record.Offset, now time.Time) {
	p.sent, p.sentAt = leaderEnd, now
}

// grow notes that the leader appended at an offset. A replica that had everything before did so until
// now, however long ago it said it.
func (p *Progress) grow(from record.Offset, now time.Time) {
	if p.End >= from {
		p.CaughtUp = now
	}
}

// lags tells whether the replica was without something that the leader has for longer than most. How
// much that is doesn't matter.
func (p *Progress) lags(leaderEnd record.Offset, now time.Time, most time.Duration) bool {
	return p.End != leaderEnd && now.Sub(p.CaughtUp) > most
}

// mayJoin tells whether a replica that isn't in sync has all records that it needs to be: everything
// that is committed, and everything that earlier leaders left to this one, whose epoch begins at start.
// Until then the leader itself doesn't know what is committed.
func (p *Progress) mayJoin(highWatermark, start record.Offset) bool {
	return p.End >= 0 && p.End >= highWatermark && p.End >= start
}

// shows tells whether the replica would show records that were deleted, if it led: those below
// logStart, the leader's log start offset.
func (p *Progress) shows(logStart record.Offset) bool { return p.LogStart < logStart }
