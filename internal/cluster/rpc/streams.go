package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
)

// Streams provides raw inter-node connections for the protocol of Raft or of gossip. It is a net.Listener that can
// also dial.
type Streams struct {
	transport *Transport
	protocols []string // offered in ALPN; only the first is usable
	accepted  chan *stream
	closed    chan struct{}
	once      sync.Once

	mu   sync.Mutex
	open map[*stream]struct{} // nil once closed
}

// Streams returns a new set of streams for Raft. Only the newest set receives incoming connections.
func (p *Transport) Streams() *Streams { return p.newStreams(raftProtocol) }

// GossipStreams is like Streams, for gossip. It also offers callProtocol, so that a build without gossipProtocol
// completes the handshake instead of reporting a rejection.
func (p *Transport) GossipStreams() *Streams { return p.newStreams(gossipProtocol, callProtocol) }

func (p *Transport) newStreams(protocols ...string) *Streams {
	s := &Streams{
		transport: p, protocols: protocols, accepted: make(chan *stream), closed: make(chan struct{}),
		open: make(map[*stream]struct{}),
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.streams[protocols[0]] = s
	return s
}

// stream is one connection. Unlike a TLS connection, its Close does not wait for the peer.
type stream struct {
	*timing.ProgressConn
	socket net.Conn // below TLS
	owner  *Streams
	closed chan struct{}
	once   sync.Once
}

func (c *stream) Close() error {
	c.once.Do(func() {
		c.owner.mu.Lock()
		delete(c.owner.open, c)
		c.owner.mu.Unlock()
		_ = c.socket.Close()
		close(c.closed)
	})
	return nil
}

// add wraps and registers a connection. It returns nil if s is closed.
func (s *Streams) add(conn *tls.Conn) *stream {
	c := &stream{
		ProgressConn: &timing.ProgressConn{Conn: conn, WriteStep: maxRecord},
		socket:       conn.NetConn(), owner: s, closed: make(chan struct{}),
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		return nil
	}
	s.open[c] = struct{}{}
	return c
}

// Accept implements net.Listener. It fails only with net.ErrClosed, once the Streams or the Transport is closed.
func (s *Streams) Accept() (net.Conn, error) {
	select {
	case c := <-s.accepted:
		return c, nil
	case <-s.closed:
	case <-s.transport.base.Done():
	}
	return nil, net.ErrClosed
}

// Addr implements net.Listener.
func (s *Streams) Addr() net.Addr { return s.transport.Addr() }

// Close implements net.Listener. It closes all connections too, accepted and dialled. It always returns nil.
func (s *Streams) Close() error {
	s.once.Do(func() {
		s.mu.Lock()
		open := s.open
		s.open = nil
		s.mu.Unlock()
		close(s.closed)
		for c := range open {
			_ = c.Close()
		}
	})
	return nil
}

// Dial opens a stream to the node at an address. It fails with the error of Options.Dial or of the TLS handshake, which
// must both complete within timeout, or with net.ErrClosed once the Streams or the Transport is closed. The error
// is errors.ErrUnsupported if the node's build does not have the protocol.
func (s *Streams) Dial(addr string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(s.transport.base, timeout)
	defer cancel()
	conn, err := s.transport.connect(ctx, addr, s.protocols...)
	if err != nil {
		return nil, err
	}
	if conn.ConnectionState().NegotiatedProtocol != s.protocols[0] {
		s.transport.closeDialed(conn.NetConn())
		return nil, errors.ErrUnsupported
	}
	c := s.add(conn)
	if c == nil || !s.transport.spawn(func() {
		<-c.closed
		s.transport.closeDialed(conn.NetConn())
	}) {
		s.transport.closeDialed(conn.NetConn())
		return nil, net.ErrClosed
	}
	return c, nil
}

// serveStream passes an incoming connection to the Streams of its protocol and blocks until it is closed.
func (p *Transport) serveStream(conn *tls.Conn, protocol string) {
	p.mu.Lock()
	s := p.streams[protocol]
	p.mu.Unlock()
	if s == nil {
		return // Raft or gossip is not running yet; the peer will retry
	}
	c := s.add(conn)
	if c == nil {
		return
	}
	defer c.Close()
	select {
	case s.accepted <- c:
	case <-s.closed:
		return
	case <-p.base.Done():
		return
	}
	select {
	case <-c.closed:
	case <-p.base.Done():
	}
}
