package serf

import (
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"
	hserf "github.com/hashicorp/serf/serf"
)

// Streams provides authenticated connections between the cluster listeners of nodes. rpc.Streams implements it.
type Streams interface {
	// Listener's Close closes all connections too.
	net.Listener
	Dial(addr string, timeout time.Duration) (net.Conn, error)
}

// The first byte of a tunnel connection selects what follows.
const (
	kindStream  = 0 // one of memberlist's TCP exchanges
	kindPackets = 1 // packets in one direction, each after its 16-bit length
)

const (
	// tunnelSeed stands for the unknown name of a seed whose address is that of a cluster listener.
	tunnelSeed = "seed"
	// packetConnLifetime is how long one connection carries packets. Nothing is read from it, so only replacing it ends
	// TCP's retransmission backoff after a network partition.
	packetConnLifetime = 10 * time.Second
	// maxQueuedPackets limits the packets that wait for one node. As with UDP, further ones are dropped.
	maxQueuedPackets = 64
)

// tunnel is a transport that sends gossip to the cluster listener of a node with Node.Tunnel, and to the Serf port of
// any other. It receives on both (decision 0071).
type tunnel struct {
	*guard
	cluster Streams
	members atomic.Pointer[hserf.Serf] // nil while Serf starts

	mu     sync.Mutex
	queues map[string]chan []byte // by cluster listener address, each with a goroutine; nil after Shutdown
}

var _ memberlist.NodeAwareTransport = (*tunnel)(nil)

// newTunnel returns a transport that runs goroutines until Shutdown.
func newTunnel(direct *guard, cluster Streams) *tunnel {
	t := &tunnel{guard: direct, cluster: cluster, queues: make(map[string]chan []byte)}
	t.tasks.Go(t.accept)
	return t
}

func (t *tunnel) Shutdown() error {
	t.mu.Lock()
	t.queues = nil
	t.mu.Unlock()
	err := t.cluster.Close()
	return errors.Join(err, t.guard.Shutdown())
}

// route returns the cluster listener address to which gossip for a node is sent, or "" for its Serf port. It goes by
// name, because containers on different hosts can have the same IP address.
func (t *tunnel) route(to memberlist.Address) string {
	if to.Name == tunnelSeed {
		return to.Addr
	}
	members := t.members.Load()
	if members == nil {
		return ""
	}
	for _, m := range members.Members() {
		if m.Name == to.Name && m.Tags[tagTunnel] != "" {
			return m.Tags[tagAddress]
		}
	}
	return ""
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (t *tunnel) DialAddressTimeout(to memberlist.Address, timeout time.Duration) (net.Conn, error) {
	address := t.route(to)
	if address == "" {
		return t.DialTimeout(to.Addr, timeout)
	}
	return t.dial(address, kindStream, timeout)
}

func (t *tunnel) dial(address string, kind byte, timeout time.Duration) (net.Conn, error) {
	conn, err := t.cluster.Dial(address, timeout)
	if err != nil {
		return nil, err
	}
	_ = conn.SetDeadline(time.Now().Add(timeout)) // Write reports a closed connection
	if _, err := conn.Write([]byte{kind}); err != nil {
		_ = conn.Close()
		return nil, err
	}
	return conn, nil
}

// WriteToAddress implements memberlist.NodeAwareTransport. It does not wait for a connection.
func (t *tunnel) WriteToAddress(packet []byte, to memberlist.Address) (time.Time, error) {
	address := t.route(to)
	if address == "" {
		return t.WriteTo(packet, to.Addr)
	}
	frame := binary.BigEndian.AppendUint16(nil, uint16(len(packet)))
	frame = append(frame, packet...)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.queues != nil && t.queues[address] == nil {
		queue := make(chan []byte, maxQueuedPackets)
		t.queues[address] = queue
		t.tasks.Go(func() { t.drainQueue(address, queue) })
	}
	select {
	case t.queues[address] <- frame:
	default:
	}
	return time.Now(), nil
}

// drainQueue sends a node's packets until a connection fails, or expires while none is waiting.
func (t *tunnel) drainQueue(address string, queue chan []byte) {
	for done := false; !done; {
		err := t.sendPackets(address, queue)
		t.mu.Lock()
		done = err != nil || len(queue) == 0
		if done {
			delete(t.queues, address)
		}
		t.mu.Unlock()
	}
}

// sendPackets writes frames to a new connection for packetConnLifetime.
func (t *tunnel) sendPackets(address string, queue <-chan []byte) error {
	conn, err := t.dial(address, kindPackets, streamTimeout)
	if err != nil {
		return err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(packetConnLifetime + streamTimeout)) // Write reports a closed connection
	expired := time.After(packetConnLifetime)
	for {
		select {
		case frame := <-queue:
			if _, err := conn.Write(frame); err != nil {
				return err
			}
		case <-expired:
			return nil
		case <-t.ctx.Done():
			return net.ErrClosed
		}
	}
}

func (t *tunnel) accept() {
	for {
		conn, err := t.cluster.Accept()
		if err != nil {
			return
		}
		t.tasks.Go(func() { t.serve(conn) })
	}
}

// serve passes what a connection carries to memberlist. The peer has authenticated, so it bypasses the guard's checks.
func (t *tunnel) serve(conn net.Conn) {
	_ = conn.SetDeadline(time.Now().Add(2 * packetConnLifetime)) // Read reports a closed connection
	var kind [1]byte
	_, err := io.ReadFull(conn, kind[:])
	switch {
	case err != nil:
	case kind[0] == kindPackets:
		t.receivePackets(conn)
	case kind[0] == kindStream:
		select {
		case t.streams <- conn:
			return // memberlist closes it
		case <-t.ctx.Done():
		}
	}
	_ = conn.Close()
}

// receivePackets returns when the connection ends, or at Shutdown.
func (t *tunnel) receivePackets(conn net.Conn) {
	for {
		var size uint16
		if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
			return
		}
		packet := make([]byte, size)
		if _, err := io.ReadFull(conn, packet); err != nil {
			return
		}
		select {
		case t.packets <- &memberlist.Packet{Buf: packet, From: conn.RemoteAddr(), Timestamp: time.Now()}:
		case <-t.ctx.Done():
			return
		}
	}
}
