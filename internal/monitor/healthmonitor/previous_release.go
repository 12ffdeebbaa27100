package healthmonitor

import (
	"context"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// This file keeps the health report available while some nodes still run 1.0.0, which requests it inside DescribeCluster.

func (m *Monitor) forwardToPreviousRelease(ctx context.Context, to metadata.BrokerID, relay bool) (*health.Report, error) {
	resp, err := m.Nodes.Call(ctx, to, &protocol.DescribeClusterRequest{IncludeHealth: true, Relay: relay})
	if err != nil {
		return nil, err
	}
	return health.DecodePreviousReport(resp.Message.(*protocol.DescribeClusterResponse))
}

func (m *Monitor) handlePreviousCheck(ctx context.Context, _ metadata.BrokerID, request protocol.Message) (protocol.Message, error) {
	report, err := m.checkForPeer(ctx, request.(*protocol.DescribeClusterRequest).Relay)
	if err != nil {
		return nil, err
	}
	return &protocol.DescribeClusterResponse{Health: []protocol.HealthReport{report.Encode()}}, nil
}
