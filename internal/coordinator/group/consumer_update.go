package group

import (
	"bytes"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// update applies the request to the member. Omitted fields keep their values.
func (h *heartbeat) update(cl Client) error {
	next := *h.member
	next.update(cl, h.req.InstanceId, h.req.RackId, h.req.RebalanceTimeoutMs)
	next.classic = h.classic
	setIfPresent(&next.assignor, h.req.ServerAssignor)
	setIfPresent(&next.regex, h.req.SubscribedTopicRegex)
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
	return m.sameClient(&o.baseMember) && slices.Equal(m.topics, o.topics) && m.regex == o.regex &&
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
	if !bump && g.checkedImage.Value() == h.img {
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
	if m := h.g.members[h.g.storedID(&h.memberChange)]; m != nil {
		return []*consumerMember{m}
	}
	return nil
}
