package node

import (
	"strconv"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/partition/replication"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// newMetrics creates the registry. Until components register their metrics, it reports only that the node is not
// ready.
func (n *Node) newMetrics() *metrics.Metrics {
	m := metrics.New(metrics.Options{
		Build:     buildInfo(),
		Limits:    n.seriesLimits(),
		APIName:   func(key int16) string { return protocol.Key(key).String() },
		ErrorName: func(code int16) string { return protocol.Error(code).Name() },
	})
	m.Value(metrics.Ready, func() float64 { return metrics.Bool(n.CheckReady() == nil) })
	return m
}

// metadataCounts holds the metadata log's statistics since startup.
type metadataCounts struct {
	proposed, applied, failover metrics.Histogram
	records                     metrics.Counter
}

func (c *metadataCounts) apply(elapsed time.Duration, records int) {
	c.applied.Observe(elapsed)
	c.records.Add(records)
}

// seriesLimits returns the cardinality limits for per-topic, per-group and per-partition series.
func (n *Node) seriesLimits() metrics.Limits {
	return metrics.Limits{
		Topics:     config.MetricsTopicsMax.In(n.static),
		Groups:     config.MetricsGroupsMax.In(n.static),
		Partitions: config.MetricsPartitionsMax.In(n.static),
	}
}

// registerNodeMetrics exports the node's identity, its startup time and its request queues.
func (n *Node) registerNodeMetrics(start time.Duration) {
	n.registerCounter(metrics.UncleanElections, &n.controller.UncleanElections)
	n.registerCounter(metrics.CrashElections, &n.controller.CrashElections)
	n.registerCounter(metrics.ReplicaRebuilds, &n.replicas.Rebuilds)
	n.metrics.Collect(func(emit metrics.Emit) {
		rack := config.BrokerRack.In(n.static)
		emit(metrics.NodeInfo, 1, strconv.Itoa(int(n.store.Self())), n.ClusterID(), rack)
		emit(metrics.StartDuration, start.Seconds())
		s := n.server.Stats()
		emit(metrics.RequestsPending, float64(s.Pending))
		emit(metrics.UnauthenticatedConnections, float64(s.Unauthenticated))
		emit(metrics.ResponsesQueued, float64(s.Queued))
		emit(metrics.RequestMemoryLimit, float64(s.MemoryLimit))
		emit(metrics.RequestMemoryWaiting, float64(s.MemoryWaiting))
	})
}

// registerMetadataMetrics exports the metrics of the metadata log and the cluster's partitions.
func (n *Node) registerMetadataMetrics() {
	n.metrics.Histogram(metrics.MetadataPropose, &n.metadata.proposed)
	n.metrics.Histogram(metrics.Failover, &n.metadata.failover)
	n.metrics.Histogram(metrics.MetadataApply, &n.metadata.applied)
	n.metrics.Collect(n.scrapeQuorum)
	n.metrics.CollectAsync(n.scrapeMetadataDisk)
	n.metrics.CollectAsync(n.scrapePartitions)
}

func (n *Node) scrapeQuorum(emit metrics.Emit) {
	s := n.raft.Status()
	emit(metrics.ControllerActive, metrics.Bool(n.raft.IsLeader()))
	emit(metrics.ControllerID, float64(s.LeaderID))
	emit(metrics.MetadataTerm, float64(s.Term))
	emit(metrics.MetadataLastIndex, float64(s.LastIndex))
	emit(metrics.MetadataCommitted, float64(s.CommitIndex))
	emit(metrics.MetadataApplied, float64(s.Applied))
	emit(metrics.MetadataRecords, float64(n.metadata.records.Load()))
	active, fenced := 0, 0
	for b := range n.raft.Image().DataBrokers() {
		if b.Fenced {
			fenced++
		} else {
			active++
		}
	}
	emit(metrics.Brokers, float64(active))
	emit(metrics.BrokersFenced, float64(fenced))
}

// scrapeMetadataDisk emits the metadata log's disk usage, or nothing if the disk is unreadable.
func (n *Node) scrapeMetadataDisk(emit metrics.Emit) {
	s, err := n.raft.DiskStats()
	if err != nil {
		return
	}
	emit(metrics.MetadataLogBytes, float64(s.LogBytes))
	emit(metrics.MetadataSnapshotBytes, float64(s.SnapshotBytes))
	emit(metrics.MetadataSnapshotIndex, float64(s.SnapshotIndex))
	emit(metrics.MetadataSnapshotTime, unixSeconds(s.SnapshotTime))
}

// unixSeconds converts t to a Prometheus timestamp. The zero time becomes 0.
func unixSeconds(t time.Time) float64 {
	if t.IsZero() {
		return 0
	}
	return float64(t.UnixMilli()) / 1000
}

// scrapePartitions emits the metrics of the cluster's partitions and this broker's replicas.
func (n *Node) scrapePartitions(emit metrics.Emit) {
	image := n.raft.Image().Visible()
	own := n.countReplicas(emit)
	own.emit(emit)
	emit(metrics.Topics, float64(image.TopicCount()))
	emit(metrics.Partitions, float64(image.PartitionCount()))
	leaderless, reassigning, imbalance := countPartitions(image)
	emit(metrics.PartitionsOffline, float64(leaderless+own.ledOffline))
	emit(metrics.PartitionsReassigning, float64(reassigning))
	moves := n.controller.MoveStats()
	emit(metrics.BalancerMoves, float64(moves.Pending), "pending")
	emit(metrics.BalancerMoves, float64(moves.Blocked), "blocked")
	emit(metrics.BalancerMoves, float64(moves.Stalled), "stalled")
	emit(metrics.BalancerBytes, float64(moves.Bytes))
	emit(metrics.PreferredImbalance, float64(imbalance))
	emit(metrics.ReplicaLagMax, float64(own.lag))
	counts := new(replication.Counters) // all zero on a standalone node
	if n.replicating != nil {
		counts = &n.replicating.Counters
	}
	emit(metrics.ISRShrinks, float64(counts.Shrinks.Load()))
	emit(metrics.ISRExpands, float64(counts.Expands.Load()))
}

// countPartitions scans all partitions of the cluster.
func countPartitions(image *metadata.Image) (leaderless, reassigning, imbalance int) {
	for t := range image.Topics() {
		for _, p := range t.Partitions {
			if p.Leader < 0 {
				leaderless++
			}
			if len(p.Adding) > 0 || len(p.Removing) > 0 {
				reassigning++
			}
			if len(p.Replicas) > 0 && p.Leader != p.Replicas[0] {
				imbalance++
			}
		}
	}
	return leaderless, reassigning, imbalance
}

// replicaCounts aggregates the state of this broker's replicas.
type replicaCounts struct {
	total, leading, offline, ledOffline    int
	underReplicated, underMinISR, atMinISR int
	waiting                                int
	lag                                    int64 // maximum over all replicas
}

// countReplicas aggregates the replicas. If they are within the series limit, it also emits each one.
func (n *Node) countReplicas(emit metrics.Emit) *replicaCounts {
	c := new(replicaCounts)
	n.replicas.All(func(p *replica.Partition) bool {
		if !p.IsHidden() {
			c.total++
		}
		return true
	})
	perPartition := c.total <= n.metrics.Limits().Partitions
	emit(metrics.PartitionSeries, metrics.Bool(perPartition))
	n.replicas.All(func(p *replica.Partition) bool {
		if p.IsHidden() {
			return true
		}
		s := p.Stats()
		c.add(n.store.Self(), s)
		if perPartition {
			emitPartition(emit, p, s)
		}
		return true
	})
	return c
}

// emitPartition emits the metrics of one replica. It omits offsets if the replica has no log.
func emitPartition(emit metrics.Emit, p *replica.Partition, s replica.Stats) {
	index := strconv.Itoa(int(p.Index))
	emitValue := func(m *metrics.Metric, value float64) { emit(m, value, p.Topic, index) }
	emitValue(metrics.PartitionLeader, float64(s.Leader))
	emitValue(metrics.PartitionReplicas, float64(s.Replicas))
	emitValue(metrics.PartitionISR, float64(len(s.ISRState.ISR)))
	emitValue(metrics.PartitionUnderReplicated, metrics.Bool(len(s.ISRState.ISR) < s.Replicas))
	emitValue(metrics.PartitionOffline, metrics.Bool(s.Leader < 0 || s.Offline))
	if s.Log == nil {
		return
	}
	log := s.Log.Stats()
	emitValue(metrics.PartitionStart, float64(p.Start()))
	if remote := p.Remote(); remote != nil {
		emitValue(metrics.PartitionLocalStart, float64(s.Log.Start()))
		emitValue(metrics.PartitionTierSize, float64(remote.Chain.Bytes))
	}
	emitValue(metrics.PartitionEnd, float64(s.Log.End()))
	emitValue(metrics.PartitionHighWatermark, float64(s.HighWatermark))
	emitValue(metrics.PartitionSize, float64(log.Bytes))
	emitValue(metrics.PartitionSegments, float64(log.Segments))
	if limit := s.Log.Config().RetentionBytes; limit > 0 {
		emitValue(metrics.PartitionRetention, 100*float64(log.Bytes)/float64(limit))
	}
}

func (c *replicaCounts) add(self metadata.BrokerID, s replica.Stats) {
	c.waiting += s.Waiting
	c.lag = max(c.lag, s.Lag)
	if s.Offline {
		c.offline++
	}
	if s.Leader != self {
		return
	}
	if s.Offline {
		c.ledOffline++
	}
	if s.Leading {
		c.leading++
	}
	if len(s.ISRState.ISR) < s.Replicas {
		c.underReplicated++
	}
	switch {
	case len(s.ISRState.ISR) < s.MinISR:
		c.underMinISR++
	case len(s.ISRState.ISR) == s.MinISR:
		c.atMinISR++
	}
}

func (c *replicaCounts) emit(emit metrics.Emit) {
	emit(metrics.Replicas, float64(c.total))
	emit(metrics.ReplicasOffline, float64(c.offline))
	emit(metrics.Leaders, float64(c.leading))
	emit(metrics.UnderReplicated, float64(c.underReplicated))
	emit(metrics.UnderMinISR, float64(c.underMinISR))
	emit(metrics.AtMinISR, float64(c.atMinISR))
	emit(metrics.PurgatoryRequests, float64(c.waiting), "Produce")
}
