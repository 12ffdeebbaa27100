package virtualnet

import (
	"context"
	"net"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
)

// maxPackets is the size of a host's receive queue. As with UDP, further packets are dropped.
const maxPackets = 1024

// gossip is a memberlist.Transport: packets, and connections to the same port.
type gossip struct {
	host     *Host
	port     int
	listener net.Listener
	packets  chan *memberlist.Packet
	streams  chan net.Conn
	done     chan struct{}
	accepts  sync.WaitGroup
}

// Gossip opens a port for packets and connections on this host. Packets on a cut link are dropped. It fails like
// Listen.
func (h *Host) Gossip(address string) (memberlist.Transport, error) {
	l, err := h.Listen("udp", address)
	if err != nil {
		return nil, err
	}
	g := &gossip{
		host: h, port: l.(*listener).port, listener: l, done: make(chan struct{}),
		packets: make(chan *memberlist.Packet, maxPackets), streams: make(chan net.Conn),
	}
	h.net.mu.Lock()
	h.gossip = g
	h.net.mu.Unlock()
	g.accepts.Go(g.accept)
	return g, nil
}

func (g *gossip) accept() {
	for {
		c, err := g.listener.Accept()
		if err != nil {
			return
		}
		select {
		case g.streams <- c:
		case <-g.done:
			_ = c.Close()
		}
	}
}

// FinalAdvertiseAddr implements memberlist.Transport.
func (g *gossip) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return net.ParseIP(g.host.address), g.port, nil
}

// WriteTo implements memberlist.Transport.
func (g *gossip) WriteTo(b []byte, to string) (time.Time, error) {
	now := time.Now()
	host, port, err := net.SplitHostPort(to)
	if err != nil {
		return now, err
	}
	n := g.host.net
	n.mu.Lock()
	defer n.mu.Unlock()
	w := link{g.host.address, host}
	other := n.hosts[host]
	if g.host.gossip != g || other == nil || other.gossip == nil ||
		strconv.Itoa(other.gossip.port) != port || n.blockedLocked(w) || n.dropsPacketLocked(w) {
		return now, nil
	}
	n.countLocked(w, b)
	peer := other.gossip
	p := &memberlist.Packet{Buf: append([]byte(nil), b...), From: addr(join(g.host.address, g.port))}
	time.AfterFunc(n.delay[w], func() {
		p.Timestamp = time.Now()
		select {
		case peer.packets <- p:
		default:
		}
	})
	return now, nil
}

// PacketCh implements memberlist.Transport.
func (g *gossip) PacketCh() <-chan *memberlist.Packet { return g.packets }

// DialTimeout implements memberlist.Transport.
func (g *gossip) DialTimeout(to string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	return g.host.Dial(ctx, "tcp", to)
}

// StreamCh implements memberlist.Transport.
func (g *gossip) StreamCh() <-chan net.Conn { return g.streams }

// Shutdown implements memberlist.Transport.
func (g *gossip) Shutdown() error {
	n := g.host.net
	n.mu.Lock()
	if g.host.gossip == g {
		g.host.gossip = nil
	}
	n.mu.Unlock()
	close(g.done)
	_ = g.listener.Close() // a host that was killed has closed it
	g.accepts.Wait()
	return nil
}

// SetPacketLoss drops one in oneIn packets from one host to another; 0 disables loss. Connections are unaffected.
func (n *Network) SetPacketLoss(from, to string, oneIn int) {
	n.set(func() { n.loss[link{from, to}] = oneIn })
}

// dropsPacketLocked reports whether to drop the next packet. The result depends only on the number of packets sent
// on the link.
func (n *Network) dropsPacketLocked(w link) bool {
	n.sent[w]++
	one := uint64(n.loss[w])
	return one > 0 && n.sent[w]*0x9E3779B97F4A7C15>>32%one == 0
}
