package client

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// dependents counts the partitions whose only replica is a node, and the other leaderless ones that wait for it.
func dependents(ctx context.Context, adm Client, node int32) (only, awaited int, err error) {
	topics, err := adm.ListTopicsWithInternal(ctx)
	if err != nil {
		return 0, 0, err
	}
	leaderless := false
	for _, t := range topics {
		for _, p := range t.Partitions {
			switch {
			case !slices.Contains(p.Replicas, node):
			case len(p.Replicas) == 1:
				only++
			case p.Leader < 0:
				leaderless = true
			}
		}
	}
	if leaderless {
		awaited, err = countAwaited(ctx, adm, node)
	}
	if err != nil && IsTooOld(err) {
		err = nil // the cluster doesn't tell which replicas are eligible
	}
	return only, awaited, err
}

// countAwaited counts the leaderless partitions of several replicas that only one node may lead.
func countAwaited(ctx context.Context, adm Client, node int32) (n int, err error) {
	cluster, err := DescribeCluster(ctx, adm)
	if err != nil {
		return 0, err
	}
	removed := func(id int32) bool { // a removed broker stays in the lists of its partitions
		return id != node && !slices.ContainsFunc(cluster.Brokers, func(b Broker) bool { return b.ID == id })
	}
	req := kmsg.NewPtrDescribeTopicPartitionsRequest()
	for {
		resp, err := req.RequestWith(ctx, adm.Wire)
		if err != nil {
			return 0, err
		}
		for _, t := range resp.Topics {
			for _, p := range t.Partitions {
				mayLead := slices.DeleteFunc(slices.Concat(p.ISR, p.EligibleLeaderReplicas), removed)
				if len(mayLead) == 0 {
					mayLead = slices.DeleteFunc(p.LastKnownELR, removed)
				}
				if p.LeaderID < 0 && len(p.Replicas) > 1 && slices.Equal(mayLead, []int32{node}) {
					n++
				}
			}
		}
		next := resp.NextCursor
		if next == nil {
			return n, nil
		}
		req.Cursor = &kmsg.DescribeTopicPartitionsRequestCursor{Topic: next.Topic, Partition: next.Partition}
	}
}
