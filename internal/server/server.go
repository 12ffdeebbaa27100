// Package server moves Kafka protocol frames between clients and a handler. It provides listeners, framing, response
// ordering and resource limits.
//
// The main type is Server. It treats requests as opaque length-prefixed frames and sends each connection's responses
// in request order. Invariants:
//
//   - Start runs on the connection's reader, in request order. Every Finish that Start returns runs exactly once, in
//     the same order, even if the connection has closed, so it can release its resources.
//   - A request waits for earlier requests and for quotas before it claims memory, and before Start sees it.
//   - Every Pin of a response is released exactly once, whether or not the response is sent.
//   - Request memory is claimed from one pool before it is allocated, and is allocated as the bytes arrive.
//     An idle connection holds no buffer.
//   - A misbehaving client or a handler panic closes only that connection.
//   - Unauthenticated connections are limited in number, lifetime, frame size and CPU, have their own memory budget,
//     and yield their slots to new connections.
package server

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/base/admission"
	"github.com/travisjeffery/jocko/internal/base/throttle"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/tenant"
)

// Handler handles requests.
type Handler interface {
	// Opened is called once for each connection, after its TLS handshake and before its first request is read. An error
	// closes the connection.
	Opened(c *Conn) error
	// MayOverlap reports whether a request of an API may start while earlier such requests of its connection are
	// pending. Any other request starts after all earlier ones have completed, and completes before the next starts.
	MayOverlap(key protocol.Key) bool
	// CheckLargeRequest is called before a request above 2 MiB is read. An error closes the connection.
	CheckLargeRequest(c *Conn, size int) error
	// Start performs the part of a request that must run in order. f is the request without its length prefix; the
	// handler must retain f to use it after Start returns. A nil Finish means there is no response. An error closes
	// the connection after all earlier responses are sent.
	Start(c *Conn, f *protocol.Frame) (Finish, error)
	// Closed is called once for each connection, after its last request has completed. err is the error that stopped
	// the reader, or nil if something else closed the connection.
	Closed(c *Conn, reason metrics.CloseReason, err error)
}

// Finish performs the part of a request that may block, and encodes the response header and body. If it encodes
// nothing, no response is sent. ctx is canceled when the connection closes.
type Finish func(ctx context.Context, out *protocol.Encoder) After

// After specifies what happens to the connection after the response is sent.
type After struct {
	Close      bool      // close the connection
	SendEmpty  bool      // send a response even if it is empty: a raw SASL token may be
	PauseUntil time.Time // quota throttling: start no request before this time

	Reason metrics.CloseReason // for Close; the zero value stands for metrics.ClosedByHandler
}

// Listener is an address on which to accept connections.
type Listener struct {
	Name string // "PLAINTEXT", as in listeners=PLAINTEXT://...
	Addr string // host:port; an empty host is all interfaces, port 0 any free one

	// TLS enables TLS. The handshake completes before the first Handler.Start; until then the connection is
	// unauthenticated.
	TLS *tls.Config
	// PrincipalName, if set, maps a verified client certificate to Conn.CertificatePrincipal. An error closes the
	// connection.
	PrincipalName func(*x509.Certificate) (string, error)

	// RequireAuth keeps a connection unauthenticated until the handler calls Conn.SetAuthenticated. Until then its
	// frames may have from 0 (raw SASL tokens have no header) to MaxUnauthenticatedBytes bytes.
	RequireAuth             bool
	MaxUnauthenticatedBytes int32 // sasl.server.max.receive.size; default 512 KiB
}

