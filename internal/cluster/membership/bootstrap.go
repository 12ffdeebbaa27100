package membership

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Bootstrap has two phases. The bootstrap node, which has the lowest directory ID among the nodes that see each
// other, requests a promise from each of them. With all promises it initializes the metadata log with them as
// voters; that write creates the cluster. Without all promises it aborts the attempt and later starts a new one.
//
// A node that has promised joins nothing else, even across restarts, until it is a member or learns that the attempt
// was aborted. An abort is final, so it does not matter when or how often a node learns of it.

// candidates returns the nodes that could bootstrap a cluster with this one, including itself: live nodes without a
// cluster that expect the same node count.
func (m *Membership) candidates() []Member {
	out := []Member{m.Self}
	for _, n := range m.Gossip.Nodes() {
		if n.Alive && n.Cluster == "" && n.Expect == m.Expect && n.Directory != m.Self.Directory {
			out = append(out, Member{n.Directory, n.Address})
		}
	}
	slices.SortFunc(out, func(a, b Member) int {
		return bytes.Compare(a.Directory[:], b.Directory[:])
	})
	return out
}

// isNew reports whether this node has never been in a cluster, as far as it knows.
func (m *Membership) isNew() bool { return m.clusterID() == "" && !m.Quorum.Status().HasVoters() }

// shouldBootstrap reports whether this node should start a bootstrap attempt.
func (m *Membership) shouldBootstrap() bool {
	if m.Expect == 0 || !m.isNew() || m.promises.toOtherNode() != nil || m.promises.joining.Load() ||
		slices.ContainsFunc(m.Gossip.Nodes(), isMember) {
		return false
	}
	all := m.candidates()
	return len(all) >= m.Expect && all[0].Directory == m.Self.Directory
}

// bootstrap requests promises from the expected number of candidates and creates the cluster if all grant them.
func (m *Membership) bootstrap(ctx context.Context) error {
	if err := m.awaitDiscovery(ctx); err != nil {
		return err
	}
	members := m.candidates()
	if len(members) < m.Expect {
		return fmt.Errorf("only %d of %d nodes found", len(members), m.Expect)
	}
	p := &promise{
		bootstrapNode: m.Self.Directory, attempt: m.NewID(), members: members[:m.Expect],
	}
	if err := m.promises.store(p); err != nil {
		return err
	}
	if err := m.sendToMembers(ctx, p, protocol.BootstrapPromise); err != nil {
		// A node that misses the abort polls for it.
		return errors.Join(err, m.promises.release(p.attempt), m.sendToMembers(ctx, p, protocol.BootstrapAbort))
	}
	if err := m.Quorum.Bootstrap(ctx, p.members[:targetVoters(len(p.members))]); err != nil {
		return fmt.Errorf("bootstrap metadata log: %w", err)
	}
	m.Logger.Info("bootstrapped new cluster", "nodes", len(p.members))
	return nil
}

// sendToMembers sends op concurrently to the other members of an attempt and returns the first error.
func (m *Membership) sendToMembers(ctx context.Context, p *promise, op int8) error {
	request := &protocol.BootstrapClusterRequest{
		Operation: op, BootstrapNode: p.bootstrapNode, Attempt: p.attempt,
	}
	for _, member := range p.members {
		request.Members = append(request.Members, protocol.BootstrapClusterRequestMember{
			DirectoryId: member.Directory, Address: member.Address,
		})
	}
	errs := make([]error, len(p.members))
	var wg sync.WaitGroup
	for i, member := range p.members {
		if member.Directory == m.Self.Directory {
			continue
		}
		wg.Go(func() {
			responder, err := m.sendBootstrapRequest(ctx, member.Address, request)
			if err == nil && responder != member.Directory {
				err = errors.New("a different node responded: each node must advertise its own address " +
					"(inter.broker.listener.name, cluster.advertised.host)")
			}
			if err != nil {
				errs[i] = fmt.Errorf("node at %s: %w", member.Address, err)
			}
		})
	}
	wg.Wait()
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// sendBootstrapRequest sends a BootstrapCluster request and returns the responder's directory ID.
func (m *Membership) sendBootstrapRequest(ctx context.Context, address string,
	request *protocol.BootstrapClusterRequest,
) (responder protocol.UUID, err error) {
	resp, _, err := call[*protocol.BootstrapClusterResponse](ctx, m.Transport, address, request)
	if err == nil && resp.ErrorCode != 0 {
		err = errors.New(stringOrEmpty(resp.ErrorMessage))
	}
	if err != nil {
		return responder, err
	}
	return resp.DirectoryId, nil
}

// checkPromisedAttempt releases this node's promise if the bootstrap node confirms that the attempt was aborted.
func (m *Membership) checkPromisedAttempt(ctx context.Context) error {
	p := m.promises.toOtherNode()
	if p == nil || !m.isNew() {
		return nil
	}
	_, err := m.sendBootstrapRequest(ctx, p.address(p.bootstrapNode), &protocol.BootstrapClusterRequest{
		Operation: protocol.BootstrapCheckAborted, BootstrapNode: p.bootstrapNode, Attempt: p.attempt,
	})
	if err != nil {
		return nil // still in progress, or the bootstrap node is unreachable
	}
	return m.promises.release(p.attempt)
}

// handleBootstrap handles a BootstrapCluster request.
func (m *Membership) handleBootstrap(_ context.Context, _ metadata.BrokerID,
	request protocol.Message,
) (protocol.Message, error) {
	r := request.(*protocol.BootstrapClusterRequest)
	resp := &protocol.BootstrapClusterResponse{DirectoryId: m.Self.Directory, Address: m.Self.Address}
	var err error
	switch r.Operation {
	case protocol.BootstrapPromise:
		err = m.grantPromise(r)
	case protocol.BootstrapAbort:
		err = m.promises.release(r.Attempt)
	case protocol.BootstrapCheckAborted:
		err = m.checkAborted(r)
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = int16(protocol.ErrInvalidRequest), new(err.Error())
		m.Wake() // the cause of the rejection may be stale, so recheck it
	}
	return resp, nil
}

// grantPromise validates a bootstrap node's request and makes the promise.
func (m *Membership) grantPromise(r *protocol.BootstrapClusterRequest) error {
	p := &promise{bootstrapNode: r.BootstrapNode, attempt: r.Attempt}
	for _, member := range r.Members {
		p.members = append(p.members, Member{member.DirectoryId, member.Address})
	}
	switch {
	case !m.isNew():
		return errors.New("node is already a member of a cluster")
	case !slices.Contains(p.members, m.Self) || p.address(p.bootstrapNode) == "":
		return errors.New("node is not in the bootstrap member list, or has a different address")
	case len(p.members) != m.Expect:
		return fmt.Errorf("node expects %d nodes, not %d: cluster.bootstrap.expect must be the same on all nodes", m.Expect, len(p.members))
	}
	if err := m.checkNoCluster(); err != nil {
		return err
	}
	return m.promises.store(p)
}

// checkAborted returns nil only if this node's attempt was definitely aborted. It reads the promise first, because
// the promise is kept until this node knows the voters of a successful attempt.
func (m *Membership) checkAborted(r *protocol.BootstrapClusterRequest) error {
	p := m.promises.current()
	switch {
	case r.BootstrapNode != m.Self.Directory:
		return errors.New("a different node is at this address")
	case p != nil && p.attempt == r.Attempt:
		return errors.New("bootstrap attempt is still in progress")
	case !m.isNew():
		return errors.New("bootstrap node is a member of a cluster, which can be joined")
	}
	return nil
}
