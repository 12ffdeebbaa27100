package client

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/monitor/health"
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
		if n.IsDown(s.nodes, s.IsFenced(n.Node)) {
			down = append(down, n.Node)
		}
	}
	return all, down
}

// StopCheck is the output of `broker safe-to-stop --format json`.
type StopCheck struct {
	Brokers []int32 `json:"brokers"`
	Safe    bool    `json:"safe"`
	// Problems explains in one line each why Safe is false.
	Problems []string `json:"problems"`
}

// CheckStop reports whether all partitions keep accepting acks=all writes, and the metadata quorum keeps its majority,
// if the given brokers stop together. An in-sync replica that the health report doubts, such as a corrupt one or one on
// a full disk, does not count. ignoreUnreplicated skips the partitions that have a single replica. It fails if a broker is
// unknown or the state of the cluster cannot be described; problems are in the result.
func CheckStop(ctx context.Context, adm Client, brokers []int32, ignoreUnreplicated bool) (*StopCheck, error) {
	s, err := describeState(ctx, adm)
	if err != nil {
		return nil, err
	}
	for _, id := range brokers {
		if _, found := s.findNode(id); !found {
			return nil, fmt.Errorf("the cluster has no broker %d", id)
		}
	}
	report, err := describeHealth(ctx, adm)
	if err != nil {
		return nil, err
	}
	check := &StopCheck{Brokers: brokers, Problems: []string{}}
	if problem := s.checkQuorumWithout(brokers, report.VotersDown); problem != "" {
		check.Problems = append(check.Problems, problem)
	}
	byOutcome := make(map[string][]health.PartitionID)
	for i := range s.partitions {
		p := &s.partitions[i]
		outcome := predictStop(p, brokers, report)
		if outcome == "" || outcome == unreplicatedOutcome && ignoreUnreplicated {
			continue
		}
		byOutcome[outcome] = append(byOutcome[outcome], p.id())
	}
	for _, outcome := range slices.Sorted(maps.Keys(byOutcome)) {
		check.Problems = append(check.Problems, health.SummarizePartitions(byOutcome[outcome], outcome))
	}
	check.Safe = len(check.Problems) == 0
	return check, nil
}

func (p *PartitionState) id() health.PartitionID {
	return health.PartitionID{Topic: p.Topic, Partition: p.Partition}
}

const unreplicatedOutcome = "with a single replica would go offline"

// predictStop returns the harm to a partition if brokers stop, as the words that follow "3 partitions", or "".
func predictStop(p *PartitionState, stopping []int32, report *health.Report) string {
	remaining := without(p.ISR, stopping)
	switch {
	case len(remaining) == len(p.ISR):
		return ""
	case len(without(p.Replicas, p.Adding)) == 1:
		return unreplicatedOutcome
	case len(remaining) == 0:
		return "would go offline"
	case len(remaining) < p.MinISR:
		return "would fall below min.insync.replicas"
	}
	sound := len(remaining)
	for _, id := range remaining {
		kind := report.Impairment(p.id(), id)
		if kind == "" {
			continue
		}
		sound--
		if sound < max(p.MinISR, 1) {
			return fmt.Sprintf("would depend on broker %d, which has the fault %s", id, kind)
		}
	}
	return ""
}

// checkQuorumWithout returns why the metadata quorum would have no majority without the given nodes, or "".
// reportedDown lists the voters that the health report finds down, which may not be fenced yet.
func (s *clusterState) checkQuorumWithout(stopping, reportedDown []int32) string {
	if s.Controller < 0 {
		return ErrNoController.Error()
	}
	voters, down := s.listNodes(true)
	down = append(down, reportedDown...)
	remaining := without(without(voters, down), stopping)
	observers, observersDown := s.listNodes(false)
	observers = without(observers, s.brokersOnly)
	_, transfersVote := s.Features[jockoVersionFeature] // the sole voter does so when it shuts down cleanly
	transfersVote = transfersVote && len(voters) == 1 && len(without(without(observers, observersDown), stopping)) > 0
	if 2*len(remaining) > len(voters) || transfersVote || len(without(stopping, down)) == 0 {
		return ""
	}
	return fmt.Sprintf("the metadata quorum would lose its majority: %d of %s would be up", len(remaining), Plural(int64(len(voters)), "voter"))
}
