// Package isr is Kafka's replication protocol for one partition, without I/O, locks or timers: who is
// in sync, how far records are committed, where logs part, what a follower does with an answer.
//
// Its main types are State, what a replica has adopted of its partition's metadata, and Leader, what a
// leader knows of the other replicas in its epoch. Package replica guards and drives them, replication
// carries what they say between brokers, and controller decides on what a leader proposes. The
// invariant: the high watermark passes a record only when every replica that may be elected has it.
//
// A leader sees another replica in one of these states, and begins again in each leader epoch:
//
//	              it fetches,         it has what is committed,
//	              the logs            and what earlier leaders      the metadata
//	              don't part          left; its broker is alive     has it
//	not heard of ────────────▶ behind ─────────────────▶ proposed ─────────▶ in sync
//	                              ▲                          │                  │
//	                              ├──────────────────────────┘                  │
//	                              │  refused                                    │
//	                              └─────────────────────────────────────────────┘
//	                                 it lagged for replica.lag.time.max.ms, or its broker is gone
//
// The high watermark waits for every replica that is proposed or in sync, heard of or not. It also
// waits for one that left while fewer were in sync than min.insync.replicas asks for: that replica is
// still eligible to lead (KIP-966).
package isr

import (
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
)

// Log is a replica's log, as the protocol uses it. commitlog.Log is one.
type Log interface {
	Start() record.Offset
	End() record.Offset
	HighWatermark() record.Offset
	UpdateHighWatermark(record.Offset)
	LatestEpoch() record.LeaderEpoch
	// EpochEnd returns the largest epoch not above the given one that the log knows, and where it
	// ends; -1 and -1 if it knows nothing of it.
	EpochEnd(record.LeaderEpoch) (record.LeaderEpoch, record.Offset)
	AssignEpochStart(record.LeaderEpoch, record.Offset)
}

// Rules are what a leader goes by beside the metadata of its partition.
type Rules struct {
	// MaxLag is replica.lag.time.max.ms.
	MaxLag time.Duration
	// Alive tells whether the controller would let a broker in: it is registered in the epoch, and
	// neither fenced nor about to stop.
	Alive func(id metadata.BrokerID, brokerEpoch int64) bool
	Now   func() time.Time
}

// State is what a replica has adopted of its partition's metadata. Its epochs never go back.
type State struct {
	Leader metadata.BrokerID // in Epoch; -1 is no broker
	Epoch  record.LeaderEpoch
	// PartitionEpoch counts the changes of the partition's metadata.
	PartitionEpoch int32
	Replicas       []metadata.BrokerID // assigned, in sync or not
	Settled        int                 // metadata.Partition.Settled
	InSync         InSync
}

// Adopt takes over what the metadata says of the partition, and reports whether it isn't older than
// what is known already. turned says that a new role begins: another leader, or a higher leader epoch
// of the same one. Whatever was known of followers, or waited, ends with the old role.
func (s *State) Adopt(p *metadata.Partition) (current, turned bool) {
	if p.LeaderEpoch < s.Epoch || p.LeaderEpoch == s.Epoch && p.PartitionEpoch < s.PartitionEpoch {
		return false, false
	}
	if p.LeaderEpoch > s.Epoch || p.PartitionEpoch > s.PartitionEpoch {
		s.InSync = InSync{Agreed: p.ISR, Eligible: p.ELR}
	}
	turned = p.LeaderEpoch > s.Epoch || p.Leader != s.Leader
	s.Leader, s.Epoch, s.PartitionEpoch = p.Leader, p.LeaderEpoch, p.PartitionEpoch
	s.Replicas, s.Settled = p.Replicas, p.Settled()
	return true, turned
}

// Fence compares the epoch that something was asked in with the replica's. FENCED_LEADER_EPOCH says
// that the epoch is over, and whatever was fetched in it is to be dropped (KAFKA-18991);
// UNKNOWN_LEADER_EPOCH that it hasn't begun here.
func (s *State) Fence(epoch record.LeaderEpoch) error {
	switch {
	case epoch < s.Epoch:
		return protocol.ErrFencedLeaderEpoch
	case epoch > s.Epoch:
		return protocol.ErrUnknownLeaderEpoch
	}
	return nil
}

// Admit tells whether this replica, as leader, listens to a follower.
func (s *State) Admit(r Report) error {
	if err := s.Fence(r.Epoch); err != nil {
		return err
	}
	if !slices.Contains(s.Replicas, r.Follower) {
		return protocol.ErrNotLeaderOrFollower
	}
	return nil
}
