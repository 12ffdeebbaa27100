package isr

import (
	"errors"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// ISRState is the leader's view of a partition's ISR. The leader proposes changes and the controller commits them.
// Until the metadata reflects a proposal, the leader cannot know whether it was accepted, so it uses the maximal
// ISR: every replica that might be in sync.
//
// A new partition epoch resolves all uncertainty, because a proposal is valid for only one partition epoch.
type ISRState struct {
	ISR []metadata.BrokerID // the committed ISR from the metadata
	// ELR holds the eligible leader replicas: replicas outside the ISR that may still be elected (KIP-966). The
	// controller keeps them only while the ISR is below min.insync.replicas, when nothing can be committed. They are
	// still part of the maximal ISR, because records could be lost if the leader and the controller disagreed on
	// min.insync.replicas.
	ELR      []metadata.BrokerID
	Proposed []metadata.BrokerID // replicas added by any proposal in this partition epoch
	InFlight bool                // a proposal is in flight
	// Uncertain reports that an earlier proposal has an unknown outcome and may still be committed.
	Uncertain bool
}

// InMaximalISR reports whether the high watermark must wait for the replica: it is in the ISR, in a pending
// proposal or, unlike in Kafka's maximal ISR, in the ELR.
func (s *ISRState) InMaximalISR(id metadata.BrokerID) bool {
	return slices.Contains(s.ISR, id) || slices.Contains(s.ELR, id) ||
		slices.Contains(s.Proposed, id)
}

// minEndOffset returns the smallest log end offset in the maximal ISR, or -1 if a member has not fetched in this
// epoch.
func (s *ISRState) minEndOffset(leader metadata.BrokerID, leaderEnd record.Offset,
	followers []*Progress,
) record.Offset {
	low := leaderEnd
	for _, ids := range [...][]metadata.BrokerID{s.ISR, s.ELR, s.Proposed} {
		for _, id := range ids {
			if id != leader {
				low = min(low, followerEndOffset(followers, id))
			}
		}
	}
	return low
}

// followerEndOffset returns a follower's log end offset, or -1 if it has not fetched in this epoch.
func followerEndOffset(followers []*Progress, id metadata.BrokerID) record.Offset {
	if r := findProgress(followers, id); r != nil {
		return r.End
	}
	return -1
}

func findProgress(followers []*Progress, id metadata.BrokerID) *Progress {
	for _, r := range followers {
		if r.ID == id {
			return r
		}
	}
	return nil
}

// markInFlight records that a proposal was sent and adds its members to the maximal ISR.
func (s *ISRState) markInFlight(isr []metadata.BrokerID) {
	s.InFlight = true
	for _, id := range isr {
		if !s.InMaximalISR(id) {
			s.Proposed = append(s.Proposed, id)
		}
	}
}

// Outcome is the result of a proposal.
type Outcome int

const (
	// Accepted means that the metadata contains the proposal, or a newer state, and will reach this broker.
	Accepted Outcome = iota
	// Rejected means that the proposal was not committed and never will be.
	Rejected
	// Unknown means that the proposal may have been committed, or may still be.
	Unknown
)

// OutcomeOf classifies the controller's response to a proposal, or a transport error. A nil error is Accepted.
func OutcomeOf(err error) Outcome {
	switch {
	case err == nil:
		return Accepted
	case errors.Is(err, protocol.ErrIneligibleReplica),
		errors.Is(err, protocol.ErrOperationNotAttempted), errors.Is(err, protocol.ErrStaleBrokerEpoch):
		return Rejected
	case errors.Is(err, protocol.ErrInvalidUpdateVersion),
		errors.Is(err, protocol.ErrFencedLeaderEpoch), errors.Is(err, protocol.ErrNewLeaderElected),
		errors.Is(err, protocol.ErrUnknownTopicId), errors.Is(err, protocol.ErrUnknownTopicOrPartition):
		return Accepted // the controller has newer metadata, which will reach the leader
	}
	return Unknown
}

// recordOutcome records the outcome of the in-flight proposal. An accepted proposal stays in flight until the new
// metadata arrives.
func (s *ISRState) recordOutcome(o Outcome) {
	switch o {
	case Accepted:
		return
	case Unknown:
		s.Uncertain = true
	case Rejected:
		if !s.Uncertain {
			s.Proposed = nil
		}
	}
	s.InFlight = false
}
