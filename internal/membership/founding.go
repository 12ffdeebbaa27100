package membership

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// A cluster begins in two steps. The founder, whose directory id is the lowest of the nodes that see
// each other, asks all of them for a promise. When it has them all, it begins the metadata log with
// them as voters: that write is the moment from which the cluster exists. A node without all promises
// ends its attempt and tries again later, as another attempt.
//
// A node that has promised takes part in nothing else, also after a restart, until it is a member or
// knows that the attempt is over. An attempt that is over stays so. It therefore doesn't matter when
// a node hears of it, or how often.

// The questions of a FoundCluster request.
const (
	askPromise int8 = iota
	sayOver
	askIfOver
	askWho
)

// candidates are the nodes that could begin a cluster with this one, itself included: those that see
// it, are of no cluster, and expect as many.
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

// mayFound reports whether it is this node's turn to begin a cluster.
func (m *Membership) mayFound() bool {
	if m.Expect == 0 || !m.isNew() || m.promises.bound() != nil || m.promises.joins.Load() ||
		slices.ContainsFunc(m.Gossip.Nodes(), isMember) {
		return false
	}
	all := m.candidates()
	return len(all) >= m.Expect && all[0].Directory == m.Self.Directory
}

// found asks as many candidates as are needed for their promise, and begins the cluster if it gets
// them all.
func (m *Membership) found(ctx context.Context) error {
	if err := m.awaitDiscovery(ctx); err != nil {
		return err
	}
	members := m.candidates()
	if len(members) < m.Expect {
		return fmt.Errorf("%d of %d nodes are there", len(members), m.Expect)
	}
	p := &promise{
		founder: m.Self.Directory, attempt: m.NewID(), members: members[:m.Expect],
	}
	if err := m.promises.make(p); err != nil {
		return err
	}
	if err := m.askMembers(ctx, p, askPromise); err != nil {
		// A node that doesn't hear that the attempt is over asks.
		return errors.Join(err, m.promises.release(p.attempt), m.askMembers(ctx, p, sayOver))
	}
	if err := m.Quorum.Begin(ctx, p.members[:voters(len(p.members))]); err != nil {
		return fmt.Errorf("beginning the metadata log: %w", err)
	}
	m.Logger.Info("a new cluster begins", "nodes", len(p.members))
	return nil
}

// askMembers asks the other members of an attempt a question, all at once. It returns the first
// refusal.
func (m *Membership) askMembers(ctx context.Context, p *promise, question int8) error {
	request := &protocol.FoundClusterRequest{
		Question: question, Founder: p.founder, Attempt: p.attempt,
	}
	for _, member := range p.members {
		request.Members = append(request.Members, protocol.FoundClusterRequestMember{
			DirectoryId: member.Directory, Address: member.Address,
		})
	}
	errs := make([]error, len(p.members))
	var all sync.WaitGroup
	for i, member := range p.members {
		if member.Directory == m.Self.Directory {
			continue
		}
		all.Go(func() {
			who, err := m.question(ctx, member.Address, request)
			if err == nil && who != member.Directory {
				err = errors.New("a different node responded: each node must advertise its own address " +
					"(inter.broker.listener.name, cluster.advertised.host)")
			}
			if err != nil {
				errs[i] = fmt.Errorf("the node at %s: %w", member.Address, err)
			}
		})
	}
	all.Wait()
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// question sends a FoundCluster request and returns who answered.
func (m *Membership) question(ctx context.Context, address string,
	request *protocol.FoundClusterRequest,
) (who protocol.UUID, err error) {
	resp, _, err := ask[*protocol.FoundClusterResponse](ctx, m.Plane, address, request)
	if err == nil && resp.ErrorCode != 0 {
		err = errors.New(text(resp.ErrorMessage))
	}
	if err != nil {
		return who, err
	}
	return resp.DirectoryId, nil
}

// askFounder finds out whether the attempt that this node has promised itself to is over.
func (m *Membership) askFounder(ctx context.Context) error {
	p := m.promises.bound()
	if p == nil || !m.isNew() {
		return nil
	}
	_, err := m.question(ctx, p.address(p.founder), &protocol.FoundClusterRequest{
		Question: askIfOver, Founder: p.founder, Attempt: p.attempt,
	})
	if err != nil {
		return nil // it isn't over, or the founder isn't there
	}
	return m.promises.release(p.attempt)
}

// answerFounding answers a node that wants to begin a cluster with this one.
func (m *Membership) answerFounding(_ context.Context, _ metadata.BrokerID,
	request protocol.Message,
) (protocol.Message, error) {
	r := request.(*protocol.FoundClusterRequest)
	resp := &protocol.FoundClusterResponse{DirectoryId: m.Self.Directory}
	var err error
	switch r.Question {
	case askPromise:
		err = m.promise(r)
	case sayOver:
		err = m.promises.release(r.Attempt)
	case askIfOver:
		err = m.isOver(r)
	}
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = int16(protocol.ErrInvalidRequest), new(err.Error())
		m.Look() // the founder is told no: what stands in its way may be over
	}
	return resp, nil
}

// promise makes the promise that a founder asks for.
func (m *Membership) promise(r *protocol.FoundClusterRequest) error {
	p := &promise{founder: r.Founder, attempt: r.Attempt}
	for _, member := range r.Members {
		p.members = append(p.members, Member{member.DirectoryId, member.Address})
	}
	switch {
	case !m.isNew():
		return errors.New("the node is a member of a cluster")
	case !slices.Contains(p.members, m.Self) || p.address(p.founder) == "":
		return errors.New("the node is not among the members, or is reached elsewhere")
	case len(p.members) != m.Expect:
		return fmt.Errorf("the node expects %d nodes, not %d: cluster.bootstrap.expect has to be the "+
			"same everywhere", m.Expect, len(p.members))
	}
	if err := m.checkNoCluster(); err != nil {
		return err
	}
	return m.promises.make(p)
}

// isOver fails unless an attempt of this node is over for certain. The promise is looked at first: it
// stays until this node knows of the voters that an attempt has begun.
func (m *Membership) isOver(r *protocol.FoundClusterRequest) error {
	p := m.promises.current()
	switch {
	case r.Founder != m.Self.Directory:
		return errors.New("another node is at this address")
	case p != nil && p.attempt == r.Attempt:
		return errors.New("the founder still asks")
	case !m.isNew():
		return errors.New("the founder is a member of a cluster, which can be joined")
	}
	return nil
}
