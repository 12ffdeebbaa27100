package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/cluster/serf"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

const (
	// minBackoff and maxBackoff bound the backoff between join attempts.
	minBackoff = 25 * time.Millisecond
	maxBackoff = time.Second
	// rpcTimeout limits one request to another node.
	rpcTimeout = 3 * time.Second
	// firstWarningDelay is how long a node searches for a cluster before it logs why it is waiting. The delay grows
	// tenfold after each warning.
	firstWarningDelay = 3 * time.Second
)

// JoinResult is the result of Join.
type JoinResult struct {
	ID        metadata.BrokerID
	ClusterID string
	// Applied is a metadata log index at which the node was a member. It covers everything committed before the join
	// request.
	Applied uint64

	via string // address of the controller
}

// Join blocks until the node has bootstrapped, joined or rejoined a cluster, retrying as necessary. An error is
// permanent: the cluster rejected this node, or ctx is done.
func (m *Membership) Join(ctx context.Context, id metadata.BrokerID) (JoinResult, error) {
	start, warnAfter := time.Now(), firstWarningDelay
	if m.isNew() {
		warnAfter += m.BootstrapDelay
	}
	if m.isNew() && m.Role == config.BrokerOnly {
		warnAfter += BootstrapDelay // that of the controllers
	}
	logged := make(map[string]bool) // messages already logged
	policy := timing.Backoff{Min: minBackoff, Max: maxBackoff}
	for backoff := policy.Min; ; backoff = policy.Next(backoff) {
		result, err := m.tryJoin(ctx, id, logged)
		if err != nil {
			return result, err
		}
		if result.ClusterID != "" {
			m.recordJoin(result)
			return result, nil
		}
		if backoff == maxBackoff {
			m.revisitSeeds()
		}
		err = m.checkPromisedAttempt(ctx)
		if err == nil && m.shouldBootstrap() {
			err = m.bootstrap(ctx)
		}
		if err != nil && ctx.Err() == nil {
			m.bootstrapError = err.Error()
			if !logged[m.bootstrapError] {
				logged[m.bootstrapError] = true
				m.Logger.Info("cluster bootstrap pending", "reason", err)
			}
		}
		if waited := time.Since(start); waited > warnAfter {
			warnAfter *= 10
			m.Logger.Warn("waiting to join cluster", "reason", m.waitReason())
		}
		if err := m.wait(ctx, backoff); err != nil {
			return JoinResult{}, err
		}
	}
}

// tryJoin sends a join request to each known member. It returns a zero result if the attempt may be retried, and an
// error if the failure is permanent.
func (m *Membership) tryJoin(ctx context.Context, id metadata.BrokerID, logged map[string]bool) (
	JoinResult, error,
) {
	if err := m.advanceRestore(ctx); err != nil {
		return JoinResult{}, err
	}
	free := m.promises.startJoin()
	targets := m.joinTargets(free)
	m.joinRejection = ""
	unknown := false // a request may have succeeded without a response
	var otherGeneration error
	for _, address := range targets {
		result, err := m.requestJoin(ctx, address, id)
		if errors.Is(err, errOtherGeneration) {
			otherGeneration = err
		}
		switch {
		case err == nil:
			m.idHeldSince = time.Time{}
			m.otherGenerationSince = time.Time{}
			return result, nil
		case errors.Is(err, errRejected):
			return JoinResult{}, err
		case errors.Is(err, errClusterMismatch) || errors.Is(err, errIDInUse) || errors.Is(err, errOtherGeneration):
			m.joinRejection = err.Error()
			if !logged[err.Error()] {
				logged[err.Error()] = true
				m.Logger.Error("cluster join rejected", "address", address, "error", err)
			}
		case !errors.Is(err, rpc.ErrUnreachable):
			unknown = true
		}
	}
	if free && !unknown {
		m.promises.abortJoin()
	}
	return JoinResult{}, m.checkGenerationRejection(otherGeneration)
}

// recordJoin records that the node is a member and releases its bootstrap promise.
func (m *Membership) recordJoin(result JoinResult) {
	m.joined = result
	m.Logger.Info("joined cluster", "node", result.ID, "cluster", result.ClusterID, "via", result.via)
	if p := m.promises.current(); p != nil {
		_ = m.promises.release(p.attempt) // a leftover promise is ignored once there is a log
	}
}

