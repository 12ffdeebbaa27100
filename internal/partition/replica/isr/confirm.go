package isr

import (
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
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
		if !s.isElectable(id, unclean) {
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

// AnySuccessor reports whether f returns true for a possible successor. f is not called for one that the leader knows
// nothing about; such a replica makes the result true.
func (l *Leader) AnySuccessor(s *State, unclean bool, f func(*Progress) bool) bool {
	return slices.ContainsFunc(s.Replicas, func(id metadata.BrokerID) bool {
		r := findProgress(l.Followers, id)
		return s.isElectable(id, unclean) && (r == nil || f(r))
	})
}

// isElectable reports whether the controller may elect a replica if it loses contact with the current leader: the
// maximal ISR, including eligible leader replicas (KIP-966), or any replica if the election would be unclean.
func (s *State) isElectable(id metadata.BrokerID, unclean bool) bool {
	return id != s.Leader && (s.ISRState.InMaximalISR(id) || s.NextElectionIsUnclean(unclean))
}

// NextElectionIsUnclean reports whether the loss of the leader alone leads to an unclean election. unclean is the
// topic's unclean.leader.election.enable.
func (s *State) NextElectionIsUnclean(unclean bool) bool { return unclean && len(s.ISRState.ISR) == 1 }
