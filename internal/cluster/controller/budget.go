package controller

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/retention"
)

// diskBudget compares the bytes that topics request with the brokers' disk capacity, for one request. Only a topic's
// own configs count, not broker defaults: retention.bytes and retention.min.bytes per replica, retention.topic.bytes
// and retention.percent for the whole topic. A tiered topic requests nothing, because it gives way to the others.
type diskBudget struct {
	img      *metadata.Image
	broker   config.Lookup
	spaces   *diskStates
	mode     string                        // disk.budget.check
	reserved map[metadata.BrokerID]float64 // by all topics; computed on first use
}

func newDiskBudget(img *metadata.Image, broker config.Lookup, s *diskStates) *diskBudget {
	return &diskBudget{img: img, broker: broker, spaces: s, mode: config.DiskBudgetCheck.In(broker)}
}

// evicts reports whether a topic with these configs evicts records instead of deleting them early.
func (b *diskBudget) evicts(name string, own map[string]string) bool {
	configs := config.Inherited{Overrides: own, Broker: b.broker}
	t := b.img.Topic(name)
	isTiered := config.WantsTier(configs) || t != nil && b.img.HasTier(t.ID)
	return isTiered && retention.TieredTopic(configs).IsTiered
}

// distribution is a topic's partition count and its replica count per broker.
type distribution struct {
	partitions       int
	replicasByBroker map[metadata.BrokerID]int
}

// distributionOf returns the distribution of t, which may be nil.
func distributionOf(t *metadata.Topic) distribution {
	s := distribution{replicasByBroker: make(map[metadata.BrokerID]int)}
	if t != nil {
		s.partitions = len(t.Partitions)
		for _, p := range t.Partitions {
			for _, b := range p.Replicas {
				s.replicasByBroker[b]++
			}
		}
	}
	return s
}

// with returns the distribution after the partitions in records are added.
func (s distribution) with(records []metadata.Record) distribution {
	s.replicasByBroker = maps.Clone(s.replicasByBroker)
	for _, r := range records {
		if r, ok := r.(*protocol.PartitionRecord); ok {
			s.partitions++
			for _, b := range r.Replicas {
				s.replicasByBroker[metadata.BrokerID(b)]++
			}
		}
	}
	return s
}

// brokers returns the brokers that have a replica, sorted so that messages are deterministic.
func (s distribution) brokers() []metadata.BrokerID {
	return slices.Sorted(maps.Keys(s.replicasByBroker))
}

// hasSizeLimits reports whether a topic sets any size-based retention config.
func hasSizeLimits(own map[string]string) bool {
	for _, k := range []*config.Key{
		config.RetentionBytes.Key, config.RetentionMinBytes.Key,
		config.RetentionTopicBytes.Key, config.RetentionPercent.Key,
	} {
		if _, set := own[k.Name]; set {
			return true
		}
	}
	return false
}

// requestedBytes returns how many bytes a topic requests on a broker with the given log capacity. It is 0 for a
// compact-only topic.
func requestedBytes(own map[string]string, space int64, s distribution, id metadata.BrokerID) float64 {
	l := config.Inherited{Overrides: own}
	replicas := s.replicasByBroker[id]
	if replicas == 0 || !slices.Contains(config.CleanupPolicy.In(l), "delete") {
		return 0
	}
	limit := math.Inf(1)
	if each := config.RetentionBytes.In(l); each >= 0 {
		limit = float64(each) * float64(replicas)
	}
	if share := retention.RulesOf(l).Share(space, replicas, s.partitions); share >= 0 {
		limit = min(limit, float64(share))
	}
	if math.IsInf(limit, 1) {
		limit = 0
	}
	return max(limit, float64(config.RetentionMinBytes.In(l))*float64(replicas))
}

// sumReserved adds up, once, the bytes that existing topics request on each broker.
func (b *diskBudget) sumReserved() {
	if b.reserved != nil {
		return
	}
	b.reserved = make(map[metadata.BrokerID]float64)
	for r, own := range b.img.Configs() {
		if metadata.IsHiddenName(r.Name) { // A deleted topic gives way when the disk needs the space.
			continue
		}
		if r.Type != metadata.TopicResource || !hasSizeLimits(own) || b.evicts(r.Name, own) {
			continue
		}
		s := distributionOf(b.img.Topic(r.Name))
		for id := range s.replicasByBroker {
			b.reserved[id] += requestedBytes(own, b.spaces.logBytes(id), s, id)
		}
	}
}

