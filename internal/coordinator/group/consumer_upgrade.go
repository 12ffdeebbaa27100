package group

import (
	"fmt"
	"strings"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// allowsMigration reports whether group.consumer.migration.policy allows direction, "upgrade" or "downgrade".
func (m *StateMachine) allowsMigration(direction string) bool {
	policy := strings.ToLower(config.GroupConsumerMigrationPolicy.In(m.options.Config()))
	return policy == direction || policy == "bidirectional"
}

// checkUpgrade returns an error if a classic group cannot become a consumer group.
func (m *StateMachine) checkUpgrade(g *classicGroup) error {
	reason := ""
	switch {
	case !m.allowsMigration("upgrade"):
		reason = "online upgrade is disabled."
	case g.typ != consumerType:
		reason = "the group does not use the consumer embedded protocol."
	case len(g.members) > config.GroupConsumerMaxSize.In(m.options.Config()):
		reason = "the group size exceeds the consumer group maximum size."
	default:
		return nil
	}
	return cannotUpgrade(g.name, reason)
}

func cannotUpgrade(group, reason string) error {
	return protocol.Reject(protocol.ErrGroupIdNotFound,
		fmt.Sprintf("Cannot upgrade classic group %s to consumer group because %s", group, reason))
}

// upgrade builds a consumer group from a classic one and returns it with the records for the conversion. Members
// keep their last assignment, and the generation becomes their epoch.
func (m *StateMachine) upgrade(g *classicGroup) (*consumerGroup, []coordinator.Record, error) {
	if err := m.checkUpgrade(g); err != nil {
		return nil, nil, err
	}
	img := m.options.Store.Image().Visible()
	next := newConsumerGroup(g.name)
	next.epoch, next.assignmentEpoch = g.generation, g.generation
	for _, mb := range g.order {
		member, err := g.upgradeMember(mb, img)
		if err != nil {
			return nil, nil, err
		}
		next.put(member)
		next.target[mb.id] = member.assigned.partitions()
	}
	next.metadataHash = m.topicHashes.hash(next.topicsWith(nil, nil, nil), img)
	records := g.tombstones()
	for _, mb := range g.order {
		records = append(records, memberRecord(g.name, next.members[mb.id]))
	}
	records = append(records, consumerGroupRecord(g.name, next.epoch, next.metadataHash))
	for _, mb := range g.order {
		records = append(records, targetRecord(g.name, mb.id, next.target[mb.id]))
	}
	records = append(records, assignmentEpochRecord(g.name, next.epoch, 0))
	for _, mb := range g.order {
		records = append(records, currentRecord(g.name, next.members[mb.id]))
	}
	return next, records, nil
}

func (g *classicGroup) upgradeMember(mb *classicMember,
	img *metadata.Image,
) (*consumerMember, error) {
	if len(mb.protocols) == 0 {
		return nil, cannotUpgrade(g.name, "the embedded consumer protocol is malformed.")
	}
	subscription := mb.protocols[0].Metadata
	if g.protocol != nil && mb.protocolIndex(*g.protocol) >= 0 {
		subscription = mb.metadata(*g.protocol)
	}
	s, err := readClassicSubscription(subscription)
	if err != nil {
		return nil, cannotUpgrade(g.name, "the embedded consumer protocol is malformed.")
	}
	a, err := readClassicAssignment(mb.assignment)
	switch {
	case err != nil:
		return nil, cannotUpgrade(g.name, "the embedded consumer protocol is malformed.")
	case len(a.UserData) > 0: // the user data would be lost
		return nil, cannotUpgrade(g.name, "an unsupported custom assignor is in use. "+
			"Please refer to the documentation or switch to a default assignor before re-attempting the upgrade.")
	}
	member := &consumerMember{baseMember: newBaseMember(mb.id)}
	member.instance, member.rack = orEmpty(mb.instance), orEmpty(s.RackId)
	member.clientID, member.clientHost, member.rebalanceTimeoutMs = mb.clientID, mb.host,
		mb.rebalanceMs
	member.topics = sortedNames(s.Topics)
	member.classic = classicMetadataOf(mb.sessionMs, mb.protocols)
	member.epoch, member.previous = g.generation, g.generation
	member.assigned = make(owned)
	for _, tp := range a.AssignedPartitions {
		if t := img.Topic(tp.Topic); t != nil && len(tp.Partitions) > 0 {
			for _, index := range sortedPartitions(tp.Partitions) {
				member.assigned[t.ID] = append(member.assigned[t.ID],
					ownedPartition{index, g.generation})
			}
		}
	}
	return member, nil
}

func classicMetadataOf(sessionMs int32,
	protocols []protocol.JoinGroupRequestProtocol,
) *classicMetadata {
	c := &classicMetadata{SessionTimeoutMs: sessionMs}
	for _, p := range protocols {
		c.SupportedProtocols = append(c.SupportedProtocols,
			protocol.ConsumerGroupMemberMetadataValueClassicProtocol(p))
	}
	return c
}

// retireClassic fails the pending requests of an upgraded classic group and continues its members' sessions in the
// consumer group.
func (m *StateMachine) retireClassic(g *classicGroup) {
	for _, mb := range g.order {
		g.respondJoin(mb, joinError(mb.id, protocol.ErrRebalanceInProgress))
		g.respondSync(mb, syncError(protocol.ErrRebalanceInProgress))
		m.touch(g.name, mb.id, time.Duration(mb.sessionMs)*time.Millisecond)
	}
}
