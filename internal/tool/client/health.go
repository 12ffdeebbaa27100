package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/balance"
)

// Health is the output of `cluster health --format json`.
type Health struct {
	Healthy bool `json:"healthy"`
	// Problems explains in one line each why Healthy is false.
	Problems   []string `json:"problems"`
	Controller int32    `json:"controller"` // -1 if there is none
	Brokers    []int32  `json:"brokers"`    // those that are up
	// BrokersDown lists the brokers that are fenced or unregistered, except decommissioned ones without replicas.
	BrokersDown     []int32 `json:"brokers_down"`
	Voters          []int32 `json:"voters"`
	VotersDown      []int32 `json:"voters_down"`
	Partitions      int     `json:"partitions"`
	Offline         int     `json:"offline_partitions"`
	UnderReplicated int     `json:"under_replicated_partitions"`
	UnderMinISR     int     `json:"under_min_isr_partitions"`
	// Balancer is null without a controller, and for Apache Kafka. Its lists of moves are empty.
	Balancer *balance.Status `json:"balancer"`
}

// clusterState is the input of the health checks.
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

// maxQuorumLagMs is how long a node may be behind the leader of the metadata log and still count as up.
const maxQuorumLagMs = 5000

// IsDown reports whether n, one of the quorum's nodes, is fenced, lags behind the leader of the metadata log, or is
// not a member. The last applies to a replaced directory, however recently it was caught up.
func (n *QuorumNode) IsDown(quorum []QuorumNode, fenced bool) bool {
	return n.Role != RoleLeader && (fenced || n.Node < 0 || slices.ContainsFunc(quorum, func(other QuorumNode) bool {
		return other.CaughtUp-n.CaughtUp > maxQuorumLagMs // by the controller's clock
	}))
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

// checkVoters returns why the metadata quorum tolerates fewer failures than usual, or "".
func (s *clusterState) checkVoters() string {
	voters, down := s.listNodes(true)
	switch {
	case slices.Contains(down, -1):
		return "metadata quorum voters down: " + JoinIDs(down) + " (-1 was replaced, or has not joined yet)"
	case len(down) > 0:
		return "metadata quorum voters down: " + JoinIDs(down)
	case slices.ContainsFunc(s.nodes, func(n QuorumNode) bool { return n.awaitsPromotion }):
		return fmt.Sprintf("the metadata quorum has %d voters, and is waiting to promote another", len(voters))
	}
	return ""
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

// CheckHealth reports whether the cluster has a controller, all its brokers and voters, and all replicas in sync.
// Reassignments do not make it unhealthy. It fails only if the state of the cluster or of its balancer cannot be
// described; problems are in the result.
func CheckHealth(ctx context.Context, adm Client) (*Health, error) {
	s, err := describeState(ctx, adm)
	if err != nil {
		return nil, err
	}
	h := &Health{Controller: s.Controller, Partitions: len(s.partitions), Problems: []string{}, Brokers: []int32{}}
	var retired []int32
	if s.Controller < 0 {
		h.Problems = append(h.Problems, ErrNoController.Error())
	} else if h.Balancer, err = SendOperation(ctx, adm, balance.Operation{Kind: balance.All, Action: balance.Describe}); err == nil {
		h.Balancer.Moves, retired = []balance.Move{}, h.Balancer.Decommissioning
	} else if !errors.Is(err, ErrNoBalancer) {
		return nil, err
	}
	var expected []int32
	for _, b := range s.Brokers {
		if !b.Fenced {
			h.Brokers = append(h.Brokers, b.ID)
		} else if !slices.Contains(retired, b.ID) {
			expected = append(expected, b.ID)
		}
	}
	for _, p := range s.partitions {
		expected = append(expected, without(without(p.Replicas, h.Brokers), expected)...)
	}
	h.BrokersDown = orEmpty(slices.Sorted(slices.Values(expected)))
	if len(expected) > 0 {
		h.Problems = append(h.Problems, "brokers down: "+JoinIDs(h.BrokersDown))
	}
	h.Voters, h.VotersDown = s.listNodes(true)
	if problem := s.checkVoters(); problem != "" {
		h.Problems = append(h.Problems, problem)
	}
	for _, check := range []struct {
		count *int
		match func(*PartitionState) bool
		state string
	}{
		{&h.Offline, (*PartitionState).IsOffline, "offline"},
		{&h.UnderMinISR, (*PartitionState).IsUnderMinISR, "below min.insync.replicas"},
		{&h.UnderReplicated, (*PartitionState).IsUnderReplicated, "under-replicated"},
	} {
		names := s.selectPartitions(check.match)
		*check.count, h.Problems = len(names), appendProblem(h.Problems, names, check.state)
	}
	h.Healthy = len(h.Problems) == 0
	return h, nil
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