// admit checks the records that create a topic or add partitions to it. If they request more on some broker than the
// other topics leave, it returns a warning or an error, depending on disk.budget.check.
func (b *diskBudget) admit(name string, records []metadata.Record) (text string, err error) {
	own := maps.Clone(b.img.Config(metadata.Resource{Type: metadata.TopicResource, Name: name}))
	for _, r := range records {
		if r, ok := r.(*protocol.ConfigRecord); ok {
			if own == nil {
				own = make(map[string]string)
			}
			own[r.Name] = *r.Value
		}
	}
	if b.mode == "off" || !hasSizeLimits(own) || b.evicts(name, own) {
		return "", nil
	}
	b.sumReserved()
	before := distributionOf(b.img.Topic(name))
	after := before.with(records)
	worst := 0.0
	growth := make(map[metadata.BrokerID]float64)
	for _, id := range after.brokers() {
		space := b.spaces.logBytes(id)
		oldBytes, newBytes := requestedBytes(own, space, before, id), requestedBytes(own, space, after, id)
		growth[id] = newBytes - oldBytes
		others := b.reserved[id] - oldBytes
		if missing := others + newBytes - float64(space); space >= 0 && newBytes > oldBytes && missing > worst {
			worst = missing
			text = fmt.Sprintf("Topic '%s' requests %s on broker %d%s%s", name,
				config.HumanBytes(newBytes), id, capacityClause, config.HumanBytes(space))
			if others > 0 {
				text += ", of which other topics request " + config.HumanBytes(others)
			}
			text += "."
		}
	}
	if text != "" && b.mode == "refuse" {
		return "", protocol.Reject(protocol.ErrPolicyViolation, text)
	}
	for id, bytes := range growth {
		b.reserved[id] += bytes
	}
	return text, nil
}

// capacityClause identifies the messages of admit.
const capacityClause = ", which has a log capacity of "

// HideCapacity returns the message of a CreateTopics or CreatePartitions result without the brokers' capacity and the
// space that other topics request. Other messages, and nil, are returned unchanged.
func HideCapacity(topic string, message *string) *string {
	if message == nil || !strings.Contains(*message, capacityClause) {
		return message
	}
	return new(fmt.Sprintf("Topic '%s' requests more disk space than a broker has left.", topic))
}

// shrinkWarning describes how new partitions reduce the per-broker share of a topic with a topic-wide size limit
// (retention.topic.bytes): a broker that gets none of them retains less. It returns "" if no share shrinks.
func (b *diskBudget) shrinkWarning(name string, records []metadata.Record) (text string) {
	own := config.Inherited{Overrides: b.img.Config(metadata.Resource{Type: metadata.TopicResource, Name: name})}
	if b.evicts(name, own.Overrides) {
		return ""
	}
	before := distributionOf(b.img.Topic(name))
	after := before.with(records)
	maxLoss := int64(0)
	others := -1
	for _, id := range before.brokers() {
		rules := retention.RulesOf(own)
		if b.spaces.logBytes(id) < 0 {
			rules.Percent = -1
		}
		oldBytes := rules.Share(b.spaces.logBytes(id), before.replicasByBroker[id], before.partitions)
		newBytes := rules.Share(b.spaces.logBytes(id), after.replicasByBroker[id], after.partitions)
		if oldBytes <= newBytes {
			continue
		}
		others++
		if oldBytes-newBytes > maxLoss {
			maxLoss = oldBytes - newBytes
			text = fmt.Sprintf("The share of topic '%s' on broker %d shrinks from %s to %s within %g minutes; the oldest records beyond it are deleted.",
				name, id, config.HumanBytes(oldBytes), config.HumanBytes(newBytes), config.RetentionResizeGraceMs.In(own).Minutes())
		}
	}
	if others > 0 {
		text += fmt.Sprintf(" It also shrinks on %d other broker(s), by at most that much.", others)
	}
	return text
}
