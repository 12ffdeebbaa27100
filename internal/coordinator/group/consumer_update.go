package group

import (
	"bytes"
	"slices"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// consumerToJoin returns the group that a member joins and any records that must be written first. A new group is
// not registered until its first record is replayed.
func (m *StateMachine) consumerToJoin(id string,
	create bool,
) (*consumerGroup, []coordinator.Record, error) {
	g := m.groups[id]
	switch {
	case g == nil && create:
		return newConsumerGroup(id), nil, nil
	case g == nil:
		return nil, nil, protocol.Reject(protocol.ErrGroupIdNotFound, "Consumer group "+id+
			" not found.")
	case create && g.kind() == classicKind && g.empty():
		return newConsumerGroup(id), g.tombstones(), nil
	}
	if g, ok := g.(*consumerGroup); ok {
		return g, nil, nil
	}
	return nil, nil, notConsumer(id)
}

func notConsumer(id string) error {
	return protocol.Reject(protocol.ErrGroupIdNotFound, "Group "+id+" is not a consumer group.")
}

// consumer returns a consumer group, or GROUP_ID_NOT_FOUND.
func (m *StateMachine) consumer(id string) (*consumerGroup, error) {
	g, err := m.group(id)
	if err != nil {
		return nil, err
	}
	if g, ok := g.(*consumerGroup); ok {
		return g, nil
	}
	return nil, notConsumer(id)
}

// update applies the request to the member. Omitted fields keep their values.
func (h *heartbeat) update(cl Client) error {
	next := *h.member
	next.clientID, next.clientHost, next.classic = cl.ID, cl.Host, h.classic
	setIfPresent(&next.instance, h.req.InstanceId)
	setIfPresent(&next.rack, h.req.RackId)
	setIfPresent(&next.assignor, h.req.ServerAssignor)
	setIfPresent(&next.regex, h.req.SubscribedTopicRegex)
	if h.req.RebalanceTimeoutMs != -1 {
		next.rebalanceTimeoutMs = h.req.RebalanceTimeoutMs
	}
	if h.req.SubscribedTopicNames != nil {
		next.topics = sortedNames(h.req.SubscribedTopicNames)
	}
	h.updated = h.member
	if known := h.g.members[h.member.id]; known == nil && h.replaced == "" ||
		!next.sameMetadata(h.member) {
		changed := next // copy, so next does not escape when nothing changed
		h.updated = &changed
		h.records = append(h.records, memberRecord(h.g.groupID, h.updated))
	}
	if err := h.updateRegex(); err != nil {
		return err
	}
	h.maybeBumpEpoch()
	return nil
}

func setIfPresent(s *string, v *string) {
	if v != nil {
		*s = *v
	}
}

// sameMetadata reports whether m and o have the same metadata.
func (m *consumerMember) sameMetadata(o *consumerMember) bool {
	return m.instance == o.instance && m.rack == o.rack && m.clientID == o.clientID &&
		m.clientHost == o.clientHost &&
		m.rebalanceTimeoutMs == o.rebalanceTimeoutMs && slices.Equal(m.topics, o.topics) &&
		m.regex == o.regex &&
		m.assignor == o.assignor && sameClassic(m.classic, o.classic)
}

func sameClassic(a, b *classicMetadata) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.SessionTimeoutMs == b.SessionTimeoutMs && slices.EqualFunc(a.SupportedProtocols,
		b.SupportedProtocols, func(x,
			y protocol.ConsumerGroupMemberMetadataValueClassicProtocol,
		) bool {
			return x.Name == y.Name && bytes.Equal(x.Metadata, y.Metadata)
		})
}

func (h *heartbeat) namesChanged() bool {
	return h.updated != h.member && !slices.Equal(h.updated.topics, h.member.topics)
}

// maybeBumpEpoch increments the group epoch if the member's subscription, the subscribed topics' metadata or the
// preferred assignor changed.
func (h *heartbeat) maybeBumpEpoch() {
	g := h.g
	bump := h.namesChanged() || h.regexes.resolved || h.classic != nil && h.regexes.changed ||
		h.assignorChanged()
	if !bump && g.checkedImage == h.img {
		return
	}
	hash := h.m.topicHashes.hash(g.topicsWith(h.previousMember(), []*consumerMember{h.updated},
		h.regexes.removed), h.img)
	if bump || hash != g.metadataHash {
		h.epoch++
		h.records = append(h.records, consumerGroupRecord(g.groupID, h.epoch, hash))
	}
	if g.oldMetadata {
		h.records = append(h.records, oldMetadataTombstone(g.groupID))
	}
}

// assignorChanged reports whether the heartbeat changes the group's preferred assignor.
func (h *heartbeat) assignorChanged() bool {
	if h.updated == h.member && h.replaced == "" {
		return false
	}
	cfg := h.m.options.Config()
	return h.g.preferredAssignor(h.g.votes, cfg) != h.g.preferredAssignor(h.g.votesWith(h.updated,
		h.replaced), cfg)
}

// previousMember returns the group's entry that the updated member replaces, if any.
func (h *heartbeat) previousMember() []*consumerMember {
	id := h.member.id
	if h.replaced != "" {
		id = h.replaced
	}
	if m := h.g.members[id]; m != nil {
		return []*consumerMember{m}
	}
	return nil
}
