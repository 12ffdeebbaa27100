package isr

import (
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
)

// Leader is what a leader knows in one leader epoch.
type Leader struct {
	Epoch record.LeaderEpoch
	// Start is the leader epoch start offset: the log's end when the epoch began. Records below it
	// are earlier leaders'. Until the high watermark has reached it, this leader doesn't know how
	// much of them is committed.
	Start  record.Offset
	Others []*Progress // of the replicas that are in sync, or have fetched in this epoch
	Round  Round       // the latest leadership check
}

// Begin begins the leadership: the log's end is where its epoch starts, and no follower was heard of.
func (l *Leader) Begin(s *State, log Log, now time.Time) {
	l.Start = log.End()
	log.AssignEpochStart(l.Epoch, l.Start)
	for _, id := range s.InSync.Agreed {
		if id != s.Leader {
			l.Others = append(l.Others, NewProgress(id, now))
		}
	}
}

// Advance moves the high watermark to the smallest end offset of the replicas in the maximal ISR, and
// reports whether it moved. It stays where it is while fewer replicas are in sync than minISR, which
// is min.insync.replicas (KIP-966): a record that is committed must be in that many places. own is the
// end offset with which the leader itself counts.
func (l *Leader) Advance(s *State, log Log, own record.Offset, minISR int, r *Rules) bool {
	if len(s.InSync.Agreed) < minISR {
		return false
	}
	return raise(log, l.joiner(s, log, s.InSync.committed(s.Leader, own, l.Others), r))
}

// raise moves the high watermark up. It has one home, the log: a truncation takes it back there,
// together with the log's end, and nothing else does.
func raise(log Log, to record.Offset) (raised bool) {
	if to <= log.HighWatermark() {
		return false
	}
	log.UpdateHighWatermark(to)
	return true
}

// joiner is the smallest end offset of the replicas that are about to be in sync, or own. The high
// watermark waits for them: under load it would else always be a little ahead, and they would never
// come in.
func (l *Leader) joiner(s *State, log Log, own record.Offset, rules *Rules) record.Offset {
	low := own
	for _, r := range l.Others {
		if s.InSync.Counts(r.ID) || !r.mayJoin(log.HighWatermark(), l.Start) {
			continue
		}
		if !r.lags(log.End(), rules.Now(), rules.MaxLag) && rules.Alive(r.ID, r.BrokerEpoch) {
			low = min(low, r.End)
		}
	}
	return low
}

// Report is what a follower's fetch says of it.
type Report struct {
	Follower    metadata.BrokerID
	BrokerEpoch int64              // of the follower's registration
	Epoch       record.LeaderEpoch // in which it follows
	At          FetchPosition
	// Paused reports that the follower has no disk space for more records.
	Paused bool
	// Round is the leader's round at the time of the last response that the follower received before
	// this fetch, or 0.
	Round Round
}

// EpochEnd is the largest leader epoch at or below one asked for, and the offset where it ends.
type EpochEnd struct {
	Epoch record.LeaderEpoch
	End   record.Offset
}

// MustBeginAgain reports whether a follower has to go back to the start of the leader's log. A blank one has deleted
// all records below its offset, and after an unclean election the leader has other records there. A follower that is in sync
// or eligible has missed no such election.
func (s *State) MustBeginAgain(log Log, r Report) bool {
	return r.At.Blank() && r.At.Offset > log.Start() && !s.InSync.Counts(r.Follower)
}

// Hear takes in how far a follower is, and returns what is known of it now. Where the logs part, it
// says so and takes in nothing: what lies behind that point isn't the same here and there.
// OFFSET_OUT_OF_RANGE says that this log doesn't have the follower's end.
func (l *Leader) Hear(log Log, r Report, now time.Time) (*Progress, *EpochEnd, error) {
	if r.At.LastEpoch >= 0 {
		epoch, end := log.EpochEnd(r.At.LastEpoch)
		if end < 0 {
			return nil, nil, protocol.ErrOffsetOutOfRange
		}
		if epoch < r.At.LastEpoch || end < r.At.Offset {
			return nil, &EpochEnd{Epoch: epoch, End: end}, nil
		}
		// The follower's epoch ended among deleted records, so the logs may part there. Unless the follower knows
		// that all its records are committed, it has to begin again.
		if end == log.Start() && epoch < log.LatestEpoch() && r.At.HighWatermark < end {
			return nil, nil, protocol.ErrOffsetOutOfRange
		}
	}
	end := log.End()
	if r.At.Offset < log.Start() || r.At.Offset > end {
		return nil, nil, protocol.ErrOffsetOutOfRange
	}
	of := l.other(r.Follower)
	of.hear(r.BrokerEpoch, r.At.Offset, end, now)
	if r.Paused && of.End < end {
		of.CaughtUp = time.Time{} // it will not catch up, so the ISR need not wait for it
	}
	of.LogStart, of.LastFetch, of.Round = r.At.LogStart, now, max(of.Round, r.Round)
	return of, nil, nil
}

