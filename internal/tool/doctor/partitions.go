package doctor

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// checkReplicationFactor reports topics that one disk failure would lose.
func checkReplicationFactor(ctx context.Context, c *cluster, r *result) error {
	var topics []string
	for i := range c.partitions {
		if p := &c.partitions[i]; len(p.replicas) == 1 {
			topics = append(topics, p.Topic)
		}
	}
	topics = slices.Compact(topics)
	slices.SortFunc(topics, health.CompareTopics)
	f := Finding{
		ID: "single-replica", Severity: Warning, Summary: count(topics, "topic") + " with a single replica",
		Fix: "Raise the replication factor. With one replica, a topic is unavailable during a restart, and is lost if its disk fails.",
	}
	brokers := len(c.brokers) + len(c.fenced)
	if brokers == 1 {
		f.Severity = Info
		f.Fix = "With one broker, a disk failure loses all data. Take backups, or add brokers."
		f.show("jocko offline-backup create --help")
	} else {
		f.show("jocko topic list --long")
	}
	factor := int16(min(brokers, 3))
	for _, t := range topics {
		f.addEvidence(Subject{Topic: t}, "topic "+t)
		flags := fmt.Sprint("--replication-factor ", factor)
		if client.IsInternalTopic(t) {
			flags += " --force"
		}
		if brokers > 1 {
			op := balance.Operation{Kind: balance.ReplicationFactor, Topic: t, ReplicationFactor: factor}
			c.suggestOperation(ctx, &f, Fixes, formatCommand("topic alter", flags, t), op)
		}
	}
	r.addFinding(f)
	return c.limited
}

// A broker is skewed if its count differs from the mean by more than both of these. They are twice the balancer's
// tolerance, so a balanced cluster passes.
const (
	skewRatio = 0.2
	skewCount = 2
)

// checkBalance reports brokers with too many or too few replicas or leaders. Replicas are compared within each rack,
// because rack-aware placement fills small racks more. Skew is only a note: every restart and every new broker causes it,
// and no client fails.
func checkBalance(ctx context.Context, c *cluster, r *result) error {
	if c.limited != nil {
		return c.limited
	}
	if slices.ContainsFunc(c.partitions, func(p partition) bool { return p.leader < 0 || len(p.isr) < len(p.replicas) }) {
		return inapplicable("partitions are degraded or moving") // the counts would be temporary
	}
	f := c.findSkew(c.partitions)
	if len(f.Evidence) > 0 {
		f.show("jocko broker list")
		if c.wouldBeEven(nil) {
			f.Fix = "Elect the preferred leaders. With auto.leader.rebalance.enable, the controller does so within minutes."
		} else {
			c.suggestRebalance(ctx, &f)
		}
		c.suggestElection(ctx, &f)
	}
	r.addFinding(f)
	return nil
}

// isDraining reports whether a broker is meant to lead nothing.
func (c *cluster) isDraining(id int32) bool {
	return slices.Contains(c.balancer().Decommissioning, id) || slices.Contains(c.balancer().Maintenance, id)
}

// findSkew returns a finding that has no evidence if the partitions are evenly distributed.
func (c *cluster) findSkew(partitions []partition) Finding {
	replicas, leaders := make(map[int32]int), make(map[int32]int)
	for i := range partitions {
		leaders[partitions[i].leader]++
		for _, id := range partitions[i].replicas {
			replicas[id]++
		}
	}
	f := Finding{ID: "skew", Severity: Info, Summary: "replicas or leaders are unevenly distributed", Fix: "Rebalance the cluster."}
	active := slices.DeleteFunc(slices.Clone(c.brokers), func(b broker) bool { return c.isDraining(b.id) })
	for _, b := range active {
		peers := slices.DeleteFunc(slices.Clone(active), func(other broker) bool { return other.rack != b.rack })
		addSkew(&f, "replica", replicas, b.id, peers)
		addSkew(&f, "leader", leaders, b.id, active)
	}
	return f
}

// wouldBeEven reports whether the skew would be gone after moves and the election of the preferred leaders.
func (c *cluster) wouldBeEven(moves []balance.Move) bool {
	targets := make(map[protocol.TopicPartition][]int32)
	for i := range moves {
		targets[protocol.TopicPartition{Topic: moves[i].Topic, Partition: moves[i].Partition}] = moves[i].To
	}
	predicted := slices.Clone(c.partitions)
	for i := range predicted {
		p := &predicted[i]
		if to := targets[p.TopicPartition]; len(to) > 0 {
			p.replicas = to
		}
		if !c.isDraining(p.replicas[0]) {
			p.leader = p.replicas[0]
		}
	}
	return len(c.findSkew(predicted).Evidence) == 0
}

