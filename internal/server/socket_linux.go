package server

import (
	"errors"
	"math"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// Bind reserves the TCP address addr (host:port) without listening on it. It interprets addr like
// net.Listen. The error wraps syscall.EADDRINUSE if the address is in use.
func Bind(addr string) (Socket, error) {
	tcp, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return nil, err
	}
	family, local := unix.AF_INET6, unix.Sockaddr(&unix.SockaddrInet6{Port: tcp.Port})
	wildcard := tcp.IP == nil || tcp.IP.IsUnspecified()
	switch {
	case wildcard: // dual stack
	case tcp.IP.To4() != nil:
		family, local = unix.AF_INET, &unix.SockaddrInet4{Port: tcp.Port, Addr: [4]byte(tcp.IP.To4())}
	case tcp.Zone != "":
		return Probe(net.Listen, addr) // package net resolves zones
	default:
		local = &unix.SockaddrInet6{Port: tcp.Port, Addr: [16]byte(tcp.IP)}
	}
	s, err := bindSocket(family, local)
	if wildcard && err != nil && !errors.Is(err, unix.EADDRINUSE) { // IPv6 may be disabled
		s, err = bindSocket(unix.AF_INET, &unix.SockaddrInet4{Port: tcp.Port})
	}
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Addr: tcp, Err: err}
	}
	return s, nil
}

// boundSocket is a socket between bind(2) and listen(2).
//
// Both calls need SO_REUSEADDR if connections of a previous process are in TIME_WAIT. However, Linux lets
// sockets that have the option share an address until one of them listens. The option is therefore only
// set for listen(2), and to retry bind(2).
type boundSocket struct {
	fd   int
	file *os.File // owns fd
	addr *net.TCPAddr
}

func bindSocket(family int, local unix.Sockaddr) (*boundSocket, error) {
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, unix.IPPROTO_TCP)
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	s := &boundSocket{fd: fd, file: os.NewFile(uintptr(fd), "tcp")}
	if err := s.bind(family, local); err != nil {
		_ = s.Close()
		return nil, err
	}
	return s, nil
}

func (s *boundSocket) bind(family int, local unix.Sockaddr) error {
	if family == unix.AF_INET6 {
		if err := unix.SetsockoptInt(s.fd, unix.IPPROTO_IPV6, unix.IPV6_V6ONLY, 0); err != nil {
			return os.NewSyscallError("setsockopt", err)
		}
	}
	err := unix.Bind(s.fd, local)
	if errors.Is(err, unix.EADDRINUSE) && s.setReuseAddr(1) == nil {
		err = unix.Bind(s.fd, local)
	}
	if err != nil {
		return os.NewSyscallError("bind", err)
	}
	switch bound, err := unix.Getsockname(s.fd); bound := bound.(type) {
	case *unix.SockaddrInet4:
		s.addr = &net.TCPAddr{IP: bound.Addr[:], Port: bound.Port}
	case *unix.SockaddrInet6:
		s.addr = &net.TCPAddr{IP: bound.Addr[:], Port: bound.Port}
	default:
		return os.NewSyscallError("getsockname", err)
	}
	return s.setReuseAddr(0)
}

func (s *boundSocket) setReuseAddr(value int) error {
	return os.NewSyscallError("setsockopt", unix.SetsockoptInt(s.fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, value))
}

func (s *boundSocket) Addr() net.Addr { return s.addr }

func (s *boundSocket) Listen() (net.Listener, error) {
	defer s.Close() // the listener has a duplicate of the descriptor
	if err := s.setReuseAddr(1); err != nil {
		return nil, err
	}
	// The kernel caps the backlog at net.core.somaxconn.
	if err := unix.Listen(s.fd, math.MaxInt32); err != nil {
		return nil, os.NewSyscallError("listen", err)
	}
	return net.FileListener(s.file)
}

func (s *boundSocket) Close() error { return s.file.Close() }
