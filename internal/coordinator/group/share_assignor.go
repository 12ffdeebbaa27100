package group

import (
	"cmp"
	"iter"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// topicPartition identifies a partition by topic ID.
type topicPartition struct {
	topic protocol.UUID
	index int32
}

// all yields the partitions in a deterministic order.
func (a assignment) all() iter.Seq[topicPartition] {
	return func(yield func(topicPartition) bool) {
		for _, topic := range sortedTopics(a) {
			for _, index := range a[topic] {
				if !yield(topicPartition{topic, index}) {
					return
				}
			}
		}
	}
}

// assignShared is the "simple" assignor of share groups (KIP-932). It assigns every assignable partition of a
// subscribed topic, and gives each subscriber at least one partition, so partitions are shared if there are more
// members than partitions. Members keep their previous partitions where the balance allows.
//
// If all members have the same subscription, all partitions are balanced together. Otherwise each topic is balanced
// among its subscribers.
func assignShared(members []assignorMember, assignable assignment) []assignorTarget {
	all := make([]*shareMemberAssignment, len(members))
	subscribers := make(map[protocol.UUID][]*shareMemberAssignment)
	subscribed := make(assignment)
	homogeneous := true
	for i, m := range members {
		all[i] = &shareMemberAssignment{previous: m.Assigned, next: make(assignment)}
		homogeneous = homogeneous && sameTopics(m.Topics, members[0].Topics)
		for _, topic := range m.Topics {
			if len(assignable[topic]) > 0 {
				subscribed[topic] = assignable[topic]
				subscribers[topic] = append(subscribers[topic], all[i])
			}
		}
	}
	if homogeneous && len(subscribed) > 0 {
		assignPartitions(slices.Clone(all), subscribed)
	} else {
		for _, topic := range sortedTopics(subscribed) {
			assignPartitions(subscribers[topic], assignment{topic: subscribed[topic]})
		}
	}
	targets := make([]assignorTarget, len(members))
	for i, s := range all {
		for _, partitions := range s.next {
			slices.Sort(partitions)
		}
		targets[i] = assignorTarget{Assignment: s.next, Changed: !sameAssignment(s.next, s.previous)}
	}
	return targets
}

// A shareMemberAssignment is a member during assignShared.
type shareMemberAssignment struct {
	previous, next assignment
	load           int // partitions in next
	inPool         int // of these, the ones from the current pool
}

// partitionPool distributes partitions among members that subscribe to all of them.
type partitionPool struct {
	members []*shareMemberAssignment
	topics  []protocol.UUID
	open    map[topicPartition]int // number of further members that each partition takes
	quota   int                    // partitions per member
	extra   int                    // number of members that may still exceed quota by one
}

// assignPartitions gives each partition to the same number of members, the smallest that leaves no member without one.
// It reorders members.
func assignPartitions(members []*shareMemberAssignment, partitions assignment) {
	order := slices.Collect(partitions.all())
	sharing := (len(members) + len(order) - 1) / len(order) // members per partition, rounded up
	slots := sharing * len(order)
	p := partitionPool{
		members: members, topics: sortedTopics(partitions), open: make(map[topicPartition]int, len(order)),
		quota: slots / len(members), extra: slots % len(members),
	}
	for _, tp := range order {
		p.open[tp] = sharing
	}
	for _, m := range members {
		m.inPool = 0
	}
	// The least loaded members come first, so that they get the extra partitions of this pool.
	slices.SortStableFunc(members, func(a, b *shareMemberAssignment) int { return cmp.Compare(a.load, b.load) })
	// Keep previous partitions before handing out others. In each phase, every member gets its chance to reach the
	// quota before any exceeds it.
	p.keepPrevious(p.quota)
	p.keepPrevious(p.quota + 1)
	p.assignOpen(order, p.quota)
	p.assignOpen(order, p.quota+1)
}

// keepPrevious lets each member keep previous partitions until it has limit.
func (p *partitionPool) keepPrevious(limit int) {
	for _, m := range p.members {
		for _, topic := range p.topics {
			for _, index := range m.previous[topic] {
				p.offerPartition(m, topicPartition{topic, index}, limit)
			}
		}
	}
}

// assignOpen gives open partitions to members that have fewer than limit.
func (p *partitionPool) assignOpen(order []topicPartition, limit int) {
	next := 0 // round-robin, which spreads each topic over the members
	for _, tp := range order {
		for tried := 0; tried < len(p.members) && p.open[tp] > 0; tried++ {
			p.offerPartition(p.members[next], tp, limit)
			next = (next + 1) % len(p.members)
		}
	}
}

// offerPartition assigns tp to m if the partition is open and the member has fewer than limit.
func (p *partitionPool) offerPartition(m *shareMemberAssignment, tp topicPartition, limit int) {
	exceeds := m.inPool >= p.quota
	if m.inPool >= limit || exceeds && p.extra == 0 || p.open[tp] == 0 || slices.Contains(m.next[tp.topic], tp.index) {
		return
	}
	if exceeds {
		p.extra--
	}
	p.open[tp]--
	m.load++
	m.inPool++
	m.next[tp.topic] = append(m.next[tp.topic], tp.index)
}