// clusterID returns this node's cluster ID, or "" if it has none yet.
func (m *Membership) clusterID() string {
	if id := m.Store.Image().ClusterID(); id != "" {
		return id
	}
	return m.ClusterID
}

// joinTargets returns the addresses of known or possible members. This node comes first if it is in a quorum,
// because it may be the leader. A node that has been in a cluster contacts only that cluster. A node with a
// bootstrap promise (free is false) contacts only the members of that attempt.
func (m *Membership) joinTargets(free bool) []string {
	var out []string
	add := func(directory protocol.UUID, address string) {
		if directory != m.Self.Directory && address != "" && !slices.Contains(out, address) {
			out = append(out, address)
		}
	}
	id := m.clusterID()
	if m.Quorum.Status().HasVoters() {
		out, free = append(out, m.Self.Address), false
	}
	for _, n := range m.Gossip.Nodes() {
		if n.Alive && n.Cluster != "" && (n.Cluster == id || id == "" && free) {
			add(n.Directory, n.Address)
		}
	}
	for n := range m.Store.Image().Nodes() {
		add(n.Directory, n.Address)
	}
	if p := m.promises.toOtherNode(); p != nil {
		for _, member := range p.members {
			add(member.Directory, member.Address)
		}
	}
	return out
}

var (
	// errRejected is a permanent rejection.
	errRejected = errors.New("node rejected by the cluster")
	// errIDInUse is returned while another node has this node's ID.
	errIDInUse = errors.New("node ID is in use")
	// errClusterMismatch is returned by a different cluster.
	errClusterMismatch = errors.New("cluster ID mismatch")
)

// requestJoin sends a JoinCluster request and follows one redirect to the active controller.
func (m *Membership) requestJoin(ctx context.Context, address string,
	id metadata.BrokerID,
) (JoinResult, error) {
	request := &protocol.JoinClusterRequest{
		ClusterId: m.clusterID(), DirectoryId: m.Self.Directory, NodeId: int32(id),
		Address: m.Self.Address, Role: int8(m.Role),
	}
	m.describeGeneration(request)
	for range 2 {
		resp, applied, err := call[*protocol.JoinClusterResponse](ctx, m.Transport, address, request)
		m.evidence.record(address, request, resp, applied, err)
		if err != nil {
			return JoinResult{}, err
		}
		code := protocol.Error(resp.ErrorCode)
		switch {
		case code == 0 && !request.EmptyLog && (request.Restored || resp.Generation != request.Generation):
			return JoinResult{}, fmt.Errorf("%w: the controller at %s does not belong to the cluster that was "+
				"restored together with this node. See docs/reference/backup.md#nodes-that-are-not-restored", errOtherGeneration, address)
		case code == 0:
			result := JoinResult{metadata.BrokerID(resp.NodeId), resp.ClusterId, applied, address}
			return result, m.adoptGeneration(resp.Generation)
		case request.Restored && resp.Generation != protocol.UUID{}:
			m.Wake() // retry as a node of that generation
			return JoinResult{}, cmp.Or(m.adoptGeneration(resp.Generation), error(code))
		case resp.OtherGeneration:
			return JoinResult{}, fmt.Errorf("%w: %s", errOtherGeneration, stringOrEmpty(resp.ErrorMessage))
		case code == protocol.ErrNotController && resp.ControllerAddress != "":
			address = resp.ControllerAddress
			continue
		case code == protocol.ErrInconsistentClusterId:
			return JoinResult{}, fmt.Errorf("%w: %s", errClusterMismatch, stringOrEmpty(resp.ErrorMessage))
		case code == protocol.ErrInvalidRegistration:
			return JoinResult{}, fmt.Errorf("%w: %s", errRejected, stringOrEmpty(resp.ErrorMessage))
		case code == codeIDHeld:
			return JoinResult{}, m.idHeldError(stringOrEmpty(resp.ErrorMessage))
		case code == protocol.ErrDuplicateBrokerRegistration:
			return JoinResult{}, fmt.Errorf("%w: %s", errIDInUse, stringOrEmpty(resp.ErrorMessage))
		}
		return JoinResult{}, code
	}
	return JoinResult{}, protocol.ErrNotController
}

