package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// A restore from a backup starts a new generation of the cluster, and only nodes of one generation exchange Raft
// messages or RPCs (decision 0050). Restored nodes first elect a leader among themselves, which commits the new
// generation. Each then adopts it from its own metadata, or from any node that has it.

// Generation stores the cluster generation of this node's metadata log.
type Generation interface {
	// Current returns the generation. restored means that the log is a backup of it, and that the node has not joined
	// the next generation yet.
	Current() (id protocol.UUID, restored bool)
	// Adopt durably makes the node part of a generation.
	Adopt(id protocol.UUID) error
}

// errOtherGeneration is returned by the active controller of another generation of this node's cluster.
var errOtherGeneration = errors.New("cluster generation mismatch")

// describeGeneration adds this node's generation to a join request.
func (m *Membership) describeGeneration(r *protocol.JoinClusterRequest) {
	img := m.Store.Image()
	r.Generation, r.Restored = m.Generation.Current()
	if r.Restored {
		r.BackupBrokerEpoch = img.LastBrokerEpoch()
		return
	}
	status := m.Quorum.Status()
	r.EmptyLog = img.ClusterID() == "" && !status.HasVoters()
	for _, s := range slices.Concat(status.Voters, status.Observers) {
		r.Servers = append(r.Servers, s.Directory)
	}
}

// advanceRestore starts the next generation if this node is restored and leads, and adopts it once it is committed. It
// fails only if the generation cannot be stored.
func (m *Membership) advanceRestore(ctx context.Context) error {
	parent, restored := m.Generation.Current()
	if !restored {
		return nil
	}
	if m.Quorum.Status().IsLeader {
		ctx, cancel := context.WithTimeout(ctx, changeTimeout)
		defer cancel()
		_ = m.Controller.StartGeneration(ctx, parent) // the next join attempt retries
	}
	if next := m.Store.Image().Generation(); next.Follows(parent) {
		return m.adoptGeneration(next.ID)
	}
	return nil
}

// adoptGeneration makes this node part of a generation. An error wraps errRejected, because the node cannot continue.
func (m *Membership) adoptGeneration(id protocol.UUID) error {
	_, restored := m.Generation.Current()
	if err := m.Generation.Adopt(id); err != nil {
		return fmt.Errorf("%w: %w", errRejected, err)
	}
	if restored {
		m.Logger.Info("restored node joined a new cluster generation", "generation", id)
	}
	return nil
}

// checkGeneration returns the response to a join request that cannot go to the controller because of either node's
// generation, and otherwise nil. Only the leader rejects a node: a stray node must not stop those of a working cluster.
func (m *Membership) checkGeneration(r *protocol.JoinClusterRequest) *protocol.JoinClusterResponse {
	own, restored := m.Generation.Current()
	img, status := m.Store.Image(), m.Quorum.Status()
	hasSameHistory := !r.Restored && r.Generation == own && !isNamesake(img, status, r)
	if !restored && (r.EmptyLog || hasSameHistory || r.ClusterId != img.ClusterID()) {
		return nil // the controller reports another cluster ID
	}
	resp := &protocol.JoinClusterResponse{ErrorCode: int16(protocol.ErrNotController), NodeId: -1}
	switch {
	case restored: // the request is retried once this node has a generation
	case img.Generation().ID == own && isPartOfRestore(img, r):
		resp.Generation = own
	case !status.IsLeader:
		resp.ControllerAddress = status.LeaderAddress
	default:
		resp.ErrorCode = int16(protocol.ErrInconsistentClusterId)
		resp.ErrorMessage = new(explainMismatch(img, r))
		resp.OtherGeneration = true
	}
	return resp
}

// isNamesake reports whether a node's metadata log has no server in common with this cluster. Controllers that lose their
// directories bootstrap such a cluster, which has the same ID if cluster.id is set. Raft would mix the two logs, because
// their terms and indexes coincide.
func isNamesake(img *metadata.Image, q metadata.Quorum, r *protocol.JoinClusterRequest) bool {
	isKnown := func(directory protocol.UUID) bool {
		return img.NodeOf(directory) != nil || containsServer(q.Voters, directory)
	}
	return len(r.Servers) > 0 && !isKnown(r.DirectoryId) && !slices.ContainsFunc(r.Servers, isKnown)
}

// isPartOfRestore reports whether a node has the backup that began the current generation, or an older one, and has not
// run in that generation. Its metadata log is then a prefix of the cluster's. Other directories may have run with its ID.
func isPartOfRestore(img *metadata.Image, r *protocol.JoinClusterRequest) bool {
	g := img.Generation()
	id := metadata.BrokerID(r.NodeId)
	n := img.Node(id)
	replacedBeforeRunning := n != nil && n.BackupDirectory == r.DirectoryId
	return r.Restored && g.Follows(r.Generation) && r.BackupBrokerEpoch <= g.BackupBrokerEpoch &&
		(replacedBeforeRunning || !img.HasRunInGeneration(id))
}

// explainMismatch tells the operator of a rejected node what to do.
func explainMismatch(img *metadata.Image, r *protocol.JoinClusterRequest) string {
	const keep = "Move the old directories instead of deleting them: they may hold records that no other node has. " +
		"See docs/reference/backup.md#nodes-that-are-not-restored"
	switch {
	case r.Restored:
		return "this node was restored from a backup, but its cluster is running and is not part of that restore. To " +
			"restore the cluster, stop all its nodes and restore each from the same set of backups. To add only this " +
			"node to the running cluster, start it with empty directories. " + keep
	case img.Generation().ID == r.Generation:
		return "the running cluster has this node's cluster ID, but none of its members, as if the controllers had started " +
			"with empty directories. Stop them, and restore their directories or recover the metadata from a broker: see " +
			"\"Recovering from quorum loss\" in docs/manual/monitor.md. To join the running cluster instead, start this " +
			"node with empty directories"
	case img.Generation().Follows(r.Generation):
		return "the cluster was restored from a backup, and this node was not, so its data is from a history that the " +
			"restore discarded. Restore this node's backup from the same set or, if there is none, start it with " +
			"empty directories. " + keep
	}
	return "this node and the running cluster are separated by a restore from a backup, so their histories differ. If " +
		"the running cluster is the one to keep, start this node with empty directories. Otherwise stop all nodes of " +
		"the running cluster. " + keep
}

// checkGenerationRejection returns a permanent error once the controller of another generation has rejected every join
// attempt for a session. Until then, this node's own generation may just be electing a leader. rejection is that of the
// latest attempt, or nil.
func (m *Membership) checkGenerationRejection(rejection error) error {
	switch {
	case rejection == nil:
		m.otherGenerationSince = time.Time{}
	case m.otherGenerationSince.IsZero():
		m.otherGenerationSince = time.Now()
	case time.Since(m.otherGenerationSince) > m.Session:
		return fmt.Errorf("%w: %w", errRejected, rejection)
	}
	return nil
}
