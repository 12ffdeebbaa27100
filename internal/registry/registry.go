// Package registry is the schema registry. It implements Confluent's REST API on the topic _schemas.
//
// Any broker accepts a request, authenticates it, and passes it to Registry.Call. That forwards it to the leader of
// _schemas, which authorizes and serves it. The state lives on a coordinator shard, so there is one writer, and a
// response only shows committed records. Schemas are parsed and compared outside the shard's goroutine.
//
// Invariants:
//
//   - An ID is assigned once, even after its schema is deleted and the log is compacted.
//   - A version that another one refers to cannot be deleted.
//   - Records that this package does not interpret stay in the log.
package registry

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	brokerconfig "github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/monitor/clients"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
)

// Topic holds the registry's state. Unlike the other coordinators' topics it is not internal, because an external
// registry may own it.
const Topic = "_schemas"

const (
	// maxRequestBytes allows the largest schema that fits in a record, with escapes.
	maxRequestBytes = 4 << 20
	// requestTimeout includes the wait for a leader. Confluent's clients wait for 30 seconds or more.
	requestTimeout = 25 * time.Second
	commitTimeout  = 10 * time.Second
	// ownershipTime is how long a broker without a registry of its own protects _schemas after it has served another's.
	ownershipTime = time.Minute
)

// Options configures a Registry.
type Options struct {
	// Enabled is whether this broker accepts requests. Otherwise it does nothing until it leads _schemas and another
	// broker forwards one.
	Enabled bool
	Build   metrics.Build
	Store   *metadata.Store
	Config  func(*metadata.Image) *brokerconfig.Broker
	Nodes   rpc.Caller
	Log     func(index int32) (coordinator.Log, error) // this broker's replica of _schemas
	// CreateTopic creates _schemas and waits until it is in the local image.
	CreateTopic func(context.Context) error
	Authorizer  *acl.Authorizer // nil allows everything
	Metrics     *metrics.Metrics
	Now         func() time.Time
	Logger      *slog.Logger
	// Audit receives failed logins and denials, and Changes the changes.
	Audit, Changes *slog.Logger
	Lockouts       *clients.Lockouts // also receives failed logins and denials; may be nil
}

// Registry is a broker's part of the schema registry. It is safe for concurrent use.
type Registry struct {
	*coordinator.Runtime
	opt Options

	needed     chan struct{} // closed by start
	start      func()
	lastServed atomic.Pointer[time.Time]
	// parsers bounds the CPU and the memory that parsing and comparing schemas take.
	parsers   *semaphore.Weighted
	parsed    *parsedCache
	responses [len(statusClasses)]atomic.Uint64
}

// statusClasses are the values of the metric label status.
var statusClasses = [...]string{"2xx", "4xx", "5xx"}

// New returns a Registry. The caller must subscribe Apply to the metadata, and call Register and Run.
func New(o Options) *Registry {
	r := &Registry{opt: o, needed: make(chan struct{}), parsers: semaphore.NewWeighted(parserSlots), parsed: newParsedCache()}
	r.start = sync.OnceFunc(func() { close(r.needed) })
	r.Runtime = coordinator.NewRuntime(coordinator.Options{
		Topic: Topic, RawRecords: true, Store: o.Store, Log: o.Log, Now: o.Now, Logger: o.Logger,
		New:                 func(s *coordinator.Shard) coordinator.StateMachine { return newState(s, o.Logger) },
		CheckNotBeingCopied: func() error { return o.Store.Image().CheckNotBeingCopied(Topic) },
		CommitTimeout:       func() time.Duration { return commitTimeout },
	})
	if o.Enabled {
		r.start()
	}
	o.Metrics.CollectAsync(r.collect)
	return r
}

// Enabled reports whether this broker accepts requests.
func (r *Registry) Enabled() bool { return r.opt.Enabled }

// OwnsTopic reports whether clients must not create, write to or delete _schemas, or let its records expire.
func (r *Registry) OwnsTopic() bool {
	last := r.lastServed.Load()
	return r.opt.Enabled || last != nil && time.Since(*last) < ownershipTime
}

// Run keeps the state loaded while this broker leads _schemas. It returns nil when ctx ends.
func (r *Registry) Run(ctx context.Context) error {
	select {
	case <-r.needed:
		return r.Runtime.Run(ctx)
	case <-ctx.Done():
		return nil
	}
}

// Register adds the handler of forwarded requests.
func (r *Registry) Register(h rpc.Handlers) {
	h.Handle(protocol.CallSchemaRegistry, func(ctx context.Context, _ metadata.BrokerID, m protocol.Message) (protocol.Message, error) {
		if !r.opt.Enabled {
			r.lastServed.Store(new(time.Now()))
			r.start()
		}
		return r.serve(ctx, m.(*protocol.CallSchemaRegistryRequest))
	})
}

