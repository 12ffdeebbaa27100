// Package controller is what the active controller decides: functions from a metadata image and a
// request to records and a response, one file each.
//
// Its main types are Controller, which runs them one after the other while its node is the active
// controller, Client, which asks the active controller, wherever it is, and Session, which keeps this
// node's broker registered there. The invariant: a decision is made on the image that the decisions
// before it will have produced, and answered only if it was made by the active controller; or its
// records are thrown away.
//
// A broker of a cluster is in one of these states. The metadata log holds them; each arrow is one
// entry, with the leaders that it takes and gives.
//
//	             a heartbeat: it has applied what it must
//	          +--------------------------------------------+
//	          |                                            v
//	-----> fenced <----------------------------------- unfenced
//	register  ^      silent for its session,               |
//	          |      its process is gone,                  | a heartbeat: it wants to stop
//	          |      or it has no log dir left             v
//	          +------------------------------- in controlled shutdown
//	              as above, or it says that it is gone
//
// A registration of another incarnation leads to "fenced" from everywhere; but not while the process
// that is registered lives. A fenced broker leads nothing and is in no ISR. One in controlled shutdown
// leads what only it has. A node that can have no peers (Options.Alone) is registered unfenced and
// stays so.
package controller

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
)

// Proposer is the metadata log, as the controller uses it.
type Proposer interface {
	// Image is the committed state.
	Image() *metadata.Image
	// ProposeIn commits records that were decided in a term, and returns when they are applied
	// here. In a later term they are thrown away. After an error nobody knows whether they will be
	// applied.
	ProposeIn(ctx context.Context, term uint64, records []metadata.Record) (index uint64, err error)
	// Barrier returns when everything committed before it is applied here.
	Barrier(ctx context.Context) error
	// Verify returns the term in which this node leads, as a majority has confirmed that was asked at
	// since or later.
	Verify(ctx context.Context, since time.Time) (term uint64, err error)
}

// Options are what New needs.
type Options struct {
	// Alone says that no other node can ever join: the only broker proves by deciding that it is
	// alive. It sends no heartbeats, and is never fenced.
	Alone bool
	// Space is what the only broker has for logs. It is asked where the node is Alone: others say it in
	// their heartbeats.
	Space func() Space
	// Session is broker.session.timeout.ms, the silence after which a broker is fenced.
	Session time.Duration
	// Probe asks whether a broker's process is there. rpc.ErrDead is the one answer that counts:
	// it must mean that nothing of the process still runs. Probe returns when ctx ends at the latest.
	// It isn't called in a cluster of one node that is Alone.
	Probe func(ctx context.Context, id metadata.BrokerID) error
	// Nodes asks brokers how far their logs go, before an unclean election. Nil: the first living
	// replica is elected, by preference.
	Nodes rpc.Caller
	// FailedOver is told how long after its last heartbeat a lost broker's fencing was committed. It may be nil.
	FailedOver func(time.Duration)

	Log    Proposer
	Broker func(*metadata.Image) *config.Broker // the broker configs in force under an image
	Logger *slog.Logger
	NewID  func() protocol.UUID // random ids, never zero
	Rand   *rand.Rand           // where to begin placing replicas; used by one goroutine
}

// Controller decides for the cluster while its node leads the metadata quorum.
type Controller struct {
	Options

	// UncleanElections counts the unclean leader elections that this node has proposed.
	UncleanElections atomic.Int64

	mu      sync.Mutex
	term    *term         // in which this node leads; nil while it doesn't
	changed chan struct{} // closed when term changes
	stopped bool          // Run has returned: nothing is decided any more
}

// New returns a Controller. It follows Lead once Run makes it work.
func New(o Options) *Controller {
	return &Controller{Options: o, changed: make(chan struct{})}
}

// Lead says that this node begins to lead the metadata quorum in a term, or that it no longer leads.
// It never waits.
func (c *Controller) Lead(leader bool, number uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endLocked()
	if leader && !c.stopped {
		c.term = newTerm(c, number)
	}
	close(c.changed)
	c.changed = make(chan struct{})
}

// endLocked ends the term: whoever waits for one of its decisions is answered NOT_CONTROLLER.
func (c *Controller) endLocked() {
	if c.term != nil {
		close(c.term.over)
		c.term = nil
	}
}

