package controller

import (
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// narrow is a coordinator's topic that has fewer replicas than it should have, and could: the first
// client came when there were fewer brokers. Kafka leaves it so, and groups and transactions hang on one
// broker for ever.
type narrow struct {
	topic  *metadata.Topic
	factor int
}

func (n *narrow) has(p *metadata.Partition) bool {
	return len(p.Replicas) < n.factor && !isMoving(p) && p.Leader != metadata.NoLeader
}

// narrowTopics lists those of an image. Brokers whose disks are full get no replicas.
func narrowTopics(img *metadata.Image, broker config.Lookup, s *spaces) (found []narrow) {
	up := 0
	for b := range img.Brokers() {
		if alive(img, b.ID) && !isCordoned(b) && !s.isFull(b) {
			up++
		}
	}
	for _, n := range []narrow{
		{img.Topic("__consumer_offsets"), config.OffsetsTopicReplicationFactor.In(broker)},
		{img.Topic("__transaction_state"), config.TransactionStateLogReplicationFactor.In(broker)},
	} {
		if n.factor = min(n.factor, up); n.topic == nil {
			continue
		}
		for _, p := range n.topic.Partitions {
			if n.has(p) {
				found = append(found, n)
				break
			}
		}
	}
	return found
}

// widen gives coordinators' topics the replicas that they lack, as a reassignment would.
func widen(img *metadata.Image, broker config.Lookup, place *placer) (records []metadata.Record) {
	for _, n := range narrowTopics(img, broker, place.spaces) {
		place.begin(n.topic.Partitions)
		for _, p := range n.topic.Partitions {
			if !n.has(p) {
				continue
			}
			record, err := reassign(img, n.topic.Name, &protocol.AlterPartitionReassignmentsRequestReassignablePartition{
				PartitionIndex: p.ID, Replicas: metadata.WireIDs(place.more(p.Replicas, n.factor)),
			}, true, broker)
			if err == nil && record != nil {
				records = append(records, record)
			}
		}
	}
	return records
}