// Options configures a Server.
type Options struct {
	// Bind reserves a listener's address until Server.Open. If it is nil, Listen is used instead, and
	// connections are queued from the start.
	Bind      func(addr string) (Socket, error)
	Listen    func(network, addr string) (net.Listener, error)
	Listeners []Listener
	Handler   Handler
	Limits    Limits
	// ChargeConnection, if not nil, applies connection rate limits. If ok is false, the connection is closed.
	// Otherwise the listener waits for delay before it serves the connection.
	ChargeConnection func(listener string, ip netip.Addr) (delay time.Duration, ok bool)
	Reporter         *admission.Reporter // may be nil
	Tenants          *tenant.Ledger      // is told of long waits for memory; may be nil
	Metrics          *metrics.Server
	Log              *slog.Logger

	// Socket buffer sizes in bytes (socket.send.buffer.bytes and socket.receive.buffer.bytes). With 0 or less, the
	// OS tunes them automatically.
	SendBuffer, ReceiveBuffer int
}

// Limits bounds the resources that connections may use. A zero field means the default.
type Limits struct {
	Connections     admission.Limits // default unlimited; the server sets the limits on bytes
	MaxRequestBytes int32            // socket.request.max.bytes; default 100 MiB
	// queued.max.request.bytes or else request.memory.max.bytes; see memoryPool; default 256 MiB
	MaxInFlightBytes int64
	// pending requests per connection; default 64
	MaxQueued int
	// connections.max.idle.ms; default 10 minutes, negative disables it
	IdleTimeout time.Duration
	// time to receive a request, extended while it arrives at MinRate; default 25 s
	ReadTimeout time.Duration
	// time to send a response, extended while it is read at MinRate; default 50 s
	StallTimeout time.Duration
	// time for started requests to finish at shutdown; default 5 s
	ShutdownTimeout time.Duration
	// time from accept to authentication; default 10 s
	AuthTimeout time.Duration
}

// MinRate is the minimum rate, in bytes per second, at which a transfer may outlast its timeout. It keeps a
// trickling client from holding a buffer or segment forever. Real links are a hundred times faster.
const MinRate = 4 << 10

// MaxTransferTime limits the transfer of one request or response at any rate.
const MaxTransferTime = 10 * time.Minute

func (l Limits) withDefaults() Limits {
	orDefault(&l.MaxRequestBytes, 100<<20)
	orDefault(&l.MaxInFlightBytes, 256<<20)
	orDefault(&l.MaxQueued, 64)
	orDefault(&l.IdleTimeout, 10*time.Minute)
	orDefault(&l.ReadTimeout, 25*time.Second)
	orDefault(&l.StallTimeout, 50*time.Second)
	orDefault(&l.ShutdownTimeout, 5*time.Second)
	orDefault(&l.AuthTimeout, 10*time.Second)
	return l
}

func orDefault[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}

// Server owns the listeners and their connections.
type Server struct {
	opt       Options
	limits    Limits
	listeners []*listener
	memory    *memoryPool
	tenants   tenantConnections
	clock     clock

	limiter     *admission.Limiter
	loginMemory *memoryPool
	handshakes  handshakeSlots

	base     context.Context // parent of all connection contexts; canceled after draining
	stopAll  context.CancelFunc
	draining atomic.Bool
	stopping chan struct{} // closed when draining begins
	nextID   atomic.Uint64

	mu      sync.Mutex
	conns   map[*Conn]struct{} // nil once draining has finished
	changed chan struct{}      // closed and replaced when a connection closes
}

// listener is a bound Listener.
type listener struct {
	Listener
	addr   net.Addr
	socket Socket       // nil without Options.Bind
	net    net.Listener // nil while connections are refused
	stats  *metrics.Listener

	logLimiter  *throttle.LogLimiter
	isInProcess bool // see Server.DialInProcess
}

