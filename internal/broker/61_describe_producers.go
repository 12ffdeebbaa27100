package broker

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// DescribeProducers (key 61, KIP-664)
//
//   - Lists the producers known to each partition's leader: ID, epoch, last sequence, last timestamp and the start
//     offset of any open transaction.
func (b *Broker) describeProducers(_ context.Context, rq *Request,
	m *protocol.DescribeProducersRequest,
) *protocol.DescribeProducersResponse {
	resp := &protocol.DescribeProducersResponse{}
	var partitions []commitlog.TP
	for _, t := range m.Topics {
		for _, index := range t.PartitionIndexes {
			partitions = append(partitions, commitlog.TP{Topic: t.Name, Partition: index})
		}
	}
	limitIfRepeated(rq, partitions)
	for i := range m.Topics {
		t := &m.Topics[i]
		out := protocol.DescribeProducersResponseTopicResponse{Name: t.Name}
		authErr := rq.check(toReadTopic, t.Name)
		for _, index := range t.PartitionIndexes {
			result := b.describePartitionProducers(t.Name, index, authErr)
			if !rq.chargeResults(len(result.ActiveProducers) / 2) {
				return nil
			}
			out.Partitions = append(out.Partitions, result)
		}
		resp.Topics = append(resp.Topics, out)
	}
	return resp
}

func (b *Broker) describePartitionProducers(topic string,
	index int32, authErr error,
) protocol.DescribeProducersResponsePartitionResponse {
	out := protocol.DescribeProducersResponsePartitionResponse{
		PartitionIndex:  index,
		ActiveProducers: []protocol.DescribeProducersResponseProducerState{},
	}
	if authErr != nil {
		out.ErrorCode, out.ErrorMessage = protocol.CodeAndText(authErr)
		return out
	}
	if metadata.CheckTopicName(topic) != nil {
		out.ErrorCode = int16(protocol.ErrInvalidTopicException)
		return out
	}
	part, err := b.Replicas.ByName(topic, index)
	if err == nil {
		var states []commitlog.ProducerState
		states, err = part.Producers()
		out.ActiveProducers = slices.Grow(out.ActiveProducers, len(states))
		for _, s := range states {
			out.ActiveProducers = append(out.ActiveProducers, activeProducer(s))
		}
	}
	out.ErrorCode = b.code(err)
	return out
}

func activeProducer(s commitlog.ProducerState) protocol.DescribeProducersResponseProducerState {
	return protocol.DescribeProducersResponseProducerState{
		ProducerId: int64(s.ID), ProducerEpoch: int32(s.Epoch), LastSequence: s.LastSequence,
		LastTimestamp:    s.LastTimestamp,
		CoordinatorEpoch: s.CoordinatorEpoch, CurrentTxnStartOffset: int64(s.TxnStart),
	}
}
