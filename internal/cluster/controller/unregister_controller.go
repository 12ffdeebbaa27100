package controller

import (
	"cmp"
	"context"
	"fmt"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// UnregisterController removes a permanently stopped node from the cluster and the metadata quorum. The node can
// join again later.
func (c *Client) UnregisterController(ctx context.Context,
	m *protocol.UnregisterControllerRequest,
) *protocol.UnregisterControllerResponse {
	resp, err := send[*protocol.UnregisterControllerResponse](ctx, c, m, defaultTimeoutMs)
	if err != nil {
		resp = &protocol.UnregisterControllerResponse{}
		resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
	}
	return resp
}

// RetireNode bars a node from voting because it is about to be removed. It returns the node's directory.
//
// It returns CONTROLLER_ID_NOT_REGISTERED for an unknown node, and INVALID_REQUEST while the node's broker is unfenced.
// After NOT_CONTROLLER or REQUEST_TIMED_OUT, the change may still be committed.
func (c *Controller) RetireNode(ctx context.Context, id metadata.BrokerID) (protocol.UUID, error) {
	type result struct {
		directory protocol.UUID
		rejection error
	}
	r, err := submit(ctx, c, func(img *metadata.Image) ([]metadata.Record, result) {
		if err := checkRemovable(img, id); err != nil {
			return nil, result{rejection: err}
		}
		node := *img.Node(id)
		node.NoVote = true
		return []metadata.Record{node.Record()}, result{directory: node.Directory}
	})
	return r.directory, cmp.Or(err, r.rejection)
}

// RemoveNode removes a node's membership record. It fails like RetireNode.
func (c *Controller) RemoveNode(ctx context.Context, id metadata.BrokerID) error {
	rejection, err := submit(ctx, c, func(img *metadata.Image) ([]metadata.Record, error) { return removeNode(img, id) })
	return cmp.Or(err, rejection)
}

// unregisterController processes an UnregisterController request on a standalone node. In a cluster, package
// membership handles it, because the quorum changes too.
func unregisterController(img *metadata.Image, m *protocol.UnregisterControllerRequest) (
	[]metadata.Record, *protocol.UnregisterControllerResponse,
) {
	resp := &protocol.UnregisterControllerResponse{}
	records, err := removeNode(img, metadata.BrokerID(m.ControllerId))
	resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
	return records, resp
}

func removeNode(img *metadata.Image, id metadata.BrokerID) ([]metadata.Record, error) {
	if err := checkRemovable(img, id); err != nil {
		return nil, err
	}
	var records []metadata.Record
	if b := img.Broker(id); b != nil && img.IsDedicatedController(id) { // its registration alone would be taken for a broker's
		records = append(records, &protocol.UnregisterBrokerRecord{BrokerId: int32(id), BrokerEpoch: b.Epoch})
	}
	return append(records, &protocol.RemoveNodeRecord{NodeId: int32(id)}), nil
}

// checkRemovable rejects unknown and live nodes. A live node would keep running without being a member.
func checkRemovable(img *metadata.Image, id metadata.BrokerID) error {
	if img.Node(id) == nil {
		return protocol.Reject(protocol.ErrControllerIdNotRegistered, fmt.Sprintf("the cluster has no node %d", id))
	}
	if b := img.Broker(id); b != nil && !b.Fenced {
		return protocol.Reject(protocol.ErrInvalidRequest, fmt.Sprintf("node %d is alive: stop it before removing it", id))
	}
	return nil
}
