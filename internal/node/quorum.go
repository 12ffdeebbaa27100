package node

import (
	"context"

	"github.com/travisjeffery/jocko/internal/cluster/membership"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/raft"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// quorum exposes the metadata log's Raft servers to other packages.
type quorum struct{ n *Node }

// Status returns this node's view of the quorum.
func (q quorum) Status() metadata.Quorum {
	st := q.n.raft.Status()
	leads, _ := q.n.raft.Leading()
	out := metadata.Quorum{
		Leader: st.LeaderID, IsLeader: leads, Epoch: int64(st.Term), CommitIndex: int64(st.CommitIndex),
		Voters: quorumMembers(st.Voters), Observers: quorumMembers(st.Observers),
	}
	if q.n.peers != nil && st.Leader != (protocol.UUID{}) {
		out.LeaderAddress = q.n.peers.addressOf(st.Leader)
	}
	return out
}

// Voters returns the directory IDs of the voters in this node's latest Raft configuration. It is valid once Ready is closed.
func (n *Node) Voters() (directories []protocol.UUID) {
	for _, s := range n.raft.Status().Voters {
		directories = append(directories, s.DirectoryID)
	}
	return directories
}

func quorumMembers(servers []raft.Server) []metadata.QuorumMember {
	out := make([]metadata.QuorumMember, len(servers))
	for i, s := range servers {
		out[i] = metadata.QuorumMember{
			ID: s.NodeID, Directory: s.DirectoryID, LastIndex: s.LastIndex,
			Contact: s.Contact, CaughtUp: s.CaughtUp,
		}
	}
	return out
}

func voter(m membership.Member) raft.Voter {
	return raft.Voter{
		ID: raft.ServerID(m.Directory), Address: raft.Address(m.Directory, m.Address),
	}
}

func (q quorum) Bootstrap(ctx context.Context, members []membership.Member) error {
	voters := make([]raft.Voter, len(members))
	for i, m := range members {
		voters[i] = voter(m)
	}
	return q.n.raft.Bootstrap(ctx, voters)
}

func (q quorum) Add(ctx context.Context, m membership.Member) error {
	return q.n.raft.AddNonvoter(ctx, voter(m))
}

func (q quorum) Promote(ctx context.Context, m membership.Member) error {
	return q.n.raft.AddVoter(ctx, voter(m))
}

func (q quorum) Demote(ctx context.Context, directory protocol.UUID) error {
	return q.n.raft.DemoteVoter(ctx, directory)
}

func (q quorum) Remove(ctx context.Context, directory protocol.UUID) error {
	return q.n.raft.RemoveServer(ctx, directory)
}

// nodeCount returns the number of nodes in the cluster. During bootstrap, some voters are not members yet.
func (p *peers) nodeCount() (members int) {
	for range p.n.store.Image().Nodes() {
		members++
	}
	return max(members, len(quorum{p.n}.Status().Voters))
}
