package isr

import (
	"errors"
	"slices"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
)

// InSync is the in-sync replicas of a partition, as its leader has to count with them. The controller
// decides who they are, on the leader's proposal. Between a proposal and the metadata that has it
// nobody here knows whether it was accepted, so whoever may be in sync counts: the maximal ISR.
//
// A new partition epoch ends all doubts: proposals are made for one epoch and refused in another.
type InSync struct {
	Agreed []metadata.BrokerID // the ISR of the metadata
	// Eligible are the replicas that may be elected though they aren't in sync any more (KIP-966).
	// The controller keeps them only while too few are in sync, so that nothing is committed without
	// them. They count all the same: if it had another opinion of how many are enough, records would
	// be lost.
	Eligible []metadata.BrokerID
	Proposed []metadata.BrokerID // by any proposal of this partition epoch
	Asked    bool                // a proposal is on its way
	// Doubtful: a proposal was made of which nobody knows whether it will be carried out yet.
	Doubtful bool
}

// Counts tells whether nothing is committed that a replica hasn't got.
func (s *InSync) Counts(id metadata.BrokerID) bool {
	return slices.Contains(s.Agreed, id) || slices.Contains(s.Eligible, id) ||
		slices.Contains(s.Proposed, id)
}

// committed is how far all replicas that count are: -1 if one of them wasn't heard of in this epoch.
// own is the leader's end.
func (s *InSync) committed(leader metadata.BrokerID, own record.Offset,
	others []*Progress,
) record.Offset {
	low := own
	for _, ids := range [...][]metadata.BrokerID{s.Agreed, s.Eligible, s.Proposed} {
		for _, id := range ids {
			if id != leader {
				low = min(low, endOf(others, id))
			}
		}
	}
	return low
}

// endOf is a replica's end offset, -1 if it wasn't heard of in this epoch.
func endOf(others []*Progress, id metadata.BrokerID) record.Offset {
	if r := find(others, id); r != nil {
		return r.End
	}
	return -1
}

func find(others []*Progress, id metadata.BrokerID) *Progress {
	for _, r := range others {
		if r.ID == id {
			return r
		}
	}
	return nil
}

// ask notes that a proposal is on its way.
func (s *InSync) ask(isr []metadata.BrokerID) {
	s.Asked = true
	for _, id := range isr {
		if !s.Counts(id) {
			s.Proposed = append(s.Proposed, id)
		}
	}
}

// Outcome is what became of a proposal.
type Outcome int

const (
	// Accepted: the metadata has it, or has something newer, and will be applied here.
	Accepted Outcome = iota
	// Refused: it wasn't carried out, and never will be.
	Refused
	// Unknown: it may have been carried out, or may be yet.
	Unknown
)

// OutcomeOf is what the controller's answer to a proposal says, or an error on the way to it; nil is
// no error.
func OutcomeOf(err error) Outcome {
	switch {
	case err == nil:
		return Accepted
	case errors.Is(err, protocol.ErrIneligibleReplica),
		errors.Is(err, protocol.ErrOperationNotAttempted), errors.Is(err, protocol.ErrStaleBrokerEpoch):
		return Refused
	case errors.Is(err, protocol.ErrInvalidUpdateVersion),
		errors.Is(err, protocol.ErrFencedLeaderEpoch), errors.Is(err, protocol.ErrNewLeaderElected),
		errors.Is(err, protocol.ErrUnknownTopicId), errors.Is(err, protocol.ErrUnknownTopicOrPartition):
		return Accepted // newer metadata than the leader has: it comes
	}
	return Unknown
}

// answered notes that a proposal was answered. One that was accepted comes with the metadata, and
// counts until then.
func (s *InSync) answered(o Outcome) {
	switch o {
	case Accepted:
		return
	case Unknown:
		s.Doubtful = true
	case Refused:
		if !s.Doubtful {
			s.Proposed = nil
		}
	}
	s.Asked = false
}
