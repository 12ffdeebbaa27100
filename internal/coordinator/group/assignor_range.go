package group

import (
	"cmp"
	"slices"
)

// assignRange gives each member one contiguous range of each subscribed topic, in rangeOrder and with the larger
// ranges first. Topics with the same partition count and subscribers are therefore co-partitioned. The previous
// assignment has no influence.
func assignRange(in *assignorInput) ([]assignorTarget, error) {
	topics, err := numberAssignorTopics(in)
	if err != nil {
		return nil, err
	}
	splitters := rangeSplitters(topics)
	targets := make([]assignorTarget, len(in.Members))
	var ranges []partitionRange
	for _, i := range rangeOrder(in.Members) {
		ranges = ranges[:0]
		for _, t := range topics.byMember[i] {
			if first, end := splitters[t].next(); first < end {
				ranges = append(ranges, partitionRange{topic: t, first: first, end: end})
			}
		}
		targets[i] = rangeTarget(topics, in.Members[i].Assigned, ranges)
	}
	return targets, nil
}

// rangeOrder sorts static members first, by instance ID, so they get the same ranges when they rejoin with a new
// member ID. Dynamic members follow, by member ID.
func rangeOrder(members []assignorMember) []int {
	order := make([]int, len(members))
	for i := range order {
		order[i] = i
	}
	slices.SortFunc(order, func(a, b int) int {
		ma, mb := &members[a], &members[b]
		if (ma.InstanceID == "") != (mb.InstanceID == "") {
			return cmp.Compare(mb.InstanceID, ma.InstanceID)
		}
		return cmp.Or(cmp.Compare(ma.InstanceID, mb.InstanceID), cmp.Compare(ma.ID, mb.ID))
	})
	return order
}

// rangeSplitter splits a topic's partitions into ranges of quota partitions. The first extra ranges get one more.
type rangeSplitter struct {
	at, quota, extra int32
}

func rangeSplitters(topics *assignorTopics) []rangeSplitter {
	splitters := make([]rangeSplitter, len(topics.ids))
	for t := range splitters {
		partitions, subscribers := topics.partitions[t], topics.subscribers[t]
		splitters[t] = rangeSplitter{quota: partitions / subscribers, extra: partitions % subscribers}
	}
	return splitters
}

// next returns the next range, [first, end).
func (c *rangeSplitter) next() (first, end int32) {
	first, c.at = c.at, c.at+c.quota
	if c.extra > 0 {
		c.extra--
		c.at++
	}
	return first, c.at
}

// partitionRange is the non-empty range [first, end) of a topic's partitions.
type partitionRange struct {
	topic, first, end int32
}

// rangeTarget converts ranges to a target, reusing old if it is unchanged.
func rangeTarget(topics *assignorTopics, old assignment, ranges []partitionRange) assignorTarget {
	if rangesEqual(topics, old, ranges) {
		return assignorTarget{Assignment: old}
	}
	total := int32(0)
	for _, r := range ranges {
		total += r.end - r.first
	}
	target, partitions := make(assignment, len(ranges)), make([]int32, 0, total)
	for _, r := range ranges {
		from := len(partitions)
		for p := r.first; p < r.end; p++ {
			partitions = append(partitions, p)
		}
		target[topics.ids[r.topic]] = partitions[from:len(partitions):len(partitions)]
	}
	return assignorTarget{Assignment: target, Changed: true}
}

// rangesEqual reports whether old consists of exactly ranges. Its partitions are sorted, so comparing length and
// endpoints suffices.
func rangesEqual(topics *assignorTopics, old assignment, ranges []partitionRange) bool {
	if len(old) != len(ranges) {
		return false
	}
	for _, r := range ranges {
		previous := old[topics.ids[r.topic]]
		if len(previous) != int(r.end-r.first) || previous[0] != r.first || previous[len(previous)-1] != r.end-1 {
			return false
		}
	}
	return true
}
