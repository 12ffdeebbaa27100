// Package virtualnet is an in-memory network for testing whole clusters.
//
// Its main type is Network, whose Hosts listen and dial. To a process it behaves like TCP: bytes arrive in order or
// not at all, a port without a listener refuses connections, an unreachable host does not respond, and data sent
// across a cut link arrives when the link heals. All blocking uses channels and timers, so a synctest bubble with an
// idle network is idle.
package virtualnet

import (
	"context"
	"fmt"
	"io"
	"math"
	"net"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
)

// Network connects hosts.
type Network struct {
	mu      sync.Mutex // guards everything; never held while blocking
	hosts   map[string]*Host
	cut     map[link]bool
	stalled map[string]bool // by host
	delay   map[link]time.Duration
	loss    map[link]int       // one in n packets is dropped
	sent    map[link]uint64    // packets
	uplinks map[string]*uplink // by the address of a listener; see Throttle
	conns   map[*conn]struct{}
	changed chan struct{} // closed and replaced when a link or listener changes

	wakeups map[string]int       // by host; see Wakeups
	latest  map[string]time.Time // time of each host's last wakeup
	traffic map[string]Traffic   // by host, without Connections

	// Trace receives the time, source, destination and bytes of everything sent. Set it before first use.
	Trace io.Writer
}

// link is one direction between two hosts.
type link struct{ from, to string }

// New returns a network without hosts.
func New() *Network {
	return &Network{
		hosts: make(map[string]*Host), cut: make(map[link]bool), delay: make(map[link]time.Duration),
		loss: make(map[link]int), sent: make(map[link]uint64), stalled: make(map[string]bool),
		conns: make(map[*conn]struct{}), changed: make(chan struct{}),
		wakeups: make(map[string]int), latest: make(map[string]time.Time), Trace: io.Discard,
		traffic: make(map[string]Traffic), uplinks: make(map[string]*uplink),
	}
}

// Host returns the host with the given IP address or name, creating it if necessary.
func (n *Network) Host(address string) *Host {
	n.mu.Lock()
	defer n.mu.Unlock()
	h := n.hosts[address]
	if h == nil {
		h = &Host{net: n, address: address, port: ephemeralBase, listeners: make(map[int]*listener)}
		n.hosts[address] = h
	}
	return h
}

// Cut blocks traffic from one host to another, in that direction only. New connections need both directions.
func (n *Network) Cut(from, to string) { n.set(func() { n.cut[link{from, to}] = true }) }

// Heal undoes Cut and delivers the data held in the meantime.
func (n *Network) Heal(from, to string) { n.set(func() { delete(n.cut, link{from, to}) }) }

// Stall holds all traffic to and from a host, as if its process were suspended, or releases it. It is
// independent of Cut and Heal.
func (n *Network) Stall(address string, stalled bool) { n.set(func() { n.stalled[address] = stalled }) }

func (n *Network) blockedLocked(w link) bool { return n.cut[w] || n.stalled[w.from] || n.stalled[w.to] }

// Isolate cuts a host off from all others, both ways.
func (n *Network) Isolate(address string) { n.eachLink(address, n.Cut) }

// Rejoin restores a host's links to all other hosts, in both directions.
func (n *Network) Rejoin(address string) { n.eachLink(address, n.Heal) }

