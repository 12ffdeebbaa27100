package group

import (
	"fmt"
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// mayAssign reports whether the group's next target assignment may be computed now. The assignment interval batches
// members that join at the same time into few assignments (KIP-1263).
func (m *StateMachine) mayAssign(g *consumerGroup) bool {
	interval := config.GroupConsumerAssignmentIntervalMs.In(
		m.options.groupConfig(g.groupID)).Milliseconds()
	return g.assignedAt == 0 || interval == 0 || m.sh.Now().UnixMilli() >= g.assignedAt+interval
}

// assign computes the target assignment for epoch, using the updated member, which takes the place of replaced if
// that is not "". It returns the member's target and the records of all changed targets, followed by the epoch
// record.
func (m *StateMachine) assign(g *consumerGroup, epoch int32, member *consumerMember, replaced string,
	img *metadata.Image,
) (assignment, []coordinator.Record, error) {
	members := maps.Clone(g.members)
	delete(members, replaced)
	members[member.id] = member
	in := assignorInput{Partitions: func(id protocol.UUID) int32 { return partitionsOf(img, id) }}
	var last *consumerMember
	for _, id := range slices.Sorted(maps.Keys(members)) {
		mb := members[id]
		am := assignorMember{
			ID: id, InstanceID: mb.instance, Rack: mb.rack,
			Assigned: g.targetOfMember(mb, member, replaced),
		}
		if last != nil && last.regex == mb.regex && slices.Equal(last.topics, mb.topics) {
			am.Topics = in.Members[len(in.Members)-1].Topics
		} else {
			am.Topics = g.topicIDs(mb, img)
		}
		in.Members = append(in.Members, am)
		last = mb
	}
	a, _ := assignorByName(g.preferredAssignor(g.votesWith(member, replaced), m.options.Config()))
	targets, err := a.assign(&in)
	if err != nil {
		return nil, nil, protocol.Reject(protocol.ErrUnknownServerError,
			fmt.Sprintf("Failed to compute a new target assignment for epoch %d: %v", epoch, err))
	}
	var own assignment
	var records []coordinator.Record
	for i, t := range targets {
		id := in.Members[i].ID
		if id == member.id {
			own = t.Assignment
		}
		if _, known := g.target[id]; t.Changed || !known && !(id == member.id && replaced != "") {
			records = append(records, targetRecord(g.groupID, id, t.Assignment))
		}
	}
	return own, append(records, assignmentEpochRecord(g.groupID, epoch, m.sh.Now().UnixMilli())),
		nil
}

func partitionsOf(img *metadata.Image, id protocol.UUID) int32 {
	if t := img.TopicByID(id); t != nil {
		return int32(len(t.Partitions))
	}
	return 0
}

// targetOfMember returns m's current target. A replacing member inherits the target of the member it replaces.
func (g *consumerGroup) targetOfMember(m, member *consumerMember, replaced string) assignment {
	if m == member && replaced != "" {
		return g.target[replaced]
	}
	return g.target[m.id]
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
