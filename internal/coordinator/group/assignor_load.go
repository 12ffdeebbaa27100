package group

import "slices"

// loadOrder yields members by partition count, working inward from both ends of their ranking. It assumes that a
// member returned by leastLoaded gains a partition and one returned by mostLoaded loses one. Each end is a range of
// members with the same count, called its level. Once every member of a range has been returned, the range moves to
// the next level and absorbs the neighbors already at that level.
type loadOrder struct {
	size   []int32  // partitions by member; the caller keeps it up to date
	ranked []uint64 // size<<32 | member at the time of rank, sorted

	lowEnd, lowNext int // the range at the low end is ranked[:lowEnd]
	lowLevel        int32

	highFirst, highEnd, highNext int // the range at the high end is ranked[highFirst:highEnd]
	highLevel                    int32
}

// rank resets the order to members, which must not be empty.
func (l *loadOrder) rank(members []int32) {
	l.ranked = l.ranked[:0]
	for _, m := range members {
		l.ranked = append(l.ranked, uint64(l.size[m])<<32|uint64(m))
	}
	slices.Sort(l.ranked)
	n := len(l.ranked)
	l.lowEnd, l.lowNext, l.lowLevel = 0, 0, l.sizeAt(0)-1
	l.highFirst, l.highEnd, l.highNext, l.highLevel = n, n, n-1, l.sizeAt(n-1)+1
}

func (l *loadOrder) member(i int) int32 { return int32(l.ranked[i] & (1<<32 - 1)) }

func (l *loadOrder) sizeAt(i int) int32 { return l.size[l.member(i)] }

// leastLoaded returns the member with the fewest partitions.
func (l *loadOrder) leastLoaded() int32 {
	if l.lowNext == l.lowEnd {
		l.lowLevel++
		for l.lowEnd < len(l.ranked) && l.sizeAt(l.lowEnd) == l.lowLevel {
			l.lowEnd++
		}
		l.lowNext = 0
	}
	l.lowNext++
	return l.member(l.lowNext - 1)
}

// mostLoaded returns the member with the most partitions, or -1 if all are excluded.
func (l *loadOrder) mostLoaded() int32 {
	if l.highNext < l.highFirst {
		l.lowerHigh()
	}
	if l.highNext < 0 {
		return -1
	}
	l.highNext--
	return l.member(l.highNext + 1)
}

// lowerHigh moves the high range to the next level. If all its members were excluded, it jumps to its neighbor's
// level.
func (l *loadOrder) lowerHigh() {
	if l.highFirst == l.highEnd && l.highFirst > 0 {
		l.highLevel = l.sizeAt(l.highFirst - 1)
	} else {
		l.highLevel--
	}
	for l.highFirst > 0 && l.sizeAt(l.highFirst-1) == l.highLevel {
		l.highFirst--
	}
	l.highNext = l.highEnd - 1
}

// exclude drops the member last returned by mostLoaded, which has no partition to give up.
func (l *loadOrder) exclude() {
	i := l.highNext + 1
	l.highEnd--
	l.ranked[i], l.ranked[l.highEnd] = l.ranked[l.highEnd], l.ranked[i]
}

// balanced reports whether the members last returned from each end differ by at most one partition.
func (l *loadOrder) balanced() bool { return l.highLevel-l.lowLevel <= 1 }
