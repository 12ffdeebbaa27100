package client

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// Group is one group of `group describe --format json`.
type Group struct {
	Group        string `json:"group"`
	Type         string `json:"type"` // classic, consumer, share or streams
	State        string `json:"state"`
	Coordinator  int32  `json:"coordinator"`
	ProtocolType string `json:"protocol_type"`
	Assignor     string `json:"assignor"`
	Epoch        *int32 `json:"epoch"` // null for a classic group
	// AssignmentEpoch is the epoch of the target assignment, or null for a classic group.
	AssignmentEpoch *int32        `json:"assignment_epoch"`
	Members         []GroupMember `json:"members"`
	Partitions      []GroupOffset `json:"partitions"`
	// Partial is set if the offsets of some partitions are unavailable, so a sum of their lags may be too low.
	Partial bool `json:"partial,omitempty"`
}

// GroupMember is one member of a group.
type GroupMember struct {
	Member   string  `json:"member"`
	Instance *string `json:"instance"` // group.instance.id; null for a dynamic member
	Client   string  `json:"client"`
	Host     string  `json:"host"`
	// Protocol is the group's type, except that a consumer group can also have classic members.
	Protocol   string            `json:"protocol"`
	Epoch      *int32            `json:"epoch"`  // null in a classic group
	Topics     []string          `json:"topics"` // subscribed
	TopicRegex *string           `json:"topic_regex"`
	Assignment []TopicPartitions `json:"assignment"`
	// Target is the target assignment. In a classic or share group it equals Assignment.
	Target  []TopicPartitions `json:"target"`
	Streams *StreamsMember    `json:"streams,omitempty"` // only in a streams group
}

// TopicPartitions are partitions of one topic.
type TopicPartitions struct {
	Topic      string  `json:"topic"`
	Partitions []int32 `json:"partitions"`
}

// newClassicDescription returns an incomplete result if it exceeds memory, which the caller must check.
func newClassicDescription(g *kmsg.DescribeGroupsResponseGroup, coordinator int32, memory *budget) Group {
	d := Group{
		Group: g.Group, Type: GroupClassic, State: g.State, Coordinator: coordinator,
		ProtocolType: g.ProtocolType,
		Assignor:     g.Protocol, Members: []GroupMember{},
	}
	for _, m := range g.Members {
		member := GroupMember{
			Member: m.MemberID, Instance: m.InstanceID, Client: m.ClientID,
			Host: hostText(m.ClientHost), Protocol: GroupClassic, Topics: []string{},
		}
		var subscription protocol.ConsumerProtocolSubscription
		var assignment protocol.ConsumerProtocolAssignment
		if g.ProtocolType == "consumer" {
			decodeMemberData(m.ProtocolMetadata, subscription.Decode, memory)
			decodeMemberData(m.MemberAssignment, assignment.Decode, memory)
		}
		topics := slices.DeleteFunc(subscription.Topics, func(topic string) bool { return topic == "" })
		member.Topics = append(member.Topics, topics...)
		slices.Sort(member.Topics)
		assigned := kadm.TopicsSet{}
		for _, t := range assignment.AssignedPartitions {
			if t.Topic != "" {
				assigned.Add(t.Topic, t.Partitions...)
			}
		}
		member.Assignment = sortedPartitions(assigned)
		member.Target = member.Assignment
		d.Members = append(d.Members, member)
	}
	slices.SortFunc(d.Members, compareMembers)
	return d
}

// decodeMemberData decodes a classic member's subscription or assignment as version 0, which is a prefix of the later
// versions. The data is opaque to the broker, so it may be anything. Whatever decodes before an error is still worth
// showing; the topics after it have no name.
func decodeMemberData(data []byte, decode func(*protocol.Decoder, int16) error, memory *budget) {
	d := protocol.NewDecoder(data)
	d.Charge = memory.charge
	d.ElementCost = elementBytes
	d.Int16() // the version
	_ = decode(d, 0)
}

// memberTypeClassic is the member type of a classic member (ConsumerGroupDescribe v1, KIP-1099).
const memberTypeClassic int8 = 0

func newConsumerDescription(g *kmsg.ConsumerGroupDescribeResponseGroup, coordinator int32) Group {
	d := Group{
		Group: g.Group, Type: GroupConsumer, State: g.State, Coordinator: coordinator,
		ProtocolType: "consumer",
		Assignor:     g.AssignorName, Epoch: &g.Epoch, AssignmentEpoch: &g.AssignmentEpoch,
		Members: []GroupMember{},
	}
	for _, m := range g.Members {
		member := GroupMember{
			Member: m.MemberID, Instance: m.InstanceID, Client: m.ClientID,
			Host: hostText(m.ClientHost), Protocol: GroupConsumer,
			Epoch: new(m.MemberEpoch), Topics: []string{}, TopicRegex: m.SubscribedTopicRegex,
			Assignment: sortedAssignment(&m.Assignment),
			Target:     sortedAssignment(&m.TargetAssignment),
		}
		if m.MemberType == memberTypeClassic {
			member.Protocol = GroupClassic
		}
		if m.SubscribedTopicRegex != nil && *m.SubscribedTopicRegex == "" {
			member.TopicRegex = nil
		}
		member.Topics = append(member.Topics, slices.Sorted(slices.Values(m.SubscribedTopics))...)
		d.Members = append(d.Members, member)
	}
	slices.SortFunc(d.Members, compareMembers)
	return d
}

// compareMembers orders the static members by instance ID, and then the others by member ID.
func compareMembers(a, b GroupMember) int {
	switch {
	case a.Instance != nil && b.Instance != nil:
		return cmp.Compare(*a.Instance, *b.Instance)
	case a.Instance != nil:
		return -1
	case b.Instance != nil:
		return 1
	}
	return cmp.Compare(a.Member, b.Member)
}

func sortedAssignment(a *kmsg.Assignment) []TopicPartitions {
	set := kadm.TopicsSet{}
	for _, t := range a.TopicPartitions {
		set.Add(t.Topic, t.Partitions...)
	}
	return sortedPartitions(set)
}

// hostText drops the slash that a Java broker prints before an address.
func hostText(host string) string { return strings.TrimPrefix(host, "/") }

func sortedPartitions(set kadm.TopicsSet) []TopicPartitions {
	list := []TopicPartitions{}
	for _, topic := range slices.Sorted(maps.Keys(set)) {
		list = append(list, TopicPartitions{topic, slices.Sorted(maps.Keys(set[topic]))})
	}
	return list
}

// compareTopicPartitions orders by topic, then by partition.
func compareTopicPartitions(topicA string, a int32, topicB string, b int32) int {
	return cmp.Or(cmp.Compare(topicA, topicB), cmp.Compare(a, b))
}
