// Package ports finds free loopback ports for brokers whose addresses must be known before they start.
package ports

import (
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
	portCount = 20_000
)

// cursor is the offset of the last port that was tried. It starts at a random value because test processes run in
// parallel, and it only advances because an unbound port may belong to a stopped broker.
var cursor atomic.Uint32

func init() { cursor.Store(rand.Uint32N(portCount)) }

// FreeAddr returns a host:port on 127.0.0.1 that is free for TCP and UDP now. It fails the test if it finds none.
func FreeAddr(t testing.TB) string {
	t.Helper()
	for range 1000 {
		addr := "127.0.0.1:" + strconv.Itoa(firstPort+int(cursor.Add(1)%portCount))
		if isFree(addr) {
			return addr
		}
	}
	t.Fatal("no free port found")
	return ""
}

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