// Listen binds all listeners, so that their ports are known before anything is served. Open starts accepting
// connections, and Run serves them. If a listener cannot be bound, it releases the others and returns an error that
// names the listener and wraps the cause, such as syscall.EADDRINUSE.
func Listen(opt Options) (*Server, error) {
	s := &Server{
		opt:      opt,
		limits:   opt.Limits.withDefaults(),
		conns:    make(map[*Conn]struct{}),
		limiter:  admission.NewLimiter(admission.Limits{}, opt.Reporter),
		changed:  make(chan struct{}),
		stopping: make(chan struct{}),
	}
	s.SetConnectionLimits(s.limits.Connections)
	s.memory = newMemoryPool(s.limits.MaxInFlightBytes, &opt.Metrics.InFlightBytes, func(principal string, reason error) {
		opt.Tenants.Report(principal, tenant.RequestMemory, reason)
	})
	s.loginMemory = newMemoryPool(2*unauthenticatedMemory, new(atomic.Int64), func(string, error) {}) // all in one share
	s.handshakes.free = max(runtime.GOMAXPROCS(0)/2, 1)
	s.clock.start()
	s.base, s.stopAll = context.WithCancel(context.Background())
	for _, l := range opt.Listeners {
		orDefault(&l.MaxUnauthenticatedBytes, 512<<10)
		bound := &listener{
			Listener: l, stats: opt.Metrics.Listener(l.Name), logLimiter: throttle.NewLogLimiter(1, logInterval),
		}
		if err := bound.bind(&opt); err != nil {
			s.Close()
			return nil, fmt.Errorf("listener %s at %s: %w", l.Name, l.Addr, err)
		}
		s.listeners = append(s.listeners, bound)
	}
	return s, nil
}

func (l *listener) bind(opt *Options) (err error) {
	if opt.Bind == nil {
		if l.net, err = opt.Listen("tcp", l.Addr); err == nil {
			l.addr = l.net.Addr()
		}
	} else if l.socket, err = opt.Bind(l.Addr); err == nil {
		l.addr = l.socket.Addr()
	}
	return err
}

// AddAddress makes the named listener, which must exist, serve addr (host:port) too. Limits and metrics cover all
// addresses of a listener together. It must be called before Open. If addr cannot be bound, it returns the cause and
// changes nothing.
func (s *Server) AddAddress(name, addr string) error {
	first := s.findListener(name)
	added := &listener{Listener: first.Listener, stats: first.stats, logLimiter: first.logLimiter}
	added.Addr = addr
	if err := added.bind(&s.opt); err != nil {
		return err
	}
	s.listeners = append(s.listeners, added)
	return nil
}

// Open starts accepting connections on the addresses that Options.Bind reserved. It must succeed before
// Run is called, unless Options.Bind is nil. After an error, the caller must call Close.
func (s *Server) Open() error {
	for _, l := range s.listeners {
		if l.net != nil {
			continue
		}
		opened, err := l.socket.Listen()
		if err != nil {
			return fmt.Errorf("listener %s at %s: %w", l.Name, l.addr, err)
		}
		l.net = opened
	}
	return nil
}

// Handle sets the handler if Options.Handler was nil. It must be called before Run.
func (s *Server) Handle(h Handler) { s.opt.Handler = h }

// Addr returns the first address that the named listener is bound to, or nil if there is no such listener.
func (s *Server) Addr(name string) net.Addr {
	for _, l := range s.listeners {
		if l.Name == name {
			return l.addr
		}
	}
	return nil
}

// Close releases the ports of a server that was never run. Run releases them itself.
func (s *Server) Close() {
	for _, l := range s.listeners {
		if l.net != nil {
			_ = l.net.Close()
		} else {
			_ = l.socket.Close()
		}
	}
	s.stopAll()
}

// Run serves until ctx ends or a listener fails. It then stops accepting and reading, gives started requests
// ShutdownTimeout to finish, and returns after the last connection has closed. It returns nil if ctx ended.
func (s *Server) Run(ctx context.Context) error {
	accepting, stop := context.WithCancel(ctx)
	defer stop()
	failed := make(chan error, len(s.listeners))
	var loops sync.WaitGroup
	for _, l := range s.listeners {
		loops.Go(func() { failed <- s.accept(accepting, l) })
	}
	loops.Go(func() { s.sweep(s.base) })
	var err error
	select {
	case <-ctx.Done():
	case err = <-failed:
	}
	stop()
	for _, l := range s.listeners {
		_ = l.net.Close()
	}
	s.drain()
	s.stopAll()
	loops.Wait()
	return err
}

