package rpc

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"runtime/debug"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/travisjeffery/jocko/internal/base/admission"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Transport connects this node to its peers over TLS on a single port.
//
// For each direction in use, a pair of nodes has one connection for calls and one for each replica fetcher, in
// addition to those that Raft and gossip open. Handshakes, memory and connections have their own limits, so neither clients
// nor unauthenticated peers can starve inter-node traffic.
type Transport struct {
	opt         Options
	limits      Limits
	log         *slog.Logger
	stats       *metrics.RPC
	handlers    map[protocol.Key]apiHandler // fixed before Run and the first call
	handleFetch FetchHandler                // likewise
	server      *tls.Config
	memory      *semaphore.Weighted // limits.InFlightBytes
	limiter     *admission.Limiter
	rejections  rejectionLog

	base  context.Context // canceled when the transport closes
	stop  context.CancelFunc
	tasks sync.WaitGroup // all goroutines

	mu      sync.Mutex
	closed  bool
	conns   map[net.Conn]*x509.Certificate // all open connections, with the peer's certificate after the handshake
	links   map[route]*link
	nodes   map[metadata.BrokerID]string // the address at which each node was last called
	streams map[string]*Streams          // the newest of each ALPN protocol
}

// apiHandler is the handler of an API and its supported version range.
type apiHandler struct {
	handle   Handler
	min, max int16
}

// New returns a transport without handlers. It can call other nodes before Run.
func New(opt Options) *Transport {
	p := &Transport{
		opt: opt, limits: opt.Limits.withDefaults(), log: opt.Logger, stats: opt.Metrics,
		handlers: make(map[protocol.Key]apiHandler),
		conns:    make(map[net.Conn]*x509.Certificate),
		links:    make(map[route]*link),
		nodes:    make(map[metadata.BrokerID]string),
		streams:  make(map[string]*Streams),
	}
	p.memory = semaphore.NewWeighted(p.limits.InFlightBytes)
	p.limiter = admission.NewLimiter(admission.Limits{
		Authenticated: p.limits.Connections, Unauthenticated: p.limits.Handshakes,
		ConnectionBytes: maxHandshakeBytes, UnauthenticatedBytes: maxAllHandshakeBytes,
	}, opt.Reporter)
	p.server = p.serverConfig()
	p.base, p.stop = context.WithCancel(context.Background())
	return p
}

// Handle implements Handlers. It must be called before Run and before the first call.
func (p *Transport) Handle(key protocol.Key, h Handler) {
	if _, found := p.handlers[key]; found {
		panic(fmt.Sprintf("BUG: two handlers for %v", key))
	}
	p.handlers[key] = apiHandler{handle: h, min: key.MinVersion(), max: key.MaxVersion()}
}

// Addr returns the listen address.
func (p *Transport) Addr() net.Addr { return p.opt.Listener.Addr() }

