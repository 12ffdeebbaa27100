package doctor

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// checkPartitions reports partitions without a leader or with replicas outside the ISR.
func checkPartitions(ctx context.Context, c *cluster, r *result) error {
	var offline, belowMin, lagging, topics []string
	var degraded []*partition
	for i := range c.partitions {
		switch p := &c.partitions[i]; {
		case p.leader < 0:
			offline = append(offline, fmt.Sprintf("%s has its replicas on %s", p, client.NameIDs("broker", p.replicas...)))
		case len(c.missingFromISR(p)) > 0:
			degraded = append(degraded, p)
			topics = append(topics, p.Topic)
		}
	}
	minISR, err := client.DescribeMinISRs(ctx, c.adm, slices.Compact(topics))
	r.skip(err)
	for _, p := range degraded {
		line := fmt.Sprintf("%s has ISR %s and lacks %s", p, client.ListIDs(p.isr), client.NameIDs("broker", c.missingFromISR(p)...))
		// As in Kafka, the effective minimum is at most the replication factor. Replicas being added do not count.
		factor := len(p.replicas) - len(c.reassignments()[p.TopicPartition])
		if n := config.MinISR(minISR[p.Topic], factor); len(p.isr) < n {
			belowMin = append(belowMin, fmt.Sprintf("%s; min.insync.replicas is %d", line, n))
		} else {
			lagging = append(lagging, line)
		}
	}
	r.addFinding(Finding{
		ID: "partitions-offline", Severity: Critical, Summary: count(offline, "partition") + " without a leader", Evidence: offline,
		Fix: "Start their brokers, with the volumes that they last used, or repair their disks. If those are " +
			"permanently lost, an unclean election resumes from another replica, and loses the records that it lacks.",
		Commands: []string{"jocko partition list --offline", "jocko partition elect --all --unclean --dry-run"},
	})
	const restore = "Start the missing brokers, or check their disks and network. Do not stop another broker until then."
	r.addFinding(Finding{
		ID: "partitions-under-min-isr", Severity: Critical, Evidence: belowMin,
		Summary: count(belowMin, "partition") + " below min.insync.replicas, rejecting acks=all writes",
		Fix:     restore, Commands: []string{"jocko partition list --under-replicated"},
	})
	r.addFinding(Finding{
		ID: "partitions-under-replicated", Severity: Warning, Summary: count(lagging, "under-replicated partition"),
		Evidence: lagging, Fix: restore, Commands: []string{"jocko partition list --under-replicated"},
	})
	return c.limited
}

// missingFromISR returns the replicas that are neither in the ISR nor being added by a reassignment.
func (c *cluster) missingFromISR(p *partition) []int32 {
	if len(p.isr) == len(p.replicas) {
		return nil
	}
	adding := c.reassignments()[p.TopicPartition]
	return slices.DeleteFunc(slices.Clone(p.replicas), func(id int32) bool {
		return slices.Contains(p.isr, id) || slices.Contains(adding, id)
	})
}

// checkReplicationFactor reports topics that one disk failure would lose.
func checkReplicationFactor(_ context.Context, c *cluster, r *result) error {
	var topics []string
	for i := range c.partitions {
		if p := &c.partitions[i]; len(p.replicas) == 1 {
			topics = append(topics, p.Topic)
		}
	}
	topics = slices.Compact(topics)
	f := Finding{
		ID: "single-replica", Severity: Warning, Summary: count(topics, "topic") + " with a single replica",
		Fix: "Raise the replication factor. Until then, a restart makes them unavailable and a disk failure loses them.",
	}
	brokers := len(c.brokers) + len(c.fenced)
	for _, t := range topics {
		f.Evidence = append(f.Evidence, "topic "+t)
		f.Commands = append(f.Commands, formatCommand("topic alter", fmt.Sprint("--replication-factor ", min(brokers, 3)), t))
	}
	if brokers == 1 {
		f.Severity = Info
		f.Fix = "With one broker, a disk failure loses all data. Take backups, or add brokers."
		f.Commands = []string{"jocko backup create --help"}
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
// because rack-aware placement fills small racks more.
func checkBalance(_ context.Context, c *cluster, r *result) error {
	if c.limited != nil {
		return c.limited
	}
	replicas, leaders := make(map[int32]int), make(map[int32]int)
	for i := range c.partitions {
		p := &c.partitions[i]
		if p.leader < 0 || len(p.isr) < len(p.replicas) { // the counts would be temporary
			return inapplicable("partitions are degraded or moving")
		}
		leaders[p.leader]++
		for _, id := range p.replicas {
			replicas[id]++
		}
	}
	var evidence []string
	active := slices.DeleteFunc(slices.Clone(c.brokers), func(b broker) bool {
		return slices.Contains(c.balancer().Decommissioning, b.id) || slices.Contains(c.balancer().Maintenance, b.id)
	})
	for _, b := range active {
		peers := slices.DeleteFunc(slices.Clone(active), func(other broker) bool { return other.rack != b.rack })
		evidence = appendSkew(evidence, "replica", replicas, b.id, peers)
		evidence = appendSkew(evidence, "leader", leaders, b.id, active)
	}
	r.addFinding(Finding{
		ID: "skew", Severity: Warning, Summary: "replicas or leaders are unevenly distributed", Evidence: evidence,
		Fix:      "Rebalance the cluster. Add --unpin to also move partitions that were assigned explicitly.",
		Commands: []string{"jocko cluster rebalance --dry-run", "jocko cluster rebalance"},
	})
	return nil
}

// appendSkew adds a line to evidence if a broker's count deviates too far from the mean of its peers, which include it.
func appendSkew(evidence []string, noun string, counts map[int32]int, id int32, peers []broker) []string {
	var sum int
	for _, b := range peers {
		sum += counts[b.id]
	}
	mean := float64(sum) / float64(len(peers))
	if math.Abs(float64(counts[id])-mean) <= max(skewRatio*mean, skewCount) {
		return evidence
	}
	return append(evidence, fmt.Sprintf("broker %d has %s; the mean is %.1f", id, client.Plural(int64(counts[id]), noun), mean))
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
		Fix:     "Confirm as a user who may describe all transactional IDs, and abort them.",
	}
	for _, t := range hanging {
		f.Evidence = append(f.Evidence, fmt.Sprintf("%s has an open transaction of producer %d from offset %d that no coordinator knows",
			client.PartitionName(t.Topic, t.Partition), t.ProducerID, t.StartOffset))
		f.Commands = append(f.Commands,
			formatCommand("txn abort", fmt.Sprint("--start-offset ", t.StartOffset), client.PartitionName(t.Topic, t.Partition)))
	}
	r.addFinding(f)
	return err
}
