package broker

import (
	"context"
	"errors"

	"github.com/travisjeffery/jocko/internal/coordinator/txn"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// InitProducerId (key 22)
//
//   - Without a transactional ID, returns an unused producer ID with epoch 0, from a block of 1,000 allocated by the
//     controller.
//   - With a transactional ID, the transaction coordinator returns its producer ID with a new epoch; see
//     txn.Coordinator.InitProducerID.
//
// v2 flexible. v3 current producer ID and epoch, for an epoch bump (KIP-360). v4 PRODUCER_FENCED instead of
// INVALID_PRODUCER_EPOCH. v5 transactions version 2 (KIP-890).
func (b *Broker) initProducerID(ctx context.Context, rq *Request,
	m *protocol.InitProducerIdRequest,
) *protocol.InitProducerIdResponse {
	p, err := b.newProducer(ctx, rq, m)
	if err != nil {
		p = txn.NoProducer
	}
	if rq.Version() < 4 {
		err = legacyFencedError(err)
	}
	return &protocol.InitProducerIdResponse{
		ProducerId: int64(p.ID), ProducerEpoch: int16(p.Epoch),
		ErrorCode: b.code(err),
	}
}

func (b *Broker) newProducer(ctx context.Context, rq *Request,
	m *protocol.InitProducerIdRequest,
) (txn.Producer, error) {
	if err := authorizeInitProducerID(rq, m.TransactionalId); err != nil {
		return txn.NoProducer, err
	}
	switch {
	case m.TransactionalId != nil && *m.TransactionalId == "",
		(m.ProducerId == -1) != (m.ProducerEpoch == -1):
		return txn.NoProducer, protocol.ErrInvalidRequest
	case m.TransactionalId != nil:
		return b.Transactions.InitProducerID(ctx, *m.TransactionalId, m.TransactionTimeoutMs,
			producer(m.ProducerId, m.ProducerEpoch))
	}
	id, err := b.ProducerIDs.Next(ctx)
	if err != nil {
		return txn.NoProducer, err
	}
	return producer(id, 0), nil
}

// authorizeInitProducerID returns an error if the client may not obtain a producer ID. Without a transactional ID,
// write access to any topic suffices (KIP-679).
func authorizeInitProducerID(rq *Request, transactionalID *string) error {
	switch {
	case transactionalID != nil:
		return rq.check(toWriteTxnID, *transactionalID)
	case !rq.hasPermission(toIdempotentWrite, "") && !rq.authorizedForAny(toWriteTopic):
		return protocol.ErrClusterAuthorizationFailed
	}
	return nil
}

func producer(id int64, epoch int16) txn.Producer {
	return txn.Producer{ID: record.ProducerID(id), Epoch: record.ProducerEpoch(epoch)}
}

// legacyFencedError maps PRODUCER_FENCED to INVALID_PRODUCER_EPOCH for older clients.
func legacyFencedError(err error) error {
	if errors.Is(err, protocol.ErrProducerFenced) {
		return protocol.ErrInvalidProducerEpoch
	}
	return err
}
