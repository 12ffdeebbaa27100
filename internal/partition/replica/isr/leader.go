package isr

import (
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// Leader is the leader's state for one leader epoch.
type Leader struct {
	Epoch record.LeaderEpoch
	// Start is the leader epoch start offset: the log end offset when the epoch began. Until the high watermark
	// reaches it, the leader does not know how many records from earlier epochs are committed.
	Start     record.Offset
	Followers []*Progress // replicas that are in the ISR or have fetched in this epoch
	Round     Round       // the latest leadership check
}

// Begin starts the leader epoch at the log end offset. No follower's position is known yet.
func (l *Leader) Begin(s *State, log Log, now time.Time) {
	l.Start = log.End()
	log.AssignEpochStart(l.Epoch, l.Start)
	for _, id := range s.ISRState.ISR {
		if id != s.Leader {
			l.Followers = append(l.Followers, NewProgress(id, now))
		}
	}
}

// AdvanceHighWatermark moves the high watermark to the smallest log end offset in the maximal ISR and reports
// whether it moved. It does not move while the ISR is smaller than minISR, so every committed record is on at least
// min.insync.replicas replicas (KIP-966). leaderEnd is the offset that the leader itself acknowledges.
func (l *Leader) AdvanceHighWatermark(s *State, log Log, leaderEnd record.Offset, minISR int, r *Rules) bool {
	if len(s.ISRState.ISR) < minISR {
		return false
	}
	return raiseHighWatermark(log, l.minJoiningEndOffset(s, log, s.ISRState.minEndOffset(s.Leader, leaderEnd, l.Followers), r))
}

// raiseHighWatermark increases the high watermark and reports whether it moved. The value is stored only in the log,
// and only truncation lowers it.
func raiseHighWatermark(log Log, to record.Offset) (raised bool) {
	if to <= log.HighWatermark() {
		return false
	}
	log.UpdateHighWatermark(to)
	return true
}

// minJoiningEndOffset returns the minimum of leaderEnd and the end offsets of followers that are about to join the
// ISR. The high watermark waits for them; otherwise it would stay a round trip ahead under load and they could never
// join (KAFKA-4485).
//
// Kafka waits for every follower that was caught up within the maximum lag. Here the follower must also have all
// committed records, or get them with the response in flight. So producers do not wait while it works off a backlog.
func (l *Leader) minJoiningEndOffset(s *State, log Log, leaderEnd record.Offset, rules *Rules) record.Offset {
	low := leaderEnd
	for _, r := range l.Followers {
		if s.ISRState.InMaximalISR(r.ID) {
			continue
		}
		required := max(log.HighWatermark(), l.Start)
		end := r.End
		if end < required {
			end = r.expected
		}
		if end >= required && !r.isLagging(log.End(), rules.Now(), rules.MaxLag) && rules.Alive(r.ID, r.BrokerEpoch) {
			low = min(low, end)
		}
	}
	return low
}

// A FetcherID identifies one of the fetchers that a follower runs for a leader during one broker epoch. Each fetcher has
// its own connection. The protocol of a partition does not depend on which fetcher carries it.
type FetcherID struct {
	Generation int32 // increases whenever the follower redistributes its partitions
	Index      int32 // within the generation
}

// FollowerFetch is the state that a follower reports for one partition in a fetch request.
type FollowerFetch struct {
	Follower    metadata.BrokerID
	BrokerEpoch int64 // the follower's broker epoch
	Fetcher     FetcherID
	Epoch       record.LeaderEpoch // the follower's current leader epoch
	Position    FetchPosition
	// Paused reports that the follower has no disk space for more records.
	Paused bool
	// Rejected reports that the batches of the last response were corrupt.
	Rejected bool
	// Round is the leader's round at the time of the last response that the follower received before
	// this fetch, or 0.
	Round Round
}

// EpochEnd is the largest leader epoch at or below a requested one, and its end offset.
type EpochEnd struct {
	Epoch record.LeaderEpoch
	End   record.Offset
}

// MustTruncateFully reports whether a follower must restart at the leader's log start offset. A follower with an
// empty log has deleted all records below its offset, but after an unclean election the leader may have different
// records there. A member of the maximal ISR cannot have missed such an election.
func (s *State) MustTruncateFully(log Log, r FollowerFetch) bool {
	return r.Position.IsEmpty() && r.Position.Offset > log.Start() && !s.ISRState.InMaximalISR(r.Follower)
}

// UpdateFollowerState records a follower's fetch offset and returns its progress. If the logs diverge, it records
// nothing and returns the diverging epoch instead (KIP-595). It returns ErrOffsetOutOfRange if the position cannot
// be validated against the leader's log.
func (l *Leader) UpdateFollowerState(log Log, r FollowerFetch, now time.Time) (*Progress, *EpochEnd, error) {
	if r.Position.LastEpoch >= 0 {
		epoch, end := log.EpochEnd(r.Position.LastEpoch)
		if end < 0 {
			return nil, nil, protocol.ErrOffsetOutOfRange
		}
		if epoch < r.Position.LastEpoch || end < r.Position.Offset {
			return nil, &EpochEnd{Epoch: epoch, End: end}, nil
		}
		// The follower's epoch ended among deleted records, so the logs may diverge there. The follower must
		// truncate fully unless it knows that all its records are committed.
		if end == log.Start() && epoch < log.LatestEpoch() && r.Position.HighWatermark < end {
			return nil, nil, protocol.ErrOffsetOutOfRange
		}
	}
	end := log.End()
	if r.Position.Offset < log.Start() || r.Position.Offset > end {
		return nil, nil, protocol.ErrOffsetOutOfRange
	}
	progress := l.followerProgress(r.Follower)
	progress.recordFetch(r.BrokerEpoch, r.Position.Offset, end, now)
	if r.Paused && progress.End < end {
		progress.LastCaughtUp = time.Time{} // it will not catch up, so the ISR need not wait for it
	}
	progress.LogStart = r.Position.LogStart
	progress.LastFetch = now
	progress.Fetcher = r.Fetcher
	progress.Round = max(progress.Round, r.Round)
	return progress, nil, nil
}

// LogStart returns a follower's log start offset, or -1 if it has not fetched in this epoch.
func (l *Leader) LogStart(id metadata.BrokerID) record.Offset {
	if r := findProgress(l.Followers, id); r != nil {
		return r.LogStart
	}
	return -1
}

// CanJoinISR reports whether a follower is outside the maximal ISR and has caught up enough to join it.
func (l *Leader) CanJoinISR(s *State, log Log, r *Progress) bool {
	return !s.ISRState.InMaximalISR(r.ID) && r.canJoinISR(log.HighWatermark(), l.Start)
}

// RecordResponse records that a fetch response is being read for a follower, while the log ends at end. For a follower
// outside the maximal ISR, RecordRead must follow.
func (l *Leader) RecordResponse(id metadata.BrokerID, end record.Offset, now time.Time) {
	l.followerProgress(id).recordResponse(end, now)
}

// RecordRead records the offset after the records of that response. The high watermark may then be able to advance.
func (l *Leader) RecordRead(id metadata.BrokerID, next record.Offset) {
	l.followerProgress(id).expected = next
}

// RecordAppend records that the leader appended at offset from.
func (l *Leader) RecordAppend(from record.Offset, now time.Time) {
	for _, r := range l.Followers {
		r.recordAppend(from, now)
	}
}

// followerProgress returns a follower's progress, creating it if necessary.
func (l *Leader) followerProgress(id metadata.BrokerID) *Progress {
	if r := findProgress(l.Followers, id); r != nil {
		return r
	}
	r := NewProgress(id, time.Time{})
	l.Followers = append(l.Followers, r)
	return r
}

// Proposal is an ISR change proposed by the leader.
type Proposal struct {
	Epoch            record.LeaderEpoch
	PartitionEpoch   int32
	PreviousISR, ISR []metadata.BrokerID
	// BrokerEpochs holds the broker epoch from each ISR member's last fetch, or -1 if it has not fetched.
	BrokerEpochs []int64
}

// Propose returns a new ISR if it differs from the one in the metadata: lagging followers are removed and caught-up
// followers are added. Only one proposal is in flight until its outcome is recorded or newer metadata arrives.
//
// If an earlier proposal's outcome is uncertain, it proposes even an unchanged ISR. That bumps the partition epoch,
// which invalidates the earlier proposal.
func (l *Leader) Propose(s *State, log Log, rules *Rules) (p Proposal, needed bool) {
	if s.ISRState.InFlight {
		return Proposal{}, false
	}
	current := s.ISRState.ISR
	next := make([]metadata.BrokerID, 0, len(current)+1)
	now := rules.Now()
	end := log.End()
	hw := log.HighWatermark()
	for _, id := range current {
		if r := findProgress(l.Followers, id); id == s.Leader || r == nil || !r.isLagging(end, now, rules.MaxLag) {
			next = append(next, id)
		}
	}
	for _, r := range l.Followers {
		// The high watermark does not move while the ISR is below min.insync.replicas. Without the lag check, a
		// follower that stopped fetching would have all committed records and would join and leave forever.
		if !slices.Contains(current, r.ID) && r.canJoinISR(hw, l.Start) && !r.retainsDeletedRecords(log.Start()) &&
			!r.isLagging(end, now, rules.MaxLag) && rules.Alive(r.ID, r.BrokerEpoch) {
			next = append(next, r.ID)
		}
	}
	if slices.Equal(next, current) && !s.ISRState.Uncertain {
		return Proposal{}, false
	}
	p = Proposal{Epoch: l.Epoch, PartitionEpoch: s.PartitionEpoch, PreviousISR: current, ISR: next}
	for _, id := range next {
		epoch := int64(-1)
		if r := findProgress(l.Followers, id); r != nil {
			epoch = r.BrokerEpoch
		}
		p.BrokerEpochs = append(p.BrokerEpochs, epoch)
	}
	s.ISRState.markInFlight(next)
	return p, true
}

// RecordOutcome records the outcome of a proposal and reports whether the proposal belongs to the current epochs.
func (l *Leader) RecordOutcome(s *State, p *Proposal, o Outcome) bool {
	if l.Epoch != p.Epoch || s.PartitionEpoch != p.PartitionEpoch {
		return false
	}
	s.ISRState.recordOutcome(o)
	return true
}
