package controller

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/retention"
)

// usageTimeout limits how long the controller waits for the brokers to report their disk usage.
const usageTimeout = 2 * time.Second

// diskUsage holds the responses to DescribeReplicaUsage. The zero value is empty.
type diskUsage struct {
	measured time.Time
	brokers  map[metadata.BrokerID]*protocol.DescribeReplicaUsageResponse
	replicas map[replicaLog]*protocol.DescribeReplicaUsageResponseReplicaUsage
	// largest holds the largest replica of each partition, on any broker.
	largest map[protocol.TopicIDPartition]*protocol.DescribeReplicaUsageResponseReplicaUsage
	missing []metadata.BrokerID // live brokers that did not respond, in ascending order
	// rates holds the replicas' bytes appended per second. A broker has an entry once it has reported twice.
	rates map[metadata.BrokerID]map[protocol.TopicIDPartition]float64
}

// queryUsage requests the disk usage of all live brokers. It lists those that fail as missing, which pauses the moves
// that are not urgent: the planner treats an unknown disk as unlimited.
func (c *Controller) queryUsage(ctx context.Context, img *metadata.Image) diskUsage {
	u := diskUsage{
		brokers:  make(map[metadata.BrokerID]*protocol.DescribeReplicaUsageResponse),
		replicas: make(map[replicaLog]*protocol.DescribeReplicaUsageResponseReplicaUsage),
		largest:  make(map[protocol.TopicIDPartition]*protocol.DescribeReplicaUsageResponseReplicaUsage),
	}
	ctx, cancel := context.WithTimeout(ctx, usageTimeout+reportTransferTime(img))
	defer cancel()
	var calls sync.WaitGroup
	var mu sync.Mutex
	for b := range img.DataBrokers() {
		if c.Nodes == nil || !alive(img, b.ID) {
			continue
		}
		calls.Go(func() {
			resp, err := c.Nodes.Call(ctx, b.ID, &protocol.DescribeReplicaUsageRequest{})
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				u.missing = append(u.missing, b.ID)
				return
			}
			m := resp.Message.(*protocol.DescribeReplicaUsageResponse)
			u.brokers[b.ID] = m
			for i := range m.Replicas {
				r := &m.Replicas[i]
				u.replicas[replicaLog{r.TopicId, r.Partition, b.ID}] = r
				partition := protocol.TopicIDPartition{TopicID: r.TopicId, Partition: r.Partition}
				if known := u.largest[partition]; known == nil || r.Bytes > known.Bytes {
					u.largest[partition] = r
				}
			}
		})
	}
	calls.Wait()
	slices.Sort(u.missing)
	u.measured = time.Now()
	return u
}

// lookupReplica returns the usage of one replica, which is zero if the replica is empty or unknown.
func (u *diskUsage) lookupReplica(t *metadata.Topic, p *metadata.Partition, id metadata.BrokerID) protocol.DescribeReplicaUsageResponseReplicaUsage {
	if r := u.replicas[replicaLog{t.ID, p.ID, id}]; r != nil {
		return *r
	}
	return protocol.DescribeReplicaUsageResponseReplicaUsage{}
}

// measurePartition returns the size and write rate of p's largest replica. The partition may have moved since they were
// reported, and must not look empty on its new brokers.
func (u *diskUsage) measurePartition(t *metadata.Topic, p *metadata.Partition) (bytes, bytesPerSecond int64) {
	if r := u.largest[protocol.TopicIDPartition{TopicID: t.ID, Partition: p.ID}]; r != nil {
		return r.Bytes, r.BytesPerSecond
	}
	return 0, 0
}

// describeCluster returns the planner's input, without automatic goals. dead lists the brokers that have been down for
// auto.balance.dead.broker.timeout.ms.
func describeCluster(img *metadata.Image, cfg config.Lookup, s *diskStates, u *diskUsage, dead []metadata.BrokerID) *balance.Cluster {
	c := &balance.Cluster{Topics: make([]balance.Topic, 0, img.TopicCount())}
	for _, id := range knownBrokers(img) {
		intent := img.BrokerIntent(id)
		out := balance.Broker{ID: int32(id), ShortenRetention: intent.ShortenRetention}
		if b := img.Broker(id); b != nil && b.Rack != nil {
			out.Rack = *b.Rack
		}
		switch {
		case intent.Decommission:
			out.State = balance.Decommissioning
		case slices.Contains(dead, id):
			out.State = balance.Dead
		case !isInService(img, id):
			out.State = balance.Unavailable
		}
		if m := u.brokers[id]; m != nil {
			out.Capacity = m.CapacityBytes
			out.CopyLimit = m.CopyLimitBytes
			out.Budget = m.BudgetBytes
			out.DeletesEarly = m.DeletesEarly
			for _, d := range m.Disks {
				out.Disks = append(out.Disks, balance.Disk{CopyLimit: d.CopyLimitBytes, Available: d.AvailableBytes})
			}
		}
		out.Full = out.State == balance.Available && s.isFull(img.Broker(id))
		if out.Full && u.brokers[id] != nil {
			used := int64(0)
			for _, r := range u.brokers[id].Replicas {
				used += r.Bytes
			}
			out.Capacity = min(out.Capacity, used/10*9) // so that it is under disk pressure even without new writes
		}
		c.Brokers = append(c.Brokers, out)
	}
	for t := range img.Topics() {
		c.Topics = append(c.Topics, describeTopic(img, t, cfg, u))
	}
	return c
}

