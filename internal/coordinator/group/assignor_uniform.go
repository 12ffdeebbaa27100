package group

// assignUniform spreads partitions evenly over the members while moving as few as possible. A homogeneous group,
// whose members all subscribe to the same topics, is balanced to within one partition.
func assignUniform(in *assignorInput) ([]assignorTarget, error) {
	topics, err := numberAssignorTopics(in)
	if err != nil {
		return nil, err
	}
	u := newUniform(in.Members, topics)
	u.claim()
	if topics.homogeneous {
		u.fillHomogeneous()
	} else {
		u.fillHeterogeneous()
	}
	return u.targets(), nil
}

// unowned is the owner of an unassigned slot.
const unowned = int32(-1)

// uniform is the working state of the uniform assignor. Members are identified by index. Partitions are identified
// by slot, their position in the concatenation of all topics' partitions.
type uniform struct {
	members []assignorMember
	topics  *assignorTopics
	first   []int32 // slot of a topic's partition 0; the last element is the number of slots
	owner   []int32 // member by slot, or unowned
	size    []int32 // number of partitions by member
	touched []bool  // by member: its assignment may have changed
}

func newUniform(members []assignorMember, topics *assignorTopics) *uniform {
	u := &uniform{
		members: members,
		topics:  topics,
		first:   make([]int32, len(topics.ids)+1),
		size:    make([]int32, len(members)),
		touched: make([]bool, len(members)),
	}
	for t, n := range topics.partitions {
		u.first[t+1] = u.first[t] + n
	}
	u.owner = make([]int32, u.first[len(topics.ids)])
	for slot := range u.owner {
		u.owner[slot] = unowned
	}
	return u
}

// assignSlot moves a partition to a member.
func (u *uniform) assignSlot(slot, member int32) {
	if from := u.owner[slot]; from != unowned {
		u.size[from]--
		u.touched[from] = true
	}
	u.owner[slot] = member
	u.size[member]++
	u.touched[member] = true
}

// claim lets each member keep its current partitions of the topics it still subscribes to.
func (u *uniform) claim() {
	// by topic: 1 + the last member known to subscribe to it
	subscriber := make([]int32, len(u.topics.ids))
	for i := range u.members {
		for _, t := range u.topics.byMember[i] {
			subscriber[t] = int32(i) + 1
		}
		for id, partitions := range u.members[i].Assigned {
			t, known := u.topics.number[id]
			if !known || subscriber[t] != int32(i)+1 {
				u.touched[i] = true
				continue
			}
			u.claimTopic(int32(i), t, partitions)
		}
	}
}

// claimTopic claims a member's partitions of one topic. It skips partitions that do not exist or are already
// claimed, which a valid target never contains.
func (u *uniform) claimTopic(member, topic int32, partitions []int32) {
	for _, p := range partitions {
		slot := u.first[topic] + p
		if p < 0 || p >= u.topics.partitions[topic] || u.owner[slot] != unowned {
			u.touched[member] = true
			continue
		}
		u.owner[slot] = member
		u.size[member]++
	}
}

// fillHomogeneous balances a homogeneous group. Members keep their partitions up to their quota. The remaining
// partitions, previously unowned ones first, go to members below quota. Topics are visited in subscription order,
// whereas Kafka iterates over a hash set.
func (u *uniform) fillHomogeneous() {
	var free []int32
	for slot, owner := range u.owner {
		if owner == unowned {
			free = append(free, int32(slot))
		}
	}
	quotas := u.quotas()
	for i, quota := range quotas {
		if u.size[i] > quota {
			free = u.release(int32(i), quota, free)
		}
	}
	for i, quota := range quotas {
		for ; u.size[i] < quota; free = free[1:] {
			u.assignSlot(free[0], int32(i))
		}
	}
}

// quotas returns each member's target partition count. The remainder of an uneven division goes first to members
// that already have an extra partition, then to the last members.
func (u *uniform) quotas() []int32 {
	quotas := make([]int32, len(u.members))
	if len(quotas) == 0 {
		return quotas
	}
	n := int32(len(u.members))
	base, extra := int32(len(u.owner))/n, int32(len(u.owner))%n
	for i := range quotas {
		quotas[i] = base
		if left := n - int32(i); extra > 0 && (u.size[i] > base || left <= extra) {
			quotas[i]++
			extra--
		}
	}
	return quotas
}

// release unassigns the last partitions of a homogeneous group's member that exceed its quota and appends their
// slots to free.
func (u *uniform) release(member, quota int32, free []int32) []int32 {
	kept := int32(0)
	for _, t := range u.topics.byMember[member] {
		for _, p := range u.members[member].Assigned[u.topics.ids[t]] {
			slot := u.first[t] + p
			if p < 0 || p >= u.topics.partitions[t] || u.owner[slot] != member {
				continue
			}
			if kept < quota {
				kept++
				continue
			}
			u.owner[slot] = unowned
			free = append(free, slot)
		}
	}
	u.size[member] = kept
	u.touched[member] = true
	return free
}

// targets converts slot owners to assignments. Unchanged members keep their existing map.
func (u *uniform) targets() []assignorTarget {
	targets := make([]assignorTarget, len(u.members))
	for i, slots := range u.touchedSlots() {
		old := u.members[i].Assigned
		targets[i].Assignment = old
		if !u.touched[i] {
			continue
		}
		if target := u.assignment(slots); !sameAssignment(target, old) {
			targets[i] = assignorTarget{Assignment: target, Changed: true}
		}
	}
	return targets
}

// touchedSlots returns the slots of each touched member in ascending order.
func (u *uniform) touchedSlots() [][]int32 {
	slots := make([][]int32, len(u.members))
	for i, touched := range u.touched {
		if touched {
			slots[i] = make([]int32, 0, u.size[i])
		}
	}
	for slot, owner := range u.owner {
		if owner != unowned && u.touched[owner] {
			slots[owner] = append(slots[owner], int32(slot))
		}
	}
	return slots
}

// assignment converts ascending slots to an assignment, reusing their memory.
func (u *uniform) assignment(slots []int32) assignment {
	target := make(assignment)
	for t := 0; len(slots) > 0; t++ {
		n := 0
		for n < len(slots) && slots[n] < u.first[t+1] {
			slots[n] -= u.first[t]
			n++
		}
		if n > 0 {
			target[u.topics.ids[t]] = slots[:n:n]
		}
		slots = slots[n:]
	}
	return target
}
