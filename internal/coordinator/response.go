package coordinator

import (
	"context"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// A Response is the result that an operation's caller waits for. It is set on the shard's goroutine, by that
// operation or a later one (the last member's JoinGroup completes the others). It is delivered once all records
// replayed up to that point are committed.
type Response[T any] struct {
	promise
	value T
}

// Set completes the response. The first value wins; later ones, for example from a timer, are dropped.
func (a *Response[T]) Set(v T) {
	if !a.completed {
		a.value = v
		a.complete(nil)
	}
}

// promise is the type-independent part of a Response.
type promise struct {
	shard     *Shard
	done      chan struct{} // capacity 1; signaled once, when the result may be read
	err       error
	completed bool // guarded by the shard's goroutine
	open      bool // in shard.open: the operation ended without a response
}

func (p *promise) complete(err error) {
	if p.completed {
		return
	}
	p.completed, p.err = true, err
	if p.open {
		delete(p.shard.open, p)
	}
	p.shard.completed = append(p.shard.completed, p)
}

// release wakes the caller. A non-nil err replaces the response.
func (p *promise) release(err error) {
	if err != nil {
		p.err = err
	}
	p.done <- struct{}{} // capacity 1, once: never blocks
}

// Do runs an operation on the shard and waits for its response. decide reads the state machine and may modify only
// soft state. It sets the response, or leaves that to a later operation, and returns the records to write. If decide
// fails, Do returns its error and writes nothing.
//
// The runtime itself returns NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS, COORDINATOR_NOT_AVAILABLE, or
// REQUEST_TIMED_OUT if ctx ends first. After a timeout the outcome of the operation is unknown.
func Do[T any](ctx context.Context, s *Shard, decide func(*Response[T]) ([]Record,
	error),
) (T, error) {
	a := newResponse[T](s)
	return await(ctx, a, &op{promise: &a.promise, decide: func() ([]Record, error) {
		return decide(a)
	}})
}

// DoTxn is like Do for records that belong to a producer's open transaction. txn specifies how the log verifies the
// transaction.
//
// It fails like Do. If the log rejects the producer, it returns the error of Txn.Verified or of the log, such as
// INVALID_PRODUCER_EPOCH, and the state machine is unchanged.
func DoTxn[T any](ctx context.Context, s *Shard, txn Txn, decide func(*Response[T]) ([]Record,
	error),
) (T, error) {
	a := newResponse[T](s)
	return await(ctx, a, &op{promise: &a.promise, txn: &txn, decide: func() ([]Record, error) {
		return decide(a)
	}})
}

// Read runs view on the state machine and returns once the state it observed is committed. It fails only with the
// errors that the runtime itself returns; see Do.
func Read[T any](ctx context.Context, s *Shard, view func() T) (T, error) {
	return Do(ctx, s, func(a *Response[T]) ([]Record, error) {
		a.Set(view())
		return nil, nil
	})
}

// EndTxn appends a transaction marker and applies it to the state machine. It returns once the marker is committed.
//
// If the log rejects the marker, for example with INVALID_PRODUCER_EPOCH or TRANSACTION_COORDINATOR_FENCED, the state
// machine is unchanged. Otherwise it fails like Do.
func EndTxn(ctx context.Context, s *Shard, m Marker) error {
	a := newResponse[struct{}](s)
	_, err := await(ctx, a, &op{promise: &a.promise, marker: &m})
	return err
}

func newResponse[T any](s *Shard) *Response[T] {
	return &Response[T]{promise: promise{shard: s, done: make(chan struct{}, 1)}}
}

func await[T any](ctx context.Context, a *Response[T], o *op) (T, error) {
	var zero T
	tenant.EndTurn(ctx)
	if a.shard.log.CheckLeadership(a.shard.Epoch).Await(ctx) != nil { // another broker may be the coordinator
		return zero, protocol.ErrNotCoordinator
	}
	if err := a.shard.post(ctx, o); err != nil {
		return zero, err
	}
	select {
	case <-a.done:
	case <-ctx.Done():
		return zero, protocol.ErrRequestTimedOut
	case <-a.shard.ended:
		select {
		case <-a.done: // completed before the shard stopped
		default: // enqueued after the inbox was last drained
			return zero, protocol.ErrNotCoordinator
		}
	}
	if a.err != nil {
		return zero, a.err
	}
	return a.value, nil
}
