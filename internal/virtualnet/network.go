// Package virtualnet is a network in memory, for whole clusters in one test.
//
// Its main type is Network, whose Hosts listen and dial. It does what TCP does as far as a process
// can tell: bytes arrive in order or not at all, a port without a listener refuses, a host that
// can't be reached is silent, and what was sent across a cut arrives when that is healed. The
// invariant: everything that waits, waits on channels and timers, so that a synctest bubble with an
// idle network is idle.
package virtualnet

import (
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// Network connects hosts.
type Network struct {
	mu      sync.Mutex // guards everything, and is never held over a wait
	hosts   map[string]*Host
	cut     map[way]bool
	stalled map[string]bool // by host
	delay   map[way]time.Duration
	loss    map[way]int    // one in so many packets is lost
	sent    map[way]uint64 // packets
	conns   map[*conn]struct{}
	changed chan struct{} // closed and replaced when a way or a listener changes

	moments map[string]int       // of each host: see Moments
	latest  map[string]time.Time // of them

	// Trace gets all that is sent: when, from where to where, and the bytes. It is set before the first use.
	Trace io.Writer
}

// way is a direction between two hosts.
type way struct{ from, to string }

// New returns a network without hosts.
func New() *Network {
	return &Network{
		hosts: make(map[string]*Host), cut: make(map[way]bool), delay: make(map[way]time.Duration),
		loss: make(map[way]int), sent: make(map[way]uint64), stalled: make(map[string]bool),
		conns: make(map[*conn]struct{}), changed: make(chan struct{}),
		moments: make(map[string]int), latest: make(map[string]time.Time), Trace: io.Discard,
	}
}

// Host returns the host with an IP address, or a name, and makes it the first time.
func (n *Network) Host(address string) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.hosts[address]
	if h == nil {
		h = &Host{net: n, address: address, port: 40000, listeners: make(map[int]*listener)}
		n.hosts[address] = h
	}
	return h
}

// Cut holds up what from sends to to, and nothing that comes back. New connections between the two
// need both ways.
func (n *Network) Cut(from, to string) { n.set(func() { n.cut[way{from, to}] = true }) }

// Heal ends a Cut. What was sent meanwhile arrives.
func (n *Network) Heal(from, to string) { n.set(func() { delete(n.cut, way{from, to}) }) }

// Stall holds all traffic to and from a host, as if its process were suspended, or releases it. It is
// independent of Cut and Heal.
func (n *Network) Stall(address string, stalled bool) { n.set(func() { n.stalled[address] = stalled }) }

func (n *Network) blockedLocked(w way) bool { return n.cut[w] || n.stalled[w.from] || n.stalled[w.to] }

// Isolate cuts a host off from all others, both ways.
func (n *Network) Isolate(address string) { n.eachWay(address, n.Cut) }

// Rejoin heals both ways between a host and all others.
func (n *Network) Rejoin(address string) { n.eachWay(address, n.Heal) }

func (n *Network) eachWay(address string, do func(from, to string)) {
	n.mu.Lock()
	var others []string
	for other := range n.hosts {
		if other != address {
			others = append(others, other)
		}
	}
	n.mu.Unlock()
	slices.Sort(others)
	for _, other := range others {
		do(address, other)
		do(other, address)
	}
}

// Delay has everything that from sends to to from now on arrive so much later.
func (n *Network) Delay(from, to string, by time.Duration) {
	n.set(func() { n.delay[way{from, to}] = by })
}

// Moments is how often a host has had something to do with the network so far. What happens at the same
// time counts once: a process that is awake does it all.
func (n *Network) Moments(address string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.moments[address]
}

func (n *Network) countLocked(w way, sent []byte) {
	now := time.Now()
	if n.Trace != io.Discard {
		fmt.Fprintln(n.Trace, now.UnixNano(), w.from, w.to, len(sent))
		n.Trace.Write(sent)
	}
	for _, address := range [...]string{w.from, w.to} {
		if !now.Equal(n.latest[address]) {
			n.latest[address] = now
			n.moments[address]++
		}
	}
}

// set changes the network and wakes all that wait for it.
func (n *Network) set(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
	n.changedLocked()
}

func (n *Network) changedLocked() {
	close(n.changed)
	n.changed = make(chan struct{})
	for c := range n.conns {
		c.in.changedLocked()
		c.out.changedLocked()
	}
}

// Host is a machine with one process.
type Host struct {
	net       *Network
	address   string
	port      int // the last one given out
	listeners map[int]*listener
	gossip    *gossip // nil: no port is open for packets
}

