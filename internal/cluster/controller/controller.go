// Package controller implements the active controller. Each API is a function, in its own file, from a metadata
// image and a request to records and a response.
//
// Controller runs these functions one at a time while its node is the active controller. Client sends requests to
// the active controller. Session keeps this node's broker registered. Invariant: every operation runs on the image
// that all earlier operations will have produced, and succeeds only if this node is still the active controller;
// otherwise its records are discarded.
//
// The metadata log holds the state of each broker. Each transition is one log entry, which includes the resulting
// leadership changes.
//
//	             heartbeat: caught up with the metadata log
//	          +--------------------------------------------+
//	          |                                            v
//	-----> fenced <----------------------------------- unfenced
//	register  ^      session expired,                      |
//	          |      process is dead,                      | heartbeat: WantShutDown
//	          |      or no log directory left              v
//	          +------------------------------- in controlled shutdown
//	              as above, or heartbeat: WantFence
//
// Registering a new incarnation leads to "fenced" from any state, but is rejected while the registered process is
// alive. A fenced broker leads no partition and is in no ISR. A broker in controlled shutdown leads only partitions
// that no other broker can lead. A standalone node (Options.Standalone) registers unfenced and is never fenced.
package controller

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// Proposer is the controller's interface to the metadata log.
type Proposer interface {
	// Image returns the committed state.
	Image() *metadata.Image
	// ProposeIn commits records that were generated in term and waits until they are applied locally. They are
	// discarded if appended in a later term. After an error the outcome is unknown. The receipts are committed with them.
	ProposeIn(ctx context.Context, term uint64, records []metadata.Record, receipts ...metadata.Receipt) (index uint64, err error)
	// HasReceipt reports whether a recent entry in the image has the receipt of a request.
	HasReceipt(requestID protocol.UUID) bool
	// Barrier waits until all previously committed entries are applied locally.
	Barrier(ctx context.Context) error
	// Verify returns the term in which this node leads, as confirmed by a majority in response to requests sent no
	// earlier than since.
	Verify(ctx context.Context, since time.Time) (term uint64, err error)
}

// Options configures a Controller.
type Options struct {
	// Standalone means that no other node can join. The only broker runs in the controller's process, so it sends no
	// heartbeats and is never fenced.
	Standalone bool
	// Space returns the local broker's disk state. It is used only when Standalone is set; other brokers report it
	// in heartbeats.
	Space func() Space
	// IgnoresCase means that this node's file system is case-insensitive, so topic names must differ in more than case.
	// The other nodes are assumed to be alike; one that is not reports the collision when it creates the log.
	IgnoresCase bool
	// Session is broker.session.timeout.ms: a broker is fenced after this long without a heartbeat.
	Session time.Duration
	// Probe checks whether a broker's process is running. Only rpc.ErrDead is acted on, and it must mean that the
	// process has fully exited. Probe must return when ctx is done. It is not called when Standalone is set.
	Probe func(ctx context.Context, id metadata.BrokerID) error
	// Nodes is used to query replicas' log end offsets before an unclean election, and their sizes before a
	// reassignment. If it is nil, the first live replica in preference order is elected, and all replicas fit.
	Nodes rpc.Caller
	// Quorum, if not nil, returns the state of the metadata quorum.
	Quorum func() metadata.Quorum
	// OnFailover, if not nil, receives the time from a failed broker's last heartbeat to the commit of its fencing.
	OnFailover func(time.Duration)

	// Tenants, if not nil, limits the rate of each tenant's changes.
	Tenants *tenant.Ledger
	// MaxConfigBytes is metadata.configs.max.bytes, or 0 for no limit.
	MaxConfigBytes int64

	// ClusterID is the ID for a new cluster. If it is empty, the ID is random.
	ClusterID string

	Log    Proposer
	Broker func(*metadata.Image) *config.Broker // effective broker config under an image
	Logger *slog.Logger
	Now    func() time.Time     // wall clock, for delegation tokens; the default is time.Now
	NewID  func() protocol.UUID // random IDs, never zero
	Rand   *rand.Rand           // start position for replica placement; used by one goroutine
}

// Controller makes the cluster's metadata changes while its node leads the metadata quorum.
type Controller struct {
	Options

	// Backup is optional, and must be set before Run.
	Backup Backup
	// UncleanElections counts the unclean leader elections that this node has proposed.
	UncleanElections atomic.Int64
	// CrashElections counts those after a crash of all in-sync replicas instead, which lose nothing unless the machines
	// have crashed too.
	CrashElections atomic.Int64

	mu      sync.Mutex
	active  *activeController // nil unless this node is the leader
	changed chan struct{}     // closed when active changes
	stopped bool              // Run has returned

	operations map[protocol.Key]OperationHandler // see HandleOperations
}

// New returns a Controller. It processes nothing until Run is called.
func New(o Options) *Controller {
	if o.Now == nil {
		o.Now = time.Now
	}
	return &Controller{Options: o, changed: make(chan struct{})}
}

// SetLeadership notifies the controller that this node became the quorum leader in raftTerm, or lost leadership. It
// does not block.
func (c *Controller) SetLeadership(leader bool, raftTerm uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.resignLocked()
	if leader && !c.stopped {
		c.active = newActiveController(c, raftTerm)
	}
	close(c.changed)
	c.changed = make(chan struct{})
}

