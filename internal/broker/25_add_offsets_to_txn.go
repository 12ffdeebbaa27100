package broker

import (
	"context"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/coordinator/txn"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// AddOffsetsToTxn (key 25)
//
//   - Adds the group's offsets partition to a transaction, ahead of TxnOffsetCommit. With transactions version 2,
//     TxnOffsetCommit does this itself.
//
// v2 PRODUCER_FENCED instead of INVALID_PRODUCER_EPOCH. v3 flexible. v4 TRANSACTION_ABORTABLE.
func (b *Broker) addOffsetsToTxn(ctx context.Context, rq *Request,
	m *protocol.AddOffsetsToTxnRequest,
) *protocol.AddOffsetsToTxnResponse {
	err := b.addOffsets(ctx, rq, m)
	if rq.Version() < 2 {
		err = legacyFencedError(err)
	}
	return &protocol.AddOffsetsToTxnResponse{ErrorCode: b.code(err)}
}

func (b *Broker) addOffsets(ctx context.Context, rq *Request,
	m *protocol.AddOffsetsToTxnRequest,
) error {
	if err := rq.check(toWriteTxnID, m.TransactionalId); err != nil {
		return err
	}
	if err := rq.check(toReadGroup, m.GroupId); err != nil {
		return err
	}
	if m.TransactionalId == "" {
		return protocol.ErrInvalidRequest
	}
	p, err := b.offsetsPartition(ctx, rq, m.GroupId)
	if err != nil {
		return err
	}
	return b.Transactions.AddPartitions(ctx, m.TransactionalId, producer(m.ProducerId,
		m.ProducerEpoch), []txn.Partition{p}, 0)
}

// offsetsPartition returns the partition that stores a group's offsets. It creates the topic if necessary, because a
// client may get here before calling FindCoordinator for the group.
func (b *Broker) offsetsPartition(ctx context.Context, rq *Request,
	groupID string,
) (txn.Partition, error) {
	t := rq.Image.Topic(group.Topic)
	if t == nil {
		var err error
		if t, err = b.createInternal(ctx, rq, offsetsTopic(b.config(rq))); err != nil {
			return txn.Partition{}, err
		}
	}
	return txn.Partition{Topic: group.Topic, Index: coordinator.PartitionFor(groupID,
		len(t.Partitions))}, nil
}
