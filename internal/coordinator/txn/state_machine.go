package txn

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// StateMachine holds the transactional IDs of one partition of Topic. It implements coordinator.StateMachine.
type StateMachine struct {
	sh     *coordinator.Shard
	c      *Coordinator
	byID   map[string]*transaction
	loaded bool
	// holds has the holds that the controller has not released, by ID.
	holds map[int64]*hold

	// ctx is canceled on unload. senders tracks the goroutines that write markers. The previous state machine's
	// senders must exit before this one writes any, or a late marker could end a newer transaction.
	ctx      context.Context
	cancel   context.CancelFunc
	senders  sync.WaitGroup
	previous *StateMachine

	// Reused by RecordFor.
	key   protocol.TransactionLogKey
	value protocol.TransactionLogValue
}

func newStateMachine(sh *coordinator.Shard, c *Coordinator) *StateMachine {
	m := &StateMachine{sh: sh, c: c, byID: make(map[string]*transaction)}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.previous = c.registerMachine(m)
	return m
}

// RecordFor implements coordinator.StateMachine. The key and value are reused between calls.
func (m *StateMachine) RecordFor(keyType int16) (key, value protocol.Record) {
	if keyType != m.key.RecordType() {
		return nil, nil
	}
	return &m.key, &m.value
}

// Replay implements coordinator.StateMachine.
func (m *StateMachine) Replay(_ coordinator.Position, key, value protocol.Record) {
	id := key.(*protocol.TransactionLogKey).TransactionalId
	t := m.byID[id]
	if value == nil {
		if t != nil {
			m.remove(t)
		}
		return
	}
	next := decode(value.(*protocol.TransactionLogValue))
	if t == nil {
		t = &transaction{id: id}
		m.byID[id] = t
	} else {
		m.c.gauges.leave(t)
	}
	before := t.state
	t.persistedState = next
	m.c.gauges.enter(t)
	if m.loaded {
		m.onStateChange(t, before)
	}
}

// onStateChange updates timers and wakes waiters after a state change.
func (m *StateMachine) onStateChange(t *transaction, before State) {
	switch {
	case t.state == Ongoing && before != Ongoing:
		m.armTimeout(t)
	case t.state != Ongoing && before == Ongoing:
		m.sh.Cancel(timeoutKey(t.id))
		t.hasLostRecords = false
	}
	if !t.state.preparing() {
		t.wakeWaiters()
	}
}

// remove deletes a transactional ID.
func (m *StateMachine) remove(t *transaction) {
	m.c.gauges.leave(t)
	t.wakeWaiters()
	m.sh.Cancel(timeoutKey(t.id))
	delete(m.byID, t.id)
}

// wakeWaiters wakes the requests waiting for the transaction to complete.
func (t *transaction) wakeWaiters() {
	if t.done != nil {
		close(t.done)
		t.done = nil
	}
}

// ended returns a channel that is closed when the markers are written or the state machine is discarded.
func (t *transaction) ended() <-chan struct{} {
	if t.done == nil {
		t.done = make(chan struct{})
	}
	return t.done
}

// EndTxn implements coordinator.StateMachine. Records of Topic are never transactional.
func (m *StateMachine) EndTxn(coordinator.Position, bool) {}

// Loaded implements coordinator.StateMachine. It arms the timeouts of ongoing transactions and resends all markers
// of prepared ones, since it is unknown which were written.
func (m *StateMachine) Loaded() {
	m.loaded = true
	var preparing []string
	for _, t := range m.byID {
		switch {
		case t.state == Ongoing:
			m.armTimeout(t)
		case t.state.preparing():
			preparing = append(preparing, t.id)
		}
	}
	slices.Sort(preparing)
	m.sh.After(coordinator.TimerKey{Kind: "resume"}, 0, func() ([]coordinator.Record, error) {
		for _, id := range preparing {
			m.sh.AfterCommit(func() { m.sendMarkers(id) }) // once the loaded state is known to be committed
		}
		return nil, nil
	})
	m.scheduleExpiry()
}

// Unloaded implements coordinator.StateMachine.
func (m *StateMachine) Unloaded() {
	m.cancel()
	for _, t := range m.byID {
		m.c.gauges.leave(t)
		t.wakeWaiters()
	}
}

// put returns the record for a state change. It checks the record, so the result is
// either replayed immediately or the state machine is discarded.
func (m *StateMachine) put(t *transaction, next persistedState) ([]coordinator.Record, error) {
	next.updateMs = m.now().UnixMilli()
	records := []coordinator.Record{next.encode(t.id, m.c.feature())}
	if err := m.sh.Check(records); err != nil {
		return nil, err
	}
	return records, nil
}

func (m *StateMachine) now() time.Time { return m.sh.Now() }

func timeoutKey(id string) coordinator.TimerKey {
	return coordinator.TimerKey{Kind: "timeout", ID: id}
}

// armTimeout schedules the abort of an ongoing transaction at its deadline. The wait is capped at the transaction
// timeout, because the clock that set the start time may have been ahead.
func (m *StateMachine) armTimeout(t *transaction) {
	id, producer := t.id, t.producer
	wait := min(max(t.deadline().Sub(m.now()), 0), time.Duration(t.timeoutMs)*time.Millisecond)
	m.sh.After(timeoutKey(id), wait, func() ([]coordinator.Record, error) {
		m.background(func() { m.c.abortTimedOut(m.ctx, m.sh, id, producer) })
		return nil, nil
	})
}

// background runs f on a new goroutine. f must return promptly once m.ctx ends.
func (m *StateMachine) background(f func()) {
	m.senders.Add(1)
	m.c.running.Add(1)
	go func() {
		defer m.c.running.Done()
		defer m.senders.Done()
		f()
	}()
}

const (
	// maxExpired limits the IDs expired by one operation.
	maxExpired = 1000
	// expiryStepDelay separates such operations. Without it they could run in one round of the shard and delay the
	// responses to other requests until all are done.
	expiryStepDelay = 5 * time.Millisecond
)

// scheduleExpiry schedules the periodic scan for expired transactional IDs.
func (m *StateMachine) scheduleExpiry() {
	m.expireAfter(config.TransactionRemoveExpiredTransactionCleanupIntervalMs.In(
		m.c.options.Config()))
}

func (m *StateMachine) expireAfter(d time.Duration) {
	m.sh.After(coordinator.TimerKey{Kind: "expiry"}, d, m.expire)
}

// expire deletes up to maxExpired IDs that have been idle for transactional.id.expiration.ms.
func (m *StateMachine) expire() ([]coordinator.Record, error) {
	retention := config.TransactionalIdExpirationMs.In(m.c.options.Config())
	limit := m.sh.ExpiryTime(retention).Add(-retention).UnixMilli()
	var ids []string
	for _, t := range m.byID {
		if t.state.idle() && t.updateMs <= limit {
			ids = append(ids, t.id)
		}
		if len(ids) == maxExpired {
			break
		}
	}
	slices.Sort(ids)
	var out []coordinator.Record
	for _, id := range ids {
		out = append(out, coordinator.Tombstone(&protocol.TransactionLogKey{TransactionalId: id}))
	}
	err := m.sh.Check(out)
	if err == nil && len(out) == maxExpired {
		m.expireAfter(expiryStepDelay)
	} else {
		m.scheduleExpiry()
	}
	return out, err
}
