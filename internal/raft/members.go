package raft

import (
	"context"
	"fmt"
	"time"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Bootstrap initializes a new cluster with the given voters, all of which must be waiting (Options.AwaitBootstrap). On
// a server that has ever been a member of a cluster, the error wraps hashicorp/raft's ErrCantBootstrap. Otherwise it
// fails like AddVoter.
func (n *Node) Bootstrap(ctx context.Context, voters []Voter) error {
	return n.onInstance(ctx, func(r *hraft.Raft) error {
		var c hraft.Configuration
		for _, v := range voters {
			c.Servers = append(c.Servers, hraft.Server{
				ID: hraft.ServerID(v.ID), Address: hraft.ServerAddress(v.Address),
			})
		}
		if err := r.BootstrapCluster(c).Error(); err != nil {
			return err
		}
		forceHeartbeatTick(r)
		return nil
	})
}

// AddVoter makes a server a voter or updates its address. Like the other membership changes, it succeeds only on the
// leader, waits for the previous change, and returns once the change is committed.
//
// ErrNotLeader, ErrClosed, ErrNoSpace and ErrStorage leave the configuration unchanged, unless the error also wraps
// ErrOutcomeUnknown. It does so whenever the change may have started, in particular if ctx is done or leadership is
// lost first. The change may then still be committed.
func (n *Node) AddVoter(ctx context.Context, v Voter) error {
	return n.onInstance(ctx, func(r *hraft.Raft) error {
		return r.AddVoter(hraft.ServerID(v.ID), hraft.ServerAddress(v.Address), 0, 0).Error()
	})
}

// AddNonvoter adds a server that replicates the log without voting. An existing voter remains a voter. It fails like
// AddVoter.
func (n *Node) AddNonvoter(ctx context.Context, v Voter) error {
	return n.onInstance(ctx, func(r *hraft.Raft) error {
		return r.AddNonvoter(hraft.ServerID(v.ID), hraft.ServerAddress(v.Address), 0, 0).Error()
	})
}

// DemoteVoter turns a voter into a non-voter. It fails like AddVoter, or if no server has the directory ID.
func (n *Node) DemoteVoter(ctx context.Context, directory protocol.UUID) error {
	return n.changeServer(ctx, directory, (*hraft.Raft).DemoteVoter)
}

// RemoveServer removes a server. A leader that removes itself keeps leading until the change is committed. It fails
// like AddVoter, or if no server has the directory ID.
func (n *Node) RemoveServer(ctx context.Context, directory protocol.UUID) error {
	return n.changeServer(ctx, directory, (*hraft.Raft).RemoveServer)
}

// changeServer applies a membership change to the server with the given directory ID.
func (n *Node) changeServer(ctx context.Context, directory protocol.UUID,
	op func(*hraft.Raft, hraft.ServerID, uint64, time.Duration) hraft.IndexFuture,
) error {
	return n.onInstance(ctx, func(r *hraft.Raft) error {
		for _, s := range r.GetConfiguration().Configuration().Servers {
			if _, u, err := parseServerID(string(s.ID)); err == nil && u == directory {
				return op(r, s.ID, 0, 0).Error()
			}
		}
		return fmt.Errorf("no server has directory ID %s", directory)
	})
}

// TransferLeadership transfers leadership to the voter with the longest log. Proposals fail during the transfer. It
// does nothing if this node is not the leader or is the only voter. It fails like AddVoter; after ErrOutcomeUnknown
// this node may or may not still lead.
func (n *Node) TransferLeadership(ctx context.Context) error {
	n.mu.Lock()
	inst, leader := n.instance, n.leader
	n.mu.Unlock()
	if inst == nil || !leader || isSoleVoter(inst.servers(), n.id) {
		return nil
	}
	if len(n.Status().Voters) == 2 {
		inst.successorDeadline.Store(new(time.Now().Add(successorTimeout)))
	}
	return n.onInstance(ctx, func(r *hraft.Raft) error { return r.LeadershipTransfer().Error() })
}
