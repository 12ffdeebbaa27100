package broker

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// DescribeCluster (key 60, KIP-700)
//
//   - Returns the cluster ID, the brokers and the active controller.
//   - Endpoint type 2 (controllers) is rejected on a broker listener.
//   - A Jocko-specific tagged field requests the cluster's health. Like DescribeLogDirs, that names topics without
//     checking their ACLs.
//   - Another requests this broker's history of itself, a topic or a group; see describeHistory.
//   - Others carry a request of the schema registry's REST API; see callRegistry.
//   - Others request the status of mirrors and of the backup, which also names topics.
//   - Others request what the bucket has of the tiered topics that the client may describe.
//
// v1 endpoint type (KIP-919). v2 fenced brokers on request (KIP-1073).
func (b *Broker) describeCluster(ctx context.Context, rq *Request,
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
	if m.IncludeHealth {
		report, err := b.checkHealth(ctx, rq)
		if err != nil {
			resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
			return resp
		}
		resp.Health = report.Encode()
	}
	if m.HistoryScope != 0 {
		series, err := b.describeHistory(rq, m)
		if err != nil {
			resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
			return resp
		}
		resp.History = append(resp.History, series)
	}
	if m.RegistryMethod != "" && b.Registry.Enabled() {
		result := b.callRegistry(ctx, rq, m)
		resp.RegistryStatus = result.Status
		resp.RegistryBody = result.Body
	}
	if m.IncludeMirrors || m.IncludeBackup {
		if err := rq.check(toDescribeCluster, ""); err != nil {
			resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
			return resp
		}
	}
	if m.IncludeBackup {
		resp.Backup = append(resp.Backup, b.DescribeBackup(ctx, m.BackupTopics))
	}
	if m.IncludeTiers {
		resp.Tiers = describeTiers(rq, m.TierTopics)
	}
	if m.IncludeMirrors {
		resp.Mirrors = protocol.EncodeEmbedded(b.describeMirrors(ctx, rq, m.MirrorName))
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

// describeTiers returns the tiered partitions of the named topics, or of all topics.
func describeTiers(rq *Request, names []string) (tiers []protocol.DescribeClusterResponseTieredTopic) {
	names = slices.Compact(slices.Sorted(slices.Values(names))) // a repeated name must not multiply the response
	if len(names) == 0 {
		for t := range rq.Image.Topics() {
			names = append(names, t.Name)
		}
	}
	for _, name := range names {
		t := rq.Image.Topic(name)
		if t == nil || !rq.Image.HasTier(t.ID) || !rq.hasPermission(toDescribeTopic, name) {
			continue
		}
		out := protocol.DescribeClusterResponseTieredTopic{Topic: name}
		for _, p := range t.Partitions {
			if chain := rq.Image.Tier(t.ID, p.ID); chain != nil {
				out.Partitions = append(out.Partitions, protocol.DescribeClusterResponseTieredPartition{
					Partition: p.ID, Start: chain.Start, End: chain.End, Bytes: chain.Bytes,
				})
			}
		}
		tiers = append(tiers, out)
	}
	return tiers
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

func (b *Broker) checkHealth(ctx context.Context, rq *Request) (*health.Report, error) {
	if err := rq.check(toDescribeCluster, ""); err != nil {
		return nil, err
	}
	return b.CheckHealth(ctx)
}

func describeClusterError(resp *protocol.DescribeClusterResponse, code protocol.Error,
	text string,
) *protocol.DescribeClusterResponse {
	resp.ErrorCode, resp.ErrorMessage = int16(code), &text
	return resp
}
