package txn

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// InitProducerID assigns a transactional ID to a new producer instance and fences earlier ones, first aborting any
// open transaction. current is the ID and epoch of a producer recovering from an error (KIP-360), or NoProducer for
// a new one.
//
// It fails with INVALID_TRANSACTION_TIMEOUT, PRODUCER_FENCED, CONCURRENT_TRANSACTIONS, or an error from
// coordinator.Do.
func (c *Coordinator) InitProducerID(ctx context.Context, transactionalID string, timeoutMs int32,
	current Producer,
) (Producer, error) {
	if limit := config.TransactionMaxTimeoutMs.In(c.options.Config()); timeoutMs <= 0 ||
		time.Duration(timeoutMs)*time.Millisecond > limit {
		return NoProducer, protocol.ErrInvalidTransactionTimeout
	}
	return run(ctx, c, transactionalID, func(m *StateMachine, spare record.ProducerID) (step[Producer],
		error,
	) {
		return m.initProducerID(transactionalID, timeoutMs, current, spare)
	})
}

func (m *StateMachine) initProducerID(id string, timeoutMs int32, current Producer,
	spare record.ProducerID,
) (step[Producer], error) {
	t := m.byID[id]
	switch {
	case t == nil && spare < 0:
		return step[Producer]{needID: true}, nil
	case t == nil:
		// As in Kafka, a new ID's record has itself as the previous producer ID.
		t = &transaction{id: id, persistedState: persistedState{
			producer: Producer{spare, -1},
			next:     -1,
		}}
	case t.state.preparing():
		return step[Producer]{wait: t.ended()}, nil
	case current != NoProducer && !t.mayResume(current):
		return step[Producer]{}, protocol.ErrProducerFenced
	case t.state == Ongoing:
		return fenceStep[Producer](m, t, spare)
	}
	next := persistedState{
		producer: t.producer, previous: t.producer.ID, next: t.next, timeoutMs: timeoutMs,
		state: Empty, startMs: -1, version: t.version, lastEpoch: -1,
	}
	switch {
	case current != NoProducer && t.producer.Epoch >= 0 && current.Epoch != t.producer.Epoch:
		if current.Epoch != t.lastEpoch {
			return step[Producer]{}, protocol.ErrProducerFenced
		}
		next.lastEpoch = t.lastEpoch // a retry gets the same result as the original request
	case t.producer.exhausted() && spare < 0:
		return step[Producer]{needID: true}, nil
	case t.producer.exhausted():
		next.producer = Producer{spare, 0}
		if current != NoProducer {
			next.lastEpoch = t.producer.Epoch
		}
	default:
		next.producer = t.producer.next()
		if current != NoProducer {
			next.lastEpoch = t.producer.Epoch
		}
	}
	records, err := m.put(t, next)
	return step[Producer]{records: records, value: next.producer}, err
}

// mayResume reports whether a recovering producer may own the transactional ID: it has the current producer ID, or
// it exhausted the previous ID's epochs and missed the response. The caller checks the epoch.
func (t *transaction) mayResume(p Producer) bool {
	return p.ID == t.producer.ID || p.ID == t.previous && p.exhausted()
}

// fenceStep aborts an ongoing transaction and fences its producer with a bumped epoch that no client receives. The
// operation is rerun once the abort completes.
func fenceStep[T any](m *StateMachine, t *transaction, spare record.ProducerID) (step[T], error) {
	records, needID, err := m.fence(t, spare)
	if err != nil || needID {
		return step[T]{needID: needID}, err
	}
	return step[T]{records: records, wait: t.ended()}, nil
}

func (m *StateMachine) fence(t *transaction,
	spare record.ProducerID,
) (records []coordinator.Record, needID bool, err error) {
	if m.c.feature() >= 2 {
		return m.prepareEnd(t, PrepareAbort, 2, spare)
	}
	next := t.persistedState
	next.state, next.producer, next.previous, next.next, next.version = PrepareAbort,
		t.producer.next(), t.producer.ID, -1, 0
	next.lastEpoch = -1
	records, err = m.putEnd(t, next)
	return records, false, err
}
