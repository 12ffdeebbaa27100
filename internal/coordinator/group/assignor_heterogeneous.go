package group

import (
	"cmp"
	"encoding/binary"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// maxBalanceRounds limits the balancing rounds over all topics of a heterogeneous group, as in Kafka. One round
// suffices if members that share a topic have the same subscription. With chains of overlapping subscriptions a
// surplus may move only one member per round, and a timely, nearly balanced assignment is preferable to a late,
// perfect one.
const maxBalanceRounds = 16

// fillHeterogeneous assigns unowned partitions topic by topic, then moves partitions while that improves the
// balance. Unless the rounds run out, no partition ends up with a subscriber that has two or more partitions fewer
// than its owner. Partitions move only between subscribers of one topic; exchanges across three members and two
// topics are not considered.
func (u *uniform) fillHeterogeneous() {
	order := u.topicsByLoad()
	subscribers := u.subscribers()
	load := &loadOrder{size: u.size}
	for _, t := range order {
		u.assignFree(t, load, subscribers[t])
	}
	last := newTopicSlots(u)
	order = slices.DeleteFunc(order, func(t int32) bool { return len(subscribers[t]) < 2 })
	// idle counts the topics visited since the last unbalanced one, inclusive.
	for n, idle := 0, 0; n < maxBalanceRounds*len(order) && idle < len(order); n++ {
		t := order[n%len(order)]
		idle++
		if u.balanceTopic(t, load, subscribers[t], last) {
			idle = 1
		}
	}
}

// topicsByLoad orders topics by partitions per subscriber, descending. Ties go to the topic with fewer subscribers,
// which is more constrained.
func (u *uniform) topicsByLoad() []int32 {
	ts := u.topics
	order := make([]int32, len(ts.ids))
	for t := range order {
		order[t] = int32(t)
	}
	slices.SortFunc(order, func(a, b int32) int {
		// Cross-multiply to compare the fractions.
		loadA := int64(ts.partitions[a]) * int64(ts.subscribers[b])
		loadB := int64(ts.partitions[b]) * int64(ts.subscribers[a])
		return cmp.Or(cmp.Compare(loadB, loadA), cmp.Compare(ts.subscribers[a], ts.subscribers[b]),
			compareUUID(ts.ids[a], ts.ids[b]))
	})
	return order
}

// compareUUID orders UUIDs as Kafka does, as two signed 64-bit integers.
func compareUUID(a, b protocol.UUID) int {
	half := func(id []byte) int64 { return int64(binary.BigEndian.Uint64(id)) }
	return cmp.Or(cmp.Compare(half(a[:8]), half(b[:8])), cmp.Compare(half(a[8:]), half(b[8:])))
}

// subscribers returns each topic's subscribers in ascending order.
func (u *uniform) subscribers() [][]int32 {
	all := make([][]int32, len(u.topics.ids))
	for t, n := range u.topics.subscribers {
		all[t] = make([]int32, 0, n)
	}
	for i, topics := range u.topics.byMember {
		for _, t := range topics {
			all[t] = append(all[t], int32(i))
		}
	}
	return all
}

// assignFree assigns each unowned partition of a topic to the least loaded subscriber.
func (u *uniform) assignFree(topic int32, load *loadOrder, subscribers []int32) {
	ranked := false
	for slot := u.first[topic]; slot < u.first[topic+1]; slot++ {
		if u.owner[slot] != unowned {
			continue
		}
		if !ranked {
			load.rank(subscribers)
			ranked = true
		}
		u.assignSlot(slot, load.leastLoaded())
	}
}

// balanceTopic moves a topic's partitions from the most loaded to the least loaded subscribers and reports whether
// it moved any.
func (u *uniform) balanceTopic(topic int32, load *loadOrder, subscribers []int32,
	last *topicSlots,
) bool {
	if u.spread(subscribers) <= 1 {
		return false
	}
	load.rank(subscribers)
	last.fill(u, topic)
	moved := false
	for {
		slot := u.takeFromMostLoaded(load, last)
		if slot < 0 {
			return moved
		}
		receiver := load.leastLoaded()
		if load.balanced() {
			return moved
		}
		u.assignSlot(slot, receiver)
		moved = true
	}
}

// takeFromMostLoaded returns the slot of the most loaded member's last partition of the topic, or -1 if no member
// has one left.
func (u *uniform) takeFromMostLoaded(load *loadOrder, last *topicSlots) int32 {
	for {
		donor := load.mostLoaded()
		if donor < 0 {
			return -1
		}
		if slot := last.take(donor); slot >= 0 {
			return slot
		}
		load.exclude()
	}
}

// spread returns the difference between the largest and smallest partition counts of members.
func (u *uniform) spread(members []int32) int32 {
	lo, hi := u.size[members[0]], u.size[members[0]]
	for _, m := range members {
		lo, hi = min(lo, u.size[m]), max(hi, u.size[m])
	}
	return hi - lo
}

// topicSlots holds one topic's partitions as a stack per member, with the highest on top.
type topicSlots struct {
	top  []int32 // slot by member, or -1
	next []int32 // by slot: the slot below it, or -1
}

func newTopicSlots(u *uniform) *topicSlots {
	return &topicSlots{top: make([]int32, len(u.members)), next: make([]int32, len(u.owner))}
}

// fill builds the stacks for a topic. Every partition must have an owner.
func (s *topicSlots) fill(u *uniform, topic int32) {
	for m := range s.top {
		s.top[m] = -1
	}
	for slot := u.first[topic]; slot < u.first[topic+1]; slot++ {
		owner := u.owner[slot]
		s.next[slot], s.top[owner] = s.top[owner], slot
	}
}

// take pops a member's top partition and returns its slot, or -1.
func (s *topicSlots) take(member int32) int32 {
	slot := s.top[member]
	if slot >= 0 {
		s.top[member] = s.next[slot]
	}
	return slot
}
