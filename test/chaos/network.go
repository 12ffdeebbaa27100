package chaos

import (
	"net"
	"sync"
	"time"
)

// MemoryNetwork is a network of one address, in memory.
type MemoryNetwork struct {
	accepted chan net.Conn
	closed   chan struct{}
	once     sync.Once
}

// NewMemoryNetwork returns a network without connections.
func NewMemoryNetwork() *MemoryNetwork {
	return &MemoryNetwork{accepted: make(chan net.Conn), closed: make(chan struct{})}
}

// Listen returns the network itself, whatever the address.
func (p *MemoryNetwork) Listen(string, string) (net.Listener, error) { return p, nil }

func (p *MemoryNetwork) Accept() (net.Conn, error) {
	select {
	case nc := <-p.accepted:
		return nc, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *MemoryNetwork) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

func (p *MemoryNetwork) Addr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 9092}
}

// Dial opens a connection to the listener.
func (p *MemoryNetwork) Dial() (net.Conn, error) {
	ours, theirs := net.Pipe()
	select {
	case p.accepted <- theirs:
		return ours, nil
	case <-p.closed:
	case <-time.After(CallTimeout):
	}
	ours.Close()
	theirs.Close()
	return nil, net.ErrClosed
}
