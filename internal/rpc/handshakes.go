package rpc

import (
	"net"
	"slices"
	"sync"
)

// pendingHandshakes tracks connections that have not completed the TLS handshake. Unauthenticated peers can open any
// number and send nothing, so at the limit the oldest connection of the host with the most is evicted. A real node
// succeeds as long as its handshake is faster than a full turnover of theirs.
type pendingHandshakes struct {
	mu    sync.Mutex
	limit int
	conns []pendingConn // oldest first
	hosts map[string]int
}

type pendingConn struct {
	net.Conn
	host string
}

func (g *pendingHandshakes) init(limit int) { g.limit, g.hosts = limit, make(map[string]int) }

// add registers a connection and returns the one that it evicted, if any.
func (g *pendingHandshakes) add(nc net.Conn) (dropped net.Conn) {
	host, _, err := net.SplitHostPort(nc.RemoteAddr().String())
	if err != nil {
		host = nc.RemoteAddr().String()
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.conns) >= g.limit {
		busiest := slices.MaxFunc(g.conns, func(a, b pendingConn) int {
			return g.hosts[a.host] - g.hosts[b.host]
		})
		dropped = g.removeLocked(slices.IndexFunc(g.conns, func(c pendingConn) bool {
			return c.host == busiest.host
		}))
	}
	g.conns = append(g.conns, pendingConn{nc, host})
	g.hosts[host]++
	return dropped
}

// remove unregisters a connection and reports whether it had not been evicted.
func (g *pendingHandshakes) remove(nc net.Conn) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	i := slices.IndexFunc(g.conns, func(c pendingConn) bool { return c.Conn == nc })
	if i >= 0 {
		g.removeLocked(i)
	}
	return i >= 0
}

func (g *pendingHandshakes) removeLocked(i int) net.Conn {
	c := g.conns[i]
	g.conns = slices.Delete(g.conns, i, i+1)
	if g.hosts[c.host]--; g.hosts[c.host] == 0 {
		delete(g.hosts, c.host)
	}
	return c.Conn
}
