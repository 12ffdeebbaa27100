package membership

import (
	"context"
	"errors"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// The leader sends nothing to a server that it has removed, so a node that missed its own removal would wait for ever.
// A node that seems disconnected therefore repeats its join request, and is treated like one that has restarted.

// rejoinInterval is how often a node checks its connection to the cluster. It rejoins at the second failed check in a
// row, which an ordinary election does not reach.
const rejoinInterval = 2 * time.Second

// quorumEvidence is what the responses to join requests show about a quorum that works without this node.
type quorumEvidence struct {
	// applied is the highest metadata index of a node of this cluster generation that knew a leader.
	applied uint64
	// otherSecret holds the addresses whose nodes had another cluster secret when they were last reached.
	otherSecret map[string]bool
}

// record takes account of the outcome of a join request.
func (e *quorumEvidence) record(address string, request *protocol.JoinClusterRequest,
	resp *protocol.JoinClusterResponse, applied uint64, err error,
) {
	if rpc.IsSecretMismatch(err) {
		if e.otherSecret == nil {
			e.otherSecret = make(map[string]bool)
		}
		e.otherSecret[address] = true
		return
	}
	delete(e.otherSecret, address)
	if err != nil || resp.ClusterId != request.ClusterId { // another generation responds without a cluster ID
		return
	}
	if protocol.Error(resp.ErrorCode) != protocol.ErrNotController || resp.ControllerAddress != "" {
		e.applied = max(e.applied, applied)
	}
}

// KeepJoined rejoins the cluster whenever this node has lost contact with it, until ctx is done. It must be called
// after Join. It fails if the cluster rejects the node permanently, because another node has replaced it or the cluster
// was restored from a backup. The node must then stop.
func (m *Membership) KeepJoined(ctx context.Context) error {
	var logged map[string]bool // messages logged since contact was lost; nil while connected
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(timing.UntilNextTick(rejoinInterval)):
		}
		m.requiredIndex.Store(m.evidence.applied)
		switch {
		case m.isConnected():
			logged = nil
			m.idHeldSince = time.Time{}
			m.otherGenerationSince = time.Time{}
			clear(m.evidence.otherSecret)
		case logged == nil:
			logged = make(map[string]bool)
		default:
			if err := m.rejoin(ctx, logged); errors.Is(err, errRejected) {
				return err
			}
		}
		m.lockedOut.Store(m.isLockedOut())
	}
}

// isConnected reports whether this node has a leader, and is a member with an unfenced broker as far as it knows. A
// fenced one may be receiving heartbeats but no entries.
func (m *Membership) isConnected() bool {
	img := m.Store.Image()
	b := img.Broker(m.joined.ID)
	return m.Quorum.Status().LeaderAddress != "" && img.NodeOf(m.Self.Directory) != nil && b != nil && !b.Fenced
}

// rejoin makes one join attempt. It fails like tryJoin.
func (m *Membership) rejoin(ctx context.Context, logged map[string]bool) error {
	const message = "requested membership again after losing contact with the metadata quorum"
	leaderless := m.Quorum.Status().LeaderAddress == ""
	result, err := m.tryJoin(ctx, m.joined.ID, logged)
	if err == nil && result.ClusterID != "" && leaderless && !logged[message] {
		logged[message] = true
		m.Logger.Info(message, "via", result.via)
	}
	return err
}

// isLockedOut reports whether a majority of the voters has another cluster secret, as after a rotation that this node
// missed.
func (m *Membership) isLockedOut() bool {
	if len(m.evidence.otherSecret) == 0 {
		return false
	}
	voters, rejecting := m.Quorum.Status().Voters, 0
	for _, v := range voters {
		if n := m.Store.Image().NodeOf(v.Directory); n != nil && m.evidence.otherSecret[n.Address] {
			rejecting++
		}
	}
	return rejecting > len(voters)/2
}

// Outdated reports whether the cluster is known to continue without this node, whose metadata must then not be served.
// A node that reaches no other cannot tell that from the loss of the quorum, and is not outdated. It does not block.
func (m *Membership) Outdated() bool {
	return m.Store.Applied() < m.requiredIndex.Load() || m.lockedOut.Load()
}
