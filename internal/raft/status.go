package raft

import (
	"strings"
	"time"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Status is what DescribeQuorum asks for.
type Status struct {
	LeaderID    metadata.BrokerID // -1 when there is none or it isn't known
	Leader      protocol.UUID     // its directory; zero when there is none
	Term        uint64
	CommitIndex uint64
	LastIndex   uint64 // of this node's log
	Applied     uint64 // index of the last entry in the image
	Voters      []Server
	Observers   []Server
}

// Server is a member of the cluster.
type Server struct {
	NodeID      metadata.BrokerID // -1 when it isn't known
	DirectoryID protocol.UUID
	Address     string // where it was reached when it became a member, "" if that wasn't said
	LastIndex   int64  // of its log; -1 when it isn't known here: only the leader knows of others
	// Contact is when it answered the leader last, and CaughtUp when it was last seen to have all of
	// the leader's log; zero where that isn't known here. The leader's own are zero.
	Contact, CaughtUp time.Time
}

// Leading tells whether this node leads, and in which term. It becomes true just before
// OnLeadership's functions are told.
func (n *Node) Leading() (leader bool, term uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.leader, n.term
}

// IsLeader tells whether this node leads.
func (n *Node) IsLeader() bool {
	leader, _ := n.Leading()
	return leader
}

// LeaderID is the node that leads, -1 when there is none or it isn't known.
func (n *Node) LeaderID() metadata.BrokerID { return n.Status().LeaderID }

// Term is the current term of Raft.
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
	leads, _ := n.Leading()
	for _, server := range inst.servers() {
		member := Server{LastIndex: -1}
		member.NodeID, member.DirectoryID = n.nodeOf(server.ID)
		_, member.Address, _ = strings.Cut(string(server.Address), addressMark)
		switch {
		case server.ID == n.id:
			member.LastIndex = int64(s.LastIndex)
		case leads:
			member.follows(inst.link.follower(server.ID))
		}
		if server.Suffrage == hraft.Voter {
			s.Voters = append(s.Voters, member)
		} else {
			s.Observers = append(s.Observers, member)
		}
	}
	return s
}

// follows says what the leader knows of a follower.
func (s *Server) follows(p peer) {
	s.Contact, s.CaughtUp = p.contact, p.caughtUp
	if p.match > 0 {
		s.LastIndex = int64(p.match)
	}
}

// nodeOf tells which node a server is, and which directory it has.
func (n *Node) nodeOf(id hraft.ServerID) (metadata.BrokerID, protocol.UUID) {
	node, directory, err := parseServerID(string(id))
	if err == nil && node < 0 {
		node = n.opt.NodeOf(directory)
	}
	return node, directory
}