// knownBrokers returns the IDs of the brokers that are registered or have replicas, in ascending order.
func knownBrokers(img *metadata.Image) []metadata.BrokerID {
	ids := img.BrokersWithReplicas()
	for b := range img.DataBrokers() {
		ids = append(ids, b.ID)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

// isInService reports whether a broker takes part in balancing.
func isInService(img *metadata.Image, id metadata.BrokerID) bool {
	b := img.Broker(id)
	intent := img.BrokerIntent(id)
	return alive(img, id) && !isCordoned(b) && !intent.Decommission && !intent.Maintenance
}

// describeTopic returns the planner's input for a topic. A partition that is being reassigned appears at its target, so
// the planner does not plan the same move again.
func describeTopic(img *metadata.Image, t *metadata.Topic, cfg config.Lookup, u *diskUsage) balance.Topic {
	intent := img.TopicIntent(t.ID)
	internal := metadata.IsInternal(t.Name)
	configs := config.Inherited{Overrides: img.Config(metadata.Resource{Type: metadata.TopicResource, Name: t.Name}), Broker: cfg}
	out := balance.Topic{
		Name: t.Name, Internal: internal, ShortenRetention: intent.ShortenRetention, DefaultReplicationFactor: defaultFactor(img, t, cfg),
		Policy: retention.TopicOf(internal, configs, cfg), Rules: retention.RulesOf(configs),
		MaxAge: config.RetentionMs.In(configs), MaxBytes: config.RetentionBytes.In(configs),
		AlwaysGrows:    growsWithoutBalancing(t, cfg),
		HasOwnThrottle: hasOwnThrottle(img, t), Partitions: make([]balance.Partition, len(t.Partitions)),
	}
	if intent.ChangingReplicationFactor {
		out.ReplicationFactor = resolveFactor(img, t, cfg, intent.ReplicationFactor)
	}
	for i, p := range t.Partitions {
		bytes, rate := u.measurePartition(t, p)
		writeRate, _ := u.lookupRate(t, p, p.Leader)
		out.Partitions[i] = balance.Partition{
			Replicas: metadata.WireIDs(targetOf(p)), ISR: metadata.WireIDs(p.ISR), Leader: int32(p.Leader),
			Moving: isReassigning(p), Pinned: metadata.IsPinned(&intent, p.ID), Bytes: bytes, Rate: float64(rate),
			WriteRate: writeRate,
		}
	}
	return out
}

// hasOwnThrottle reports whether a topic lists throttled replicas.
func hasOwnThrottle(img *metadata.Image, t *metadata.Topic) bool {
	own := img.Config(metadata.Resource{Type: metadata.TopicResource, Name: t.Name})
	return own[config.LeaderReplicationThrottledReplicas.Name] != "" || own[config.FollowerReplicationThrottledReplicas.Name] != ""
}

// internalFactors maps the internal topics to the keys of their replication factors.
var internalFactors = map[string]config.Int{
	"__consumer_offsets":  config.OffsetsTopicReplicationFactor,
	"__transaction_state": config.TransactionStateLogReplicationFactor,
	"__share_group_state": config.ShareCoordinatorStateTopicReplicationFactor,
	"_schemas":            config.OffsetsTopicReplicationFactor, // records cannot be read without it
}

// resolveFactor returns a requested replication factor, with -1 replaced by the topic's default.
func resolveFactor(img *metadata.Image, t *metadata.Topic, cfg config.Lookup, requested int16) int {
	if requested > 0 {
		return int(requested)
	}
	if key, internal := internalFactors[t.Name]; internal {
		return min(key.In(cfg), max(img.RemainingBrokerCount(), 1))
	}
	return config.ReplicationFactor(cfg, img.RemainingBrokerCount())
}

// defaultFactor returns the replication factor to which a topic grows with the cluster, or 0. An internal topic is created
// with fewer replicas than configured if the cluster is smaller. Kafka never corrects such a topic, so its groups and
// transactions keep depending on one broker.
func defaultFactor(img *metadata.Image, t *metadata.Topic, cfg config.Lookup) int {
	_, internal := internalFactors[t.Name]
	if requested := img.TopicIntent(t.ID).ReplicationFactor; requested > 0 || requested == 0 && !internal {
		return 0
	}
	return resolveFactor(img, t, cfg, -1)
}

// growsWithoutBalancing reports whether automatic balancing is off, and t should still reach its default replication factor.
// That holds if the factor depends on the number of brokers, which must not freeze the order in which they started. As in
// Kafka, a configured default.replication.factor affects only new topics then.
func growsWithoutBalancing(t *metadata.Topic, cfg config.Lookup) bool {
	return !config.AutoBalance(cfg) && (hasInternalFactor(t, cfg) || !config.DefaultReplicationFactor.IsSet(cfg))
}

func hasInternalFactor(t *metadata.Topic, _ config.Lookup) bool {
	_, internal := internalFactors[t.Name]
	return internal
}

// needsReplicas reports whether a matching topic can gain replicas.
func needsReplicas(img *metadata.Image, cfg config.Lookup, s *diskStates, match func(*metadata.Topic, config.Lookup) bool) bool {
	available := 0
	for b := range img.DataBrokers() {
		if isInService(img, b.ID) && !s.isFull(b) {
			available++
		}
	}
	for t := range img.Topics() {
		if !match(t, cfg) {
			continue
		}
		want := min(defaultFactor(img, t, cfg), available)
		if slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return len(targetOf(p)) < want }) {
			return true
		}
	}
	return false
}
