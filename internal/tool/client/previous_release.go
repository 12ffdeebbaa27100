package client

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/admin/envelope"
	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// This file reaches the health report, the balancer and the schema registry through a broker of 1.0.0, because a rolling upgrade
// needs them. Every other operation fails there with envelope.ErrOutdatedBroker.

func askPreviousReleaseForReport(ctx context.Context, to kmsg.Requestor) (*health.Report, error) {
	var resp protocol.DescribeClusterResponse
	if err := sendExtended(ctx, to, &protocol.DescribeClusterRequest{EndpointType: 1, IncludeHealth: true}, &resp); err != nil {
		return nil, err
	}
	report, err := health.DecodePreviousReport(&resp)
	return report, convertOperationError(err, nil)
}

// balanceInMixedCluster sends an operation to one broker, in the form that this broker understands.
func balanceInMixedCluster(ctx context.Context, adm Client, op *balance.Operation, timeout time.Duration) (*balance.Status, error) {
	to := selectOneBroker(ctx, adm)
	req := op.Request()
	resp := req.Key().NewResponse()
	err := envelope.SendToController(ctx, to, req, resp, timeout)
	if err == nil {
		return balance.DecodeStatus(balance.StatusField(resp)), nil
	}
	if !errors.Is(err, envelope.ErrOutdatedBroker) {
		return nil, convertOperationError(err, ErrNoBalancer)
	}
	status, err := op.SendToPreviousRelease(int32(timeout.Milliseconds()), func(m protocol.Message) (protocol.Message, error) {
		resp := m.Key().NewResponse()
		return resp, sendExtended(ctx, to, m, resp)
	})
	return status, convertOperationError(err, ErrNoBalancer)
}

// queryRegistryInMixedCluster repeats a request for which to has turned out to be a broker of 1.0.0.
func queryRegistryInMixedCluster(ctx context.Context, adm Client, to kmsg.Requestor, req *protocol.QueryRegistryRequest,
) (*protocol.QueryRegistryResponse, error) {
	if _, isAnyBroker := to.(anyBroker); isAnyBroker {
		return registryTransport{adm}.query(ctx, selectOneBroker(ctx, adm), req)
	}
	var resp protocol.DescribeClusterResponse
	err := sendExtended(ctx, to, &protocol.DescribeClusterRequest{
		EndpointType: 1, RegistryMethod: req.Method, RegistryTarget: req.Target, RegistryBody: req.Body,
	}, &resp)
	return &protocol.QueryRegistryResponse{Status: resp.RegistryStatus, Body: resp.RegistryBody}, err
}
