package group

import (
	"fmt"
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// consumerGroup is a group that uses the consumer protocol (KIP-848). Apart from soft state such as checkedImage,
// only replayed records modify it.
type consumerGroup struct {
	groupID      string
	epoch        int32
	metadataHash int64 // hash of the subscribed topics at the last epoch bump
	// oldMetadata is set if a ConsumerGroupPartitionMetadata record exists, which Kafka before 4.1 wrote instead of
	// the hash. The next metadata refresh deletes it.
	oldMetadata bool

	assignmentEpoch int32
	// assignedAt is when the target assignment was computed, in ms. If 0, the next one is not delayed.
	assignedAt int64
	target     map[string]assignment

	members   map[string]*consumerMember
	instances map[string]string // member by instance id
	holders   holders
	topics    map[string]int // number of members and resolved regexes subscribed to each topic
	votes     map[string]int // number of members that prefer each assignor
	regexes   map[string]int // number of members subscribed to each regex
	resolved  map[string]*resolvedRegex
	classic   int // members that use the classic protocol
	// protocols counts the classic members that support a protocol.
	protocols map[string]int

	checkedImage *metadata.Image // image that metadataHash was last compared with
	counted      counted         // last reported to the metrics
}

// firstEpoch is the initial group and assignment epoch, as in Kafka. It gives even a member with no partitions an
// epoch above 0.
const firstEpoch = 1

func newConsumerGroup(id string) *consumerGroup {
	return &consumerGroup{
		groupID: id, epoch: firstEpoch, assignmentEpoch: firstEpoch,
		target:    make(map[string]assignment),
		members:   make(map[string]*consumerMember),
		instances: make(map[string]string),
		holders:   make(holders),
		topics:    make(map[string]int),
		votes:     make(map[string]int),
		regexes:   make(map[string]int),
		resolved:  make(map[string]*resolvedRegex),
		protocols: make(map[string]int),
	}
}

func (g *consumerGroup) id() string           { return g.groupID }
func (g *consumerGroup) kind() kind           { return consumerKind }
func (g *consumerGroup) protocolType() string { return "consumer" }
func (g *consumerGroup) empty() bool          { return len(g.members) == 0 }

// The states of a consumer group.
const (
	consumerEmpty       = "Empty"
	consumerAssigning   = "Assigning"   // the assignment epoch is behind the group epoch
	consumerReconciling = "Reconciling" // members are converging on the target assignment
	consumerStable      = "Stable"
)

func (g *consumerGroup) state() string {
	switch {
	case g.empty():
		return consumerEmpty
	case g.epoch > g.assignmentEpoch:
		return consumerAssigning
	}
	for _, m := range g.members {
		if !m.reconciledTo(g.assignmentEpoch) {
			return consumerReconciling
		}
	}
	return consumerStable
}

// member returns a member, or UNKNOWN_MEMBER_ID.
func (g *consumerGroup) member(id string) (*consumerMember, error) {
	if m := g.members[id]; m != nil {
		return m, nil
	}
	return nil, protocol.Reject(protocol.ErrUnknownMemberId,
		fmt.Sprintf("Member %s is not a member of group %s.", id, g.groupID))
}

// static returns the member with the given instance ID, or nil.
func (g *consumerGroup) static(instance string) *consumerMember {
	return g.members[g.instances[instance]]
}

// targetOf returns the target assignment of a member, or of the previous member with its instance ID.
func (g *consumerGroup) targetOf(m *consumerMember) assignment {
	if m.instance != "" {
		return g.target[g.instances[m.instance]]
	}
	return g.target[m.id]
}

// checkCommit accepts commits in the member's current epoch, and in an older epoch for partitions it has owned since
// then (KIP-1251). Non-members may commit to an empty group or in a transaction.
func (g *consumerGroup) checkCommit(c committer) (partitionCheck, error) {
	if c.epoch < 0 && g.empty() || c.txn && c.epoch == -1 && c.member == "" && c.instance == nil {
		return nil, nil
	}
	m, err := g.member(c.member)
	if err != nil {
		return nil, err
	}
	if !c.txn && m.classic == nil && c.apiVersion < 9 {
		return nil, protocol.Reject(protocol.ErrUnsupportedVersion,
			"OffsetCommit version 9 or above must be used by members using the consumer group protocol")
	}
	switch {
	case c.epoch == m.epoch:
		return nil, nil
	case c.epoch > m.epoch:
		return nil, m.staleEpochError("Received %s %d is newer than current member epoch %d.", c.epoch,
			m.epoch)
	}
	return func(topic protocol.UUID, name string, index int32) error {
		return m.checkAssigned(topic, name, index, c.epoch)
	}, nil
}

// checkFetch validates the member epoch, unless the request names no member.
func (g *consumerGroup) checkFetch(member *string, epoch int32) error {
	if member == nil && epoch < 0 {
		return nil
	}
	var id string
	if member != nil {
		id = *member
	}
	m, err := g.member(id)
	if err == nil && m.epoch != epoch {
		err = m.staleEpochError("The received %s %d does not match the expected member epoch %d.", epoch,
			m.epoch)
	}
	return err
}

func (g *consumerGroup) checkOffsetDelete() error { return nil }

func (g *consumerGroup) checkDelete() error {
	if g.empty() {
		return nil
	}
	return protocol.ErrNonEmptyGroup
}

func (g *consumerGroup) subscribed(topic string) bool { return g.topics[topic] > 0 }

// expiry ages offsets from their commit time. Offsets of subscribed topics never expire, regardless of this result.
func (g *consumerGroup) expiry(o *offset) (since int64, expires bool) { return o.committed, true }

// onCommit does nothing, because only heartbeats renew a member's session.
func (g *consumerGroup) onCommit(string) {}

// tombstones returns the records that delete the group: members first, the group's own records last.
func (g *consumerGroup) tombstones() []coordinator.Record {
	return g.tombstonesOf(slices.Sorted(maps.Keys(g.members)))
}

// tombstonesOf is like tombstones for the given member IDs.
func (g *consumerGroup) tombstonesOf(ids []string) []coordinator.Record {
	var records []coordinator.Record
	for _, id := range ids {
		records = append(records, currentTombstone(g.groupID, id))
	}
	for _, id := range ids {
		records = append(records, targetTombstone(g.groupID, id))
	}
	records = append(records, assignmentEpochTombstone(g.groupID))
	for _, id := range ids {
		records = append(records, memberTombstone(g.groupID, id))
	}
	for _, expr := range slices.Sorted(maps.Keys(g.resolved)) {
		records = append(records, regexTombstone(g.groupID, expr))
	}
	return append(records, oldMetadataTombstone(g.groupID), groupTombstone(g.groupID))
}
