package jockotest

import (
	"net"
	"sync"

	"github.com/travisjeffery/jocko/internal/virtualnet"
)

// brokerHost is a broker's host in the cluster's network. It persists across the broker's runs.
type brokerHost struct {
	network   *virtualnet.Network
	address   string // an IP address in network
	host      *virtualnet.Host
	pauseGate gate

	mu       sync.Mutex
	isolated bool
	paused   bool
}

func (s *brokerHost) isolate(isolated bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isolated = isolated
	s.updateNetworkLocked()
}

func (s *brokerHost) pause() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.paused = true
	s.pauseGate.close()
	s.updateNetworkLocked()
}

func (s *brokerHost) resume() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.paused = false
	s.pauseGate.open()
	s.updateNetworkLocked()
}

// updateNetworkLocked isolates or reconnects the host according to its state.
func (s *brokerHost) updateNetworkLocked() {
	if s.isolated || s.paused {
		s.network.Isolate(s.address)
	} else {
		s.network.Rejoin(s.address)
	}
}

// gate blocks a paused broker. The zero value and a nil gate are open.
type gate struct {
	mu     sync.Mutex
	opened chan struct{} // closed by open; nil while the gate is open
}

func (g *gate) close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.opened == nil {
		g.opened = make(chan struct{})
	}
}

func (g *gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.opened != nil {
		close(g.opened)
		g.opened = nil
	}
}

// wait returns when the gate is open.
func (g *gate) wait() {
	if g == nil {
		return
	}
	g.mu.Lock()
	c := g.opened
	g.mu.Unlock()
	if c != nil {
		<-c
	}
}

// pausedConn is a client connection to a broker that can be paused. A paused broker does not notice deadlines
// either.
type pausedConn struct {
	net.Conn
	pauseGate *gate
}

func (c *pausedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.pauseGate.wait()
	return n, err
}

func (c *pausedConn) Write(b []byte) (int, error) {
	c.pauseGate.wait()
	return c.Conn.Write(b)
}
