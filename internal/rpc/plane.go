package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime/debug"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Plane connects this node with the others, by one port, over TLS.
//
// Each pair of nodes has one connection for calls in each direction that is used, another one for
// records (Bulk), and those that Raft opens. Handshakes, memory and connections have limits of their own: neither clients nor
// strangers can take what nodes need to hear each other.
type Plane struct {
	opt      Options
	limits   Limits
	log      *slog.Logger
	stats    *metrics.Plane
	handlers map[protocol.Key]served // fixed before Run and the first call
	server   *tls.Config
	memory   *semaphore.Weighted // limits.InFlightBytes
	greeting greeting
	refusals refusals

	base  context.Context // of everything; ends when the plane does
	stop  context.CancelFunc
	tasks sync.WaitGroup // all goroutines

	mu      sync.Mutex
	closed  bool
	conns   map[net.Conn]struct{} // all open ones, accepted and dialled
	links   map[way]*link
	nodes   map[metadata.BrokerID]string // the address at which each node was last called
	streams *Streams                     // the newest; nil before the first
}

// served is an API that this node answers, up to a version.
type served struct {
	handle   Handler
	min, max int16
}

// New returns a plane that answers nothing yet. It can call other nodes before Run.
func New(opt Options) *Plane {
	p := &Plane{
		opt: opt, limits: opt.Limits.withDefaults(), log: opt.Logger, stats: opt.Metrics,
		handlers: make(map[protocol.Key]served),
		conns:    make(map[net.Conn]struct{}),
		links:    make(map[way]*link),
		nodes:    make(map[metadata.BrokerID]string),
	}
	p.memory = semaphore.NewWeighted(p.limits.InFlightBytes)
	p.greeting.init(p.limits.Handshakes)
	p.server = p.serverConfig()
	p.base, p.stop = context.WithCancel(context.Background())
	return p
}

// Handle implements Handlers: before Run, and before the first call.
func (p *Plane) Handle(key protocol.Key, h Handler) {
	if _, found := p.handlers[key]; found {
		panic(fmt.Sprintf("BUG: two handlers for %v", key))
	}
	p.handlers[key] = served{handle: h, min: key.MinVersion(), max: key.MaxVersion()}
}

// Addr is the address that the plane listens at.
func (p *Plane) Addr() net.Addr { return p.opt.Listener.Addr() }

