package broker

import (
	"cmp"
	"context"

	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// AlterShareGroupOffsets (key 91, KIP-932)
//
//   - Sets the start offsets of an empty share group, which is created if necessary, and discards the delivery state
//     of these partitions. A group with members returns NON_EMPTY_GROUP.
//   - Returns UNSUPPORTED_VERSION if share.version is 0.
func (b *Broker) alterShareGroupOffsets(ctx context.Context, rq *Request,
	m *protocol.AlterShareGroupOffsetsRequest,
) *protocol.AlterShareGroupOffsetsResponse {
	resp := &protocol.AlterShareGroupOffsetsResponse{}
	partitions := 0
	for _, t := range m.Topics {
		partitions += len(t.Partitions)
	}
	err := cmp.Or(rq.chargeShareKeys(m.GroupId, partitions), b.readmitAfterCharges(rq))
	if err == nil {
		err = checkShareGroup(rq, toReadGroup, m.GroupId)
	}
	if err == nil && m.GroupId == "" {
		err = protocol.ErrInvalidGroupId
	}
	if err == nil {
		resp.Responses, err = b.alterShareOffsets(ctx, rq, m)
	}
	resp.ErrorCode, resp.ErrorMessage = protocol.CodeAndText(err)
	return resp
}

// alterShareOffsets returns one result for each partition of the request, in request order, which the audit log relies
// on. Denied and unknown partitions fail individually. The others go to the group coordinator, because only it knows
// whether the group is empty.
func (b *Broker) alterShareOffsets(ctx context.Context, rq *Request,
	m *protocol.AlterShareGroupOffsetsRequest,
) ([]protocol.AlterShareGroupOffsetsResponseTopic, error) {
	out := make([]protocol.AlterShareGroupOffsetsResponseTopic, len(m.Topics))
	var offsets []*group.ShareOffset
	var results []*protocol.AlterShareGroupOffsetsResponsePartition // by offset
	for i, t := range m.Topics {
		out[i].TopicName = t.TopicName
		out[i].Partitions = make([]protocol.AlterShareGroupOffsetsResponsePartition, len(t.Partitions))
		denied := rq.check(toReadTopic, t.TopicName)
		topic := rq.Image.Topic(t.TopicName)
		// Without permission, the ID would reveal that the topic exists.
		if denied == nil && topic != nil {
			out[i].TopicId = topic.ID
		}
		for j, p := range t.Partitions {
			result := &out[i].Partitions[j]
			err := denied
			if err == nil && (topic == nil || p.PartitionIndex < 0 || int(p.PartitionIndex) >= len(topic.Partitions)) {
				err = protocol.ErrUnknownTopicOrPartition
			}
			result.PartitionIndex = p.PartitionIndex
			result.ErrorCode, result.ErrorMessage = protocol.CodeAndText(err)
			if err == nil {
				offsets = append(offsets, &group.ShareOffset{TopicID: topic.ID, Partition: p.PartitionIndex, Offset: p.StartOffset})
				results = append(results, result)
			}
		}
	}
	if err := b.Groups.AlterShareOffsets(ctx, m.GroupId, offsets); err != nil {
		return nil, err
	}
	for i, o := range offsets {
		results[i].ErrorCode, results[i].ErrorMessage = protocol.CodeAndText(o.Err)
	}
	return out, nil
}