// resignLocked ends the current term. Pending operations fail with NOT_CONTROLLER.
func (c *Controller) resignLocked() {
	if c.active != nil {
		close(c.active.resigned)
		c.active = nil
	}
}

func (c *Controller) current() (*activeController, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.active, c.changed
}

// Run processes operations during each term of leadership until ctx is done. It must be called only once. Operations
// pending when it returns fail with NOT_CONTROLLER.
func (c *Controller) Run(ctx context.Context) error {
	defer c.stop()
	for ctx.Err() == nil {
		t, changed := c.current()
		if t != nil {
			t.run(ctx)
			continue
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return nil
}

func (c *Controller) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stopped = true
	c.resignLocked()
}

// Suspect reports that a broker may be dead, because gossip marked it failed or its connection closed. The active
// controller probes it immediately and fences it if the process is gone. Suspect does not block.
func (c *Controller) Suspect(id metadata.BrokerID) {
	if t, _ := c.current(); t != nil && !c.Standalone {
		t.suspect(id)
	}
}

// requireActive returns the active controller state, or an error for the response if this node is not the leader.
func (c *Controller) requireActive(ctx context.Context) (*activeController, error) {
	t, _ := c.current()
	if t == nil {
		return nil, toResponseError(c.inactiveReason(ctx))
	}
	return t, nil
}

// inactiveReason returns the reason this node is not the active controller, such as a full disk.
func (c *Controller) inactiveReason(ctx context.Context) error {
	if err := c.Log.Barrier(ctx); err != nil {
		return err
	}
	return protocol.ErrNotController // it is the leader, but SetLeadership has not been called yet
}

// toResponseError returns err if it is nil or carries a Kafka error code, and NOT_CONTROLLER otherwise.
func toResponseError(err error) error {
	var code protocol.Error
	if err == nil || errors.As(err, &code) {
		return err
	}
	return protocol.ErrNotController
}

// submit queues an operation and waits until its records are committed. The error is suitable for a response, for
// example NOT_CONTROLLER or REQUEST_TIMED_OUT.
func submit[R any](ctx context.Context, c *Controller,
	decide func(*metadata.Image) ([]metadata.Record, R),
) (result R, err error) {
	t, err := c.requireActive(ctx)
	if err != nil {
		return result, err
	}
	return submitTo(ctx, t, t.queue, decide)
}

// submitTo is like submit for a given term and queue.
func submitTo[R any](ctx context.Context, t *activeController, queue chan<- *operation,
	decide func(*metadata.Image) ([]metadata.Record, R),
) (R, error) {
	var result R
	err := t.submit(ctx, queue, func(img *metadata.Image) []metadata.Record {
		records, a := decide(img)
		result = a
		return withRequiredLevel(img, records)
	})
	if err != nil { // the operation may still write result, so do not read it
		var zero R
		return zero, err
	}
	return result, nil
}

// Register registers the controller's RPC handlers.
func (c *Controller) Register(h rpc.Handlers) {
	handle(c, h, c.decideCreateTopics)
	handle(c, h, c.decideCreatePartitions)
	handle(c, h, c.decideAlterConfigs)
	handle(c, h, c.decideIncrementalAlterConfigs)
	handle(c, h, decideUnregisterBroker)
	handle(c, h, alterCredentials)
	handle(c, h, createFirstUsers)
	handle(c, h, declareSettings)
	handle(c, h, c.decideAlterToken)
	handle(c, h, c.decideCreateACLs)
	handle(c, h, decideDeleteACLs)
	handle(c, h, allocateProducerIDs)
	handle(c, h, c.decideAssignReplicasToDirs)
	handle(c, h, alterPartitions)
	handle(c, h, alterClientQuotas)
	h.Handle(protocol.DeleteTopics, c.handleDeleteTopics)
	h.Handle(protocol.AlterPartitionReassignments, c.handleAlterReassignments)
	h.Handle(protocol.ListPartitionReassignments, c.handlePreviousQuery)
	h.Handle(protocol.Admin, c.handleAdmin)
	h.Handle(protocol.UpdateFeatures, c.handleUpdateFeatures)
	h.Handle(protocol.ElectLeaders, c.handleElectLeaders)
	h.Handle((*protocol.BrokerRegistrationRequest)(nil).Key(), c.handleRegistration)
	if c.Standalone {
		handle(c, h, unregisterController)
		handle(c, h, standaloneAddVoter)
		handle(c, h, standaloneRemoveVoter)
		handle(c, h, standaloneHeartbeat)
	} else {
		h.Handle((*protocol.BrokerHeartbeatRequest)(nil).Key(), c.handleHeartbeat)
	}
}

// handle registers decide as the handler for requests of type M.
func handle[M, R protocol.Message](c *Controller, h rpc.Handlers,
	decide func(*metadata.Image, M) ([]metadata.Record, R),
) {
	var kind M
	h.Handle(kind.Key(), func(ctx context.Context, _ metadata.BrokerID,
		request protocol.Message,
	) (protocol.Message, error) {
		if err := CheckRequestSize(request); err != nil { // the limits of the forwarding broker may differ
			return nil, err
		}
		return submitRequest(ctx, c, func(img *metadata.Image) ([]metadata.Record, protocol.Message) {
			return decide(img, request.(M))
		})
	})
}

// withTimeoutMs bounds ctx by a request's timeout.
func withTimeoutMs(ctx context.Context, timeoutMs int32) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, time.Duration(max(timeoutMs, 0))*time.Millisecond)
}
