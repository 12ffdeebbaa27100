package broker

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth"
)

// DescribeTopicPartitions (key 75, KIP-966)
//
//   - Describes topics in name order, or all topics for an empty list. The number of partitions is capped by the
//     request's limit and by max.request.partition.size.limit; a cursor marks where the next request continues.
//   - Returns the eligible leader replicas as well as the ISR.
func (b *Broker) describeTopicPartitions(_ context.Context, rq *Request,
	m *protocol.DescribeTopicPartitionsRequest,
) *protocol.DescribeTopicPartitionsResponse {
	resp := &protocol.DescribeTopicPartitionsResponse{Topics: []protocol.DescribeTopicPartitionsResponseTopic{}}
	all := len(m.Topics) == 0
	var names []string
	if all {
		for t := range rq.Image.Topics() {
			names = append(names, t.Name)
		}
	}
	for i := range m.Topics {
		names = append(names, m.Topics[i].Name)
	}
	slices.Sort(names)
	names = slices.Compact(names)

	from := int32(0)
	if m.Cursor != nil {
		at, exact := slices.BinarySearch(names, m.Cursor.TopicName)
		names = names[at:]
		if exact {
			from = max(m.Cursor.PartitionIndex, 0)
		}
	}
	left := min(max(m.ResponsePartitionLimit, 1),
		int32(config.MaxRequestPartitionSizeLimit.In(b.config(rq))))
	for _, name := range names {
		t, denied := rq.Image.Topic(name), all && !rq.hasPermission(toDescribeTopic, name) || !rq.authorized(toDescribeTopic, name)
		if t == nil || denied || rq.Image.IsRestoring(t.ID) {
			if !all {
				resp.Topics = append(resp.Topics, topicErrorResult(rq, name, denied))
			}
			from = 0
			continue
		}
		if left <= 0 {
			resp.NextCursor = &protocol.DescribeTopicPartitionsResponseCursor{
				TopicName:      name,
				PartitionIndex: from,
			}
			break
		}
		to := min(from+left, int32(len(t.Partitions)))
		if !rq.reserveResults(int(max(to-from, 0))) {
			return nil
		}
		resp.Topics = append(resp.Topics, b.describePartitions(rq, t, from, to))
		left -= to - from
		if to < int32(len(t.Partitions)) {
			resp.NextCursor = &protocol.DescribeTopicPartitionsResponseCursor{
				TopicName:      name,
				PartitionIndex: to,
			}
			break
		}
		from = 0
	}
	return resp
}

func topicErrorResult(rq *Request, name string,
	denied bool,
) protocol.DescribeTopicPartitionsResponseTopic {
	code := protocol.ErrUnknownTopicOrPartition
	operations := int32(noOperations)
	switch {
	case denied:
		code = protocol.ErrTopicAuthorizationFailed
	case metadata.CheckTopicName(name) != nil:
		code = protocol.ErrInvalidTopicException
	}
	if !denied {
		operations = rq.operations(topicOperations, auth.Topic, name)
	}
	return protocol.DescribeTopicPartitionsResponseTopic{
		ErrorCode: int16(code), Name: &name, TopicAuthorizedOperations: operations,
		Partitions: []protocol.DescribeTopicPartitionsResponsePartition{},
	}
}

func (b *Broker) describePartitions(rq *Request, t *metadata.Topic, from,
	to int32,
) protocol.DescribeTopicPartitionsResponseTopic {
	name := t.Name
	out := protocol.DescribeTopicPartitionsResponseTopic{
		Name: &name, TopicId: t.ID, IsInternal: metadata.IsInternal(name),
		TopicAuthorizedOperations: rq.operations(topicOperations, auth.Topic, name),
		Partitions:                []protocol.DescribeTopicPartitionsResponsePartition{},
	}
	for i := from; i < to; i++ {
		p := t.Partitions[i]
		a := b.partitionAvailability(rq, t, p)
		out.Partitions = append(out.Partitions, protocol.DescribeTopicPartitionsResponsePartition{
			PartitionIndex: p.ID, LeaderId: int32(a.leader),
			LeaderEpoch:  int32(p.LeaderEpoch),
			ReplicaNodes: metadata.WireIDs(p.Replicas), IsrNodes: metadata.WireIDs(p.ISR),
			EligibleLeaderReplicas: metadata.WireIDs(p.ELR),
			LastKnownElr:           metadata.WireIDs(p.LastKnownELR),
			OfflineReplicas:        metadata.WireIDs(a.offline),
		})
	}
	return out
}
