package metadata

import (
	"slices"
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

// MaxVoters limits the voter count, because more voters slow down every commit for little gain.
const MaxVoters = 5

// AwaitsPromotion reports whether the server with a directory is an observer whose promotion would make an even number
// of voters odd, so that the quorum tolerates one more failure. The leader promotes it, or another such observer, once
// it is stable.
func (q Quorum) AwaitsPromotion(img *Image, directory protocol.UUID) bool {
	n := img.NodeOf(directory)
	isObserver := slices.ContainsFunc(q.Observers, func(s QuorumMember) bool { return s.Directory == directory })
	return isObserver && n != nil && n.MayVote() && len(q.Voters)%2 == 0 && len(q.Voters) < MaxVoters
}

// QuorumMember is a node that replicates the metadata log.
type QuorumMember struct {
	ID        BrokerID
	Directory protocol.UUID // of its log
	LastIndex int64         // of its log; -1 if unknown
	// Contact is the time of the member's last response to the leader, and CaughtUp when it last had the leader's
	// whole log. They are set only on the leader, and only for other members.
	Contact, CaughtUp time.Time
}