// Run accepts connections until ctx is done or the listener fails. It then closes the transport, cancels running
// handlers and waits for all goroutines. It returns nil if ctx is done.
func (p *Transport) Run(ctx context.Context) error {
	p.spawn(func() {
		select {
		case <-ctx.Done():
			p.shutdown()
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

// Close closes a transport that was never run and waits for its goroutines.
func (p *Transport) Close() {
	p.shutdown()
	p.tasks.Wait()
}

// shutdown signals all goroutines to exit.
func (p *Transport) shutdown() {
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

// spawn runs f in a goroutine that Run and Close wait for. It returns false if the transport is closed.
func (p *Transport) spawn(f func()) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed {
		p.tasks.Go(f)
	}
	return !p.closed
}

// trackConn registers a connection to be closed with the transport. If the transport is already closed, it closes
// the connection and returns false.
func (p *Transport) trackConn(nc net.Conn) bool {
	p.mu.Lock()
	closed := p.closed
	if !closed {
		p.conns[nc] = nil
	}
	p.mu.Unlock()
	if closed {
		_ = nc.Close()
	}
	return !closed
}

// admitPeer records and verifies the certificate of a completed handshake. Recording first ensures that either this check or a
// concurrent CloseUntrusted sees a change of credentials.
func (p *Transport) admitPeer(conn *tls.Conn, chain []*x509.Certificate) error {
	p.mu.Lock()
	if _, open := p.conns[conn.NetConn()]; open && len(chain) > 0 {
		p.conns[conn.NetConn()] = chain[0]
	}
	p.mu.Unlock()
	return p.verifyPeer(chain)
}

// CloseUntrusted closes the connections whose peer's certificate is no longer trusted. Legitimate peers reconnect.
func (p *Transport) CloseUntrusted(trusted func(*x509.Certificate) bool) {
	p.mu.Lock()
	conns := maps.Clone(p.conns)
	p.mu.Unlock()
	for nc, c := range conns {
		if c != nil && !trusted(c) {
			_ = nc.Close()
		}
	}
}

// closeConn unregisters and closes a connection.
func (p *Transport) closeConn(nc net.Conn) {
	p.mu.Lock()
	delete(p.conns, nc)
	p.mu.Unlock()
	_ = nc.Close()
}

// Call implements Caller. Requests to this node go directly to its handlers. It fails as described at Caller.Call. A
// remote call is also limited by Limits.CallTimeout, or for ReadExtents by ten seconds without progress.
func (p *Transport) Call(ctx context.Context, to metadata.BrokerID,
	request protocol.Message,
) (Response, error) {
	if to >= 0 && to == p.opt.Store.Self() {
		return p.callSelf(ctx, request)
	}
	kind := forCalls
	if request.Key() == protocol.ReadExtents {
		kind = forExtents
	}
	l, err := p.linkToNode(to, kind, 0)
	if err != nil {
		return Response{}, err
	}
	response, err := p.callLink(ctx, l, to, request)
	if err != nil {
		err = fmt.Errorf("node %d: %w", to, err)
	}
	return response, err
}

// linkToNode returns a link to a node, or an error wrapping ErrUnreachable if its address is unknown.
func (p *Transport) linkToNode(to metadata.BrokerID, kind routeKind, fetcher int32) (*link, error) {
	if to < 0 {
		return nil, fmt.Errorf("node %d: %w", to, ErrUnreachable)
	}
	addr := p.opt.Address(to)
	if addr == "" {
		return nil, fmt.Errorf("node %d has no known address: %w", to, ErrUnreachable)
	}
	return p.linkTo(to, route{addr, kind, fetcher}), nil
}

// CallAddress is like Call but sends to whichever node is at addr, for use before node IDs are known. It fails as
// described at Caller.Call.
func (p *Transport) CallAddress(ctx context.Context, addr string,
	request protocol.Message,
) (Response, error) {
	response, err := p.callLink(ctx, p.linkAt(route{address: addr}), metadata.Unknown, request)
	if err != nil {
		err = fmt.Errorf("node at %s: %w", addr, err)
	}
	return response, err
}

func (p *Transport) callSelf(ctx context.Context, request protocol.Message) (Response, error) {
	s, found := p.handlers[request.Key()]
	if !found {
		return Response{}, fmt.Errorf("%v: %w", request.Key(), protocol.ErrUnsupportedVersion)
	}
	ctx, cancel := context.WithTimeout(ctx, p.limits.CallTimeout)
	defer cancel()
	resp, err := p.handle(ctx, s.handle, p.opt.Store.Self(), request)
	return Response{Message: resp, Applied: p.opt.Store.Applied()}, err
}

// handle calls a handler. It converts a panic to an error, and a context error to REQUEST_TIMED_OUT.
func (p *Transport) handle(ctx context.Context, h Handler, from metadata.BrokerID,
	request protocol.Message,
) (resp protocol.Message, err error) {
	defer func() {
		if v := recover(); v != nil {
			resp, err = nil, p.recordPanic(v, request.Key(), from)
		}
	}()
	resp, err = h(ctx, from, request)
	if err != nil && ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		err = fmt.Errorf("%w (%v)", ErrNoResponse, err)
	}
	if err == nil && resp == nil {
		panic("BUG: neither a response nor an error")
	}
	return resp, err
}

// recordPanic counts and logs a panic, and returns the error for the caller.
func (p *Transport) recordPanic(v any, api protocol.Key, from metadata.BrokerID) error {
	p.stats.Panics.Inc()
	p.log.Error("panic in inter-node RPC handler", "api", api, "from", from, "panic", v,
		"stack", string(debug.Stack()))
	return protocol.Reject(protocol.ErrUnknownServerError, fmt.Sprintf("panic: %v", v))
}

// notifyLost reports that a node may be dead, unless this node is shutting down.
func (p *Transport) notifyLost(id metadata.BrokerID) {
	if p.opt.OnPeerLost != nil && id >= 0 && p.base.Err() == nil {
		p.opt.OnPeerLost(id)
	}
}

// notifyLostAt calls notifyLost for the nodes last called at addr.
func (p *Transport) notifyLostAt(addr string) {
	var ids []metadata.BrokerID
	p.mu.Lock()
	for id, at := range p.nodes {
		if at == addr {
			ids = append(ids, id)
		}
	}
	p.mu.Unlock()
	for _, id := range ids {
		p.notifyLost(id)
	}
}