// LogStart is the log start offset of another replica, -1 if it wasn't heard of in this epoch.
func (l *Leader) LogStart(id metadata.BrokerID) record.Offset {
	if r := find(l.Others, id); r != nil {
		return r.LogStart
	}
	return -1
}

// MayJoin tells whether a replica isn't in sync and has what it needs to be.
func (l *Leader) MayJoin(s *State, log Log, r *Progress) bool {
	return !s.InSync.Counts(r.ID) && r.mayJoin(log.HighWatermark(), l.Start)
}

// Answer notes that a follower is sent what it lacks.
func (l *Leader) Answer(id metadata.BrokerID, end record.Offset, now time.Time) {
	l.other(id).answer(end, now)
}

// Grow notes that the log grew at an offset.
func (l *Leader) Grow(from record.Offset, now time.Time) {
	for _, r := range l.Others {
		r.grow(from, now)
	}
}

// other is what is known of another replica.
func (l *Leader) other(id metadata.BrokerID) *Progress {
	if r := find(l.Others, id); r != nil {
		return r
	}
	r := NewProgress(id, time.Time{})
	l.Others = append(l.Others, r)
	return r
}

// Proposal is an ISR that a leader proposes.
type Proposal struct {
	Epoch          record.LeaderEpoch
	PartitionEpoch int32
	Before, ISR    []metadata.BrokerID
	// BrokerEpochs are those that the members of ISR were heard in, -1 where they weren't heard.
	BrokerEpochs []int64
}

// Propose returns who should be in sync, if that isn't who the metadata has. Whoever lags leaves;
// whoever has what it needs comes in. Until the proposal is answered, or other metadata comes, there
// is no other one.
//
// After a refusal that left a doubt it returns the ISR as it is: a change that changes nothing
// begins a new partition epoch, which ends the doubt.
func (l *Leader) Propose(s *State, log Log, rules *Rules) (p Proposal, wanted bool) {
	if s.InSync.Asked {
		return Proposal{}, false
	}
	agreed := s.InSync.Agreed
	next := make([]metadata.BrokerID, 0, len(agreed)+1)
	now, end, hw := rules.Now(), log.End(), log.HighWatermark()
	for _, id := range agreed {
		if r := find(l.Others, id); id == s.Leader || r == nil || !r.lags(end, now, rules.MaxLag) {
			next = append(next, id)
		}
	}
	for _, r := range l.Others {
		// While too few are in sync the high watermark stands still. A replica that has stopped fetching has all
		// that is committed then, and would come and go for ever.
		if !slices.Contains(agreed, r.ID) && r.mayJoin(hw, l.Start) && !r.shows(log.Start()) &&
			!r.lags(end, now, rules.MaxLag) && rules.Alive(r.ID, r.BrokerEpoch) {
			next = append(next, r.ID)
		}
	}
	if slices.Equal(next, agreed) && !s.InSync.Doubtful {
		return Proposal{}, false
	}
	p = Proposal{Epoch: l.Epoch, PartitionEpoch: s.PartitionEpoch, Before: agreed, ISR: next}
	for _, id := range next {
		epoch := int64(-1)
		if r := find(l.Others, id); r != nil {
			epoch = r.BrokerEpoch
		}
		p.BrokerEpochs = append(p.BrokerEpochs, epoch)
	}
	s.InSync.ask(next)
	return p, true
}

// Answered notes what became of a proposal, and reports whether that still matters.
func (l *Leader) Answered(s *State, p *Proposal, o Outcome) bool {
	if l.Epoch != p.Epoch || s.PartitionEpoch != p.PartitionEpoch {
		return false
	}
	s.InSync.answered(o)
	return true
}
