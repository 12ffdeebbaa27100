package txn

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// Topic is the internal topic that stores transaction state.
const Topic = metadata.TransactionTopic

// Feature names the feature that selects the record format and client protocol. Level 1 adds record fields; level 2
// bumps the epoch with every transaction (KIP-890).
const Feature = "transaction.version"

// Options configures a Coordinator.
type Options struct {
	Store *metadata.Store
	// Log returns this broker's replica of a partition of Topic.
	Log    func(partition int32) (coordinator.Log, error)
	Config func() *config.Broker // current broker config
	// NewProducerID allocates an unused producer ID.
	NewProducerID func(context.Context) (int64, error)
	// WriteMarkers writes a transaction's markers at the partition leaders and returns one error per partition, in
	// order. The error is nil if the marker is committed or the partition was deleted. It must return promptly once
	// its context ends.
	WriteMarkers func(context.Context, Markers) []error
	Metrics      *metrics.Metrics  // optional
	Now          func() time.Time  // wall clock
	ExpiryTime   timing.ExpiryTime // by which transactional IDs expire; the default is Now
	Logger       *slog.Logger
	Tenants      *tenant.Ledger // optional
}

// Coordinator coordinates the transactional IDs in the partitions of Topic that this broker leads.
type Coordinator struct {
	*coordinator.Runtime
	options *Options
	gauges  gauges
	running sync.WaitGroup // background goroutines of all state machines

	mu       sync.Mutex
	machines map[int32]*StateMachine // latest state machine of each partition
}

// New returns a Coordinator without transactional IDs; Run loads them.
func New(o Options) *Coordinator {
	c := &Coordinator{options: &o, machines: make(map[int32]*StateMachine)}
	c.gauges.open = make(map[*transaction]int64)
	c.Runtime = coordinator.NewRuntime(coordinator.Options{
		Topic: Topic, Store: o.Store, Log: o.Log, Now: o.Now, ExpiryTime: o.ExpiryTime, Logger: o.Logger, Tenants: o.Tenants,
		New:           func(sh *coordinator.Shard) coordinator.StateMachine { return newStateMachine(sh, c) },
		CommitTimeout: func() time.Duration { return requestTimeout },
	})
	if o.Metrics != nil {
		c.registerMetrics(o.Metrics)
	}
	return c
}

// Run serves until ctx ends and returns nil after all its goroutines have exited.
func (c *Coordinator) Run(ctx context.Context) error {
	err := c.Runtime.Run(ctx)
	c.running.Wait()
	return err
}

// registerMachine records m as its partition's latest state machine and returns its predecessor.
func (c *Coordinator) registerMachine(m *StateMachine) (previous *StateMachine) {
	c.mu.Lock()
	defer c.mu.Unlock()
	previous = c.machines[m.sh.Index]
	if previous != nil {
		previous.previous = nil // previous's senders wait for its predecessor themselves
	}
	c.machines[m.sh.Index] = m
	return previous
}

// feature returns the finalized level of transaction.version.
func (c *Coordinator) feature() int16 { return c.options.Store.Image().Feature(Feature) }

// requestTimeout limits an operation and the replication of its records. It is Kafka's default request.timeout.ms.
const requestTimeout = 30 * time.Second

// completionWait limits how long a request waits for the previous transaction's markers. Kafka returns
// CONCURRENT_TRANSACTIONS immediately, but writing the markers takes less time than the client's retry backoff.
const completionWait = time.Second

// A step is the outcome of an operation on a transactional ID.
type step[T any] struct {
	records []coordinator.Record
	value   T
	wait    <-chan struct{} // if set, rerun the operation once it is closed
	needID  bool            // rerun the operation with a new producer ID
}

// operation runs on the shard's goroutine. id is a spare producer ID that it may consume, or -1.
type operation[T any] func(m *StateMachine, id record.ProducerID) (step[T], error)

// run runs an operation on the state machine that owns transactionalID, repeating it until it completes. It returns
// the errors of the operation and of coordinator.Do, or CONCURRENT_TRANSACTIONS if it waits too long.
func run[T any](ctx context.Context, c *Coordinator, transactionalID string,
	decide operation[T],
) (T, error) {
	var zero T
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	spare := record.NoProducerID
	var timeout <-chan time.Time
	for {
		s, err := runOnce(ctx, c, transactionalID, spare, decide)
		switch {
		case err != nil:
			return zero, err
		case s.needID:
			id, err := c.options.NewProducerID(ctx)
			if err != nil {
				return zero, err
			}
			spare = record.ProducerID(id)
		case s.wait == nil:
			return s.value, nil
		default:
			if timeout == nil {
				timeout = time.After(completionWait)
			}
			select {
			case <-s.wait:
			case <-timeout:
				return zero, protocol.ErrConcurrentTransactions
			case <-ctx.Done():
				return zero, protocol.ErrConcurrentTransactions
			}
		}
	}
}

// runOnce runs an operation once.
func runOnce[T any](ctx context.Context, c *Coordinator, transactionalID string,
	spare record.ProducerID, decide operation[T],
) (step[T], error) {
	sh, err := c.Shard(transactionalID)
	if err != nil {
		return step[T]{}, err
	}
	return runOnShard(ctx, sh, func(m *StateMachine) (step[T], error) { return decide(m, spare) })
}

// runOnShard runs an operation once on the given shard.
func runOnShard[T any](ctx context.Context, sh *coordinator.Shard, decide func(*StateMachine) (step[T],
	error),
) (step[T], error) {
	return coordinator.Do(ctx, sh, func(a *coordinator.Response[step[T]]) ([]coordinator.Record,
		error,
	) {
		s, err := decide(sh.StateMachine().(*StateMachine))
		if err != nil {
			return nil, err
		}
		a.Set(s)
		return s.records, nil
	})
}
