package controller

import (
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// lowRFTopic is an internal topic whose replication factor is below both its configured value and the number of
// usable brokers, because it was created when the cluster was smaller. Kafka never corrects this, so groups and
// transactions keep depending on one broker.
type lowRFTopic struct {
	topic  *metadata.Topic
	factor int
}

func (n *lowRFTopic) needsReplicas(p *metadata.Partition) bool {
	return len(p.Replicas) < n.factor && !isReassigning(p) && p.Leader != metadata.NoLeader
}

// lowRFTopics returns the internal topics that need more replicas. Brokers with full disks do not count.
func lowRFTopics(img *metadata.Image, broker config.Lookup, s *diskStates) (found []lowRFTopic) {
	up := 0
	for b := range img.Brokers() {
		if alive(img, b.ID) && !isCordoned(b) && !s.isFull(b) {
			up++
		}
	}
	for _, n := range []lowRFTopic{
		{img.Topic("__consumer_offsets"), config.OffsetsTopicReplicationFactor.In(broker)},
		{img.Topic("__transaction_state"), config.TransactionStateLogReplicationFactor.In(broker)},
		{img.Topic("__share_group_state"), config.ShareCoordinatorStateTopicReplicationFactor.In(broker)},
	} {
		if n.factor = min(n.factor, up); n.topic == nil {
			continue
		}
		for _, p := range n.topic.Partitions {
			if n.needsReplicas(p) {
				found = append(found, n)
				break
			}
		}
	}
	return found
}

// raiseInternalTopicRF starts reassignments that add the missing replicas to internal topics.
func raiseInternalTopicRF(img *metadata.Image, broker config.Lookup, place *placer) (records []metadata.Record) {
	for _, n := range lowRFTopics(img, broker, place.spaces) {
		place.loadTopic(n.topic.Partitions)
		for _, p := range n.topic.Partitions {
			if !n.needsReplicas(p) {
				continue
			}
			record, err := reassign(img, n.topic.Name, &protocol.AlterPartitionReassignmentsRequestReassignablePartition{
				PartitionIndex: p.ID, Replicas: metadata.WireIDs(place.addReplicas(p.Replicas, n.factor)),
			}, true, broker)
			if err == nil && record != nil {
				records = append(records, record)
			}
		}
	}
	return records
}