func (n *Network) eachLink(address string, do func(from, to string)) {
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

// Delay sets the latency from one host to another for data sent from now on.
func (n *Network) Delay(from, to string, d time.Duration) {
	n.set(func() { n.delay[link{from, to}] = d })
}

// Wakeups returns the number of distinct instants at which a host had network activity. Simultaneous events count
// once because one wakeup handles them all.
func (n *Network) Wakeups(address string) int {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.wakeups[address]
}

// Traffic is the network usage of one host.
type Traffic struct {
	Messages    int // writes and gossip packets, sent and received
	Bytes       int // sent and received
	Connections int // open
}

// Traffic returns the usage of a host since the network was created.
func (n *Network) Traffic(address string) Traffic {
	n.mu.Lock()
	defer n.mu.Unlock()
	t := n.traffic[address]
	for c := range n.conns {
		if c.host == address {
			t.Connections++
		}
	}
	return t
}

func (n *Network) countLocked(w link, sent []byte) {
	now := time.Now()
	if n.Trace != io.Discard {
		fmt.Fprintln(n.Trace, now.UnixNano(), w.from, w.to, len(sent))
		n.Trace.Write(sent)
	}
	for _, address := range [...]string{w.from, w.to} {
		t := n.traffic[address]
		n.traffic[address] = Traffic{Messages: t.Messages + 1, Bytes: t.Bytes + len(sent)}
		if !now.Equal(n.latest[address]) {
			n.latest[address] = now
			n.wakeups[address]++
		}
	}
}

// set applies a change and wakes all waiters.
func (n *Network) set(change func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	change()
	n.notifyLocked()
}

func (n *Network) notifyLocked() {
	close(n.changed)
	n.changed = make(chan struct{})
	for c := range n.conns {
		c.in.notifyLocked()
		c.out.notifyLocked()
	}
}

// Host is a machine with one process.
type Host struct {
	net       *Network
	address   string
	port      int // last assigned port
	listeners map[int]*listener
	gossip    *gossip // nil: no port is open for packets
}

// ephemeralBase is the port above which free ports are assigned.
const ephemeralBase = 40000

// nextPortLocked returns a port without a listener. Ports are reused after 65535, because the broker parses client
// addresses for ACLs and connection limits.
func (h *Host) nextPortLocked() int {
	for {
		h.port++
		if h.port > math.MaxUint16 {
			h.port = ephemeralBase + 1
		}
		if h.listeners[h.port] == nil {
			return h.port
		}
	}
}

// Listen is net.Listen on this host. It ignores the host part of address. Port 0 picks a free port. It fails if address
// is not host:port with a numeric port, or with a *net.OpError that wraps syscall.EADDRINUSE if the port is taken.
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
		port = h.nextPortLocked()
	}
	if h.listeners[port] != nil {
		return nil, &net.OpError{Op: "listen", Net: network, Err: syscall.EADDRINUSE}
	}
	l := &listener{host: h, port: port, changed: make(chan struct{})}
	h.listeners[port] = l
	return l, nil
}

// Dial is net.Dialer.DialContext on this host. A loopback address means this host. It waits while the other host is
// unknown or unreachable. It fails with a *net.OpError that wraps syscall.ECONNREFUSED if nothing listens on the port,
// the cause of ctx if that ends first, or the error of parsing address.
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
		c, rtt, changed, err := h.connect(host, port)
		switch {
		case err != nil:
			return fail(err)
		case c == nil: // host unreachable
			select {
			case <-changed:
				continue
			case <-ctx.Done():
				return fail(context.Cause(ctx))
			}
		}
		if rtt > 0 && !timing.Sleep(ctx, rtt) {
			_ = c.Close()
			return fail(context.Cause(ctx))
		}
		return c, nil
	}
}

// connect returns a new connection and the handshake's round-trip time. If the host is unreachable, it returns a nil
// connection and a channel that is closed when the network changes.
func (h *Host) connect(host string, port int) (c *conn, rtt time.Duration, changed chan struct{},
	err error,
) {
	n := h.net
	n.mu.Lock()
	defer n.mu.Unlock()
	forward, back := link{h.address, host}, link{host, h.address}
	other := n.hosts[host]
	if other == nil || n.blockedLocked(forward) || n.blockedLocked(back) {
		return nil, 0, n.changed, nil
	}
	l := other.listeners[port]
	if l == nil {
		return nil, 0, nil, syscall.ECONNREFUSED
	}
	ours, theirs := n.pairLocked(h.address, h.nextPortLocked(), host, port)
	l.waiting = append(l.waiting, theirs)
	l.notifyLocked()
	return ours, n.delay[forward] + n.delay[back], nil, nil
}

// Kill simulates the death of the host's process: its listeners close and its connections are reset. Another process
// may listen afterward.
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
	n.notifyLocked()
}

// listener is a listening port of a host.
type listener struct {
	host    *Host
	port    int
	waiting []*conn // connections that aren't accepted yet
	closed  bool
	changed chan struct{}
}

func (l *listener) notifyLocked() {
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
	l.notifyLocked()
}

// Addr implements net.Listener.
func (l *listener) Addr() net.Addr { return tcpAddr(l.host.address, l.port) }

// tcpAddr returns a *net.TCPAddr, as the operating system's network does, unless host is a name.
func tcpAddr(host string, port int) net.Addr {
	if ip := net.ParseIP(host); ip != nil {
		return &net.TCPAddr{IP: ip, Port: port}
	}
	return addr(join(host, port))
}

// addr is host:port.
type addr string

func (addr) Network() string  { return "tcp" }
func (a addr) String() string { return string(a) }

func join(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }
