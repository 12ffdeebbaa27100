package console

import (
	"context"
	"errors"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/doctor"
)

// clusterView describes the brokers and the metadata quorum.
type clusterView struct {
	Cluster client.Cluster `json:"cluster"`
	Nodes   []nodeView     `json:"nodes"` // empty if the quorum is unknown
}

type nodeView struct {
	client.QuorumNode
	Down bool `json:"down"`
}

func describeCluster(ctx context.Context, c *call) (*clusterView, error) {
	var incomplete client.Incomplete
	cluster, err := client.DescribeCluster(ctx, c.adm)
	if err := incomplete.Absorb(err); err != nil {
		return nil, err
	}
	var nodes []nodeView
	if cluster.Quorum != nil { // otherwise there is no controller, or the user may not describe it
		quorum, err := client.DescribeLastKnownVoters(ctx, c.adm)
		if err := incomplete.Absorb(err); err != nil {
			return nil, err
		}
		for _, n := range quorum {
			nodes = append(nodes, nodeView{n, n.IsDown(quorum, cluster.IsFenced(n.Node))})
		}
	}
	return &clusterView{Cluster: *cluster, Nodes: nodes}, incomplete.Err()
}

func checkHealth(ctx context.Context, c *call) (*client.Health, error) {
	return client.CheckHealth(ctx, c.adm)
}

// runDoctor runs the checks of `jocko doctor`. The timeout applies to the initial metadata request and then to the
// checks, so both together fit into callTimeout.
func runDoctor(ctx context.Context, c *call) (*doctor.Report, error) {
	return doctor.Run(ctx, c.adm, doctor.Options{Timeout: 3 * brokerTimeout, AvoidLogScans: true})
}

// listReassignments returns the balancer's moves or, for Apache Kafka, the reassignments in the same form.
func listReassignments(ctx context.Context, c *call) (*balance.Status, error) {
	if err := client.CheckController(ctx, c.adm); err != nil { // the request would hold a slot until it times out
		return nil, err
	}
	status, err := client.SendBalancing(ctx, c.adm, balance.Operation{Kind: balance.All, Action: balance.Describe})
	if !errors.Is(err, client.ErrNoBalancer) {
		return status, err
	}
	partitions, err := client.ListPartitions(ctx, c.adm)
	status = new(balance.Status)
	for _, p := range partitions {
		if p.IsReassigning() {
			status.Moves = append(status.Moves, balance.Move{
				Topic: p.Topic, Partition: p.Partition,
				From: excludeBrokers(p.Replicas, p.Adding), To: excludeBrokers(p.Replicas, p.Removing),
				Running: true,
			})
		}
	}
	status.RunningMoves = len(status.Moves)
	return status, err
}

func excludeBrokers(ids, excluded []int32) []int32 {
	return slices.DeleteFunc(slices.Clone(ids), func(id int32) bool { return slices.Contains(excluded, id) })
}

type endOffsetSum struct {
	Topic string `json:"topic"`
	End   int64  `json:"end"`
}

// sumEndOffsets returns the sum of each topic's end offsets, from which the application derives throughput. It omits
// internal topics and those with an unavailable partition.
func sumEndOffsets(ctx context.Context, c *call) ([]endOffsetSum, error) {
	topics, err := c.adm.ListTopicsWithInternal(ctx)
	if err != nil {
		return nil, err
	}
	topics.FilterInternal()
	ends, err := client.ListLeaderOffsets(ctx, c.adm, client.PartitionsOf(topics), client.At(client.AtLatest), 0)
	var sums []endOffsetSum
	for name, t := range topics {
		total := int64(0)
		known := 0
		for _, o := range ends[name] {
			if o.Err == nil && o.Offset >= 0 {
				total += o.Offset
				known++
			}
		}
		if known == len(t.Partitions) && !isInternal(name) {
			sums = append(sums, endOffsetSum{name, total})
		}
	}
	return sums, err
}

func listMirrors(ctx context.Context, c *call) ([]client.Mirror, error) {
	return client.ListMirrorsIfSupported(ctx, c.adm)
}
