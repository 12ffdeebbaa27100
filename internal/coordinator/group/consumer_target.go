package group

import (
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// assign computes the target assignment with the group's preferred assignor.
func (h *heartbeat) assign(members []*consumerMember, previous []assignment) ([]assignorTarget, error) {
	img := h.img
	in := assignorInput{Partitions: func(id protocol.UUID) int32 { return partitionsOf(img, id) }}
	for i, mb := range members {
		am := assignorMember{ID: mb.id, InstanceID: mb.instance, Rack: mb.rack, Assigned: previous[i]}
		if i > 0 && members[i-1].regex == mb.regex && slices.Equal(members[i-1].topics, mb.topics) {
			am.Topics = in.Members[i-1].Topics
		} else {
			am.Topics = h.g.topicIDs(mb, img)
		}
		in.Members = append(in.Members, am)
	}
	a, _ := assignorByName(h.g.preferredAssignor(h.g.votesWith(h.updated, h.replaced), h.m.options.Config()))
	return a.assign(&in)
}

func partitionsOf(img *metadata.Image, id protocol.UUID) int32 {
	if t := img.TopicByID(id); t != nil {
		return int32(len(t.Partitions))
	}
	return 0
}

// votesWith returns the assignor votes with the updated member applied.
func (g *consumerGroup) votesWith(member *consumerMember, replaced string) map[string]int {
	before := g.members[member.id]
	if replaced != "" {
		before = g.members[replaced]
	}
	if before != nil && before.assignor == member.assignor || before == nil &&
		member.assignor == "" {
		return g.votes
	}
	votes := maps.Clone(g.votes)
	if before != nil && before.assignor != "" {
		count(votes, []string{before.assignor}, -1)
	}
	if member.assignor != "" {
		count(votes, []string{member.assignor}, 1)
	}
	return votes
}

// preferredAssignor returns the assignor with the most votes, or the broker's first one if there are none.
func (g *consumerGroup) preferredAssignor(votes map[string]int, cfg config.Lookup) string {
	best := ""
	// Break ties deterministically, as Kafka does.
	for _, a := range assignors {
		if votes[a.name] > votes[best] {
			best = a.name
		}
	}
	if best != "" {
		return best
	}
	return config.ConsumerAssignors(cfg)[0]
}
