package txn

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// AddPartitions adds partitions to a producer's transaction, starting one if necessary. version is the client's
// transaction version.
//
// It fails with INVALID_PRODUCER_ID_MAPPING, PRODUCER_FENCED, CONCURRENT_TRANSACTIONS, TOPIC_AUTHORIZATION_FAILED
// for a partition of Topic, or an error from coordinator.Do.
func (c *Coordinator) AddPartitions(ctx context.Context, transactionalID string, p Producer,
	partitions []Partition, version int16,
) error {
	if slices.ContainsFunc(partitions, Partition.isTxnLog) {
		return protocol.ErrTopicAuthorizationFailed
	}
	_, err := run(ctx, c, transactionalID,
		func(m *StateMachine, _ record.ProducerID) (step[struct{}], error) {
			return m.addPartitions(transactionalID, p, partitions, version)
		})
	return err
}

// AddPartitionsOnce is like AddPartitions for a broker, which must restart its verification after the previous
// transaction ends. It waits for that transaction to complete but then returns CONCURRENT_TRANSACTIONS instead of
// retrying.
func (c *Coordinator) AddPartitionsOnce(ctx context.Context, transactionalID string, p Producer,
	partitions []Partition,
) error {
	if slices.ContainsFunc(partitions, Partition.isTxnLog) {
		return protocol.ErrTopicAuthorizationFailed
	}
	s, err := runOnce(ctx, c, transactionalID, record.NoProducerID,
		func(m *StateMachine, _ record.ProducerID) (step[struct{}], error) {
			return m.addPartitions(transactionalID, p, partitions, 2)
		})
	if err != nil || s.wait == nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, completionWait)
	defer cancel()
	select {
	case <-s.wait:
	case <-ctx.Done():
	}
	return protocol.ErrConcurrentTransactions
}

func (m *StateMachine) addPartitions(id string, p Producer, partitions []Partition,
	version int16,
) (step[struct{}], error) {
	t := m.byID[id]
	if t != nil && t.state.preparing() { // p may be the ID's owner once the transaction completes
		return step[struct{}]{wait: t.ended()}, nil
	}
	if err := t.check(p); err != nil {
		return step[struct{}]{}, err
	}
	if t.state == Ongoing && t.hasPartitions(partitions) {
		return step[struct{}]{}, nil
	}
	next := t.persistedState
	next.state, next.previous, next.version, next.partitions = Ongoing, t.producer.ID, version,
		t.partitionsWith(partitions)
	if t.state != Ongoing {
		next.startMs = m.now().UnixMilli()
	}
	records, err := m.put(t, next)
	return step[struct{}]{records: records}, err
}

// check returns an error unless p owns the transactional ID. t is nil for an unknown ID.
func (t *transaction) check(p Producer) error {
	switch {
	case t == nil || t.producer.ID != p.ID:
		return protocol.ErrInvalidProducerIdMapping
	case t.producer.Epoch != p.Epoch:
		return protocol.ErrProducerFenced
	}
	return nil
}

// Verify returns, for each partition, nil if it is part of the producer's transaction and TRANSACTION_ABORTABLE
// otherwise (KIP-890). The second result applies to all partitions, as in AddPartitions.
func (c *Coordinator) Verify(ctx context.Context, transactionalID string, p Producer,
	partitions []Partition,
) ([]error, error) {
	return run(ctx, c, transactionalID, func(m *StateMachine, _ record.ProducerID) (step[[]error],
		error,
	) {
		t := m.byID[transactionalID]
		if err := t.check(p); err != nil {
			return step[[]error]{}, err
		}
		if t.state.preparing() {
			return step[[]error]{}, protocol.ErrConcurrentTransactions
		}
		out := make([]error, len(partitions))
		for i, part := range partitions {
			if _, ok := t.partitions[part]; !ok {
				out[i] = protocol.ErrTransactionAbortable
			}
		}
		return step[[]error]{value: out}, nil
	})
}