func (c *Controller) current() (*term, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.term, c.changed
}

// Run decides, one term after the other, until ctx ends. It is called once. Whoever still waits is
// answered NOT_CONTROLLER.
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
	c.endLocked()
}

// Suspect says that a broker may be dead: gossip has lost it, or its connection was closed. It never
// waits. The active controller looks at once, and fences the broker if its process is gone.
func (c *Controller) Suspect(id metadata.BrokerID) {
	if t, _ := c.current(); t != nil && !c.Alone {
		t.suspect(id)
	}
}

// leads returns the term in which this node leads, or an error to answer with.
func (c *Controller) leads(ctx context.Context) (*term, error) {
	t, _ := c.current()
	if t == nil {
		return nil, answerable(c.whyNot(ctx))
	}
	return t, nil
}

// whyNot is the reason for which this node decides nothing: its disk may be full.
func (c *Controller) whyNot(ctx context.Context) error {
	if err := c.Log.Barrier(ctx); err != nil {
		return err
	}
	return protocol.ErrNotController // it leads, and is about to hear of it
}

// answerable is an error that a client can be answered with.
func answerable(err error) error {
	var code protocol.Error
	if err == nil || errors.As(err, &code) {
		return err
	}
	return protocol.ErrNotController
}

// ask has a decision made and waits until its records are committed. The error is one to answer
// with: NOT_CONTROLLER, REQUEST_TIMED_OUT.
func ask[R any](ctx context.Context, c *Controller,
	decide func(*metadata.Image) ([]metadata.Record, R),
) (answer R, err error) {
	t, err := c.leads(ctx)
	if err != nil {
		return answer, err
	}
	return askIn(ctx, t, t.queue, decide)
}

// askIn is ask in a term, by one of its queues.
func askIn[R any](ctx context.Context, t *term, queue chan<- *decision,
	decide func(*metadata.Image) ([]metadata.Record, R),
) (R, error) {
	var answer R
	err := t.do(ctx, queue, func(img *metadata.Image) []metadata.Record {
		records, a := decide(img)
		answer = a
		return records
	})
	if err != nil { // answer may still be written: it isn't ours
		var none R
		return none, err
	}
	return answer, nil
}

// Register has the controller answer what nodes ask of it.
func (c *Controller) Register(h rpc.Handlers) {
	handle(c, h, c.decideCreateTopics)
	handle(c, h, deleteTopics)
	handle(c, h, c.decideCreatePartitions)
	handle(c, h, c.decideAlterConfigs)
	handle(c, h, c.decideIncrementalAlterConfigs)
	handle(c, h, c.decideReassignments)
	handle(c, h, c.decideUpdateFeatures)
	handle(c, h, decideUnregisterBroker)
	handle(c, h, allocateProducerIDs)
	handle(c, h, c.decideAssignReplicasToDirs)
	handle(c, h, alterPartitions)
	h.Handle(protocol.ElectLeaders, c.handleElectLeaders)
	h.Handle((*protocol.BrokerRegistrationRequest)(nil).Key(), c.handleRegistration)
	if c.Alone {
		handle(c, h, unregisterController)
		handle(c, h, addVoterAlone)
		handle(c, h, removeVoterAlone)
		handle(c, h, heartbeatAlone)
	} else {
		h.Handle((*protocol.BrokerHeartbeatRequest)(nil).Key(), c.handleHeartbeat)
	}
}

// handle has requests of a type answered by a decision.
func handle[M, R protocol.Message](c *Controller, h rpc.Handlers,
	decide func(*metadata.Image, M) ([]metadata.Record, R),
) {
	var kind M
	h.Handle(kind.Key(), func(ctx context.Context, _ metadata.BrokerID,
		request protocol.Message,
	) (protocol.Message, error) {
		if err := checkRequestSize(request); err != nil { // an older broker forwards it unchecked
			return nil, err
		}
		return ask(ctx, c, func(img *metadata.Image) ([]metadata.Record, protocol.Message) {
			return decide(img, request.(M))
		})
	})
}

// within bounds ctx by a request's own timeout.
func within(ctx context.Context, timeoutMs int32) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, time.Duration(max(timeoutMs, 0))*time.Millisecond)
}
