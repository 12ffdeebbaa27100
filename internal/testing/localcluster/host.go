package localcluster

import (
	"net"
	"sync"

	"github.com/travisjeffery/jocko/internal/testing/virtualnet"
)

// clusterNetwork connects the brokers of a cluster to each other.
type clusterNetwork struct {
	links *virtualnet.Network

	mu    sync.Mutex // guards the state of the hosts
	hosts []*brokerHost
}

// brokerHost is a broker's host in the cluster's network. It persists across the broker's runs.
type brokerHost struct {
	network   *clusterNetwork
	address   string // an IP address in network
	host      *virtualnet.Host
	pauseGate gate
	isolated  bool
	paused    bool
}

func (n *clusterNetwork) addHost(address string) *brokerHost {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := &brokerHost{network: n, address: address, host: n.links.Host(address)}
	n.hosts = append(n.hosts, h)
	return h
}

func (h *brokerHost) isolate(isolated bool) {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	h.isolated = isolated
	h.updateLinksLocked()
}

func (h *brokerHost) pause(paused bool) {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	h.paused = paused
	if paused {
		h.pauseGate.close()
	} else {
		h.pauseGate.open()
	}
	h.updateLinksLocked()
}

// state returns the state of the host's broker, if that is running.
func (h *brokerHost) state() State {
	h.network.mu.Lock()
	defer h.network.mu.Unlock()
	switch {
	case h.paused:
		return Paused
	case h.isolated:
		return Isolated
	}
	return Available
}

func (h *brokerHost) reachableLocked() bool { return !h.isolated && !h.paused }

// updateLinksLocked cuts or heals the host's links. A link works only if both of its ends are reachable.
func (h *brokerHost) updateLinksLocked() {
	for _, other := range h.network.hosts {
		if other == h {
			continue
		}
		update := h.network.links.Cut
		if h.reachableLocked() && other.reachableLocked() {
			update = h.network.links.Heal
		}
		update(h.address, other.address)
		update(other.address, h.address)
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
