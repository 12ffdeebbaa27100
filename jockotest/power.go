package jockotest

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/travisjeffery/jocko/internal/server"
	"github.com/travisjeffery/jocko/internal/vfs"
	"github.com/travisjeffery/jocko/internal/virtualnet"
)

// power is what one run of a broker hangs on: its disk and its connections. Off, both are dead at
// once, so that the rest of the run leaves no trace, neither on the disk nor with a client.
type power struct {
	off  atomic.Bool
	host *virtualnet.Host // where the other brokers of its cluster reach it; nil: it is alone
	held *gate            // of a broker that may be paused, else nil

	mu        sync.Mutex
	listeners []net.Listener
	conns     []net.Conn // some are closed already
	sweep     int        // at so many conns, those are dropped
}

var errOff = errors.New("the broker was killed")

// disk is a file system that fails when the power is off. What was written stays.
func (p *power) disk(fsys vfs.FS) vfs.FS {
	return vfs.NewFault(fsys, func(op vfs.Op) error {
		p.held.wait()
		if p.off.Load() && op.Kind != vfs.OpClose {
			return errOff
		}
		return nil
	})
}

// listen binds an address whose connections end when the power is off.
func (p *power) listen(network, addr string) (net.Listener, error) {
	if p.host == nil || strings.HasPrefix(addr, "127.") {
		return p.track(func() (net.Listener, error) { return net.Listen(network, addr) })
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.off.Load() {
		return nil, errOff
	}
	return p.host.Listen(network, addr)
}

// track opens a listener of the operating system that is closed when the power is cut.
func (p *power) track(listen func() (net.Listener, error)) (net.Listener, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.off.Load() {
		return nil, errOff
	}
	l, err := listen()
	if err != nil {
		return nil, err
	}
	p.listeners = append(p.listeners, l)
	return &listener{l, p}, nil
}

// bind reserves the address of a client listener, whose connections end when the power is off.
func (p *power) bind(addr string) (server.Socket, error) {
	if p.host != nil && !strings.HasPrefix(addr, "127.") {
		return server.Probe(p.listen, addr)
	}
	s, err := server.Bind(addr)
	if err != nil {
		return nil, err
	}
	return &socket{s, p}, nil
}

type socket struct {
	server.Socket
	power *power
}

func (s *socket) Listen() (net.Listener, error) { return s.power.track(s.Socket.Listen) }

// dial connects to another broker.
func (p *power) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if p.off.Load() {
		return nil, errOff
	}
	return p.host.Dial(ctx, network, addr)
}

// cut turns the power off.
func (p *power) cut() {
	p.off.Store(true)
	if p.host != nil {
		p.host.Kill()
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, l := range p.listeners { // nobody may be let in only to be hung up on
		l.Close()
	}
	for _, c := range p.conns {
		c.Close()
	}
	p.conns = nil
}

// add takes a connection, which is closed by now if the power is off. It is handed on as it is: a
// broker does more with a socket than with anything that wraps one.
func (p *power) add(c net.Conn) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.off.Load() {
		c.Close()
		return net.ErrClosed
	}
	if len(p.conns) >= p.sweep {
		p.conns = slices.DeleteFunc(p.conns, isClosed)
		p.sweep = 2*len(p.conns) + 64
	}
	p.conns = append(p.conns, c)
	return nil
}

func isClosed(c net.Conn) bool {
	raw, err := c.(syscall.Conn).SyscallConn()
	return err != nil || raw.Control(func(uintptr) {}) != nil
}

type listener struct {
	net.Listener
	power *power
}

func (l *listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	if err := l.power.add(c); err != nil || l.power.held == nil {
		return c, err
	}
	return &pausedConn{c, l.power.held}, nil
}
