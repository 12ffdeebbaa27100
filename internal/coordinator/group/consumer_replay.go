package group

import (
	"cmp"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// replayConsumer applies a consumer group record. It does not assume any earlier record, because compaction may have
// removed it.
func (m *StateMachine) replayConsumer(key, value protocol.Record) {
	if m.loaded {
		before, _ := m.groups[consumerGroupOf(key)].(*consumerGroup)
		defer func() { m.updateConsumerGroupMetrics(before, consumerGroupOf(key)) }()
	}
	switch k := key.(type) {
	case *protocol.ConsumerGroupMetadataKey:
		v, _ := value.(*protocol.ConsumerGroupMetadataValue)
		m.replayGroup(k.GroupId, v)
	case *protocol.ConsumerGroupPartitionMetadataKey:
		if g := m.consumerToReplay(k.GroupId, value != nil); g != nil {
			g.oldMetadata = value != nil
		}
	case *protocol.ConsumerGroupMemberMetadataKey:
		v, _ := value.(*protocol.ConsumerGroupMemberMetadataValue)
		m.replayMember(k, v)
	case *protocol.ConsumerGroupTargetAssignmentMetadataKey:
		v, _ := value.(*protocol.ConsumerGroupTargetAssignmentMetadataValue)
		m.replayAssignmentEpoch(k.GroupId, v)
	case *protocol.ConsumerGroupTargetAssignmentMemberKey:
		v, _ := value.(*protocol.ConsumerGroupTargetAssignmentMemberValue)
		m.replayTarget(k, v)
	case *protocol.ConsumerGroupCurrentMemberAssignmentKey:
		v, _ := value.(*protocol.ConsumerGroupCurrentMemberAssignmentValue)
		m.replayCurrent(k, v)
	case *protocol.ConsumerGroupRegularExpressionKey:
		v, _ := value.(*protocol.ConsumerGroupRegularExpressionValue)
		m.replayRegex(k, v)
	}
}

// consumerGroupOf returns the group ID in a record key.
func consumerGroupOf(key protocol.Record) string {
	switch k := key.(type) {
	case *protocol.ConsumerGroupMetadataKey:
		return k.GroupId
	case *protocol.ConsumerGroupPartitionMetadataKey:
		return k.GroupId
	case *protocol.ConsumerGroupMemberMetadataKey:
		return k.GroupId
	case *protocol.ConsumerGroupTargetAssignmentMetadataKey:
		return k.GroupId
	case *protocol.ConsumerGroupTargetAssignmentMemberKey:
		return k.GroupId
	case *protocol.ConsumerGroupCurrentMemberAssignmentKey:
		return k.GroupId
	case *protocol.ConsumerGroupRegularExpressionKey:
		return k.GroupId
	}
	return ""
}

// consumerToReplay returns the consumer group for a record. If create is set, as it is for all but tombstones, a
// missing group is created. That replaces a classic group with the same ID, whose tombstone may come later.
func (m *StateMachine) consumerToReplay(id string, create bool) *consumerGroup {
	g, ok := m.groups[id].(*consumerGroup)
	if !ok && create {
		g = newConsumerGroup(id)
		m.groups[id] = g
	}
	return g
}

func (m *StateMachine) replayGroup(id string, v *protocol.ConsumerGroupMetadataValue) {
	g := m.consumerToReplay(id, v != nil)
	switch {
	case g == nil:
	case v != nil:
		if m.loaded && v.Epoch > g.epoch {
			m.options.Metrics.ConsumerRebalances.Add(1)
		}
		g.epoch, g.metadataHash = v.Epoch, v.MetadataHash
	default:
		for member := range g.members {
			m.endSession(id, member)
		}
		delete(m.groups, id)
	}
}

func (m *StateMachine) replayAssignmentEpoch(id string,
	v *protocol.ConsumerGroupTargetAssignmentMetadataValue,
) {
	g := m.consumerToReplay(id, v != nil)
	switch {
	case g == nil:
	case v != nil:
		g.assignmentEpoch, g.assignedAt = v.AssignmentEpoch, v.AssignmentTimestamp
	default:
		g.assignmentEpoch, g.assignedAt = firstEpoch, 0
	}
}

func (m *StateMachine) replayTarget(k *protocol.ConsumerGroupTargetAssignmentMemberKey,
	v *protocol.ConsumerGroupTargetAssignmentMemberValue,
) {
	g := m.consumerToReplay(k.GroupId, v != nil)
	switch {
	case g == nil:
	case v == nil:
		delete(g.target, k.MemberId)
	default:
		a := make(assignment, len(v.TopicPartitions))
		for _, tp := range v.TopicPartitions {
			if len(tp.Partitions) > 0 {
				a[tp.TopicId] = sortedPartitions(tp.Partitions)
			}
		}
		g.target[k.MemberId] = a
	}
}

// sortedPartitions returns ps in ascending order. Kafka writes partitions in hash set order.
func sortedPartitions(ps []int32) []int32 {
	if slices.IsSorted(ps) {
		return ps
	}
	ps = slices.Clone(ps)
	slices.Sort(ps)
	return ps
}

func (m *StateMachine) replayMember(k *protocol.ConsumerGroupMemberMetadataKey,
	v *protocol.ConsumerGroupMemberMetadataValue,
) {
	g := m.consumerToReplay(k.GroupId, v != nil)
	switch {
	case g == nil:
	case v == nil:
		g.remove(k.MemberId)
		m.endSession(k.GroupId, k.MemberId)
	default:
		next := newConsumerMember(k.MemberId)
		if m := g.members[k.MemberId]; m != nil {
			*next = *m
		}
		next.instance, next.rack = orEmpty(v.InstanceId), orEmpty(v.RackId)
		next.clientID, next.clientHost = v.ClientId, v.ClientHost
		next.rebalanceTimeoutMs, next.assignor = v.RebalanceTimeoutMs, orEmpty(v.ServerAssignor)
		next.topics, next.regex = sortedNames(v.SubscribedTopicNames),
			orEmpty(v.SubscribedTopicRegex)
		next.classic = v.ClassicMemberMetadata
		g.put(next)
	}
}

// sortedNames returns names sorted and deduplicated.
func sortedNames(names []string) []string {
	if slices.IsSortedFunc(names, func(a, b string) int { return cmp.Or(cmp.Compare(a, b), 1) }) {
		return names
	}
	names = slices.Clone(names)
	slices.Sort(names)
	return slices.Compact(names)
}

func (m *StateMachine) replayCurrent(k *protocol.ConsumerGroupCurrentMemberAssignmentKey,
	v *protocol.ConsumerGroupCurrentMemberAssignmentValue,
) {
	g := m.consumerToReplay(k.GroupId, v != nil)
	if g == nil || v == nil && g.members[k.MemberId] == nil {
		return
	}
	next := newConsumerMember(k.MemberId)
	if m := g.members[k.MemberId]; m != nil {
		*next = *m
	}
	if v == nil {
		next.epoch, next.previous, next.state, next.assigned, next.revoking = leaveEpoch,
			leaveEpoch, stable, nil, nil
	} else {
		next.epoch, next.previous, next.state = v.MemberEpoch, v.PreviousMemberEpoch,
			memberState(v.State)
		next.assigned = ownedOf(v.AssignedPartitions, v.MemberEpoch)
		next.revoking = ownedOf(v.PartitionsPendingRevocation, v.MemberEpoch)
	}
	g.put(next)
}

// ownedOf decodes a record's partitions. Records from before Kafka 4.4 have no assignment epochs; these default to
// the member epoch.
func ownedOf(tps []protocol.ConsumerGroupCurrentMemberAssignmentValueTopicPartitions,
	epoch int32,
) owned {
	out := make(owned, len(tps))
	for _, tp := range tps {
		if len(tp.Partitions) == 0 {
			continue
		}
		ps := make([]ownedPartition, len(tp.Partitions))
		for i, index := range tp.Partitions {
			ps[i] = ownedPartition{index, epoch}
			if len(tp.AssignmentEpochs) == len(ps) {
				ps[i].epoch = tp.AssignmentEpochs[i]
			}
		}
		slices.SortFunc(ps, func(a, b ownedPartition) int { return cmp.Compare(a.index, b.index) })
		out[tp.TopicId] = ps
	}
	return out
}

func (m *StateMachine) replayRegex(k *protocol.ConsumerGroupRegularExpressionKey,
	v *protocol.ConsumerGroupRegularExpressionValue,
) {
	g := m.consumerToReplay(k.GroupId, v != nil)
	if g == nil {
		return
	}
	if r := g.resolved[k.RegularExpression]; r != nil {
		count(g.topics, r.topics, -1)
		delete(g.resolved, k.RegularExpression)
	}
	if v != nil {
		r := &resolvedRegex{topics: sortedNames(v.Topics), version: v.Version, at: v.Timestamp}
		g.resolved[k.RegularExpression] = r
		count(g.topics, r.topics, 1)
	}
}

// put adds or replaces a member.
func (g *consumerGroup) put(next *consumerMember) {
	before := g.members[next.id]
	g.members[next.id] = next
	g.tally(before, -1)
	g.tally(next, 1)
	if before != nil && before.instance != next.instance {
		g.releaseInstanceID(before)
	}
	if next.instance != "" {
		g.instances[next.instance] = next.id
	}
}

func (g *consumerGroup) remove(id string) {
	if m := g.members[id]; m != nil {
		delete(g.members, id)
		g.tally(m, -1)
		g.releaseInstanceID(m)
	}
}

// releaseInstanceID releases a member's instance ID unless another member has taken it over.
func (g *consumerGroup) releaseInstanceID(m *consumerMember) {
	if g.instances[m.instance] == m.id {
		delete(g.instances, m.instance)
	}
}

// tally adds a member to the group's counters (delta 1) or removes it (delta -1).
func (g *consumerGroup) tally(m *consumerMember, delta int) {
	if m == nil {
		return
	}
	count(g.topics, m.topics, delta)
	if m.assignor != "" {
		count(g.votes, []string{m.assignor}, delta)
	}
	if m.regex != "" {
		count(g.regexes, []string{m.regex}, delta)
	}
	if m.classic != nil {
		g.classic += delta
		for _, p := range m.classic.SupportedProtocols {
			count(g.protocols, []string{p.Name}, delta)
		}
	}
	g.holders.add(m.assigned, int8(delta))
	g.holders.add(m.revoking, int8(delta))
}

func count(counts map[string]int, names []string, delta int) {
	for _, n := range names {
		if counts[n] += delta; counts[n] == 0 {
			delete(counts, n)
		}
	}
}
