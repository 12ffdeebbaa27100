package client

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/travisjeffery/jocko/internal/admin/envelope"
	"github.com/travisjeffery/jocko/internal/cluster/balance"
)

// ErrNoBalancer means that the cluster is not Jocko.
var ErrNoBalancer = errors.New("the cluster has no balancer, because it is Apache Kafka")

// SendBalancing sends an operation of the balancer to the controller. Without a balancer it returns ErrNoBalancer, except for an assignment,
// which it then performs with Kafka's requests.
func SendBalancing(ctx context.Context, adm Client, op balance.Operation) (*balance.Status, error) {
	timeout := 30 * time.Second
	if deadline, ok := ctx.Deadline(); ok {
		timeout = min(time.Until(deadline), math.MaxInt32*time.Millisecond)
	}
	req := op.Request()
	resp := req.Key().NewResponse()
	switch err := sendToController(ctx, adm, req, resp, timeout, ErrNoBalancer); {
	case errors.Is(err, envelope.ErrOutdatedBroker):
		return balanceInMixedCluster(ctx, adm, &op, timeout)
	case errors.Is(err, ErrNoBalancer) && op.Kind == balance.Assignment:
		return assignWithoutBalancer(ctx, adm, &op)
	case err != nil:
		return nil, err
	}
	return balance.DecodeStatus(balance.StatusField(resp)), nil
}

// assignWithoutBalancer performs an assignment with KIP-455 alone. Disk space is not checked, and sizes are unknown.
func assignWithoutBalancer(ctx context.Context, adm Client, op *balance.Operation) (*balance.Status, error) {
	all, err := ListPartitions(ctx, adm, op.Topic)
	if err != nil {
		return nil, err
	}
	if op.Partition < 0 || int(op.Partition) >= len(all) {
		return nil, fmt.Errorf("%s: %w", PartitionName(op.Topic, op.Partition), kerr.UnknownTopicOrPartition)
	}
	p := &all[op.Partition]
	m := balance.Move{
		Topic: op.Topic, Partition: op.Partition, From: without(p.Replicas, p.Adding), To: without(p.Replicas, p.Removing),
		Reason: balance.ReasonAssignment, Running: p.IsReassigning(),
	}
	s := &balance.Status{State: balance.StateDone, Moves: []balance.Move{}, Blocked: []balance.Blocked{}, Losses: []balance.Loss{}}
	switch {
	case op.Action == balance.Start:
		m.To, m.Running = op.Replicas, false
		s.State, s.Moves, s.PendingMoves = balance.StatePlanned, append(s.Moves, m), 1
	case m.Running:
		s.State, s.Moves, s.RunningMoves = balance.StateRunning, append(s.Moves, m), 1
	case op.Action == balance.Cancel:
		return s, nil
	case !slices.Equal(m.To, op.Replicas):
		s.State = balance.StateCanceled
	}
	if op.DryRun && op.Action == balance.Start {
		return s, checkReplicas(ctx, adm, op.Replicas)
	}
	if !op.IsChange() {
		return s, nil
	}
	var req kadm.AlterPartitionAssignmentsReq
	s.State = balance.StateRunning
	if op.Action == balance.Start {
		req.Assign(op.Topic, op.Partition, op.Replicas)
	} else {
		req.CancelAssign(op.Topic, op.Partition)
		s.State = balance.StateCanceled
	}
	resp, err := adm.AlterPartitionAssignments(ctx, req)
	if err != nil {
		return nil, err
	}
	result := resp[op.Topic][op.Partition]
	return s, WithMessage(result.Err, result.ErrMessage)
}

// checkReplicas returns kerr.InvalidReplicaAssignment if a broker is not registered or is listed twice.
func checkReplicas(ctx context.Context, adm Client, replicas []int32) error {
	cluster, err := describeBrokers(ctx, adm)
	if err != nil {
		return err
	}
	for i, id := range replicas {
		if !slices.ContainsFunc(cluster.Brokers, func(b Broker) bool { return b.ID == id }) {
			return WithMessage(kerr.InvalidReplicaAssignment, fmt.Sprintf("the cluster has no broker %d", id))
		}
		if slices.Contains(replicas[:i], id) {
			return WithMessage(kerr.InvalidReplicaAssignment, fmt.Sprintf("broker %d is listed twice", id))
		}
	}
	return nil
}

// without returns the IDs that are not in others, in their original order.
func without(ids, others []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return slices.Contains(others, id) })
}