// codeIDHeld means that the holder of an ID has just responded to the controller. DUPLICATE_BROKER_REGISTRATION is
// weaker: the holder is not fenced yet, but may be dead.
const codeIDHeld = protocol.ErrDuplicateResource

// idHeldError returns the error for a node whose ID has a live holder. The holder may be about to stop, so the node
// waits for one session. After that the error is permanent, or the node would take the ID at the holder's next
// restart.
func (m *Membership) idHeldError(reason string) error {
	if m.idHeldSince.IsZero() {
		m.idHeldSince = time.Now()
	}
	if time.Since(m.idHeldSince) > m.Session {
		return fmt.Errorf("%w: %s. Give this node its own node.id and directories, or stop the other one first",
			errRejected, reason)
	}
	return fmt.Errorf("%w: %s", errIDInUse, reason)
}

// CheckNotCloned fails if a node with the same directory ID keeps running at another address for one session, which
// means that this node's disk is a copy. It must be called before the metadata log starts, because a clone of a sole
// voter would immediately become a second leader. A node that has merely moved passes.
func (m *Membership) CheckNotCloned(ctx context.Context, id metadata.BrokerID) error {
	n := m.Store.Image().NodeOf(m.Self.Directory)
	if n == nil || n.Address == m.Self.Address {
		return nil
	}
	for logged := false; ; logged = true {
		_, err := m.requestJoin(ctx, n.Address, id)
		if errors.Is(err, errRejected) {
			return err
		}
		if !errors.Is(err, errIDInUse) {
			return nil // inconclusive; leave it to Join
		}
		if !logged {
			m.Logger.Error("cluster join rejected", "address", n.Address, "error", err)
		}
		if err := m.wait(ctx, maxBackoff); err != nil {
			return err
		}
	}
}

func stringOrEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

// call sends a request to an address. applied is the responder's applied metadata index.
func call[R protocol.Message](ctx context.Context, p Transport, address string,
	request protocol.Message,
) (resp R, applied uint64, err error) {
	ctx, cancel := context.WithTimeout(ctx, rpcTimeout)
	defer cancel()
	reply, err := p.CallAddress(ctx, address, request)
	if err != nil {
		return resp, 0, err
	}
	return reply.Message.(R), reply.Applied, nil
}

// handleJoin handles a JoinCluster request.
func (m *Membership) handleJoin(ctx context.Context, _ metadata.BrokerID,
	request protocol.Message,
) (protocol.Message, error) {
	r := request.(*protocol.JoinClusterRequest)
	if resp := m.checkGeneration(r); resp != nil {
		return resp, nil
	}
	local := Member{r.DirectoryId, r.Address} == m.Self
	before := m.Store.Image()
	err := m.checkHolder(ctx, r)
	resp := &protocol.JoinClusterResponse{}
	if err == nil {
		resp, err = m.Controller.JoinCluster(ctx, r, local)
	}
	if err == nil && resp.ErrorCode != 0 {
		return resp, nil // a Wake would end the backoff of this node's own Join
	}
	if err == nil {
		if old := before.Node(metadata.BrokerID(resp.NodeId)); old != nil && old.Directory != r.DirectoryId {
			m.Logger.Warn("member replaced by a node with a new metadata directory", "node", old.ID,
				"address", r.Address, "directory", r.DirectoryId, "previous_directory", old.Directory)
		}
		m.Wake() // add the new member to the quorum now
		return resp, nil
	}
	resp = &protocol.JoinClusterResponse{ClusterId: before.ClusterID(), NodeId: -1}
	resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
	if rpc.IsRetriable(err) {
		resp.ErrorCode = int16(protocol.ErrNotController)
		resp.ControllerAddress = m.Quorum.Status().LeaderAddress
	}
	return resp, nil
}

// holderTimeout limits the liveness probe of an ID's current holder.
const holderTimeout = time.Second

