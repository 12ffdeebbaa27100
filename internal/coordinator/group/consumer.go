package group

import (
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// consumerGroup is a group that uses the consumer protocol (KIP-848).
type consumerGroup struct {
	membership[consumerMember, *consumerMember, assignment]
	// oldMetadata is set if a ConsumerGroupPartitionMetadata record exists, which Kafka before 4.1 wrote instead of
	// the hash. The next metadata refresh deletes it.
	oldMetadata bool

	holders  holders
	topics   map[string]int // number of members and resolved regexes subscribed to each topic
	votes    map[string]int // number of members that prefer each assignor
	regexes  map[string]int // number of members subscribed to each regex
	resolved map[string]*resolvedRegex
	classic  int // members that use the classic protocol
	// protocols counts the classic members that support a protocol.
	protocols map[string]int
}

var consumerGroupType = groupType{
	kind:           consumerKind,
	sessionTimeout: config.GroupConsumerSessionTimeoutMs, heartbeatInterval: config.GroupConsumerHeartbeatIntervalMs,
	assignmentInterval: config.GroupConsumerAssignmentIntervalMs, maxSize: config.GroupConsumerMaxSize,
	memberKey: consumerMemberKey, targetKey: consumerTargetKey, currentKey: consumerCurrentKey,
	assignmentEpochRecord: assignmentEpochRecord,
}

var consumerEncoder = memberEncoder[*consumerMember, assignment]{memberRecord, currentRecord, targetRecord}

func newConsumerGroup(id string) *consumerGroup {
	g := &consumerGroup{
		holders:   make(holders),
		topics:    make(map[string]int),
		votes:     make(map[string]int),
		regexes:   make(map[string]int),
		resolved:  make(map[string]*resolvedRegex),
		protocols: make(map[string]int),
	}
	g.init(id, &consumerGroupType, &consumerEncoder, g.tally)
	return g
}

func (g *consumerGroup) checkCommit(c committer) (partitionCheck, error) {
	m, err := g.checkCommitEpoch(c)
	if m == nil {
		return nil, err
	}
	return func(topic protocol.UUID, name string, index int32) error {
		return m.checkAssigned(topic, name, index, c.epoch)
	}, nil
}

func (g *consumerGroup) subscribed(topic string) bool { return g.topics[topic] > 0 }

// tombstones returns the records that delete the group: members first, the group's own records last.
func (g *consumerGroup) tombstones() []coordinator.Record {
	return g.tombstonesOf(g.memberIDs())
}

// tombstonesOf is like tombstones for the given member IDs.
func (g *consumerGroup) tombstonesOf(ids []string) []coordinator.Record {
	records := g.membershipTombstones(ids)
	for _, expr := range slices.Sorted(maps.Keys(g.resolved)) {
		records = append(records, regexTombstone(g.groupID, expr))
	}
	return append(records, oldMetadataTombstone(g.groupID), groupTombstone(g.groupID))
}
