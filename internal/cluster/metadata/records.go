package metadata

import (
	"iter"
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Records yields the records that rebuild this image from an empty one, as stored in a snapshot. The features epoch
// has no record of its own: it is the number of feature records minus one, so the last level is repeated to reach
// it.
func (i *Image) Records() iter.Seq[Record] {
	return func(yield func(Record) bool) {
		_ = i.yieldCluster(yield) && i.yieldNodes(yield) && i.yieldBrokers(yield) &&
			i.yieldTopics(yield) && i.yieldConfigs(yield) && i.yieldSecurity(yield) && i.yieldIntents(yield) && i.yieldMirrors(yield) &&
			i.yieldBackups(yield) && i.yieldHidden(yield)
	}
}

func (i *Image) yieldCluster(yield func(Record) bool) bool {
	cluster := &protocol.ClusterRecord{
		ClusterId: i.clusterID, Generation: i.generation.ID, ParentGeneration: i.generation.Parent,
		BackupBrokerEpoch: i.generation.BackupBrokerEpoch,
	}
	if i.clusterID != "" && !yield(cluster) {
		return false
	}
	if !i.yieldFeatures(yield) {
		return false
	}
	return i.nextProducerID == 0 || yield(&protocol.ProducerIdsRecord{
		BrokerId: -1, BrokerEpoch: -1,
		NextProducerId: i.nextProducerID,
	})
}

func (i *Image) yieldFeatures(yield func(Record) bool) bool {
	last := &protocol.FeatureLevelRecord{Name: "metadata.version"}
	n := int64(-1)
	for name, level := range i.Features() {
		last = &protocol.FeatureLevelRecord{Name: name, FeatureLevel: level}
		n++
		if !yield(last) {
			return false
		}
	}
	for ; n < i.featuresEpoch; n++ {
		if !yield(last) {
			return false
		}
	}
	return true
}

func (i *Image) yieldNodes(yield func(Record) bool) bool {
	for n := range i.Nodes() {
		if !yield(n.Record()) {
			return false
		}
	}
	return true
}

func (i *Image) yieldBrokers(yield func(Record) bool) bool {
	last := int64(0)
	for br := range i.Brokers() {
		last = max(last, br.Epoch)
		if !yield(br.Record()) {
			return false
		}
	}
	// Preserve the highest epoch even if its broker was unregistered, so that it is never reused.
	return last == i.brokerEpoch ||
		yield(&protocol.UnregisterBrokerRecord{BrokerId: -1, BrokerEpoch: i.brokerEpoch})
}

// Record returns the record that registers the broker in its current state.
func (b *Broker) Record() *protocol.RegisterBrokerRecord {
	r := &protocol.RegisterBrokerRecord{
		BrokerId: int32(b.ID), IncarnationId: b.Incarnation, BrokerEpoch: b.Epoch, Rack: b.Rack,
		Fenced:               b.Fenced,
		InControlledShutdown: b.InControlledShutdown, LogDirs: b.Dirs, CordonedLogDirs: b.Cordoned,
	}
	for _, l := range b.Listeners {
		r.EndPoints = append(r.EndPoints, protocol.RegisterBrokerRecordBrokerEndpoint{
			Name: l.Name, Host: l.Host, Port: uint16(l.Port), SecurityProtocol: l.Protocol,
		})
	}
	for _, f := range b.Features {
		r.Features = append(r.Features, protocol.RegisterBrokerRecordBrokerFeature{
			Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max,
		})
	}
	return r
}

func (i *Image) yieldTopics(yield func(Record) bool) bool {
	for t := range i.Topics() {
		if !yield(&protocol.TopicRecord{Name: t.Name, TopicId: t.ID, IsAutomatic: t.IsAutomatic}) {
			return false
		}
		for _, p := range t.Partitions {
			if !yield(p.Record(t.ID)) {
				return false
			}
		}
	}
	return true
}

// Record returns the record that creates the partition in its current state.
func (p *Partition) Record(topic TopicID) *protocol.PartitionRecord {
	r := &protocol.PartitionRecord{
		PartitionId: p.ID, TopicId: topic, Replicas: WireIDs(p.Replicas), Isr: WireIDs(p.ISR),
		RemovingReplicas: WireIDs(p.Removing),
		AddingReplicas:   WireIDs(p.Adding), Leader: int32(p.Leader),
		LeaderEpoch: int32(p.LeaderEpoch), PartitionEpoch: p.PartitionEpoch,
		Directories: p.Dirs, EligibleLeaderReplicas: WireIDs(p.ELR),
		LastKnownElr: WireIDs(p.LastKnownELR),
		UncleanEpoch: int32(p.UncleanEpoch),
	}
	if p.Recovering {
		r.LeaderRecoveryState = 1
	}
	return r
}

func (i *Image) yieldConfigs(yield func(Record) bool) bool {
	for res, c := range i.Configs() {
		for _, name := range slices.Sorted(maps.Keys(c)) {
			value := c[name]
			if !yield(&protocol.ConfigRecord{
				ResourceType: res.Type, ResourceName: res.Name,
				Name: name, Value: &value,
			}) {
				return false
			}
		}
	}
	return true
}

// WireIDs converts broker IDs to their wire type. The result is never nil.
func WireIDs(ids []BrokerID) []int32 {
	out := make([]int32, len(ids))
	for i, id := range ids {
		out[i] = int32(id)
	}
	return out
}
