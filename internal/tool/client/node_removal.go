package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// removalImpact describes the partitions that have a replica on a node.
type removalImpact struct {
	total        int      // all partitions with a replica on the node
	onlyReplica  int      // those with no other replica
	onlyEligible int      // other leaderless partitions for which only this node is eligible to lead
	listing      []string // a line for each topic, with the names of its partitions
}

// assessRemoval finds the partitions that would lose a replica if node were removed.
func assessRemoval(ctx context.Context, adm Client, node int32) (impact removalImpact, err error) {
	topics, err := adm.ListTopicsWithInternal(ctx)
	if err != nil {
		return impact, err
	}
	leaderless := false
	for _, t := range topics.Sorted() {
		var names []string
		for _, p := range t.Partitions.Sorted() {
			switch {
			case !slices.Contains(p.Replicas, node):
				continue
			case len(p.Replicas) == 1:
				impact.onlyReplica++
			case p.Leader < 0:
				leaderless = true
			}
			names = append(names, PartitionName(t.Topic, p.Partition))
		}
		if len(names) > 0 {
			impact.total += len(names)
			impact.listing = append(impact.listing, strings.Join(names, ", "))
		}
	}
	if leaderless {
		impact.onlyEligible, err = countOnlyEligible(ctx, adm, node)
	}
	if err != nil && IsUnsupported(err) {
		err = nil // the cluster does not report eligible leader replicas
	}
	return impact, err
}

// check returns an error that names the worst consequence of removing node, or nil if it has no replicas.
func (i removalImpact) check(node int32) error {
	var reason string
	switch {
	case i.onlyReplica > 0:
		reason = fmt.Sprintf("node %d has the only replica of %s; removing it loses those records",
			node, Plural(int64(i.onlyReplica), "partition"))
	case i.onlyEligible > 0:
		reason = fmt.Sprintf("node %d is the only eligible leader of %s: the other replicas may lack acknowledged "+
			"records. Run the node until they are in sync", node, Plural(int64(i.onlyEligible), "partition"))
	case i.total > 0:
		reason = fmt.Sprintf("removing node %d would leave %s under-replicated; below min.insync.replicas, "+
			"acks=all writes fail. Use `jocko broker decommission %[1]d` instead, or replace it "+
			"with an empty node that has node.id=%[1]d", node, Plural(int64(i.total), "partition"))
	default:
		return nil
	}
	return errors.Join(LinesError(reason+". Use --force to remove it anyway."),
		ListError(fmt.Sprint("Partitions with a replica on node ", node), i.listing...))
}

// countOnlyEligible counts the leaderless, replicated partitions for which node is the only eligible leader.
func countOnlyEligible(ctx context.Context, adm Client, node int32) (n int, err error) {
	cluster, err := describeRegistrations(ctx, adm)
	if err != nil {
		return 0, err
	}
	removed := func(id int32) bool { // A removed broker stays in its partitions' replica lists.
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
