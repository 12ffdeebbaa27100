package membership

import (
	"context"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
)

// The only voter transfers its vote on a clean shutdown, in three steps:
//
//	1. It promotes another node (AddSuccessor).
//	2. It transfers the Raft leadership to that node.
//	3. The new leader demotes it, which ends OneOfTwoVoters.
//
// If this is interrupted, both nodes are voters, and nextChange reduces them to one when both are up. A leader must
// not demote itself here: if it stopped before replicating that entry, it could neither campaign nor, having the
// longer log, vote for the other node.

// AddSuccessor starts a clean shutdown. If this node is the only voter, it blocks until another node is a voter
// too. It returns nil at once if no healthy node may vote, and ctx's error if ctx ends. Run must be running.
func (m *Membership) AddSuccessor(ctx context.Context) error {
	m.stopping.Store(true)
	m.Wake()
	for {
		q := m.Quorum.Status()
		v := view{image: m.Store.Image(), quorum: q, self: m.Self.Directory, now: time.Now(), stopping: true}
		if _, ok := v.successor(); !q.IsLeader || !ok {
			return nil
		}
		select {
		case <-time.After(minBackoff):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// OneOfTwoVoters reports whether this node is one of exactly two voters, so that the other one has no majority
// without it.
func (m *Membership) OneOfTwoVoters() bool {
	q := m.Quorum.Status()
	return len(q.Voters) == 2 && containsServer(q.Voters, m.Self.Directory)
}

// nextForShutdown returns the step of a vote transfer that is due. ok is false if the usual rules apply.
func (v *view) nextForShutdown() (c change, ok bool) {
	if s, ok := v.successor(); ok {
		return change{promote, Member{s.Directory, v.addressOf(s)}}, true
	}
	if len(v.quorum.Voters) != 2 {
		return change{}, false
	}
	for _, s := range v.quorum.Voters {
		if s.Directory != v.self && v.isStopping(s) {
			return change{demote, Member{Directory: s.Directory}}, true
		}
	}
	return change{}, v.stopping // the successor keeps its vote
}

// successor returns the server that is to take over the vote, if the leader is the only voter and is stopping,
// has been decommissioned, or is only a broker, as after a recovery from the loss of all controllers.
func (v *view) successor() (s metadata.QuorumMember, ok bool) {
	self := v.image.NodeOf(v.self)
	decommissioned := self != nil && self.NoVote && v.image.BrokerIntent(self.ID).Decommission
	isBrokerOnly := self != nil && self.Role == config.BrokerOnly
	if !v.stopping && !decommissioned && !isBrokerOnly || len(v.quorum.Voters) != 1 {
		return s, false
	}
	i := slices.IndexFunc(v.quorum.Observers, func(s metadata.QuorumMember) bool {
		b := v.image.Broker(s.ID)
		return healthy(s, v.now) && v.mayVote(s) && b != nil && !b.Fenced && !b.InControlledShutdown
	})
	if i < 0 {
		return s, false
	}
	return v.quorum.Observers[i], true
}

// isStopping reports whether a server's broker has begun a clean shutdown and has not registered again since.
func (v *view) isStopping(s metadata.QuorumMember) bool {
	b := v.image.Broker(s.ID)
	return b != nil && b.InControlledShutdown
}
