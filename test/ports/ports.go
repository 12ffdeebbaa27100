// Package ports finds free loopback ports for brokers whose addresses must be known before they start.
package ports

import (
	"errors"
	"math/rand/v2"
	"net"
	"strconv"
	"sync/atomic"
	"testing"
)

// The range is below the ephemeral ports, so that no outgoing connection takes a port before its broker starts or
// while it restarts.
const (
	firstPort = 10_000
	portCount = 10_000
)

// cursor is the offset of the last port that was tried. It starts at a random value because test processes run in
// parallel, and it only advances because an unbound port may belong to a stopped broker.
var cursor atomic.Uint32

func init() { cursor.Store(rand.Uint32N(portCount)) }

// Find returns a port of 127.0.0.1 that is free for TCP and UDP now. It does not reserve the port, but tries the whole
// range before it returns one again. It fails if a thousand consecutive ports are taken.
func Find() (int, error) {
	for range 1000 {
		port := firstPort + int(cursor.Add(1)%portCount)
		if isFree(formatAddr(port)) {
			return port, nil
		}
	}
	return 0, errors.New("no free port found")
}

// Free is like Find, but fails the test instead of returning an error.
func Free(t testing.TB) int {
	t.Helper()
	port, err := Find()
	if err != nil {
		t.Fatal(err)
	}
	return port
}

// FreeAddr is like Free, but returns a host:port.
func FreeAddr(t testing.TB) string {
	t.Helper()
	return formatAddr(Free(t))
}

func formatAddr(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

func isFree(addr string) bool {
	tcp, err := net.Listen("tcp", addr)
	if err != nil {
		return false
	}
	defer tcp.Close()
	udp, err := net.ListenPacket("udp", addr)
	if err != nil {
		return false
	}
	udp.Close()
	return true
}
