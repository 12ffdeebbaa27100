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

// RemainingBrokerCount returns the number of registered brokers that are not decommissioned, including fenced ones.
func (i *Image) RemainingBrokerCount() int {
	n := i.BrokerCount()
	for r := range i.BrokerIntents() {
		if r.Decommission && i.Broker(BrokerID(r.BrokerId)) != nil {
			n--
		}
	}
	return n
}

// MayShortenRetention reports whether an operator consented that the replicas being added to p displace records on
// their disks.
func (i *Image) MayShortenRetention(topic TopicID, p *Partition) bool {
	return len(p.Adding) > 0 && (i.rebalance.ShortenRetention || i.TopicIntent(topic).ShortenRetention ||
		slices.ContainsFunc(p.Removing, func(id BrokerID) bool { return i.BrokerIntent(id).ShortenRetention }))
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
		if b.topics[r.TopicId] == nil && b.image.TopicByID(r.TopicId) == nil {
			return unknownTopicError(r.TopicId)
		}
		c := *r
		c.PinnedPartitions = append([]int32{}, r.PinnedPartitions...)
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
