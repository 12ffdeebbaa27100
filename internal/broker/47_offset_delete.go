package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// OffsetDelete (key 47, KIP-496)
//
//   - Deletes a group's committed offsets, except for subscribed topics (GROUP_SUBSCRIBED_TO_TOPIC). A partition
//     without an offset succeeds, and an unknown one returns UNKNOWN_TOPIC_OR_PARTITION.
//   - A non-empty group whose protocol type is not "consumer" returns NON_EMPTY_GROUP, and an unknown group
//     GROUP_ID_NOT_FOUND.
func (b *Broker) offsetDelete(ctx context.Context, rq *Request,
	m *protocol.OffsetDeleteRequest,
) *protocol.OffsetDeleteResponse {
	resp := &protocol.OffsetDeleteResponse{Topics: make([]protocol.OffsetDeleteResponseTopic, 0,
		len(m.Topics))}
	if err := rq.check(toDeleteGroup, m.GroupId); err != nil {
		return &protocol.OffsetDeleteResponse{ErrorCode: b.code(err)}
	}
	if m.GroupId == "" {
		return &protocol.OffsetDeleteResponse{ErrorCode: int16(protocol.ErrInvalidGroupId)}
	}
	var partitions []group.FetchPartition
	var codes []*int16
	anyRejected := false
	for i := range m.Topics {
		t := &m.Topics[i]
		topic, err := b.committedTopic(rq, 1, t.Name, protocol.UUID{})
		if denied := rq.check(toReadTopic, t.Name); denied != nil {
			err = denied
		}
		if err == nil && len(t.Partitions) == 0 {
			continue
		}
		anyRejected = anyRejected || err != nil
		out := protocol.OffsetDeleteResponseTopic{
			Name:       t.Name,
			Partitions: make([]protocol.OffsetDeleteResponsePartition, len(t.Partitions)),
		}
		for j := range t.Partitions {
			index, code := t.Partitions[j].PartitionIndex, &out.Partitions[j].ErrorCode
			out.Partitions[j].PartitionIndex = index
			if *code = b.checkCommitted(topic, err, index); *code == 0 {
				codes = append(codes, code)
				partitions = append(partitions, group.FetchPartition{
					Topic:     t.Name,
					Partition: index,
				})
			} else {
				anyRejected = true
			}
		}
		resp.Topics = append(resp.Topics, out)
	}
	errs, err := b.Groups.DeleteOffsets(ctx, m.GroupId, partitions)
	if err != nil {
		return &protocol.OffsetDeleteResponse{ErrorCode: b.code(err)}
	}
	for i, code := range codes {
		*code = b.code(errs[i])
	}
	if anyRejected {
		resp.Topics = mergeTopics(resp.Topics, func(t *protocol.OffsetDeleteResponseTopic) string {
			return t.Name
		}, mergeDeleteTopic)
	}
	return resp
}

func mergeDeleteTopic(into, from *protocol.OffsetDeleteResponseTopic) {
	into.Partitions = append(into.Partitions, from.Partitions...)
}
