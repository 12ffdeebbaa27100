package group

import (
	"cmp"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// replayConsumer applies a consumer group record.
func (m *StateMachine) replayConsumer(key, value protocol.Record) {
	into := func(id string, apply func(*consumerGroup)) { replayInto(m, id, value, newConsumerGroup, apply) }
	switch k := key.(type) {
	case *protocol.ConsumerGroupMetadataKey:
		into(k.GroupId, func(g *consumerGroup) {
			if v, ok := value.(*protocol.ConsumerGroupMetadataValue); ok {
				m.replayGroupEpoch(&g.groupEpochs, v.Epoch, v.MetadataHash)
			} else {
				m.replayGroupTombstone(g)
			}
		})
	case *protocol.ConsumerGroupPartitionMetadataKey:
		into(k.GroupId, func(g *consumerGroup) { g.oldMetadata = value != nil })
	case *protocol.ConsumerGroupMemberMetadataKey:
		into(k.GroupId, func(g *consumerGroup) { g.replayMember(m, k.MemberId, value) })
	case *protocol.ConsumerGroupTargetAssignmentMetadataKey:
		into(k.GroupId, func(g *consumerGroup) {
			if v, ok := value.(*protocol.ConsumerGroupTargetAssignmentMetadataValue); ok {
				g.assignmentEpoch, g.assignedAt = v.AssignmentEpoch, v.AssignmentTimestamp
			} else {
				g.replayAssignmentEpochTombstone()
			}
		})
	case *protocol.ConsumerGroupTargetAssignmentMemberKey:
		into(k.GroupId, func(g *consumerGroup) {
			if v, ok := value.(*protocol.ConsumerGroupTargetAssignmentMemberValue); ok {
				g.target[k.MemberId] = decodeAssignment(v.TopicPartitions)
			} else {
				delete(g.target, k.MemberId)
			}
		})
	case *protocol.ConsumerGroupCurrentMemberAssignmentKey:
		into(k.GroupId, func(g *consumerGroup) { g.replayCurrent(k.MemberId, value) })
	case *protocol.ConsumerGroupRegularExpressionKey:
		into(k.GroupId, func(g *consumerGroup) { g.replayRegex(k.RegularExpression, value) })
	}
}

func (g *consumerGroup) replayMember(m *StateMachine, id string, value protocol.Record) {
	v, ok := value.(*protocol.ConsumerGroupMemberMetadataValue)
	if !ok {
		g.replayMemberTombstone(m, id)
		return
	}
	next := g.copyOf(id)
	next.instance, next.rack = orEmpty(v.InstanceId), orEmpty(v.RackId)
	next.clientID, next.clientHost = v.ClientId, v.ClientHost
	next.rebalanceTimeoutMs, next.assignor = v.RebalanceTimeoutMs, orEmpty(v.ServerAssignor)
	next.topics, next.regex = sortedNames(v.SubscribedTopicNames), orEmpty(v.SubscribedTopicRegex)
	next.classic = v.ClassicMemberMetadata
	g.put(next)
}

func (g *consumerGroup) replayCurrent(id string, value protocol.Record) {
	v, ok := value.(*protocol.ConsumerGroupCurrentMemberAssignmentValue)
	if !ok {
		g.replayCurrentTombstone(id, func(m *consumerMember) { m.assigned, m.revoking = nil, nil })
		return
	}
	next := g.copyOf(id)
	next.epoch, next.previous, next.state = v.MemberEpoch, v.PreviousMemberEpoch, memberState(v.State)
	next.assigned = ownedOf(v.AssignedPartitions, v.MemberEpoch)
	next.revoking = ownedOf(v.PartitionsPendingRevocation, v.MemberEpoch)
	g.put(next)
}

func (g *consumerGroup) replayRegex(expr string, value protocol.Record) {
	if r := g.resolved[expr]; r != nil {
		count(g.topics, r.topics, -1)
		delete(g.resolved, expr)
	}
	if v, ok := value.(*protocol.ConsumerGroupRegularExpressionValue); ok {
		r := &resolvedRegex{topics: sortedNames(v.Topics), version: v.Version, at: v.Timestamp}
		g.resolved[expr] = r
		count(g.topics, r.topics, 1)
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

// sortedNames returns names sorted and deduplicated.
func sortedNames(names []string) []string {
	if slices.IsSortedFunc(names, func(a, b string) int { return cmp.Or(cmp.Compare(a, b), 1) }) {
		return names
	}
	names = slices.Clone(names)
	slices.Sort(names)
	return slices.Compact(names)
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

// tally adds a member to the group's counters (delta 1) or removes it (delta -1).
func (g *consumerGroup) tally(m *consumerMember, delta int) {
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
