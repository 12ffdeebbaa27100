package membership

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
)

// An operator says which nodes may vote on the metadata. That is noted in the metadata, and the rules
// of next follow it. So a vote that was taken isn't given back by themselves, and one that may be given
// is given when there is a place for it.

// registerVoters has the node answer operators that choose who votes.
func (m *Membership) registerVoters(h rpc.Handlers) {
	h.Handle(protocol.AddRaftVoter, func(ctx context.Context, _ metadata.BrokerID,
		request protocol.Message,
	) (protocol.Message, error) {
		resp := &protocol.AddRaftVoterResponse{}
		err := m.addVoter(ctx, request.(*protocol.AddRaftVoterRequest))
		resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
		return resp, elsewhere(err)
	})
	h.Handle(protocol.RemoveRaftVoter, func(ctx context.Context, _ metadata.BrokerID,
		request protocol.Message,
	) (protocol.Message, error) {
		resp := &protocol.RemoveRaftVoterResponse{}
		err := m.removeVoter(ctx, request.(*protocol.RemoveRaftVoterRequest))
		resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
		return resp, elsewhere(err)
	})
}

// elsewhere is the error if it says that another node has to be asked, else nil.
func elsewhere(err error) error {
	if rpc.Moved(err) {
		return err
	}
	return nil
}

func (m *Membership) addVoter(ctx context.Context, r *protocol.AddRaftVoterRequest) error {
	status, err := m.quorumFor(r.ClusterId)
	if err != nil {
		return err
	}
	node := m.Store.Image().NodeOf(r.VoterDirectoryId)
	switch {
	case node == nil || node.ID != metadata.BrokerID(r.VoterId):
		return protocol.Refuse(protocol.ErrInvalidRequest, fmt.Sprintf("the cluster has no node %d with the "+
			"directory %s: a node joins by its own cluster.join", r.VoterId, r.VoterDirectoryId))
	case has(status.Voters, node.Directory) && !node.NoVote:
		return protocol.Refuse(protocol.ErrDuplicateVoter, fmt.Sprintf("node %d votes already", node.ID))
	}
	if err := m.Controller.ChooseVote(ctx, node.Directory, true); err != nil || !r.AckWhenCommitted {
		return err
	}
	all := len(status.Voters) + len(status.Observers)
	if !has(status.Voters, node.Directory) && len(status.Voters) >= voters(all) {
		return protocol.Refuse(protocol.ErrInvalidRequest, fmt.Sprintf("%d of %d nodes vote, and more would "+
			"make nothing safer. Node %d gets a vote when another one loses its own", len(status.Voters),
			all, node.ID))
	}
	return m.awaitVote(ctx, node.Directory, true)
}

func (m *Membership) removeVoter(ctx context.Context, r *protocol.RemoveRaftVoterRequest) error {
	status, err := m.quorumFor(r.ClusterId)
	if err != nil {
		return err
	}
	node := m.Store.Image().NodeOf(r.VoterDirectoryId)
	voter := slices.ContainsFunc(status.Voters, func(s metadata.QuorumMember) bool {
		return s.Directory == r.VoterDirectoryId && s.ID == metadata.BrokerID(r.VoterId)
	})
	switch {
	case !voter && node != nil && node.NoVote:
		return nil // the request was sent again: the node led the quorum until it lost its vote
	case !voter || node == nil:
		return protocol.Refuse(protocol.ErrVoterNotFound, fmt.Sprintf(
			"no node %d with the directory %s votes", r.VoterId, r.VoterDirectoryId))
	case len(status.Voters) == 1:
		return protocol.Refuse(protocol.ErrInvalidRequest, fmt.Sprintf(
			"node %d is the last one that votes", r.VoterId))
	}
	if err := m.Controller.ChooseVote(ctx, node.Directory, false); err != nil {
		return err
	}
	return m.awaitVote(ctx, node.Directory, false)
}

// quorumFor returns the state of the quorum that this node leads, if that is the one that is meant.
func (m *Membership) quorumFor(clusterID *string) (metadata.Quorum, error) {
	status := m.Quorum.Status()
	if !status.Leads {
		return status, protocol.ErrNotController
	}
	if id := m.Store.Image().ClusterID(); clusterID != nil && *clusterID != id {
		return status, protocol.Refuse(protocol.ErrInconsistentClusterId,
			fmt.Sprintf("this is the cluster %s", id))
	}
	return status, nil
}

// awaitVote waits until a server has a vote, or has none. Run changes that.
func (m *Membership) awaitVote(ctx context.Context, directory protocol.UUID, want bool) error {
	m.Look()
	tick := time.NewTicker(firstPause)
	defer tick.Stop()
	for {
		status := m.Quorum.Status()
		switch {
		case !status.Leads:
			return protocol.ErrNotController
		case has(status.Voters, directory) == want:
			return nil
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return protocol.Refuse(protocol.ErrRequestTimedOut,
				"the vote has not changed yet. It will when most voters are healthy, and their number "+
					"stays odd")
		}
	}
}

func has(servers []metadata.QuorumMember, directory protocol.UUID) bool {
	return slices.ContainsFunc(servers, func(s metadata.QuorumMember) bool {
		return s.Directory == directory
	})
}

// mayVote reports whether a server is one of a member that may have a vote.
func (v *view) mayVote(s metadata.QuorumMember) bool {
	n := v.image.NodeOf(s.Directory)
	return n != nil && !n.NoVote
}

// barred is a voter whose vote an operator took, the leader last: when it loses its vote, another
// one has to be elected.
func (v *view) barred() (barred metadata.QuorumMember, ok bool) {
	for _, s := range v.quorum.Voters {
		n := v.image.NodeOf(s.Directory)
		if n != nil && n.NoVote && v.mayLose(s) && (!ok || barred.Directory == v.self) {
			barred, ok = s, true
		}
	}
	return barred, ok
}
