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
		into(k.GroupId, func(g *consumerGroup) { m.replayGroupEpoch(g, value) })
	case *protocol.ConsumerGroupPartitionMetadataKey:
		into(k.GroupId, func(g *consumerGroup) { g.oldMetadata = value != nil })
	case *protocol.ConsumerGroupMemberMetadataKey:
		into(k.GroupId, func(g *consumerGroup) { g.replayMember(m, k.MemberId, value) })
	case *protocol.ConsumerGroupTargetAssignmentMetadataKey:
		into(k.GroupId, func(g *consumerGroup) { g.replayAssignmentEpoch(value) })
	case *protocol.ConsumerGroupTargetAssignmentMemberKey:
		into(k.GroupId, func(g *consumerGroup) { g.replayTarget(k.MemberId, value, decodeConsumerTarget) })
	case *protocol.ConsumerGroupCurrentMemberAssignmentKey:
		into(k.GroupId, func(g *consumerGroup) { g.replayCurrent(k.MemberId, value) })
	case *protocol.ConsumerGroupRegularExpressionKey:
		into(k.GroupId, func(g *consumerGroup) { g.replayRegex(k.RegularExpression, value) })
	}
}

func decodeConsumerTarget(value protocol.Record) assignment {
	return decodeAssignment(value.(*protocol.ConsumerGroupTargetAssignmentMemberValue).TopicPartitions)
}

func (m *consumerMember) decodeMetadata(value protocol.Record) {
	v := value.(*protocol.ConsumerGroupMemberMetadataValue)
	m.instance = orEmpty(v.InstanceId)
	m.rack = orEmpty(v.RackId)
	m.clientID = v.ClientId
	m.clientHost = v.ClientHost
	m.rebalanceTimeoutMs = v.RebalanceTimeoutMs
	m.assignor = orEmpty(v.ServerAssignor)
	m.topics = sortedNames(v.SubscribedTopicNames)
	m.regex = orEmpty(v.SubscribedTopicRegex)
	m.classic = v.ClassicMemberMetadata
}

func (m *consumerMember) decodeCurrent(value protocol.Record) {
	v := value.(*protocol.ConsumerGroupCurrentMemberAssignmentValue)
	m.setProgress(v.MemberEpoch, v.PreviousMemberEpoch, memberState(v.State))
	m.assigned = ownedOf(v.AssignedPartitions, v.MemberEpoch)
	m.revoking = ownedOf(v.PartitionsPendingRevocation, v.MemberEpoch)
}

func (m *consumerMember) clearAssignment() { m.assigned, m.revoking = nil, nil }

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
