// Package isr implements Kafka's replication protocol for one partition, without I/O, locks or timers: ISR
// membership, the high watermark, divergence detection and the follower's handling of fetch responses.
//
// The main types are State, a replica's copy of the partition metadata, and Leader, the leader's view of its
// followers in one epoch. Package replica locks and drives them, package replication carries their messages between
// brokers, and package controller decides on ISR proposals. The invariant is that the high watermark passes a record
// only when every electable replica has it.
//
// The leader tracks each follower through these states, starting over in each leader epoch:
//
//	unknown  -> lagging   it fetches and its log does not diverge
//	lagging  -> proposed  it reaches the high watermark and the epoch start offset, and its broker is alive
//	proposed -> in sync   the metadata contains the ISR expansion
//	proposed -> lagging   the controller rejects the proposal
//	in sync  -> lagging   it lags for replica.lag.time.max.ms, or its broker is gone
//
// The high watermark waits for every proposed or in-sync replica, whether or not it has fetched. It also waits for a
// replica that left while the ISR was below min.insync.replicas, because that replica is still eligible to lead
// (KIP-966).
package isr

import (
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// Log is the part of a replica's log that the protocol uses. commitlog.Log implements it.
type Log interface {
	Start() record.Offset
	End() record.Offset
	HighWatermark() record.Offset
	UpdateHighWatermark(record.Offset)
	LatestEpoch() record.LeaderEpoch
	// EpochEnd returns the largest known epoch at or below the given one and its end offset, or -1 and -1 if there
	// is none.
	EpochEnd(record.LeaderEpoch) (record.LeaderEpoch, record.Offset)
	AssignEpochStart(record.LeaderEpoch, record.Offset)
}

// Rules holds the leader's inputs other than the partition metadata.
type Rules struct {
	// MaxLag is replica.lag.time.max.ms.
	MaxLag time.Duration
	// Alive reports whether the controller would allow a broker to join the ISR: it is registered with that epoch
	// and is neither fenced nor shutting down.
	Alive func(id metadata.BrokerID, brokerEpoch int64) bool
	Now   func() time.Time
}

// State is a replica's copy of the partition metadata. Its epochs never decrease.
type State struct {
	Leader metadata.BrokerID // -1 if there is no leader in Epoch
	Epoch  record.LeaderEpoch
	// PartitionEpoch is incremented by every change to the partition metadata.
	PartitionEpoch int32
	Replicas       []metadata.BrokerID // all assigned replicas
	Settled        int                 // metadata.Partition.EstablishedReplicas
	ISRState       ISRState
}

// ApplyMetadata updates the state from p unless p is older, and reports in current whether it did. roleChanged
// reports a new leader or leader epoch; follower progress and pending waits end with the old role.
func (s *State) ApplyMetadata(p *metadata.Partition) (current, roleChanged bool) {
	if p.LeaderEpoch < s.Epoch || p.LeaderEpoch == s.Epoch && p.PartitionEpoch < s.PartitionEpoch {
		return false, false
	}
	if p.LeaderEpoch > s.Epoch || p.PartitionEpoch > s.PartitionEpoch {
		s.ISRState = ISRState{ISR: p.ISR, ELR: p.ELR}
	}
	roleChanged = p.LeaderEpoch > s.Epoch || p.Leader != s.Leader
	s.Leader = p.Leader
	s.Epoch = p.LeaderEpoch
	s.PartitionEpoch = p.PartitionEpoch
	s.Replicas = p.Replicas
	s.Settled = p.EstablishedReplicas()
	return true, roleChanged
}

// CheckEpoch compares a request's leader epoch with the replica's. It returns FENCED_LEADER_EPOCH for an older
// epoch, whose fetched data must be discarded (KAFKA-18991), and UNKNOWN_LEADER_EPOCH for a newer one.
func (s *State) CheckEpoch(epoch record.LeaderEpoch) error {
	switch {
	case epoch < s.Epoch:
		return protocol.ErrFencedLeaderEpoch
	case epoch > s.Epoch:
		return protocol.ErrUnknownLeaderEpoch
	}
	return nil
}

// ValidateFollower checks that the fetch comes from an assigned replica in the current leader epoch. It returns the
// errors of CheckEpoch, and NOT_LEADER_OR_FOLLOWER for any other broker.
func (s *State) ValidateFollower(r FollowerFetch) error {
	if err := s.CheckEpoch(r.Epoch); err != nil {
		return err
	}
	if !slices.Contains(s.Replicas, r.Follower) {
		return protocol.ErrNotLeaderOrFollower
	}
	return nil
}
