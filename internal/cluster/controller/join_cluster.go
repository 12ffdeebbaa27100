package controller

import (
	"context"
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// JoinCluster adds a node to the cluster or updates a member's address, and assigns an ID if the node has none.
// local means that the request is from the active controller's own node, whose identity is trusted. It returns an
// error if this node is not the active controller.
func (c *Controller) JoinCluster(ctx context.Context, m *protocol.JoinClusterRequest, local bool) (
	*protocol.JoinClusterResponse, error,
) {
	return submit(ctx, c, func(img *metadata.Image) ([]metadata.Record, *protocol.JoinClusterResponse) {
		records, resp, err := joinCluster(img, m, local, c.newClusterID)
		if err != nil {
			resp = &protocol.JoinClusterResponse{NodeId: -1}
			resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
		}
		return records, resp
	})
}

func (c *Controller) newClusterID() string {
	if c.ClusterID != "" {
		return c.ClusterID
	}
	return c.NewID().String()
}

// joinCluster processes a JoinCluster request. The first request initializes a new cluster.
func joinCluster(img *metadata.Image, m *protocol.JoinClusterRequest, local bool,
	newID func() string,
) ([]metadata.Record, *protocol.JoinClusterResponse, error) {
	var records []metadata.Record
	id := img.ClusterID()
	switch {
	case id == "" && (local || m.ClusterId == ""):
		if id = m.ClusterId; id == "" {
			id = newID()
		}
		records = newCluster(id)
	case m.ClusterId != "" && m.ClusterId != id:
		if id == "" {
			id = "(new)"
		}
		return nil, nil, protocol.Reject(protocol.ErrInconsistentClusterId,
			fmt.Sprintf("the node's log directories belong to cluster %s, but this is cluster %s", m.ClusterId, id))
	}
	node, err := admitNode(img, m, local)
	if err != nil {
		return nil, nil, err
	}
	if err := checkRole(img, node); err != nil {
		return nil, nil, err
	}
	if before := img.Node(node.ID); before == nil || *before != *node {
		records = append(records, node.Record())
	}
	return records, &protocol.JoinClusterResponse{ClusterId: id, NodeId: int32(node.ID), Generation: img.Generation().ID}, nil
}

// checkRole returns INVALID_REGISTRATION if a node cannot take the role that it requests.
func checkRole(img *metadata.Image, node *metadata.Node) error {
	before := img.Node(node.ID)
	if node.Role == config.Combined || before != nil && before.Role == node.Role {
		return nil
	}
	hasOtherController := slices.ContainsFunc(slices.Collect(img.Nodes()), func(n *metadata.Node) bool {
		return n.ID != node.ID && n.MayVote()
	})
	var reason string
	switch replicas := img.Load(node.ID).Replicas; {
	case node.Role == config.ControllerOnly && replicas > 0:
		reason = fmt.Sprintf("broker %d has %d replicas: start it as a broker and move them first, or use another node.id", node.ID, replicas)
	case node.Role == config.BrokerOnly && before != nil && !hasOtherController:
		reason = "no other node can be the controller: add one first"
	default:
		return nil
	}
	return protocol.Reject(protocol.ErrInvalidRegistration, fmt.Sprintf("process.roles is %v, but %s", node.Role, reason))
}

// admitNode returns the member entry for a joining node. A node that lost its metadata log returns with a new
// directory ID. It gets its node ID back only once its broker is fenced, because until then it could be a second
// node configured with the same ID. The active controller's own node is exempt: it may have been standalone, and a
// standalone broker is never fenced.
func admitNode(img *metadata.Image, m *protocol.JoinClusterRequest, local bool) (*metadata.Node, error) {
	node := &metadata.Node{
		ID: metadata.BrokerID(m.NodeId), Directory: m.DirectoryId, Address: m.Address, Role: config.Role(m.Role),
	}
	if known := img.NodeOf(m.DirectoryId); known != nil {
		if node.ID >= 0 && node.ID != known.ID {
			return nil, protocol.Reject(protocol.ErrInvalidRegistration,
				fmt.Sprintf("the log directories belong to node %d, but node.id is %d", known.ID, node.ID))
		}
		node.ID = known.ID
		node.NoVote = known.NoVote
		node.BackupDirectory = known.BackupDirectory
		return node, nil
	}
	var err error
	if node.ID, err = assignID(img, node.ID, m.Address); err != nil {
		return nil, err
	}
	node.BackupDirectory = findBackupDirectory(img, node)
	broker := img.Broker(node.ID)
	other := img.Node(node.ID)
	if local && other == nil || broker == nil || broker.Fenced ||
		slices.Contains(broker.Dirs, m.DirectoryId) {
		return node, nil
	}
	where := "another node"
	if other != nil {
		where = "the node at " + other.Address
	}
	return nil, protocol.Reject(protocol.ErrDuplicateBrokerRegistration,
		fmt.Sprintf("%s is already registered as node %d and is alive", where, node.ID))
}

// assignID returns the id for a node with an unknown metadata directory. requested is negative if the
// node has no id. A node at a member's address must replace a member: as an additional broker it would
// appear healthy while the member's replicas are never rebuilt.
func assignID(img *metadata.Image, requested metadata.BrokerID, address string) (metadata.BrokerID, error) {
	var previous []metadata.BrokerID
	for _, n := range img.NodesAt(address) {
		previous = append(previous, n.ID)
	}
	switch {
	case requested >= 0 && (len(previous) == 0 || img.Node(requested) != nil):
		return requested, nil
	case len(previous) == 0:
		return nextNodeID(img), nil
	case len(previous) > 1:
		return -1, protocol.Reject(protocol.ErrInvalidRegistration, fmt.Sprintf(
			"address %s belongs to nodes %v: set node.id to the one that this node replaces", address, previous))
	case requested >= 0:
		return -1, protocol.Reject(protocol.ErrInvalidRegistration, fmt.Sprintf(
			"node.id is %d, but address %s belongs to node %d: set node.id=%[3]d to take over its replicas, "+
				"use another address, or run `jocko cluster remove %[3]d` first", requested, address, previous[0]))
	}
	return previous[0], nil
}

// nextNodeID returns an ID above that of every node, broker and replica.
func nextNodeID(img *metadata.Image) metadata.BrokerID {
	last := metadata.BrokerID(0)
	for n := range img.Nodes() {
		last = max(last, n.ID)
	}
	for b := range img.Brokers() {
		last = max(last, b.ID)
	}
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			last = max(last, slices.Max(append([]metadata.BrokerID{last}, p.Replicas...)))
		}
	}
	return last + 1
}