// checkHolder rejects a node if a live member, probed at its known address, has the same directory ID, node ID or
// address. Otherwise a cloned disk or a duplicate node.id would displace that member.
func (m *Membership) checkHolder(ctx context.Context, r *protocol.JoinClusterRequest) error {
	img := m.Store.Image()
	holder := img.NodeOf(r.DirectoryId)
	if holder == nil && r.NodeId >= 0 {
		holder = img.Node(metadata.BrokerID(r.NodeId))
	}
	if at := img.NodesAt(r.Address); holder == nil && len(at) > 0 {
		holder = at[0]
	}
	if holder == nil || holder.Directory == r.DirectoryId && holder.Address == r.Address || !m.Quorum.Status().IsLeader ||
		r.ClusterId != "" && r.ClusterId != img.ClusterID() { // rejected later anyway
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, holderTimeout)
	defer cancel()
	responder, _, err := call[*protocol.BootstrapClusterResponse](ctx, m.Transport, holder.Address,
		&protocol.BootstrapClusterRequest{Operation: protocol.BootstrapIdentify})
	if err != nil || responder.ErrorCode != 0 || responder.DirectoryId != holder.Directory {
		return nil // the holder has moved or is dead
	}
	if responder.DirectoryId == r.DirectoryId && responder.Address == r.Address {
		return nil // the joining node has a new name, and the old one still leads to it
	}
	what := "node.id"
	if holder.Directory == r.DirectoryId {
		what = "directory IDs (cloned disk?)"
	} else if holder.Address == r.Address {
		what = "address (cluster.advertised.host)"
	}
	return protocol.Reject(codeIDHeld, fmt.Sprintf(
		"node %d at %s is alive and has the same %s", holder.ID, holder.Address, what))
}

// waitReason describes what the node is waiting for before it can join.
func (m *Membership) waitReason() string {
	p := m.promises.toOtherNode()
	_, restored := m.Generation.Current()
	switch {
	case m.joinRejection != "":
		return m.joinRejection
	case restored:
		return "this node was restored from a backup: a majority of the backup's voters must be restored and running"
	case m.Quorum.Status().HasVoters():
		return "no metadata leader: a majority of the voters must be running to elect one"
	case p != nil:
		return fmt.Sprintf("waiting for bootstrap node %s to return. If it is permanently lost, give the "+
			"waiting nodes new log directories", p.address(p.bootstrapNode))
	case slices.ContainsFunc(m.Gossip.Nodes(), func(n serf.Node) bool { return n.Import != "" }):
		return "the first start after an import requires all imported nodes. If one is lost, see docs/reference/import.md#missing-nodes"
	case m.clusterID() != "":
		return "no node of cluster " + m.clusterID() + " is reachable"
	case slices.ContainsFunc(m.Gossip.Nodes(), isMember):
		return "found an existing cluster but cannot reach its controller: start a majority of its voters, " +
			"or see `jocko cluster recover` if they are permanently lost"
	case m.Role == config.BrokerOnly:
		return "no controller has formed a cluster yet: start all of them. A sole controller that is also a broker needs " +
			"cluster.secret or cluster.bootstrap.expect=1 to accept other nodes"
	case m.Expect > 0:
		all := m.candidates()
		if len(all) >= m.Expect {
			return m.bootstrapWaitReason(all[0])
		}
		return fmt.Sprintf("bootstrap requires %d nodes, found %d%s",
			m.Expect, len(all), m.expectMismatches())
	}
	return "no cluster member is reachable at the addresses in cluster.join"
}

// bootstrapWaitReason describes why bootstrap has not happened although enough nodes are present. Only the bootstrap
// node knows the cause.
func (m *Membership) bootstrapWaitReason(bootstrapNode Member) string {
	if bootstrapNode.Directory != m.Self.Directory {
		return "enough nodes found, but bootstrap node " + bootstrapNode.Address + " has not bootstrapped the cluster: see its log"
	}
	if m.bootstrapError == "" {
		return "waiting for the response to a join request"
	}
	return "enough nodes found, but bootstrap failed: " + m.bootstrapError
}

func isMember(n serf.Node) bool { return n.Cluster != "" }

// expectMismatches lists the nodes with a different cluster.bootstrap.expect.
func (m *Membership) expectMismatches() (out string) {
	for _, n := range m.Gossip.Nodes() {
		if n.Alive && n.Expect > 0 && n.Expect != m.Expect && n.Directory != m.Self.Directory {
			out += fmt.Sprintf("; the node at %s expects %d: cluster.bootstrap.expect must be the same on all nodes", n.Address, n.Expect)
		}
	}
	return out
}
