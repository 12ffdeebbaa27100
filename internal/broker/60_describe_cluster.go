package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// DescribeCluster (key 60, KIP-700)
//
//   - Returns the cluster ID, the brokers and the active controller.
//   - Endpoint type 2 (controllers) is rejected on a broker listener.
//   - Jocko-specific tagged fields add this broker's release, and the nodes that have only one role.
//
// v1 endpoint type (KIP-919). v2 fenced brokers on request (KIP-1073).
func (b *Broker) describeCluster(_ context.Context, rq *Request,
	m *protocol.DescribeClusterRequest,
) *protocol.DescribeClusterResponse {
	resp := &protocol.DescribeClusterResponse{
		EndpointType: 1, ControllerId: -1,
		ClusterAuthorizedOperations: noOperations,
		Brokers:                     []protocol.DescribeClusterResponseDescribeClusterBroker{},
	}
	switch m.EndpointType {
	case 1:
	case 2:
		return describeClusterError(resp, protocol.ErrMismatchedEndpointType,
			"The request was sent to an endpoint of the wrong type: this is a broker.")
	default:
		return describeClusterError(resp, protocol.ErrUnsupportedEndpointType,
			"The endpoint type is not known.")
	}
	if rejection := b.rejectOutdatedDescribe(m); rejection != nil {
		return rejection
	}
	if m.IncludeRelease && rq.check(toDescribeCluster, "") == nil {
		resp.Release = b.Release
	}
	if m.IncludeNodes {
		resp.Nodes = b.listDedicatedNodes(rq)
	}
	resp.ClusterId = rq.Image.ClusterID()
	resp.ControllerId = int32(b.controllerID(rq))
	if m.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = authorizedClusterOperations(rq)
	}
	for br := range rq.Image.Brokers() {
		l, ok := br.Listener(rq.Conn.Listener())
		if !ok || br.Fenced && !m.IncludeFencedBrokers {
			continue
		}
		resp.Brokers = append(resp.Brokers, protocol.DescribeClusterResponseDescribeClusterBroker{
			BrokerId: int32(br.ID), Host: l.Host, Port: l.Port, Rack: br.Rack, IsFenced: br.Fenced,
		})
	}
	return resp
}

// listDedicatedNodes returns the members that have only one role.
func (b *Broker) listDedicatedNodes(rq *Request) (nodes []protocol.DescribeClusterResponseDedicatedNode) {
	active := b.Controller.Active()
	for n := range rq.Image.Nodes() {
		if n.Role == config.Combined {
			continue
		}
		registration := rq.Image.Broker(n.ID)
		nodes = append(nodes, protocol.DescribeClusterResponseDedicatedNode{
			NodeId: int32(n.ID), IsController: n.Role == config.ControllerOnly,
			IsFenced: registration == nil || registration.Fenced, IsActive: n.ID == active,
		})
	}
	return nodes
}

func describeClusterError(resp *protocol.DescribeClusterResponse, code protocol.Error,
	text string,
) *protocol.DescribeClusterResponse {
	resp.ErrorCode, resp.ErrorMessage = int16(code), &text
	return resp
}