// suggestRebalance suggests a rebalance that removes the skew. It unpins the explicitly assigned partitions only if it must.
func (c *cluster) suggestRebalance(ctx context.Context, f *Finding) {
	errNoMoves := errors.New("it would move nothing")
	errUneven := errors.New("it would leave an uneven distribution")
	var err error
	dryRun := func(unpin bool) func() error {
		return func() error {
			var plan *balance.Status
			plan, err = c.planOperation(ctx, balance.Operation{Kind: balance.Rebalance, Unpin: unpin})
			if err != nil {
				return err
			}
			switch moves := plan.PendingMoves + plan.RunningMoves; {
			case moves == 0:
				err = errNoMoves
			case moves == len(plan.Moves) && !c.wouldBeEven(plan.Moves): // a long plan is not listed in full
				err = errUneven
			}
			return err
		}
	}
	f.suggest(Fixes, "jocko cluster rebalance", dryRun(false))
	if errors.Is(err, errNoMoves) || errors.Is(err, errUneven) {
		f.suggest(Fixes, "jocko cluster rebalance --unpin", dryRun(true))
	}
}

// suggestElection suggests electing the preferred leaders if some do not lead, and that removes the skew, alone or after
// a suggested rebalance, which changes only the preferred replicas.
func (c *cluster) suggestElection(ctx context.Context, f *Finding) {
	var displaced []client.PartitionState
	for i := range c.partitions {
		if p := &c.partitions[i]; p.leader != p.replicas[0] {
			displaced = append(displaced, p.state())
		}
	}
	hasRebalance := slices.ContainsFunc(f.Actions, func(a Action) bool { return a.Effect == Fixes })
	if len(displaced) > 0 && (hasRebalance || c.wouldBeEven(nil)) {
		f.suggest(Fixes, "jocko partition elect --all", func() error { return c.checkElections(ctx, displaced) })
	}
}

// addSkew adds evidence if a broker's count deviates too far from the mean of its peers, which include it.
func addSkew(f *Finding, noun string, counts map[int32]int, id int32, peers []broker) {
	var sum int
	for _, b := range peers {
		sum += counts[b.id]
	}
	mean := float64(sum) / float64(len(peers))
	if math.Abs(float64(counts[id])-mean) <= max(skewRatio*mean, skewCount) {
		return
	}
	f.addEvidence(Subject{Broker: &id}, fmt.Sprintf("broker %d has %s; the mean is %.1f", id, client.Plural(int64(counts[id]), noun), mean))
}

// checkTransactions reports open transactions that no coordinator will complete. They hold back the last stable offset
// indefinitely (KIP-664).
func checkTransactions(ctx context.Context, c *cluster, r *result) error {
	partitions := make(map[string][]int32)
	for _, t := range c.onlinePartitions().Sorted() {
		partitions[t.Topic] = t.Partitions
	}
	if c.limited != nil || len(partitions) == 0 { // a transaction that the user cannot see would appear to hang
		return c.limited
	}
	hanging, err := client.FindHangingIn(ctx, c.adm, partitions, -1, c.now.Add(-c.opt.TransactionAge).UnixMilli())
	f := Finding{
		ID: "transaction-hanging", Severity: Critical,
		Summary: count(hanging, "hanging transaction") + ", blocking read_committed consumers and compaction",
		Fix:     "Abort them, unless an ACL that denies DESCRIBE hides their transactional IDs from you.",
	}
	for _, t := range hanging {
		f.addEvidence(partitionSubject(t.Topic, t.Partition), fmt.Sprintf("%s has an open transaction of producer %d from offset %d that no coordinator knows",
			client.PartitionName(t.Topic, t.Partition), t.ProducerID, t.StartOffset))
		name := client.PartitionName(t.Topic, t.Partition)
		f.show(formatCommand("txn find-hanging", "--partition="+name))
		f.suggest(LosesData, formatCommand("txn abort", fmt.Sprint("--start-offset ", t.StartOffset), name), func() error {
			abort := client.Aborted{Topic: t.Topic, Partition: t.Partition}
			if err := abort.Find(ctx, c.adm, t.StartOffset); err != nil {
				return err
			}
			return abort.CheckAbort(ctx, c.adm)
		})
	}
	r.addFinding(f)
	return err
}
