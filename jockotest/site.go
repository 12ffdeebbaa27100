package jockotest

import (
	"net"
	"sync"

	"github.com/travisjeffery/jocko/internal/virtualnet"
)

// site is a broker's place in its cluster. It outlives the broker's runs.
type site struct {
	network *virtualnet.Network
	address string // an IP address in network
	host    *virtualnet.Host
	held    gate

	mu       sync.Mutex
	isolated bool
	paused   bool
}

func (s *site) isolate(yes bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.isolated = yes
	s.connectLocked()
}

func (s *site) pause() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.paused = true
	s.held.shut()
	s.connectLocked()
}

func (s *site) resume() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.paused = false
	s.held.open()
	s.connectLocked()
}

// connectLocked has the other brokers reach this one, or not.
func (s *site) connectLocked() {
	if s.isolated || s.paused {
		s.network.Isolate(s.address)
	} else {
		s.network.Rejoin(s.address)
	}
}

// gate is what a paused broker waits at. The zero gate is open, and so is none.
type gate struct {
	mu    sync.Mutex
	until chan struct{} // closed by open; nil: it is open
}

func (g *gate) shut() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.until == nil {
		g.until = make(chan struct{})
	}
}

func (g *gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.until != nil {
		close(g.until)
		g.until = nil
	}
}

// wait returns when the gate is open.
func (g *gate) wait() {
	if g == nil {
		return
	}
	g.mu.Lock()
	c := g.until
	g.mu.Unlock()
	if c != nil {
		<-c
	}
}

// pausedConn is a client's connection to a broker that may be paused. A broker that stands still
// notices no deadline either.
type pausedConn struct {
	net.Conn
	held *gate
}

func (c *pausedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.held.wait()
	return n, err
}

func (c *pausedConn) Write(b []byte) (int, error) {
	c.held.wait()
	return c.Conn.Write(b)
}
