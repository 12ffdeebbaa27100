package serf

import (
	"errors"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// network carries gossip in memory. Messages to absent or unresponsive nodes are dropped.
type network struct {
	mu    sync.Mutex
	at    map[string]*transport
	dials int
}

type transport struct {
	net     *network
	addr    *net.TCPAddr
	packets chan *memberlist.Packet
	streams chan net.Conn
}

// open returns the transport at 127.0.0.1 and a port.
func (n *network) open(port int) *transport {
	t := &transport{
		net: n, addr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port},
		packets: make(chan *memberlist.Packet, 1000), streams: make(chan net.Conn, 1000),
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.at == nil {
		n.at = make(map[string]*transport)
	}
	n.at[t.addr.String()] = t
	return t
}

func (n *network) find(addr string) *transport {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.at[addr]
}

func (t *transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return t.addr.IP, t.addr.Port, nil
}

func (t *transport) WriteTo(b []byte, addr string) (time.Time, error) {
	if to := t.net.find(addr); to != nil {
		select {
		case to.packets <- &memberlist.Packet{Buf: b, From: t.addr, Timestamp: time.Now()}:
		default:
		}
	}
	return time.Now(), nil
}

func (t *transport) DialTimeout(addr string, _ time.Duration) (net.Conn, error) {
	to := t.net.find(addr)
	t.net.mu.Lock()
	t.net.dials++
	t.net.mu.Unlock()
	if to == nil {
		return nil, errors.New("connection to " + addr + " refused")
	}
	here, there := net.Pipe()
	to.streams <- connWithRemote{there, t.addr}
	return here, nil
}

// connWithRemote is a connection that reports the dialer's address.
type connWithRemote struct {
	net.Conn
	remote net.Addr
}

func (c connWithRemote) RemoteAddr() net.Addr { return c.remote }

func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }
func (t *transport) StreamCh() <-chan net.Conn           { return t.streams }

func (t *transport) Shutdown() error {
	t.net.mu.Lock()
	defer t.net.mu.Unlock()
	delete(t.net.at, t.addr.String())
	return nil
}

func address(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }
