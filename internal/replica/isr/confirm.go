package isr

import (
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
)

// Round numbers the leadership checks of one leader epoch, starting at 1.
//
// A leader that has no lease from the controller checks its leadership like a Raft leader that serves a
// read (ReadIndex). It starts a round and responds to each follower's pending fetch. The follower's next
// fetch acknowledges the round: it shows that the follower was still in this epoch after the round
// started. Once every possible successor has acknowledged, no other replica was leader when the round
// started. Recent fetches alone do not prove that, because a follower can be elected right after one.
type Round int64

// ConfirmedRound returns the latest round that every possible successor has acknowledged. It is l.Round
// if no other replica can be elected. unclean is the topic's unclean.leader.election.enable.
func (l *Leader) ConfirmedRound(s *State, unclean bool) Round {
	confirmed := l.Round
	for _, id := range s.Replicas {
		if !s.canSucceed(id, unclean) {
			continue
		}
		r := findProgress(l.Followers, id)
		if r == nil {
			return 0
		}
		confirmed = min(confirmed, r.Round)
	}
	return confirmed
}

// FetchedSince reports whether every possible successor has fetched in this epoch after t. If not, the
// leader may have been replaced, and it can neither commit records nor confirm a round.
func (l *Leader) FetchedSince(s *State, unclean bool, t time.Time) bool {
	return !slices.ContainsFunc(s.Replicas, func(id metadata.BrokerID) bool {
		r := findProgress(l.Followers, id)
		return s.canSucceed(id, unclean) && (r == nil || !r.LastFetch.After(t))
	})
}

// canSucceed reports whether the controller may elect a replica in place of the current leader. For a
// clean election that is the maximal ISR, including eligible leader replicas (KIP-966).
func (s *State) canSucceed(id metadata.BrokerID, unclean bool) bool {
	return id != s.Leader && (unclean || s.ISRState.InMaximalISR(id))
}
