package raft

import (
	"context"
	"errors"
	"fmt"
	"slices"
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
// leader, waits for the previous change, and returns once the change is committed. A server that is not in the
// configuration yet counts as unresponsive, so add it with AddNonvoter first.
//
// ErrNoMajority, ErrNotLeader, ErrClosed, ErrNoSpace and ErrStorage leave the configuration unchanged, unless the error
// also wraps ErrOutcomeUnknown. It does so whenever the change may have started, in particular if ctx is done or
// leadership is lost first. The change may then still be committed.
func (n *Node) AddVoter(ctx context.Context, v Voter) error {
	err := n.confirmMajority(ctx, func(servers []hraft.Server) []hraft.Server {
		others := slices.DeleteFunc(servers, func(s hraft.Server) bool { return s.ID == hraft.ServerID(v.ID) })
		return append(others, hraft.Server{ID: hraft.ServerID(v.ID), Suffrage: hraft.Voter})
	})
	if err != nil {
		return err
	}
	return n.onInstance(ctx, func(r *hraft.Raft) error {
		return r.AddVoter(hraft.ServerID(v.ID), hraft.ServerAddress(v.Address), 0, 0).Error()
	})
}

// AddNonvoter adds a server that replicates the log without voting. An existing voter remains a voter. It fails like
// AddVoter, but never with ErrNoMajority.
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

// changeServer applies a membership change that takes the vote from the server with the given directory ID.
func (n *Node) changeServer(ctx context.Context, directory protocol.UUID,
	op func(*hraft.Raft, hraft.ServerID, uint64, time.Duration) hraft.IndexFuture,
) error {
	isTarget := func(s hraft.Server) bool {
		_, u, err := parseServerID(string(s.ID))
		return err == nil && u == directory
	}
	err := n.confirmMajority(ctx, func(servers []hraft.Server) []hraft.Server { return slices.DeleteFunc(servers, isTarget) })
	if err != nil {
		return err
	}
	return n.onInstance(ctx, func(r *hraft.Raft) error {
		for _, s := range r.GetConfiguration().Configuration().Servers {
			if isTarget(s) {
				return op(r, s.ID, 0, 0).Error()
			}
		}
		return fmt.Errorf("no server has directory ID %s", directory)
	})
}

// ErrNoMajority rejects a membership change after which too few voters would be responding.
var ErrNoMajority = errors.New("a majority of the resulting voters has not responded")

// confirmTimeout is how long a membership change waits for the voters. It also bounds the age of their responses.
const confirmTimeout = 2 * time.Second

// confirmMajority returns ErrNoMajority unless a majority of the voters that change returns responds to a request sent
// after the call. A configuration takes effect when it is appended, so one without a live majority cannot be committed
// or undone. Earlier responses prove nothing about a server that has just stopped. change may modify its argument.
func (n *Node) confirmMajority(ctx context.Context, change func([]hraft.Server) []hraft.Server) error {
	limited, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	_, err := n.awaitConfirmation(limited, time.Now(), func(inst *instance) []hraft.Server {
		return change(slices.Clone(inst.servers()))
	})
	if err != nil && limited.Err() != nil && ctx.Err() == nil {
		return ErrNoMajority
	}
	return err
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
