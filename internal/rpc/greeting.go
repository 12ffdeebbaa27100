package rpc

import (
	"net"
	"slices"
	"sync"
)

// greeting holds the connections whose handshake isn't over. Strangers may open any number of them
// and send nothing: the oldest of the address with the most makes room for a new one, so a node
// gets in if its handshake is quicker than a whole round of theirs.
type greeting struct {
	mu    sync.Mutex
	most  int
	conns []guest // oldest first
	hosts map[string]int
}

type guest struct {
	net.Conn
	host string
}

func (g *greeting) init(most int) { g.most, g.hosts = most, make(map[string]int) }

// add takes a connection in and returns the one that lost its place, if any.
func (g *greeting) add(nc net.Conn) (dropped net.Conn) {
	host, _, err := net.SplitHostPort(nc.RemoteAddr().String())
	if err != nil {
		host = nc.RemoteAddr().String()
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.conns) >= g.most {
		crowd := slices.MaxFunc(g.conns, func(a, b guest) int {
			return g.hosts[a.host] - g.hosts[b.host]
		})
		dropped = g.removeLocked(slices.IndexFunc(g.conns, func(c guest) bool {
			return c.host == crowd.host
		}))
	}
	g.conns = append(g.conns, guest{nc, host})
	g.hosts[host]++
	return dropped
}

// remove takes a connection out and reports whether it still had its place.
func (g *greeting) remove(nc net.Conn) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	i := slices.IndexFunc(g.conns, func(c guest) bool { return c.Conn == nc })
	if i >= 0 {
		g.removeLocked(i)
	}
	return i >= 0
}

func (g *greeting) removeLocked(i int) net.Conn {
	c := g.conns[i]
	g.conns = slices.Delete(g.conns, i, i+1)
	if g.hosts[c.host]--; g.hosts[c.host] == 0 {
		delete(g.hosts, c.host)
	}
	return c.Conn
}
