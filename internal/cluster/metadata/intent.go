package metadata

import (
	"iter"
	"slices"

	"github.com/benbjohnson/immutable"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// intents holds what operators have requested of the balancer, each as the record that last set it.
type intents struct {
	brokerIntents *immutable.SortedMap[int32, *protocol.BrokerIntentRecord]
	topicIntents  *immutable.SortedMap[TopicID, *protocol.TopicIntentRecord]
	rebalance     protocol.RebalanceRecord
}

func emptyIntents() intents {
	return intents{
		brokerIntents: immutable.NewSortedMap[int32, *protocol.BrokerIntentRecord](nil),
		topicIntents:  immutable.NewSortedMap[TopicID, *protocol.TopicIntentRecord](idComparer{}),
	}
}

// BrokerIntent returns a broker's intent. Only BrokerId is set if it has none. An intent outlives the broker's
// registration.
func (i *Image) BrokerIntent(id BrokerID) protocol.BrokerIntentRecord {
	if r, ok := i.brokerIntents.Get(int32(id)); ok {
		return *r
	}
	return protocol.BrokerIntentRecord{BrokerId: int32(id)}
}

// BrokerIntents yields the intents of the brokers that are decommissioned or in maintenance, in ID order.
func (i *Image) BrokerIntents() iter.Seq[*protocol.BrokerIntentRecord] {
	return values(i.brokerIntents)
}

// TopicIntent returns a topic's intent. Only TopicId is set if it has none.
func (i *Image) TopicIntent(id TopicID) protocol.TopicIntentRecord {
	if r, ok := i.topicIntents.Get(id); ok {
		return *r
	}
	return protocol.TopicIntentRecord{TopicId: id}
}

// TopicIntents yields the topics' intents in topic ID order.
func (i *Image) TopicIntents() iter.Seq[*protocol.TopicIntentRecord] { return values(i.topicIntents) }

// Rebalance returns the state of the last requested rebalance.
func (i *Image) Rebalance() protocol.RebalanceRecord { return i.rebalance }

// RemainingBrokerCount returns the number of DataBrokers that are not decommissioned, including fenced ones.
func (i *Image) RemainingBrokerCount() (n int) {
	for b := range i.DataBrokers() {
		if !i.BrokerIntent(b.ID).Decommission {
			n++
		}
	}
	return n
}

// MayShortenRetention reports whether an operator consented that the replicas being added to p displace records on
// their disks.
func (i *Image) MayShortenRetention(topic TopicID, p *Partition) bool {
	intent := i.TopicIntent(topic)
	return intent.ShortenRetention && len(p.Adding) > len(p.Removing) || slices.Contains(intent.ShortenRetentionPartitions, p.ID) ||
		i.rebalance.ShortenRetention && !IsPinned(&intent, p.ID) ||
		slices.ContainsFunc(p.Removing, func(id BrokerID) bool { return i.BrokerIntent(id).ShortenRetention })
}

// IsPinned reports whether a partition of the intent's topic was assigned explicitly.
func IsPinned(intent *protocol.TopicIntentRecord, partition int32) bool {
	_, listed := slices.BinarySearch(intent.PinnedPartitions, partition)
	return listed || !intent.Managed
}

// IsIntentRecord reports whether r changes an intent.
func IsIntentRecord(r Record) bool {
	switch r.(type) {
	case *protocol.BrokerIntentRecord, *protocol.TopicIntentRecord, *protocol.RebalanceRecord:
		return true
	}
	return false
}

// applyIntent applies an intent record. It stores a copy.
func (b *builder) applyIntent(r Record) error {
	s := &b.image.intents
	switch r := r.(type) {
	case *protocol.BrokerIntentRecord:
		if r.Decommission || r.Maintenance {
			s.brokerIntents = s.brokerIntents.Set(r.BrokerId, new(*r))
		} else {
			s.brokerIntents = s.brokerIntents.Delete(r.BrokerId)
		}
	case *protocol.TopicIntentRecord:
		if !b.hasTopic(r.TopicId) {
			return unknownTopicError(r.TopicId)
		}
		c := *r
		c.PinnedPartitions = append([]int32{}, r.PinnedPartitions...)
		c.ShortenRetentionPartitions = append([]int32{}, r.ShortenRetentionPartitions...)
		s.topicIntents = s.topicIntents.Set(r.TopicId, &c)
	case *protocol.RebalanceRecord:
		s.rebalance = *r
	}
	return nil
}

func (i *Image) yieldIntents(yield func(Record) bool) bool {
	return yieldValues(i.brokerIntents, yield) && yieldValues(i.topicIntents, yield) &&
		(!i.rebalance.Running && !i.rebalance.Canceled || yield(new(i.rebalance)))
}
