package server_test

import (
	"errors"
	"net"
	"runtime"
	"strconv"
	"syscall"
	"testing"

	"github.com/travisjeffery/jocko/internal/server"
	"github.com/travisjeffery/jocko/test/tier"
)

func TestSocketRefusesUntilListen(t *testing.T) {
	for _, c := range []struct{ bind, dial string }{
		{"127.0.0.1", "127.0.0.1"},
		{"localhost", "127.0.0.1"},
		{"0.0.0.0", "127.0.0.1"},
		{"", "127.0.0.1"},
		{"", "::1"},
		{"::1", "::1"},
	} {
		t.Run(c.bind+" from "+c.dial, func(t *testing.T) {
			if l, err := net.Listen("tcp", net.JoinHostPort(c.dial, "0")); err != nil {
				tier.Missing(t, "address family is not available: %v", err)
			} else {
				l.Close()
			}
			port := 0
			// The second round binds the same port while a connection of the first is in TIME_WAIT.
			for range 2 {
				s, err := server.Bind(net.JoinHostPort(c.bind, strconv.Itoa(port)))
				if err != nil {
					t.Fatal(err)
				}
				port = s.Addr().(*net.TCPAddr).Port
				checkSocket(t, s, net.JoinHostPort(c.dial, strconv.Itoa(port)))
			}
		})
	}
}

func checkSocket(t *testing.T, s server.Socket, addr string) {
	t.Helper()
	if _, err := net.Dial("tcp", addr); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Fatalf("Dial before Listen: %v, want connection refused", err)
	}
	l, err := s.Listen()
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	conn, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}

func TestSocketReservesItsAddress(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("addresses are only reserved on Linux")
	}
	s, err := server.Bind("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	addr := s.Addr().String()
	if _, err := server.Bind(addr); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("second Bind: %v, want address in use", err)
	}
	if _, err := net.Listen("tcp", addr); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("net.Listen: %v, want address in use", err)
	}
	s.Close()
	if s, err = server.Bind(addr); err != nil {
		t.Fatalf("Bind after Close: %v", err)
	}
	s.Close()
}