// drain stops all readers and waits for the connections to finish, closing them after ShutdownTimeout.
func (s *Server) drain() {
	s.draining.Store(true)
	close(s.stopping)
	timeout := time.NewTimer(s.limits.ShutdownTimeout)
	defer timeout.Stop()
	s.forEachConn((*Conn).stopReading)
	for {
		s.mu.Lock()
		remaining, changed := len(s.conns), s.changed
		if remaining == 0 {
			s.conns = nil
		}
		s.mu.Unlock()
		if remaining == 0 {
			return
		}
		select {
		case <-changed:
		case <-timeout.C:
			s.opt.Log.Warn("shutdown timeout; closing connections with unfinished requests",
				"connections", remaining, "timeout", s.limits.ShutdownTimeout)
			s.forEachConn(func(c *Conn) { c.close(metrics.ClosedShutdown, nil) })
		}
	}
}

// CloseBlocked closes the connections that have a request pending and have neither received a
// request nor sent a response for at least age. It returns their number and does not block.
func (s *Server) CloseBlocked(age time.Duration) (n int) {
	now := int64(time.Since(s.clock.origin))
	s.forEachConn(func(c *Conn) {
		if c.pending.Load() == 0 || time.Duration(now-c.active.Load()) < age || c.ctx.Err() != nil {
			return
		}
		n++
		// Close waits for a sendfile that is blocked on the disk. The client still sees the socket shut down.
		go c.close(metrics.ClosedDiskStall, nil)
	})
	return n
}

// forEachConn calls f for every open connection, without holding s.mu.
func (s *Server) forEachConn(f func(*Conn)) {
	s.mu.Lock()
	conns := make([]*Conn, 0, len(s.conns))
	for c := range s.conns {
		conns = append(conns, c)
	}
	s.mu.Unlock()
	for _, c := range conns {
		f(c)
	}
}

// errStopped rejects new connections during shutdown.
var errStopped = errors.New("server is shutting down")

// ServeConn serves an existing connection, such as an in-process one, until it closes. name must be the name of a
// listener. Connection limits do not apply. It fails, and closes nc, only if the server is shutting down. Errors on the
// connection itself are not returned.
func (s *Server) ServeConn(name string, nc net.Conn) error {
	return s.serveConn(s.findListener(name), nc)
}

// DialInProcess returns a connection from the server's own process to the named listener, without that listener's TLS
// and login. It works before Open. The caller must close it. See Conn.IsInProcess.
func (s *Server) DialInProcess(name string) net.Conn {
	named := s.findListener(name)
	l := &listener{Listener: Listener{Name: name}, stats: named.stats, logLimiter: named.logLimiter, isInProcess: true}
	clientEnd, serverEnd := net.Pipe()
	go func() { _ = s.serveConn(l, serverEnd) }() // the client sees a closed connection
	return clientEnd
}

func (s *Server) findListener(name string) *listener {
	for _, l := range s.listeners {
		if l.Name == name {
			return l
		}
	}
	panic("BUG: no listener is named " + name)
}

func (s *Server) serveConn(l *listener, nc net.Conn) error {
	c := newConn(s, l, nc)
	if err := s.add(c); err != nil {
		_ = nc.Close()
		return err
	}
	c.serve()
	return nil
}

// add registers a connection for sweeping and draining, and starts its timeouts.
func (s *Server) add(c *Conn) error {
	c.acceptedAt = int64(time.Since(s.clock.origin))
	c.active.Store(s.clock.now())
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conns == nil || s.draining.Load() {
		c.cancel()
		c.slot.Release()
		return errStopped
	}
	s.conns[c] = struct{}{}
	c.listener.stats.Open.Add(1)
	return nil
}

// remove unregisters a closed connection.
func (s *Server) remove(c *Conn) {
	c.listener.stats.Open.Add(-1)
	c.reportFailure()
	c.slot.Release()
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.conns, c)
	s.signalLocked()
}

func (s *Server) signalLocked() {
	close(s.changed)
	s.changed = make(chan struct{})
}