// Run lets other nodes in until the context ends or the listener fails. It then closes everything
// and returns when all of the plane's goroutines have ended: nil if the context ended. Handlers
// that still run see their context end.
func (p *Plane) Run(ctx context.Context) error {
	p.spawn(func() {
		select {
		case <-ctx.Done():
			p.shut()
		case <-p.base.Done():
		}
	})
	err := p.accept()
	p.Close()
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// Close is for a plane that was never run. It returns when all of its goroutines have ended.
func (p *Plane) Close() {
	p.shut()
	p.tasks.Wait()
}

// shut makes every goroutine end.
func (p *Plane) shut() {
	p.mu.Lock()
	p.closed = true
	conns := make([]net.Conn, 0, len(p.conns))
	for nc := range p.conns {
		conns = append(conns, nc)
	}
	p.mu.Unlock()
	p.stop()
	_ = p.opt.Listener.Close()
	for _, nc := range conns {
		_ = nc.Close()
	}
}

// spawn runs f in a goroutine that Run and Close wait for; false when the plane ended.
func (p *Plane) spawn(f func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed {
		p.tasks.Go(f)
	}
	return !p.closed
}

// own keeps a connection, so that it is closed with the plane. It closes the connection and returns
// false when the plane ended.
func (p *Plane) own(nc net.Conn) bool {
	p.mu.Lock()
	closed := p.closed
	if !closed {
		p.conns[nc] = struct{}{}
	}
	p.mu.Unlock()
	if closed {
		_ = nc.Close()
	}
	return !closed
}

// drop closes a connection.
func (p *Plane) drop(nc net.Conn) {
	p.mu.Lock()
	delete(p.conns, nc)
	p.mu.Unlock()
	_ = nc.Close()
}

// Call implements Caller. This node's own handlers answer what is for itself, without a connection.
func (p *Plane) Call(ctx context.Context, to metadata.BrokerID,
	request protocol.Message,
) (Answer, error) {
	return p.call(ctx, to, request, false)
}

// Bulk returns a Caller whose requests have a connection of their own to each node: what is answered
// with many records holds up no heartbeat.
func (p *Plane) Bulk() Caller { return bulk{p} }

type bulk struct{ plane *Plane }

// Call implements Caller.
func (b bulk) Call(ctx context.Context, to metadata.BrokerID,
	request protocol.Message,
) (Answer, error) {
	return b.plane.call(ctx, to, request, true)
}

func (p *Plane) call(ctx context.Context, to metadata.BrokerID, request protocol.Message,
	bulk bool,
) (Answer, error) {
	if to < 0 {
		return Answer{}, fmt.Errorf("node %d: %w", to, ErrUnreachable)
	}
	if to == p.opt.Store.Self() {
		return p.callSelf(ctx, request)
	}
	addr := p.opt.Address(to)
	if addr == "" {
		return Answer{}, fmt.Errorf("node %d has no known address: %w", to, ErrUnreachable)
	}
	answer, err := p.callLink(ctx, p.linkTo(to, way{addr, bulk}), to, request)
	if err != nil {
		err = fmt.Errorf("node %d: %w", to, err)
	}
	return answer, err
}

// CallAddress asks whichever node is at an address, for nodes that don't know each other's ids yet.
// It returns as Call does.
func (p *Plane) CallAddress(ctx context.Context, addr string,
	request protocol.Message,
) (Answer, error) {
	answer, err := p.callLink(ctx, p.linkAt(way{address: addr}), metadata.Unknown, request)
	if err != nil {
		err = fmt.Errorf("node at %s: %w", addr, err)
	}
	return answer, err
}

func (p *Plane) callSelf(ctx context.Context, request protocol.Message) (Answer, error) {
	s, found := p.handlers[request.Key()]
	if !found {
		return Answer{}, fmt.Errorf("%v: %w", request.Key(), protocol.ErrUnsupportedVersion)
	}
	ctx, cancel := context.WithTimeout(ctx, p.limits.CallTimeout)
	defer cancel()
	resp, err := p.handle(ctx, s.handle, p.opt.Store.Self(), request)
	return Answer{Message: resp, Applied: p.opt.Store.Applied()}, err
}

// handle calls a handler. A panic costs the call, and an answer that took too long has a code.
func (p *Plane) handle(ctx context.Context, h Handler, from metadata.BrokerID,
	request protocol.Message,
) (resp protocol.Message, err error) {
	defer func() {
		if v := recover(); v != nil {
			resp, err = nil, p.panicked(v, request.Key(), from)
		}
	}()
	resp, err = h(ctx, from, request)
	if err != nil && ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		err = fmt.Errorf("%w (%v)", errNoAnswer, err)
	}
	if err == nil && resp == nil {
		panic("BUG: neither a response nor an error")
	}
	return resp, err
}

// panicked counts and logs a panic, and returns what its caller is told.
func (p *Plane) panicked(v any, api protocol.Key, from metadata.BrokerID) error {
	p.stats.Panics.Inc()
	p.log.Error("panic in a handler between nodes", "api", api, "from", from, "panic", v,
		"stack", string(debug.Stack()))
	return protocol.Refuse(protocol.ErrUnknownServerError, fmt.Sprintf("panic: %v", v))
}

// lost tells that a node may be dead, unless this one ends.
func (p *Plane) lost(id metadata.BrokerID) {
	if p.opt.Lost != nil && id >= 0 && p.base.Err() == nil {
		p.opt.Lost(id)
	}
}

// lostAt is lost of the nodes that were last called at an address.
func (p *Plane) lostAt(addr string) {
	var ids []metadata.BrokerID
	p.mu.Lock()
	for id, at := range p.nodes {
		if at == addr {
			ids = append(ids, id)
		}
	}
	p.mu.Unlock()
	for _, id := range ids {
		p.lost(id)
	}
}