// Call serves a request of an authenticated client, within requestTimeout. Every failure is a response.
func (r *Registry) Call(ctx context.Context, req *protocol.CallSchemaRegistryRequest) *protocol.CallSchemaRegistryResponse {
	resp, err := r.forward(ctx, req)
	if err != nil {
		resp = toAPIError(err).response()
	}
	r.countResponse(int(resp.Status))
	return resp
}

func toAPIError(err error) *apiError {
	if e, ok := errors.AsType[*apiError](err); ok {
		return e
	}
	return storeError.errorf("The schema registry cannot use the topic %s: %v", Topic, err)
}

var errRequestTooLarge = requestTooLarge.errorf("The request exceeds %d MiB.", maxRequestBytes>>20)

func (r *Registry) forward(ctx context.Context, req *protocol.CallSchemaRegistryRequest) (*protocol.CallSchemaRegistryResponse, error) {
	if len(req.Body)+len(req.Target) > maxRequestBytes {
		return nil, errRequestTooLarge
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	var resp rpc.Response
	var cause error
	err := rpc.Retry(ctx, func() (retry bool, err error) {
		resp, err = r.callLeader(ctx, req)
		if cause == nil || ctx.Err() == nil {
			cause = err
		}
		// The leader may hang, or the connection may break. Repeating a deletion of the latest version could delete another.
		isInterrupted := errors.Is(err, protocol.ErrNetworkException) || errors.Is(err, protocol.ErrRequestTimedOut)
		if isInterrupted && !errors.Is(err, rpc.ErrUnreachable) {
			return req.Method != http.MethodDelete, err
		}
		return rpc.IsRetriable(err), err
	})
	switch {
	case err == nil:
		return resp.Message.(*protocol.CallSchemaRegistryResponse), nil
	case errors.Is(err, protocol.ErrRequestTimedOut):
		return nil, timedOut.errorf("The topic %s is not available (%v). A change may or may not have been made. "+
			"Run `jocko cluster health` for the cause.", Topic, cause)
	case errors.Is(err, protocol.ErrUnsupportedVersion):
		return nil, unavailable.errorf("The leader of %s runs a release without a schema registry. Upgrade every broker.", Topic)
	}
	return nil, err
}

func (r *Registry) callLeader(ctx context.Context, req *protocol.CallSchemaRegistryRequest) (rpc.Response, error) {
	if r.opt.Store.Image().Topic(Topic) == nil {
		if err := r.opt.CreateTopic(ctx); err != nil {
			return rpc.Response{}, err
		}
	}
	t := r.opt.Store.Image().Topic(Topic)
	if t == nil || t.Partitions[0].Leader == metadata.NoLeader { // further partitions stay empty
		return rpc.Response{}, protocol.ErrLeaderNotAvailable
	}
	return r.opt.Nodes.Call(ctx, t.Partitions[0].Leader, req)
}

// checkTopic returns an error if _schemas exists and cannot keep schemas safely.
func (r *Registry) checkTopic() error {
	if r.opt.Store.Image().Topic(Topic) == nil {
		return nil
	}
	if !slices.Equal(brokerconfig.CleanupPolicy.In(r.topicConfigs()), []string{"compact"}) {
		return fmt.Errorf("the topic's cleanup.policy is not compact, so retention would delete "+
			"schemas; run `jocko topic alter %s --config cleanup.policy=compact`", Topic)
	}
	return nil
}

func (r *Registry) topicConfigs() brokerconfig.Inherited {
	img := r.opt.Store.Image()
	return brokerconfig.Inherited{
		Overrides: img.Config(metadata.Resource{Type: metadata.TopicResource, Name: Topic}), Broker: r.opt.Config(img),
	}
}

// Faults returns a fault if _schemas is misconfigured. It does not block.
func (r *Registry) Faults() []health.Fault {
	if !r.opt.Enabled {
		return nil
	}
	err := r.checkTopic()
	if err == nil {
		return nil
	}
	subject := health.Subject{Broker: int32(r.opt.Store.Self()), Detail: err.Error()}
	return []health.Fault{{Kind: health.SchemasTopicInvalid, Subject: subject}}
}

func (r *Registry) countResponse(status int) {
	switch {
	case status >= http.StatusInternalServerError:
		r.responses[2].Add(1)
	case status >= http.StatusBadRequest:
		r.responses[1].Add(1)
	default:
		r.responses[0].Add(1)
	}
}

func (r *Registry) collect(emit metrics.Emit) {
	if r.opt.Enabled {
		for i, class := range statusClasses {
			emit(metrics.SchemaRegistryRequests, float64(r.responses[i].Load()), class)
		}
	}
	shard, err := r.ByPartition(0)
	if err != nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	counts, err := coordinator.Read(ctx, shard, func() [2]int {
		s := shard.StateMachine().(*state)
		return [2]int{len(s.byID), len(s.subjects)}
	})
	if err == nil {
		emit(metrics.SchemaRegistrySchemas, float64(counts[0]))
		emit(metrics.SchemaRegistrySubjects, float64(counts[1]))
	}
}
