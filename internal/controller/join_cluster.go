package controller

import (
	"context"
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// JoinCluster makes a node a member of the cluster, or notes where a member is reached now. The node
// gets an id if it has none. own says that the active controller's own node asks: it is the one that it
// says. The error is that of a node that isn't the active controller.
func (c *Controller) JoinCluster(ctx context.Context, m *protocol.JoinClusterRequest, own bool) (
	*protocol.JoinClusterResponse, error,
) {
	return ask(ctx, c, func(img *metadata.Image) ([]metadata.Record, *protocol.JoinClusterResponse) {
		records, resp, err := joinCluster(img, m, own, c.NewID)
		if err != nil {
			resp = &protocol.JoinClusterResponse{NodeId: -1}
			resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
		}
		return records, resp
	})
}

// joinCluster decides on a JoinCluster request. The first one of a new cluster begins it.
func joinCluster(img *metadata.Image, m *protocol.JoinClusterRequest, own bool,
	newID func() protocol.UUID,
) ([]metadata.Record, *protocol.JoinClusterResponse, error) {
	var records []metadata.Record
	id := img.ClusterID()
	switch {
	case id == "" && (own || m.ClusterId == ""):
		if id = m.ClusterId; id == "" {
			id = newID().String()
		}
		records = newCluster(id)
	case m.ClusterId != "" && m.ClusterId != id:
		if id == "" {
			id = "a new one"
		}
		return nil, nil, protocol.Refuse(protocol.ErrInconsistentClusterId,
			fmt.Sprintf("the node's directories are of the cluster %s, and this is %s", m.ClusterId, id))
	}
	node, err := admit(img, m, own)
	if err != nil {
		return nil, nil, err
	}
	if before := img.Node(node.ID); before == nil || *before != *node {
		records = append(records, node.Record())
	}
	return records, &protocol.JoinClusterResponse{ClusterId: id, NodeId: int32(node.ID)}, nil
}

// admit returns the member that a node is to be. A node that lost its metadata log comes back with
// another directory, and gets its id again once its broker is fenced: before that it may be a second
// node that was given the same id. The active controller's own node may have been alone, as a broker
// that is never fenced.
func admit(img *metadata.Image, m *protocol.JoinClusterRequest, own bool) (*metadata.Node, error) {
	node := &metadata.Node{
		ID: metadata.BrokerID(m.NodeId), Directory: m.DirectoryId, Address: m.Address,
	}
	if known := img.NodeOf(m.DirectoryId); known != nil {
		if node.ID >= 0 && node.ID != known.ID {
			return nil, protocol.Refuse(protocol.ErrInvalidRegistration,
				fmt.Sprintf("the node has the directories of node %d, and node.id is %d", known.ID, node.ID))
		}
		node.ID, node.NoVote = known.ID, known.NoVote
		return node, nil
	}
	var err error
	if node.ID, err = assignID(img, node.ID, m.Address); err != nil {
		return nil, err
	}
	broker, other := img.Broker(node.ID), img.Node(node.ID)
	if own && other == nil || broker == nil || broker.Fenced ||
		slices.Contains(broker.Dirs, m.DirectoryId) {
		return node, nil
	}
	where := "another node"
	if other != nil {
		where = "the node at " + other.Address
	}
	return nil, protocol.Refuse(protocol.ErrDuplicateBrokerRegistration,
		fmt.Sprintf("%s is node %d, and is alive", where, node.ID))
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
		return freeID(img), nil
	case len(previous) > 1:
		return -1, protocol.Refuse(protocol.ErrInvalidRegistration, fmt.Sprintf(
			"address %s belongs to nodes %v: set node.id to the one that this node replaces", address, previous))
	case requested >= 0:
		return -1, protocol.Refuse(protocol.ErrInvalidRegistration, fmt.Sprintf(
			"node.id is %d, but address %s belongs to node %d: set node.id=%[3]d to take over its replicas, "+
				"use another address, or run `jocko cluster remove %[3]d` first", requested, address, previous[0]))
	}
	return previous[0], nil
}

// freeID is an id that no node, broker or replica has.
func freeID(img *metadata.Image) metadata.BrokerID {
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
