package membership

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Operators choose which nodes may vote. The choice is stored in the metadata and nextChange honors it: a demoted
// node is never promoted automatically, and an eligible one is promoted when a voter slot is free.

// registerVoters registers the AddRaftVoter and RemoveRaftVoter handlers.
func (m *Membership) registerVoters(h rpc.Handlers) {
	h.Handle(protocol.AddRaftVoter, func(ctx context.Context, _ metadata.BrokerID,
		request protocol.Message,
	) (protocol.Message, error) {
		resp := &protocol.AddRaftVoterResponse{}
		err := m.addVoter(ctx, request.(*protocol.AddRaftVoterRequest))
		resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
		return resp, redirectError(err)
	})
	h.Handle(protocol.RemoveRaftVoter, func(ctx context.Context, _ metadata.BrokerID,
		request protocol.Message,
	) (protocol.Message, error) {
		resp := &protocol.RemoveRaftVoterResponse{}
		err := m.removeVoter(ctx, request.(*protocol.RemoveRaftVoterRequest))
		resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
		return resp, redirectError(err)
	})
}

// redirectError returns err if the request must be retried on another node, and nil otherwise.
func redirectError(err error) error {
	if rpc.IsRetriable(err) {
		return err
	}
	return nil
}

func (m *Membership) addVoter(ctx context.Context, r *protocol.AddRaftVoterRequest) error {
	status, err := m.leaderQuorum(r.ClusterId)
	if err != nil {
		return err
	}
	node := m.Store.Image().NodeOf(r.VoterDirectoryId)
	switch {
	case node == nil || node.ID != metadata.BrokerID(r.VoterId):
		return protocol.Reject(protocol.ErrInvalidRequest, fmt.Sprintf("the cluster has no node %d with directory ID %s: "+
			"a node joins through its own cluster.join setting", r.VoterId, r.VoterDirectoryId))
	case node.Role == config.BrokerOnly:
		return protocol.Reject(protocol.ErrInvalidRequest, fmt.Sprintf("node %d has process.roles=broker, so it cannot vote", node.ID))
	case containsServer(status.Voters, node.Directory) && !node.NoVote:
		return protocol.Reject(protocol.ErrDuplicateVoter, fmt.Sprintf("node %d is already a voter", node.ID))
	}
	// The node becomes eligible in any case. A client that waits for its promotion gets an error if none is due.
	var notPromoted error
	all := countControllers(m.Store.Image(), status)
	if r.AckWhenCommitted && !containsServer(status.Voters, node.Directory) && len(status.Voters) >= targetVoters(all) {
		notPromoted = protocol.Reject(protocol.ErrInvalidRequest, fmt.Sprintf("%d of %d nodes are voters, and another would not "+
			"improve fault tolerance. Node %d will be promoted when a voter is demoted", len(status.Voters),
			all, node.ID))
	}
	// If this controller fails after the commit, the next one promotes the node without another request.
	completing := rpc.WithResponse(ctx, func(*metadata.Image) protocol.Message {
		resp := &protocol.AddRaftVoterResponse{}
		resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(notPromoted)
		return resp
	})
	if err := m.Controller.SetVoterEligibility(completing, node.Directory, true); err != nil {
		return err
	}
	if !r.AckWhenCommitted || notPromoted != nil {
		return notPromoted
	}
	return m.awaitVoterStatus(ctx, node.Directory, true)
}

func (m *Membership) removeVoter(ctx context.Context, r *protocol.RemoveRaftVoterRequest) error {
	status, err := m.leaderQuorum(r.ClusterId)
	if err != nil {
		return err
	}
	node := m.Store.Image().NodeOf(r.VoterDirectoryId)
	voter := slices.ContainsFunc(status.Voters, func(s metadata.QuorumMember) bool {
		return s.Directory == r.VoterDirectoryId && s.ID == metadata.BrokerID(r.VoterId)
	})
	switch {
	case !voter && node != nil && node.NoVote:
		return nil // a retry: the node was the leader until it was demoted
	case !voter || node == nil:
		return protocol.Reject(protocol.ErrVoterNotFound, fmt.Sprintf(
			"node %d with directory ID %s is not a voter", r.VoterId, r.VoterDirectoryId))
	case len(status.Voters) == 1:
		return protocol.Reject(protocol.ErrInvalidRequest, fmt.Sprintf(
			"node %d is the last voter", r.VoterId))
	}
	if err := m.Controller.SetVoterEligibility(ctx, node.Directory, false); err != nil {
		return err
	}
	return m.awaitVoterStatus(ctx, node.Directory, false)
}

// leaderQuorum returns the quorum state. It fails if this node is not the leader or clusterID does not match.
func (m *Membership) leaderQuorum(clusterID *string) (metadata.Quorum, error) {
	status := m.Quorum.Status()
	if !status.IsLeader {
		return status, protocol.ErrNotController
	}
	if id := m.Store.Image().ClusterID(); clusterID != nil && *clusterID != id {
		return status, protocol.Reject(protocol.ErrInconsistentClusterId,
			fmt.Sprintf("the cluster ID is %s", id))
	}
	return status, nil
}

// awaitVoterStatus waits until Run has promoted (want is true) or demoted a server.
func (m *Membership) awaitVoterStatus(ctx context.Context, directory protocol.UUID, want bool) error {
	m.Wake()
	tick := time.NewTicker(minBackoff)
	defer tick.Stop()
	for {
		status := m.Quorum.Status()
		switch {
		case !status.IsLeader:
			return protocol.ErrNotController
		case containsServer(status.Voters, directory) == want:
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return protocol.Reject(protocol.ErrRequestTimedOut,
				"the voter change is still pending: it completes when a majority of voters is healthy and the voter "+
					"count stays odd")
		}
	}
}

func containsServer(servers []metadata.QuorumMember, directory protocol.UUID) bool {
	return slices.ContainsFunc(servers, func(s metadata.QuorumMember) bool {
		return s.Directory == directory
	})
}

// mayVote reports whether a server belongs to a member that is eligible to vote.
func (v *view) mayVote(s metadata.QuorumMember) bool {
	n := v.image.NodeOf(s.Directory)
	return n != nil && n.MayVote()
}

// nextForBarredVoter returns the step that is due to take the vote from a barred voter. ok is false if there is none.
//
// A successor is promoted first, even if it has only just joined. Otherwise three voters would be two until it is
// stable, and the loss of one disk in that time would be the loss of the quorum.
func (v *view) nextForBarredVoter() (c change, ok bool) {
	barred, ok := v.barredVoter()
	if !ok {
		return change{}, false
	}
	successor, candidates := v.bestCandidate(v.isHealthy)
	// With an even number of voters, the successor has been promoted, or the demotion costs no fault tolerance.
	if candidates > 0 && len(v.quorum.Voters)%2 == 1 {
		return change{promote, Member{successor.Directory, v.addressOf(successor)}}, true
	}
	return change{demote, Member{Directory: barred.Directory}}, true
}

// barredVoter returns a voter that its role or an operator has barred from voting. It picks the leader last, because demoting it
// forces an election.
func (v *view) barredVoter() (barredVoter metadata.QuorumMember, ok bool) {
	for _, s := range v.quorum.Voters {
		n := v.image.NodeOf(s.Directory)
		if n != nil && !n.MayVote() && v.hasQuorumWithout(s) && (!ok || barredVoter.Directory == v.self) {
			barredVoter, ok = s, true
		}
	}
	return barredVoter, ok
}
