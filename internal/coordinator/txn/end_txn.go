package txn

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// EndTxn commits or aborts a producer's transaction. It returns once the decision is committed; the markers are
// written asynchronously. version is the client's transaction version. From version 2 on, the producer continues
// with the returned epoch. A commit waits while a checkpoint of the backup holds it; see hold.go.
//
// It fails with INVALID_PRODUCER_ID_MAPPING, PRODUCER_FENCED, INVALID_TXN_STATE, CONCURRENT_TRANSACTIONS, or an
// error from rejectLostCommit or coordinator.Do.
func (c *Coordinator) EndTxn(ctx context.Context, transactionalID string, p Producer, commit bool,
	version int16,
) (Producer, error) {
	return run(ctx, c, transactionalID, func(m *StateMachine, spare record.ProducerID) (step[Producer],
		error,
	) {
		t := m.byID[transactionalID]
		if t == nil {
			return step[Producer]{}, protocol.ErrInvalidProducerIdMapping
		}
		if commit && t.hasLostRecords && t.producer == p {
			return step[Producer]{}, rejectLostCommit(version)
		}
		if held := m.findHold(); held != nil && commit && t.state == Ongoing {
			return step[Producer]{wait: held}, nil
		}
		if version >= 2 {
			return m.endV2(t, p, commit, spare)
		}
		return m.endV1(t, p, commit)
	})
}

// prepareState returns PrepareCommit or PrepareAbort.
func prepareState(commit bool) State {
	if commit {
		return PrepareCommit
	}
	return PrepareAbort
}

// endV1 ends a transaction without bumping the epoch. A retry gets the same response.
func (m *StateMachine) endV1(t *transaction, p Producer, commit bool) (step[Producer], error) {
	if err := t.check(p); err != nil {
		return step[Producer]{}, err
	}
	switch {
	case t.state.preparing():
		return step[Producer]{wait: t.ended()}, nil
	case t.state == Ongoing:
		next := t.persistedState
		next.state, next.previous, next.next, next.version = prepareState(commit), t.producer.ID, -1, 0
		records, err := m.putEnd(t, next)
		return step[Producer]{records: records, value: p}, err
	case t.state == CompleteCommit && commit, t.state == CompleteAbort && !commit:
		return step[Producer]{value: p}, nil
	}
	return step[Producer]{}, protocol.ErrInvalidTxnState
}

// endV2 ends a transaction and bumps the epoch, so a retry arrives with the previous epoch. An abort without an
// ongoing transaction also bumps the epoch, because the producer cannot know whether any of its batches reached a
// broker.
func (m *StateMachine) endV2(t *transaction, p Producer, commit bool,
	spare record.ProducerID,
) (step[Producer], error) {
	if t.state.preparing() {
		return step[Producer]{wait: t.ended()}, nil
	}
	overflowed := t.previous == p.ID && p.Epoch == maxEpoch && t.producer.Epoch == 0
	isRetry := overflowed || t.producer.Epoch == p.Epoch+1
	if t.producer.ID != p.ID && !overflowed {
		return step[Producer]{}, protocol.ErrInvalidProducerIdMapping
	}
	if t.producer.Epoch != p.Epoch && (!isRetry || t.state == Ongoing || t.state == Empty) {
		return step[Producer]{}, protocol.ErrProducerFenced
	}
	switch {
	case t.state == Ongoing, !isRetry && !commit:
		return m.endStep(t, prepareState(commit), spare)
	case isRetry && (t.state == CompleteCommit && commit || t.state == CompleteAbort && !commit):
		return step[Producer]{value: t.producer}, nil
	case isRetry && t.state == CompleteAbort:
		// The coordinator has aborted it, as after a timeout. Applications recover only from this error (KAFKA-20785).
		return step[Producer]{}, protocol.ErrProducerFenced
	}
	return step[Producer]{}, protocol.ErrInvalidTxnState
}

func (m *StateMachine) endStep(t *transaction, state State,
	spare record.ProducerID,
) (step[Producer], error) {
	next := t.producer.next()
	if t.producer.exhausted() {
		next = Producer{spare, 0}
	}
	records, needID, err := m.prepareEnd(t, state, 2, spare)
	return step[Producer]{records: records, value: next, needID: needID}, err
}

// prepareEnd records a transaction's outcome with a bumped epoch. If the epochs are exhausted, it also records a new
// producer ID, which takes effect once the markers are written.
func (m *StateMachine) prepareEnd(t *transaction, state State, version int16,
	spare record.ProducerID,
) (records []coordinator.Record, needID bool, err error) {
	next := t.persistedState
	next.state, next.producer, next.previous, next.next, next.version = state, t.producer.next(),
		t.producer.ID, -1, version
	if t.state != Ongoing {
		next.startMs, next.partitions = m.now().UnixMilli(), nil
	}
	if t.producer.exhausted() {
		if spare < 0 {
			return nil, true, nil
		}
		next.next = spare
	}
	next.lastEpoch = t.producer.Epoch
	records, err = m.putEnd(t, next)
	return records, false, err
}

// putEnd is like put for a prepare record, and sends the markers once the record is committed.
func (m *StateMachine) putEnd(t *transaction, next persistedState) ([]coordinator.Record, error) {
	records, err := m.put(t, next)
	if err != nil {
		return nil, err
	}
	if next.state == PrepareCommit {
		m.interruptHolds()
	}
	id := t.id
	m.sh.AfterCommit(func() { m.sendMarkers(id) })
	return records, nil
}

// abortRetryBackoff is the delay before a failed abort is retried.
const abortRetryBackoff = time.Second

// abortTimedOut aborts a timed-out transaction unless it has ended or its producer has changed. It retries until ctx
// ends.
func (c *Coordinator) abortTimedOut(ctx context.Context, sh *coordinator.Shard,
	transactionalID string, p Producer,
) {
	spare := record.NoProducerID
	for ctx.Err() == nil {
		s, err := runOnShard(ctx, sh, func(m *StateMachine) (step[struct{}], error) {
			t := m.byID[transactionalID]
			if t == nil || t.state != Ongoing || t.producer != p {
				return step[struct{}]{}, nil
			}
			records, needID, err := m.fence(t, spare)
			return step[struct{}]{records: records, needID: needID}, err
		})
		if err == nil && s.needID {
			var id int64
			id, err = c.options.NewProducerID(ctx)
			spare = record.ProducerID(id)
		} else if err == nil {
			if s.records != nil {
				c.options.Logger.Info("transaction timeout; aborting transaction", "transactional_id",
					transactionalID, "producer", p.ID, "epoch", p.Epoch)
			}
			return
		}
		if err != nil { // including NOT_COORDINATOR, which may be transient
			timing.Sleep(ctx, abortRetryBackoff)
		}
	}
}
