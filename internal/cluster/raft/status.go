package raft

import (
	"strings"
	"time"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Status is the quorum state reported by DescribeQuorum.
type Status struct {
	LeaderID    metadata.BrokerID // -1 if there is none or it is unknown
	Leader      protocol.UUID     // the leader's directory ID, or zero
	Term        uint64
	CommitIndex uint64
	LastIndex   uint64 // of this node's log
	Applied     uint64 // index of the last entry in the image
	Voters      []Server
	Observers   []Server
}

// Server is a member of the cluster.
type Server struct {
	NodeID      metadata.BrokerID // -1 if unknown
	DirectoryID protocol.UUID
	Address     string // address in the Raft configuration, or ""
	LastIndex   int64  // -1 if unknown; only the leader knows it for other servers
	// Contact is the time of the server's last response to the leader, and CaughtUp when it last had the leader's
	// whole log. Both are zero if unknown, and for the leader itself.
	Contact, CaughtUp time.Time
}

// Leading reports whether this node is the leader, and in which term. It becomes true just before the OnLeadership
// callbacks run.
func (n *Node) Leading() (leader bool, term uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.leader, n.term
}

// IsLeader reports whether this node is the leader.
func (n *Node) IsLeader() bool {
	leader, _ := n.Leading()
	return leader
}

// LeaderID returns the leader's node ID, or -1 if there is none or it is unknown.
func (n *Node) LeaderID() metadata.BrokerID { return n.Status().LeaderID }

// Term returns the current Raft term.
func (n *Node) Term() uint64 { return n.Status().Term }

// Status describes the cluster as this node sees it.
func (n *Node) Status() Status {
	n.mu.Lock()
	inst, term := n.instance, n.term
	n.mu.Unlock()
	s := Status{LeaderID: -1, Term: term, Applied: n.Applied()}
	if inst == nil {
		return s
	}
	r := inst.raft
	s.Term, s.CommitIndex, s.LastIndex = r.CurrentTerm(), r.CommitIndex(), r.LastIndex()
	if leader := inst.link.leader(r); leader != "" {
		s.LeaderID, s.Leader = n.nodeOf(leader)
	}
	isLeader, _ := n.Leading()
	for _, server := range inst.servers() {
		member := Server{LastIndex: -1}
		member.NodeID, member.DirectoryID = n.nodeOf(server.ID)
		_, member.Address, _ = strings.Cut(string(server.Address), addressSeparator)
		switch {
		case server.ID == n.id:
			member.LastIndex = int64(s.LastIndex)
		case isLeader:
			member.setProgress(inst.link.follower(server.ID))
		}
		if server.Suffrage == hraft.Voter {
			s.Voters = append(s.Voters, member)
		} else {
			s.Observers = append(s.Observers, member)
		}
	}
	return s
}

// setProgress copies the leader's view of a follower into s.
func (s *Server) setProgress(p peer) {
	s.Contact, s.CaughtUp = p.lastContact, p.caughtUp
	if p.match > 0 {
		s.LastIndex = int64(p.match)
	}
}

// nodeOf returns a server's node ID and directory ID.
func (n *Node) nodeOf(id hraft.ServerID) (metadata.BrokerID, protocol.UUID) {
	node, directory, err := parseServerID(string(id))
	if err == nil && node < 0 {
		node = n.opt.NodeOf(directory)
	}
	return node, directory
}
