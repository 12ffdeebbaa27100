package server

import (
	"errors"
	"net"
	"syscall"
)

// windowsAddrInUse is WSAEADDRINUSE, which package syscall does not define.
const windowsAddrInUse = syscall.Errno(10048)

// IsAddrInUse reports whether an address could not be bound because another socket has it.
func IsAddrInUse(err error) bool {
	return errors.Is(err, syscall.EADDRINUSE) || errors.Is(err, windowsAddrInUse)
}

// Socket is a server address that refuses connections until Listen is called. Clients fail over to
// another broker immediately when a connection is refused, but wait for their request timeout when it
// is accepted and not served (KAFKA-14658).
type Socket interface {
	// Addr returns the bound address, with the port that the system chose for port 0.
	Addr() net.Addr
	// Listen starts accepting connections. It is called at most once.
	Listen() (net.Listener, error)
	// Close releases the address. It does not close a listener that Listen returned.
	Close() error
}

// Probe returns a Socket for a network that cannot bind without listening. It calls listen to check that
// addr (host:port) is available and to resolve port 0, and closes the listener again. The address is not
// reserved, so Socket.Listen fails if another process takes it in the meantime.
func Probe(listen func(network, addr string) (net.Listener, error), addr string) (Socket, error) {
	l, err := listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	return &probedSocket{listen: listen, addr: l.Addr()}, l.Close()
}

type probedSocket struct {
	listen func(network, addr string) (net.Listener, error)
	addr   net.Addr
}

func (s *probedSocket) Addr() net.Addr                { return s.addr }
func (s *probedSocket) Listen() (net.Listener, error) { return s.listen("tcp", s.addr.String()) }
func (s *probedSocket) Close() error                  { return nil }
