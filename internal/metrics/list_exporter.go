package metrics

import "strconv"

// exporterMetrics has the names, labels and values of github.com/danielqsj/kafka_exporter, and two gauges that count
// what is missing. Labels are in alphabetical order, as in its output.
var exporterMetrics = []exporterMetric{
	exporterGauge("kafka_brokers", "Brokers that are not fenced.",
		func(c *Cluster, emit emitSeries) { emit(int64(len(c.Brokers))) }),
	exporterGauge("kafka_broker_info", "Always 1. The address is that of the inter-broker listener.",
		func(c *Cluster, emit emitSeries) {
			for _, b := range c.Brokers {
				emit(1, b.Address, strconv.Itoa(int(b.ID)))
			}
		}, "address", "id"),
	exporterGauge("kafka_topic_partitions", "Partitions of a topic.",
		func(c *Cluster, emit emitSeries) {
			for _, t := range c.Topics {
				emit(int64(len(t.Partitions)), t.Name)
			}
		}, "topic"),

	partitionGauge("kafka_topic_partition_current_offset", "The high watermark.",
		func(p *ClusterPartition) (int64, bool) { return p.End, p.End >= 0 }),
	partitionGauge("kafka_topic_partition_oldest_offset", "The log start offset.",
		func(p *ClusterPartition) (int64, bool) { return p.Start, p.Start >= 0 }),
	partitionGauge("kafka_topic_partition_leader", "The leader, or -1 if there is none.",
		func(p *ClusterPartition) (int64, bool) { return int64(p.Leader), true }),
	partitionGauge("kafka_topic_partition_leader_is_preferred", "1 if the first replica is the leader.",
		func(p *ClusterPartition) (int64, bool) { return int64(Bool(p.IsPreferred)), true }),
	partitionGauge("kafka_topic_partition_replicas", "Assigned replicas.",
		func(p *ClusterPartition) (int64, bool) { return int64(p.Replicas), true }),
	partitionGauge("kafka_topic_partition_in_sync_replica", "Replicas in the ISR.",
		func(p *ClusterPartition) (int64, bool) { return int64(p.InSync), true }),
	partitionGauge("kafka_topic_partition_under_replicated_partition", "1 if a replica is not in the ISR.",
		func(p *ClusterPartition) (int64, bool) { return int64(Bool(p.InSync < p.Replicas)), true }),

	exporterGauge("kafka_consumergroup_members", "Members of a group.",
		func(c *Cluster, emit emitSeries) {
			for _, g := range c.Groups {
				emit(int64(g.Members), groupLabel(g.ID))
			}
		}, "consumergroup"),
	positionGauge("kafka_consumergroup_current_offset",
		"The committed offset, or -1 if the group has one only in other partitions of the topic.",
		func(committed, _ int64) (int64, bool) { return committed, true }),
	positionSum("kafka_consumergroup_current_offset_sum", "The sum of kafka_consumergroup_current_offset over a topic.",
		func(committed, _ int64) (int64, bool) { return committed, true }),
	positionGauge("kafka_consumergroup_lag", "The high watermark minus the committed offset, or -1 if there is no such offset.",
		func(committed, end int64) (int64, bool) {
			if committed < 0 {
				return -1, true
			}
			return end - committed, end >= 0
		}),
	positionSum("kafka_consumergroup_lag_sum", "The lag in a topic's partitions that have a committed offset.",
		func(committed, end int64) (int64, bool) { return end - committed, committed >= 0 && end >= 0 }),

	exporterGauge("jocko_exporter_unknown_partitions",
		"Partitions without series for their offsets and lag, because no leader responded. Sums of lag omit them.",
		func(c *Cluster, emit emitSeries) { emit(c.countUnknownPartitions()) }),
	exporterGauge("jocko_exporter_unknown_coordinator_partitions",
		"Partitions of __consumer_offsets whose groups have no series, because no coordinator responded.",
		func(c *Cluster, emit emitSeries) { emit(int64(c.UnknownShards)) }),
}

func exporterGauge(name, help string, collect func(*Cluster, emitSeries), labels ...string) exporterMetric {
	return exporterMetric{
		Metric{Name: name, Help: help, Kind: GaugeKind, Labels: labels, Section: "kafka_exporter"}, collect,
	}
}

// partitionGauge declares a metric with a series for each partition whose value is known.
func partitionGauge(name, help string, value func(*ClusterPartition) (_ int64, isKnown bool)) exporterMetric {
	return exporterGauge(name, help, func(c *Cluster, emit emitSeries) {
		for _, t := range c.Topics {
			for i := range t.Partitions {
				if v, isKnown := value(&t.Partitions[i]); isKnown {
					emit(v, strconv.Itoa(i), t.Name)
				}
			}
		}
	}, "partition", "topic")
}

// A positionValue derives a value from a group's committed offset and the partition's high watermark.
type positionValue func(committed, end int64) (_ int64, isKnown bool)

// positionGauge declares a metric with a series for each group and partition whose value is known.
func positionGauge(name, help string, value positionValue) exporterMetric {
	return exporterGauge(name, help, func(c *Cluster, emit emitSeries) {
		c.visitCommitted(func(group string, t *ClusterTopic, offsets []int64) {
			for i, committed := range offsets {
				if v, isKnown := value(committed, t.Partitions[i].End); isKnown {
					emit(v, group, strconv.Itoa(i), t.Name)
				}
			}
		})
	}, "consumergroup", "partition", "topic")
}

// positionSum declares a metric that sums the known values of a group in a topic. It has no series if none is known.
func positionSum(name, help string, value positionValue) exporterMetric {
	return exporterGauge(name, help, func(c *Cluster, emit emitSeries) {
		c.visitCommitted(func(group string, t *ClusterTopic, offsets []int64) {
			var sum, known int64
			for i, committed := range offsets {
				if v, isKnown := value(committed, t.Partitions[i].End); isKnown {
					sum += v
					known++
				}
			}
			if known > 0 {
				emit(sum, group, t.Name)
			}
		})
	}, "consumergroup", "topic")
}

// visitCommitted calls visit with each group's label and its offsets in each topic.
func (c *Cluster) visitCommitted(visit func(group string, t *ClusterTopic, offsets []int64)) {
	for _, g := range c.Groups {
		label := groupLabel(g.ID)
		for t, offsets := range g.Committed {
			visit(label, t, offsets)
		}
	}
}

func (c *Cluster) countUnknownPartitions() (unknown int64) {
	for _, t := range c.Topics {
		for _, p := range t.Partitions {
			if p.End < 0 || p.Start < 0 {
				unknown++
			}
		}
	}
	return unknown
}
