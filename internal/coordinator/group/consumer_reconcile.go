package group

import (
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// reconciliation moves one member toward its target assignment. The member first revokes partitions in its old
// epoch, and acquires a partition only after its previous owner has revoked it. A partition therefore never has two
// owners.
type reconciliation struct {
	member        *consumerMember
	epoch         int32 // of the target assignment
	target        assignment
	subscribed    func(topic protocol.UUID) bool
	changed       bool // the member's subscription changed with this heartbeat
	free          func(topic protocol.UUID, index int32) bool
	ownedReported bool
	// owned holds the partitions reported by the client, if ownedReported is set.
	owned []protocol.ConsumerGroupHeartbeatRequestTopicPartitions
}

// next returns the member's next state, which may be its current one.
func (r *reconciliation) next() (*consumerMember, error) {
	m := r.member
	switch m.state {
	case stable:
		if m.epoch != r.epoch {
			return r.compute(), nil
		}
		return r.unsubscribe(), nil
	case unrevokedPartitions:
		if r.owns(m.revoking) {
			return r.unsubscribe(), nil
		}
		return r.compute(), nil
	case unreleasedPartition:
		return r.compute(), nil
	}
	if !r.ownedReported || len(r.owned) > 0 {
		return nil, protocol.Reject(protocol.ErrFencedMemberEpoch,
			"The consumer group member is in a unknown state. The member must abandon all its partitions and rejoin.")
	}
	return r.compute(), nil
}

// owns reports whether the client may still own any of the given partitions.
func (r *reconciliation) owns(revoking owned) bool {
	if !r.ownedReported {
		return true
	}
	for _, tp := range r.owned {
		for _, index := range tp.Partitions {
			if revoking.has(tp.TopicId, index) {
				return true
			}
		}
	}
	return false
}

// unsubscribe revokes the partitions of topics the member just unsubscribed from, without waiting for the next
// target assignment, which may be delayed.
func (r *reconciliation) unsubscribe() *consumerMember {
	m := r.member
	if !r.changed {
		return m
	}
	assigned, revoking := make(owned, len(m.assigned)), make(owned, len(m.revoking))
	for topic, ps := range m.revoking {
		revoking[topic] = ps
	}
	for topic, ps := range m.assigned {
		if r.subscribed(topic) {
			assigned[topic] = ps
		} else {
			revoking[topic] = merge(revoking[topic], ps)
		}
	}
	switch {
	case len(assigned) == len(m.assigned):
		return m
	case len(revoking) > 0 && r.owns(revoking):
		return m.transition(m.epoch, unrevokedPartitions, assigned, revoking)
	}
	return m.transition(m.epoch, m.state, assigned, m.revoking)
}

// merge returns the sorted union of two disjoint partition lists.
func merge(a, b []ownedPartition) []ownedPartition {
	out := append(slices.Clip(slices.Clone(a)), b...)
	slices.SortFunc(out, func(x, y ownedPartition) int { return int(x.index) - int(y.index) })
	return out
}

// compute derives the member's next state from its current and target assignments.
func (r *reconciliation) compute() *consumerMember {
	m := r.member
	assigned, revoking := make(owned, len(m.assigned)), make(owned)
	unreleased := false
	for topic, have := range m.assigned {
		want := r.targetPartitions(topic)
		for _, p := range have {
			if _, kept := slices.BinarySearch(want, p.index); kept {
				assigned[topic] = append(assigned[topic], p)
			} else {
				revoking[topic] = append(revoking[topic], p)
			}
		}
	}
	if len(revoking) > 0 && r.owns(revoking) {
		return m.transition(m.epoch, unrevokedPartitions, assigned, revoking)
	}
	for topic := range r.target {
		next, wait := r.acquire(topic, assigned[topic])
		unreleased = unreleased || wait
		if len(next) > 0 {
			assigned[topic] = next
		}
	}
	if unreleased {
		return m.transition(r.epoch, unreleasedPartition, assigned, nil)
	}
	return m.transition(r.epoch, stable, assigned, nil)
}

// targetPartitions returns the target for a topic. It is nil if the member has unsubscribed, even though the target
// may still list the topic.
func (r *reconciliation) targetPartitions(topic protocol.UUID) []int32 {
	if r.target[topic] == nil || !r.subscribed(topic) {
		return nil
	}
	return r.target[topic]
}

// acquire returns kept plus the topic's free target partitions. wait reports whether any target partition is still
// owned by another member.
func (r *reconciliation) acquire(topic protocol.UUID,
	kept []ownedPartition,
) (next []ownedPartition, wait bool) {
	want := r.targetPartitions(topic)
	next = make([]ownedPartition, 0, len(want))
	k := 0
	for _, index := range want {
		for k < len(kept) && kept[k].index < index {
			k++
		}
		switch {
		case k < len(kept) && kept[k].index == index:
			next = append(next, kept[k])
		case r.free(topic, index) || r.member.revoking.has(topic, index):
			next = append(next, ownedPartition{index, r.epoch})
		default:
			wait = true
		}
	}
	return next, wait
}
