package client

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/health"
)

// clusterState is what Kafka's APIs say about a cluster's brokers, quorum and partitions.
type clusterState struct {
	*Cluster
	nodes      []QuorumNode // nil without a controller
	partitions []PartitionState
}

func describeState(ctx context.Context, adm Client) (s clusterState, err error) {
	if s.Cluster, err = describeBrokers(ctx, adm); err != nil {
		return s, err
	}
	if s.partitions, err = listPartitions(ctx, adm, nil, true); err != nil || s.Controller < 0 {
		return s, err
	}
	s.nodes, err = DescribeVoters(ctx, adm)
	return s, err
}

// IsDown reports whether n, one of the quorum's nodes, is fenced, lags behind the leader of the metadata log, or is
// not a member. The last applies to a replaced directory, however recently it was caught up.
func (n *QuorumNode) IsDown(quorum []QuorumNode, fenced bool) bool {
	return n.Role != RoleLeader && (fenced || n.Node < 0 || n.isLagging(quorum))
}

func (n *QuorumNode) isLagging(quorum []QuorumNode) bool {
	return n.Role != RoleLeader && slices.ContainsFunc(quorum, func(other QuorumNode) bool {
		return other.CaughtUp-n.CaughtUp > health.Patience.Milliseconds() // by the controller's clock
	})
}

// listNodes returns the voters or the observers of the metadata quorum, and those among them that are down.
func (s *clusterState) listNodes(voters bool) (all, down []int32) {
	all, down = []int32{}, []int32{}
	for _, n := range s.nodes {
		if isVoter := n.Role != RoleObserver; isVoter != voters {
			continue
		}
		all = append(all, n.Node)
		if n.IsDown(s.nodes, slices.ContainsFunc(s.Brokers, func(b Broker) bool { return b.ID == n.Node && b.Fenced })) {
			down = append(down, n.Node)
		}
	}
	return all, down
}

// selectPartitions returns the names of the partitions that match.
func (s *clusterState) selectPartitions(match func(*PartitionState) bool) (names []string) {
	for i := range s.partitions {
		if match(&s.partitions[i]) {
			names = append(names, s.partitions[i].Name())
		}
	}
	return names
}

// appendProblem appends a line about the named partitions, if there are any.
func appendProblem(problems, names []string, state string) []string {
	if len(names) == 0 {
		return problems
	}
	examples := strings.Join(names[:min(len(names), 3)], ", ")
	if len(names) > 3 {
		examples += ", ..."
	}
	return append(problems, fmt.Sprintf("%s %s (%s)", Plural(int64(len(names)), "partition"), state, examples))
}

// StopCheck is the output of `broker safe-to-stop --format json`.
type StopCheck struct {
	Brokers []int32 `json:"brokers"`
	Safe    bool    `json:"safe"`
	// Problems explains in one line each why Safe is false.
	Problems []string `json:"problems"`
}

// CheckStop reports whether all partitions keep accepting acks=all writes, and the metadata quorum keeps its majority,
// if the given brokers stop together. ignoreUnreplicated skips the partitions that have a single replica. It fails if a
// broker is unknown or the state of the cluster cannot be described; problems are in the result.
func CheckStop(ctx context.Context, adm Client, brokers []int32, ignoreUnreplicated bool) (*StopCheck, error) {
	s, err := describeState(ctx, adm)
	if err != nil {
		return nil, err
	}
	for _, id := range brokers {
		if !slices.ContainsFunc(s.Brokers, func(b Broker) bool { return b.ID == id }) {
			return nil, fmt.Errorf("the cluster has no broker %d", id)
		}
	}
	check := &StopCheck{Brokers: brokers, Problems: []string{}}
	if problem := s.checkQuorumWithout(brokers); problem != "" {
		check.Problems = append(check.Problems, problem)
	}
	selectAffected := func(match func(p *PartitionState, remaining int) bool) []string {
		return s.selectPartitions(func(p *PartitionState) bool {
			remaining := len(without(p.ISR, brokers))
			return remaining < len(p.ISR) && match(p, remaining)
		})
	}
	isUnreplicated := func(p *PartitionState) bool { return len(without(p.Replicas, p.Adding)) == 1 }
	check.Problems = appendProblem(check.Problems, selectAffected(func(p *PartitionState, _ int) bool {
		return isUnreplicated(p) && !ignoreUnreplicated
	}), "with a single replica would go offline")
	check.Problems = appendProblem(check.Problems, selectAffected(func(p *PartitionState, remaining int) bool {
		return !isUnreplicated(p) && remaining == 0
	}), "would go offline")
	check.Problems = appendProblem(check.Problems, selectAffected(func(p *PartitionState, remaining int) bool {
		return remaining > 0 && remaining < p.MinISR
	}), "would fall below min.insync.replicas")
	check.Safe = len(check.Problems) == 0
	return check, nil
}

// checkQuorumWithout returns why the metadata quorum would have no majority without the given nodes, or "".
func (s *clusterState) checkQuorumWithout(stopping []int32) string {
	if s.Controller < 0 {
		return ErrNoController.Error()
	}
	voters, down := s.listNodes(true)
	remaining := without(without(voters, down), stopping)
	observers, observersDown := s.listNodes(false)
	_, transfersVote := s.Features[jockoVersionFeature] // the sole voter does so when it shuts down cleanly
	transfersVote = transfersVote && len(voters) == 1 && len(without(without(observers, observersDown), stopping)) > 0
	if 2*len(remaining) > len(voters) || transfersVote || len(without(stopping, down)) == 0 {
		return ""
	}
	return fmt.Sprintf("the metadata quorum would lose its majority: %d of %s would be up", len(remaining), Plural(int64(len(voters)), "voter"))
}
