package group

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// consumerMember is a member of a consumer group. It is immutable; updates create a copy.
type consumerMember struct {
	baseMember
	topics   []string // subscribed by name: sorted
	regex    string   // subscribed regex, "" for none
	assignor string   // preferred server assignor, "" for none

	assigned owned
	revoking owned // pending revocation
}

// checkAssigned returns an error unless the member has owned the partition since the given earlier epoch.
func (m *consumerMember) checkAssigned(topic protocol.UUID, name string, index, epoch int32) error {
	since, ok := m.assigned.epoch(topic, index)
	if !ok {
		since, ok = m.revoking.epoch(topic, index)
	}
	code := protocol.ErrStaleMemberEpoch
	if m.classic != nil {
		code = protocol.ErrIllegalGeneration
	}
	switch {
	case !ok:
		return protocol.Reject(code,
			fmt.Sprintf("Partition %s-%d is not assigned or pending revocation for member.", name,
				index))
	case epoch < since:
		return m.staleEpochError("Received %s %d is older than assignment epoch %d for partition %s-%d.",
			epoch, since, name, index)
	}
	return nil
}

// transition returns a copy of the member in the given epoch and state, with its current epoch as the previous one.
func (m *consumerMember) transition(epoch int32, s memberState, assigned, revoking owned) *consumerMember {
	next := *m
	next.advance(epoch, s)
	next.assigned, next.revoking = assigned, revoking
	return &next
}

// sameState reports whether m and o have the same epochs, state and current assignment.
func (m *consumerMember) sameState(o *consumerMember) bool {
	return m == o || m.sameEpochs(&o.baseMember) &&
		m.assigned.equal(o.assigned) && m.revoking.equal(o.revoking)
}

// owned holds a member's partitions by topic, in ascending order and without empty topics. It is immutable.
type owned map[protocol.UUID][]ownedPartition

// ownedPartition is a partition and the epoch it was assigned in.
type ownedPartition struct{ index, epoch int32 }

func byIndex(p ownedPartition, index int32) int { return cmp.Compare(p.index, index) }

// epoch returns the epoch in which a partition was assigned.
func (o owned) epoch(topic protocol.UUID, index int32) (int32, bool) {
	ps := o[topic]
	if i, ok := slices.BinarySearchFunc(ps, index, byIndex); ok {
		return ps[i].epoch, true
	}
	return 0, false
}

func (o owned) has(topic protocol.UUID, index int32) bool {
	_, ok := o.epoch(topic, index)
	return ok
}

func (o owned) equal(b owned) bool {
	return maps.EqualFunc(o, b, func(x, y []ownedPartition) bool { return slices.Equal(x, y) })
}

// withEpoch returns a copy with every assignment epoch set to epoch.
func (o owned) withEpoch(epoch int32) owned {
	out := make(owned, len(o))
	for topic, ps := range o {
		for _, p := range ps {
			out[topic] = append(out[topic], ownedPartition{p.index, epoch})
		}
	}
	return out
}

// sortedTopics returns the keys of m in a deterministic order.
func sortedTopics[V any](m map[protocol.UUID]V) []protocol.UUID {
	return slices.SortedFunc(maps.Keys(m), func(a, b protocol.UUID) int {
		return slices.Compare(a[:], b[:])
	})
}

// holders counts the owners of each partition, including members that have yet to revoke it. A count exceeds one
// only while loading a log from which compaction removed intermediate states.
type holders map[protocol.UUID][]int8

func (h holders) free(topic protocol.UUID, index int32) bool {
	counts := h[topic]
	return int(index) >= len(counts) || counts[index] <= 0
}

func (h holders) add(o owned, delta int8) {
	for topic, ps := range o {
		counts := h[topic]
		if n := int(ps[len(ps)-1].index) + 1; n > len(counts) {
			counts = append(counts, make([]int8, n-len(counts))...)
			h[topic] = counts
		}
		for _, p := range ps {
			counts[p.index] += delta
		}
		if delta < 0 && !slices.ContainsFunc(counts, func(c int8) bool { return c != 0 }) {
			delete(h, topic)
		}
	}
}
