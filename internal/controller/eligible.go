package controller

import (
	"strconv"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// complete returns a decision with all that follows from it, and the image after it. broker is
// Options.Broker.
func complete(img *metadata.Image, records []metadata.Record,
	broker func(*metadata.Image) *config.Broker,
) ([]metadata.Record, *metadata.Image, error) {
	trimEligible(img, records, broker(img))
	next, _, err := img.Apply(records)
	if err != nil {
		return nil, nil, err
	}
	more := append(afterConfigs(next, records, broker(next)), finishMoves(next, records)...)
	if len(more) > 0 {
		records = append(records, more...)
		next, _, err = next.Apply(more)
	}
	return records, next, err
}

// trimEligible corrects the changes of partitions in a decision. Replicas that left the ISR stay
// eligible to lead only while fewer are in sync than min.insync.replicas asks for: nothing is
// committed then, so they have everything. As soon as enough are in sync nobody else is eligible
// (KIP-966).
//
// It is the one place where that is decided: whoever changes an ISR names all who left it.
func trimEligible(img *metadata.Image, records []metadata.Record, broker config.Lookup) {
	for _, r := range records {
		r, ok := r.(*protocol.PartitionChangeRecord)
		if !ok || r.Isr == nil && r.EligibleLeaderReplicas == nil {
			continue
		}
		t := img.TopicByID(r.TopicId)
		if t == nil || int(r.PartitionId) >= len(t.Partitions) {
			continue
		}
		p := t.Partitions[r.PartitionId]
		isr := len(p.ISR)
		if r.Isr != nil {
			isr = len(r.Isr)
		}
		if isr >= elrThreshold(img, t, p, broker) {
			r.EligibleLeaderReplicas, r.LastKnownElr = []int32{}, []int32{}
		}
		if len(p.ELR) == 0 && len(r.EligibleLeaderReplicas) == 0 {
			r.EligibleLeaderReplicas = nil // as it is
		}
		if len(p.LastKnownELR) == 0 && len(r.LastKnownElr) == 0 {
			r.LastKnownElr = nil
		}
	}
}

// afterConfigs returns what follows from a decision that has changed configs or disabled ELR, in the image after it:
// where fewer replicas in sync are enough by now, records are committed without the eligible ones,
// which therefore aren't eligible any more.
func afterConfigs(next *metadata.Image, decided []metadata.Record,
	broker config.Lookup,
) []metadata.Record {
	if !changesELRThreshold(decided) {
		return nil
	}
	var records []metadata.Record
	for t := range next.Topics() {
		for _, p := range t.Partitions {
			if len(p.ELR)+len(p.LastKnownELR) == 0 || len(p.ISR) < elrThreshold(next, t, p, broker) {
				continue
			}
			records = append(records, &protocol.PartitionChangeRecord{
				TopicId: t.ID, PartitionId: p.ID, Leader: unchangedLeader, LeaderRecoveryState: -1,
				EligibleLeaderReplicas: []int32{}, LastKnownElr: []int32{},
			})
		}
	}
	return records
}

func changesELRThreshold(records []metadata.Record) bool {
	for _, r := range records {
		if c, ok := r.(*protocol.ConfigRecord); ok && c.Name == config.MinInsyncReplicas.Name {
			return true
		}
		if f, ok := r.(*protocol.FeatureLevelRecord); ok && f.Name == elrFeature && f.FeatureLevel == 0 {
			return true
		}
	}
	return false
}

// elrThreshold returns the ISR size from which a partition has no eligible leader replicas.
//
// While the feature is disabled, min.insync.replicas may differ between brokers, so a leader may commit
// with an ISR of any size. Only the last ISR member of an offline partition then stays eligible. Kafka
// keeps that replica in the ISR instead, with the same effect on elections.
func elrThreshold(img *metadata.Image, t *metadata.Topic, p *metadata.Partition, broker config.Lookup) int {
	if img.Feature(elrFeature) == 0 {
		return 1
	}
	return minISR(img, t, p, broker)
}

// unifyMinISR returns the records that give all brokers the same min.insync.replicas when ELR is enabled
// (KIP-966). They remove the per-broker values. If there is no cluster-wide default, they set it to this
// node's static value, if any.
func unifyMinISR(img *metadata.Image, broker *config.Broker) (records []metadata.Record) {
	key := config.MinInsyncReplicas.Name
	for resource, values := range img.Configs() {
		if resource.Type == metadata.BrokerResource && resource.Name != "" && has(values, key) {
			records = append(records, &protocol.ConfigRecord{
				ResourceType: metadata.BrokerResource, ResourceName: resource.Name, Name: key,
			})
		}
	}
	static := config.MinISRSet(config.Inherited{Broker: broker.WithDynamic(nil, nil)})
	if static > 0 && !has(img.Config(metadata.Resource{Type: metadata.BrokerResource}), key) {
		records = append(records, &protocol.ConfigRecord{
			ResourceType: metadata.BrokerResource, Name: key, Value: new(strconv.Itoa(static)),
		})
	}
	return records
}

// minISR is min.insync.replicas in force for a partition.
func minISR(img *metadata.Image, t *metadata.Topic, p *metadata.Partition,
	broker config.Lookup,
) int {
	own := img.Config(metadata.Resource{Type: metadata.TopicResource, Name: t.Name})
	return config.MinISR(config.MinISRSet(config.Inherited{Own: own, Broker: broker}), p.Settled())
}
