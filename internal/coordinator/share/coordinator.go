package share

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// Options configures a Coordinator.
type Options struct {
	Store *metadata.Store
	// Log returns this broker's replica of a partition of Topic.
	Log func(partition int32) (coordinator.Log, error)
	// Prune advances the log start offset of a partition of Topic to a committed offset.
	Prune   func(partition int32, offset record.Offset) error
	Config  func() *config.Broker // current broker config
	Now     func() time.Time      // wall clock
	Logger  *slog.Logger
	Tenants *tenant.Ledger // optional
}

// Coordinator stores the state of the share partitions in the partitions of Topic that this broker leads.
//
// Each operation sets Err in its entries and returns once their records are committed. Besides the errors of
// coordinator.Do, an entry fails with INVALID_REQUEST for a negative partition or epoch, and with
// UNKNOWN_TOPIC_OR_PARTITION.
type Coordinator struct {
	*coordinator.Runtime
}

// New returns a Coordinator without state; Run loads it.
func New(o Options) *Coordinator {
	return &Coordinator{coordinator.NewRuntime(coordinator.Options{
		Topic: Topic, Store: o.Store, Log: o.Log, Now: o.Now, Logger: o.Logger, Tenants: o.Tenants,
		Codec: record.Codec(config.ShareCoordinatorStateTopicCompressionCodec.In(o.Config())),
		New: func(sh *coordinator.Shard) coordinator.StateMachine {
			return &stateMachine{
				shard: sh, options: &o, states: make(map[Key]*storedState), deletions: make(map[Key]deletion),
			}
		},
		CommitTimeout: func() time.Duration { return config.ShareCoordinatorWriteTimeoutMs.In(o.Config()) },
	})}
}

// Initialize replaces the state with one that has only the entry's StateEpoch and StartOffset. A repeated request,
// which has the stored epoch, succeeds and changes nothing. It fails with FENCED_STATE_EPOCH if the stored epoch is
// later or the entry's was deleted, and with FENCED_LEADER_EPOCH if the sender no longer coordinates the group.
func (c *Coordinator) Initialize(ctx context.Context, entries []Entry) {
	c.runAll(ctx, entries, (*stateMachine).initialize)
}

// Read returns the state and fences the leaders before the entry's LeaderEpoch. It fails with FENCED_LEADER_EPOCH,
// or with INVALID_REQUEST if the state is not initialized.
func (c *Coordinator) Read(ctx context.Context, entries []Entry) {
	c.runAll(ctx, entries, (*stateMachine).read)
}

// Write merges the entry's State into the stored one. It fails like Read, or with FENCED_STATE_EPOCH.
func (c *Coordinator) Write(ctx context.Context, entries []Entry) {
	c.runAll(ctx, entries, (*stateMachine).write)
}

// Delete deletes the state, if there is any, and fences the initializations up to the entry's StateEpoch. It fails like
// Initialize. A StateEpoch of -1 deletes any state and fences nothing.
func (c *Coordinator) Delete(ctx context.Context, entries []Entry) {
	c.runAll(ctx, entries, (*stateMachine).delete)
}

// ReadSummary returns the state without its batches. If there is none, StartOffset and DeliveryCompleteCount are -1.
// If the entry's StateEpoch is above the stored one, it first raises that, which fences earlier initializations.
func (c *Coordinator) ReadSummary(ctx context.Context, entries []Entry) {
	c.runAll(ctx, entries, (*stateMachine).readSummary)
}

// An operation runs on the shard's goroutine. It returns the resulting state, if it is a read, and the records to
// write.
type operation func(*stateMachine, Key, Entry) (State, []coordinator.Record, error)

// maxConcurrentOperations limits the goroutines of one request.
const maxConcurrentOperations = 256

// runAll runs the entries concurrently, so that they share appends and wait for replication together.
func (c *Coordinator) runAll(ctx context.Context, entries []Entry, op operation) {
	if len(entries) == 1 {
		c.runEntry(ctx, &entries[0], new(keyHasher), op)
		return
	}
	var wg sync.WaitGroup
	for first := range min(len(entries), maxConcurrentOperations) {
		wg.Go(func() {
			var hasher keyHasher
			for i := first; i < len(entries); i += maxConcurrentOperations {
				c.runEntry(ctx, &entries[i], &hasher, op)
			}
		})
	}
	wg.Wait()
}

// runEntry runs one entry on its shard and stores the result in it. After an error, DeliveryCompleteCount is -1, which
// means unknown.
func (c *Coordinator) runEntry(ctx context.Context, e *Entry, hasher *keyHasher, op operation) {
	key, args := e.Key, *e // the operation may outlive ctx
	sh, err := c.ByHash(hasher.hash(key))
	if err != nil {
		e.State = State{DeliveryCompleteCount: -1}
		e.Err = err
		return
	}
	e.State, e.Err = coordinator.Do(ctx, sh, func(r *coordinator.Response[State]) ([]coordinator.Record, error) {
		if key.Partition < 0 {
			return nil, errNegativePartition
		}
		state, records, err := op(sh.StateMachine().(*stateMachine), key, args)
		if err == nil {
			r.Set(state)
		}
		return records, err
	})
	if e.Err != nil {
		e.DeliveryCompleteCount = -1
	}
}
