package group

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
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

// Topic is the internal topic that stores groups and their offsets.
const Topic = "__consumer_offsets"

// Options configures a Coordinator.
type Options struct {
	Store *metadata.Store
	// Log returns this broker's replica of a partition of Topic.
	Log    func(partition int32) (coordinator.Log, error)
	Config func() *config.Broker // current broker config
	NewID  func() protocol.UUID
	Now    func() time.Time // wall clock
	// ExpiryTime is the time by which offsets expire. The default is Now.
	ExpiryTime timing.ExpiryTime
	Logger     *slog.Logger
	Tenants    *tenant.Ledger // optional
	// Metrics is shared by all shards.
	Metrics *metrics.Groups
	// Offsets counts committed, deleted and expired offsets.
	Offsets *metrics.Offsets

	// ShareState reaches the share coordinators.
	ShareState ShareState

	// topicsVersion is the metadata log index of the last known topic creation; when it advances, regexes are
	// resolved again. It is comparable across brokers, so a group's next coordinator can detect stale regexes. At
	// startup the creation indexes are unknown, so it starts at the current image's index.
	topicsVersion *atomic.Int64
	deleted       *deletions
	renamed       *deletions      // the previous names of the topics whose offsets have not been moved yet
	resolutions   *sync.WaitGroup // goroutines that resolve regexes
}

// groupConfig returns a group's effective config: its overrides on top of the broker config.
func (o *Options) groupConfig(id string) config.Lookup {
	own := o.Store.Image().Config(metadata.Resource{Type: metadata.GroupResource, Name: id})
	return config.Group{Overrides: own, Broker: o.Config()}
}

// Client identifies the sender of a request.
type Client struct {
	ID      string // client ID
	Host    string // address in Kafka's format, with a leading slash
	Version int16  // API version of the request
	// CanDescribe reports whether the client may describe a topic. nil allows every topic. It is needed only by
	// ConsumerGroupHeartbeat and StreamsGroupHeartbeat, and may be called after the request has completed.
	CanDescribe func(img *metadata.Image, topic string) bool
}

// Coordinator coordinates the groups in the partitions of Topic that this broker leads.
type Coordinator struct {
	*coordinator.Runtime
	options *Options

	shareLocks groupLocks
	// ctx is Run's context. It ends the tasks in background, which only shards start.
	ctx        context.Context
	background sync.WaitGroup
}

// New returns a Coordinator without groups; Run loads them.
func New(o Options) *Coordinator {
	o.topicsVersion = new(atomic.Int64)
	o.topicsVersion.Store(int64(o.Store.Image().Index()))
	o.deleted = &deletions{byShard: make(map[int32]deletedTopics)}
	o.renamed = &deletions{byShard: make(map[int32]deletedTopics)}
	c := &Coordinator{options: &o}
	o.resolutions = &c.background
	c.Runtime = coordinator.NewRuntime(coordinator.Options{
		Topic: Topic, Store: o.Store, Log: o.Log, Now: o.Now, ExpiryTime: o.ExpiryTime, Logger: o.Logger, Tenants: o.Tenants,
		New: func(sh *coordinator.Shard) coordinator.StateMachine {
			return newStateMachine(sh, c.options)
		},
		CommitTimeout: func() time.Duration { return config.OffsetsCommitTimeoutMs.In(o.Config()) },
		Codec:         record.Codec(config.OffsetsTopicCompressionCodec.In(o.Config())),
	})
	return c
}

// Run serves the groups until ctx ends. It returns nil after all shards and their background tasks have stopped.
func (c *Coordinator) Run(ctx context.Context) error {
	c.ctx = ctx
	defer c.background.Wait()
	return c.Runtime.Run(ctx)
}

// updateTopicsVersion advances topicsVersion if delta creates a topic or may change which topics a member can describe.
func (c *Coordinator) updateTopicsVersion(prev, next *metadata.Image, delta *metadata.Delta) {
	if delta.ACLs || len(delta.RenamedTopics) > 0 {
		c.options.topicsVersion.Store(int64(next.Index()))
	}
	for _, t := range delta.ChangedTopics {
		if prev.TopicByID(t.ID) == nil {
			c.options.topicsVersion.Store(int64(next.Index()))
			return
		}
	}
}

// execute runs an operation on the state machine that owns group.
func execute[T any](ctx context.Context, c *Coordinator, group string,
	decide func(*StateMachine, *coordinator.Response[T]) ([]coordinator.Record, error),
) (T, error) {
	sh, err := c.Shard(group)
	if err != nil {
		var zero T
		return zero, err
	}
	return coordinator.Do(ctx, sh, func(a *coordinator.Response[T]) ([]coordinator.Record, error) {
		return decide(sh.StateMachine().(*StateMachine), a)
	})
}

// view runs an operation that writes no records on the state machine that owns group.
func view[T any](ctx context.Context, c *Coordinator, group string, read func(*StateMachine) (T,
	error),
) (T, error) {
	return execute(ctx, c, group, func(m *StateMachine, a *coordinator.Response[T]) ([]coordinator.Record,
		error,
	) {
		v, err := read(m)
		if err == nil {
			a.Set(v)
		}
		return nil, err
	})
}

// errorFields returns the error code of a response, and its message if err has one.
func errorFields(err error) (code int16, message *string) {
	if text, ok := protocol.TextOf(err); ok {
		message = &text
	}
	return protocol.CodeOf(err), message
}
