package rpc

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"time"
)

// Streams are plain connections between nodes, for Raft's own protocol. It is a net.Listener that
// can dial.
type Streams struct {
	plane    *Plane
	accepted chan *stream
	closed   chan struct{}
	once     sync.Once

	mu   sync.Mutex
	open map[*stream]struct{} // nil once closed
}

// Streams opens another set of streams. Only the newest one gets what other nodes open.
func (p *Plane) Streams() *Streams {
	s := &Streams{
		plane: p, accepted: make(chan *stream), closed: make(chan struct{}),
		open: make(map[*stream]struct{}),
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.streams = s
	return s
}

// stream is one connection. Closing it doesn't wait for the other node, as TLS would.
type stream struct {
	*progressConn
	of     *Streams
	closed chan struct{}
	once   sync.Once
}

func (c *stream) Close() error {
	c.once.Do(func() {
		c.of.mu.Lock()
		delete(c.of.open, c)
		c.of.mu.Unlock()
		_ = c.NetConn().Close()
		close(c.closed)
	})
	return nil
}

// add wraps a connection; nil when the streams are closed.
func (s *Streams) add(conn *tls.Conn) *stream {
	c := &stream{progressConn: &progressConn{Conn: conn}, of: s, closed: make(chan struct{})}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		return nil
	}
	s.open[c] = struct{}{}
	return c
}

// Accept implements net.Listener.
func (s *Streams) Accept() (net.Conn, error) {
	select {
	case c := <-s.accepted:
		return c, nil
	case <-s.closed:
	case <-s.plane.base.Done():
	}
	return nil, net.ErrClosed
}

// Addr implements net.Listener.
func (s *Streams) Addr() net.Addr { return s.plane.Addr() }

// Close implements net.Listener. It closes all connections too, accepted and dialled.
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

// Dial opens a stream to the node at an address.
func (s *Streams) Dial(addr string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(s.plane.base, timeout)
	defer cancel()
	conn, err := s.plane.connect(ctx, addr, raftProtocol)
	if err != nil {
		return nil, err
	}
	c := s.add(conn)
	if c == nil || !s.plane.spawn(func() {
		<-c.closed
		s.plane.hangUp(conn)
	}) {
		s.plane.hangUp(conn)
		return nil, net.ErrClosed
	}
	return c, nil
}

// stream hands a connection of another node to Raft, and returns when it is closed.
func (p *Plane) stream(conn *tls.Conn) {
	p.mu.Lock()
	s := p.streams
	p.mu.Unlock()
	if s == nil {
		return // Raft doesn't run yet: the other node tries again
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
