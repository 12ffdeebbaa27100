package group

import (
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Consumer group records, by key type:
//
//	3  ConsumerGroupMetadata                  group epoch and topic hash
//	4  ConsumerGroupPartitionMetadata         topics before Kafka 4.1; only read and deleted
//	5  ConsumerGroupMemberMetadata            member's metadata and subscription
//	6  ConsumerGroupTargetAssignmentMetadata  assignment epoch
//	7  ConsumerGroupTargetAssignmentMember    member's target assignment
//	8  ConsumerGroupCurrentMemberAssignment   member's current assignment and epoch
//	16 ConsumerGroupRegularExpression         topics matched by a regex
//
// A target assignment takes effect with its epoch record, which follows the members' records.

func consumerGroupRecord(g string, epoch int32, hash int64) coordinator.Record {
	return coordinator.New(&protocol.ConsumerGroupMetadataKey{GroupId: g},
		&protocol.ConsumerGroupMetadataValue{Epoch: epoch, MetadataHash: hash})
}

func groupTombstone(g string) coordinator.Record {
	return coordinator.Tombstone(&protocol.ConsumerGroupMetadataKey{GroupId: g})
}

func oldMetadataTombstone(g string) coordinator.Record {
	return coordinator.Tombstone(&protocol.ConsumerGroupPartitionMetadataKey{GroupId: g})
}

func memberRecord(g string, m *consumerMember) coordinator.Record {
	regex := m.regex
	return coordinator.New(consumerMemberKey(g, m.id),
		&protocol.ConsumerGroupMemberMetadataValue{
			InstanceId: orNil(m.instance), RackId: orNil(m.rack), ClientId: m.clientID,
			ClientHost:           m.clientHost,
			SubscribedTopicNames: m.topics, SubscribedTopicRegex: &regex,
			RebalanceTimeoutMs: m.rebalanceTimeoutMs,
			ServerAssignor:     orNil(m.assignor), ClassicMemberMetadata: m.classic,
		})
}

func consumerMemberKey(g, member string) protocol.Record {
	return &protocol.ConsumerGroupMemberMetadataKey{GroupId: g, MemberId: member}
}

func assignmentEpochRecord(g string, epoch int32, at int64) coordinator.Record {
	return coordinator.New(&protocol.ConsumerGroupTargetAssignmentMetadataKey{GroupId: g},
		&protocol.ConsumerGroupTargetAssignmentMetadataValue{
			AssignmentEpoch:     epoch,
			AssignmentTimestamp: at,
		})
}

func targetRecord(g, member string, a assignment) coordinator.Record {
	return coordinator.New(consumerTargetKey(g, member), &protocol.ConsumerGroupTargetAssignmentMemberValue{
		TopicPartitions: encodeAssignment[protocol.ConsumerGroupTargetAssignmentMemberValueTopicPartition](a),
	})
}

func consumerTargetKey(g, member string) protocol.Record {
	return &protocol.ConsumerGroupTargetAssignmentMemberKey{GroupId: g, MemberId: member}
}

func currentRecord(g string, m *consumerMember) coordinator.Record {
	return coordinator.New(consumerCurrentKey(g, m.id), &protocol.ConsumerGroupCurrentMemberAssignmentValue{
		MemberEpoch: m.epoch, PreviousMemberEpoch: m.previous, State: int8(m.state),
		AssignedPartitions: m.assigned.record(), PartitionsPendingRevocation: m.revoking.record(),
	})
}

func consumerCurrentKey(g, member string) protocol.Record {
	return &protocol.ConsumerGroupCurrentMemberAssignmentKey{GroupId: g, MemberId: member}
}

func regexRecord(g, expr string, r *resolvedRegex) coordinator.Record {
	return coordinator.New(&protocol.ConsumerGroupRegularExpressionKey{
		GroupId:           g,
		RegularExpression: expr,
	},
		&protocol.ConsumerGroupRegularExpressionValue{
			Topics: r.topics, Version: r.version,
			Timestamp: r.at,
		})
}

func regexTombstone(g, expr string) coordinator.Record {
	return coordinator.Tombstone(&protocol.ConsumerGroupRegularExpressionKey{
		GroupId:           g,
		RegularExpression: expr,
	})
}

func (o owned) record() []protocol.ConsumerGroupCurrentMemberAssignmentValueTopicPartitions {
	out := make([]protocol.ConsumerGroupCurrentMemberAssignmentValueTopicPartitions, 0, len(o))
	for _, topic := range sortedTopics(o) {
		tp := protocol.ConsumerGroupCurrentMemberAssignmentValueTopicPartitions{TopicId: topic}
		for _, p := range o[topic] {
			tp.Partitions = append(tp.Partitions, p.index)
			tp.AssignmentEpochs = append(tp.AssignmentEpochs, p.epoch)
		}
		out = append(out, tp)
	}
	return out
}

func orNil(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}

func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}