// Listen is net.Listen on this host. An empty host in the address, and one that isn't this host's,
// are this host; port 0 is any free one.
func (h *Host) Listen(network, address string) (net.Listener, error) {
	_, text, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	port, err := strconv.Atoi(text)
	if err != nil {
		return nil, err
	}
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	if port == 0 {
		h.port++
		port = h.port
	}
	if h.listeners[port] != nil {
		return nil, &net.OpError{Op: "listen", Net: network, Err: syscall.EADDRINUSE}
	}
	l := &listener{host: h, port: port, changed: make(chan struct{})}
	h.listeners[port] = l
	return l, nil
}

// Dial is net.Dialer.DialContext on this host.
func (h *Host) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	fail := func(err error) (net.Conn, error) {
		return nil, &net.OpError{Op: "dial", Net: network, Addr: addr(address), Err: err}
	}
	host, text, err := net.SplitHostPort(address)
	if err != nil {
		return fail(err)
	}
	port, err := strconv.Atoi(text)
	if err != nil {
		return fail(err)
	}
	if host == "" || host == "localhost" || net.ParseIP(host).IsLoopback() {
		host = h.address
	}
	for {
		c, trip, changed, err := h.connect(host, port)
		switch {
		case err != nil:
			return fail(err)
		case c == nil: // nobody answers
			select {
			case <-changed:
				continue
			case <-ctx.Done():
				return fail(context.Cause(ctx))
			}
		}
		if !sleep(ctx, trip) {
			_ = c.Close()
			return fail(context.Cause(ctx))
		}
		return c, nil
	}
}

// connect returns a new connection and how long its making takes; nil when nothing comes back from
// the other host until changed.
func (h *Host) connect(host string, port int) (c *conn, trip time.Duration, changed chan struct{},
	err error,
) {
	n := h.net
	n.mu.Lock()
	defer n.mu.Unlock()
	there, back := way{h.address, host}, way{host, h.address}
	other := n.hosts[host]
	if other == nil || n.blockedLocked(there) || n.blockedLocked(back) {
		return nil, 0, n.changed, nil
	}
	l := other.listeners[port]
	if l == nil {
		return nil, 0, nil, syscall.ECONNREFUSED
	}
	h.port++
	ours, theirs := n.pairLocked(h.address, h.port, host, port)
	l.waiting = append(l.waiting, theirs)
	l.changedLocked()
	return ours, n.delay[there] + n.delay[back], nil, nil
}

// sleep waits and reports whether ctx didn't end before.
func sleep(ctx context.Context, d time.Duration) bool {
	if d <= 0 {
		return true
	}
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// Kill ends the host's process as far as others can tell: its ports refuse, and its connections are
// reset. Another process may listen afterwards.
func (h *Host) Kill() {
	n := h.net
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, l := range h.listeners {
		l.closeLocked()
	}
	h.gossip = nil
	for c := range n.conns {
		if c.host == h.address {
			c.closeLocked(syscall.ECONNRESET)
		}
	}
	n.changedLocked()
}

// listener is a port that a host listens at.
type listener struct {
	host    *Host
	port    int
	waiting []*conn // connections that aren't accepted yet
	closed  bool
	changed chan struct{}
}

func (l *listener) changedLocked() {
	close(l.changed)
	l.changed = make(chan struct{})
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	for {
		c, changed, err := l.next()
		if c != nil {
			return c, nil
		}
		if err != nil {
			return nil, err
		}
		<-changed
	}
}

func (l *listener) next() (*conn, chan struct{}, error) {
	l.host.net.mu.Lock()
	defer l.host.net.mu.Unlock()
	if l.closed {
		return nil, nil, &net.OpError{Op: "accept", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
	}
	if len(l.waiting) == 0 {
		return nil, l.changed, nil
	}
	c := l.waiting[0]
	l.waiting = l.waiting[1:]
	return c, nil, nil
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.host.net.mu.Lock()
	defer l.host.net.mu.Unlock()
	if l.closed {
		return &net.OpError{Op: "close", Net: "tcp", Addr: l.Addr(), Err: net.ErrClosed}
	}
	l.closeLocked()
	return nil
}

func (l *listener) closeLocked() {
	l.closed = true
	delete(l.host.listeners, l.port)
	for _, c := range l.waiting {
		c.closeLocked(syscall.ECONNRESET)
	}
	l.waiting = nil
	l.changedLocked()
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return addr(join(l.host.address, l.port)) }

// addr is host:port.
type addr string

func (addr) Network() string  { return "tcp" }
func (a addr) String() string { return string(a) }

func join(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }
