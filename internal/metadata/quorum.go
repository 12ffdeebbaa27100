package metadata

import (
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Quorum is one node's view of the metadata quorum.
type Quorum struct {
	Leader      BrokerID // NoLeader if there is none or it is unknown
	IsLeader    bool     // this node is the leader
	Epoch       int64    // the Raft term
	CommitIndex int64
	Voters      []QuorumMember
	Observers   []QuorumMember

	// LeaderAddress is the host:port of the leader's cluster listener, or "" if it is unknown.
	LeaderAddress string
}

// HasVoters reports whether this node has a quorum configuration.
func (q Quorum) HasVoters() bool { return len(q.Voters) > 0 }

// QuorumMember is a node that replicates the metadata log.
type QuorumMember struct {
	ID        BrokerID
	Directory protocol.UUID // of its log
	LastIndex int64         // of its log; -1 if unknown
	// Contact is the time of the member's last response to the leader, and CaughtUp when it last had the leader's
	// whole log. They are set only on the leader, and only for other members.
	Contact, CaughtUp time.Time
}
