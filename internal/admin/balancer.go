package admin

import (
	"context"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Only the active controller has the balancer's plans, so all of these operations are forwarded.

func (s *Service) describeBalancing(ctx context.Context, rq Request, m *protocol.DescribeBalancingRequest,
) (*protocol.DescribeBalancingResponse, error) {
	status, err := s.Controller.Balance(ctx, m, rq.TimeoutMs())
	return &protocol.DescribeBalancingResponse{Status: status}, err
}

func (s *Service) previewBalancing(ctx context.Context, rq Request, m *protocol.PreviewBalancingRequest,
) (*protocol.PreviewBalancingResponse, error) {
	status, err := s.Controller.Balance(ctx, m, rq.TimeoutMs())
	return &protocol.PreviewBalancingResponse{Status: status}, err
}

func (s *Service) startBalancing(ctx context.Context, rq Request, m *protocol.StartBalancingRequest,
) (*protocol.StartBalancingResponse, error) {
	status, err := s.Controller.Balance(ctx, m, rq.TimeoutMs())
	return &protocol.StartBalancingResponse{Status: status}, err
}

func (s *Service) cancelBalancing(ctx context.Context, rq Request, m *protocol.CancelBalancingRequest,
) (*protocol.CancelBalancingResponse, error) {
	status, err := s.Controller.Balance(ctx, m, rq.TimeoutMs())
	return &protocol.CancelBalancingResponse{Status: status}, err
}

func (*Service) logBalancingStarted(rq Request, m *protocol.StartBalancingRequest, _ *protocol.StartBalancingResponse, err error) {
	logBalancing(rq, balance.Start, &m.Goal, err)
}

func (*Service) logBalancingCanceled(rq Request, m *protocol.CancelBalancingRequest, _ *protocol.CancelBalancingResponse, err error) {
	logBalancing(rq, balance.Cancel, &m.Goal, err)
}

func logBalancing(rq Request, action balance.Action, goal *protocol.BalancerGoal, err error) {
	if !succeeded(rq, err, goal.Kind) {
		return
	}
	fields := []any{"operation", goal.Kind, "action", string(action), "shorten_retention", goal.ShortenRetention}
	switch balance.Kind(goal.Kind) {
	case balance.Decommission, balance.Maintenance:
		fields = append(fields, "broker", goal.Broker)
	case balance.ReplicationFactor:
		fields = append(fields, "topic", goal.Topic, "replication_factor", goal.ReplicationFactor)
	case balance.Assignment:
		fields = append(fields, "topic", goal.Topic, "partition", goal.Partition, "replicas", goal.Replicas)
	case balance.Rebalance:
		fields = append(fields, "unpin", goal.Unpin)
	}
	rq.ChangeLogger().Info("cluster operation requested", fields...)
}
