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

// Empty nodes must not bootstrap a second cluster next to an existing one. Discovery therefore runs in
// both directions: they contact every seed (cluster.join) before they bootstrap, and the members of a
// degraded cluster keep contacting their own seeds, which may have been replaced by empty nodes.

// BootstrapDelay is the Options.BootstrapDelay that lets a member detect the loss of its seeds (up to healthyWithin
// + checkInterval) and then connect to their replacements.
const BootstrapDelay = 5 * time.Second

// awaitDiscovery waits for the bootstrap delay and then contacts every seed. It returns an error if
// this node must not bootstrap a cluster.
func (m *Membership) awaitDiscovery(ctx context.Context) error {
	if m.BootstrapDelay > 0 {
		m.Logger.Info("checking for an existing cluster before bootstrap", "delay", m.BootstrapDelay)
	}
	for end := time.Now().Add(m.BootstrapDelay); time.Now().Before(end) && m.shouldBootstrap(); {
		if err := m.wait(ctx, time.Until(end)); err != nil {
			return err
		}
	}
	select {
	case <-m.Gossip.ContactSeeds():
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	err := m.checkNoCluster()
	if err == nil && !m.shouldBootstrap() {
		err = errors.New("bootstrap candidates changed")
	}
	return err
}

// checkNoCluster returns an error unless every seed has been tried and no cluster member is known.
func (m *Membership) checkNoCluster() error {
	select {
	case <-m.seedsTried:
	default:
		return errors.New("not all addresses in cluster.join have been tried yet")
	}
	nodes := m.Gossip.Nodes()
	if i := slices.IndexFunc(nodes, isMember); i >= 0 {
		return fmt.Errorf("cluster %s already exists at %s", nodes[i].Cluster, nodes[i].Address)
	}
	return nil
}

// revisitSeeds contacts the seeds in the background, at most twice per checkInterval. They learn of this node's
// cluster, and this node of peers whose announcement it missed, which gossip alone repairs only every 30 seconds.
func (m *Membership) revisitSeeds() {
	if time.Since(m.revisited) >= checkInterval/2 {
		m.revisited = time.Now()
		m.Gossip.ContactSeeds()
	}
}

// isDegraded reports whether the quorum has no known leader or, on the leader, an unresponsive server.
func isDegraded(q metadata.Quorum, self protocol.UUID, now time.Time) bool {
	if !q.IsLeader {
		return q.LeaderAddress == ""
	}
	return slices.ContainsFunc(slices.Concat(q.Voters, q.Observers), func(s metadata.QuorumMember) bool {
		return s.Directory != self && now.Sub(s.Contact) > healthyWithin
	})
}
