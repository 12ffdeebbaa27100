package rpc_test

import (
	"net"
	"testing"

	"github.com/travisjeffery/jocko/test/tier"
)

// TestThousandsOfHalfOpenSockets checks over real sockets that a node still connects on its first attempt.
func TestThousandsOfHalfOpenSockets(t *testing.T) {
	untrustedPeers := 5000
	if testing.Short() {
		untrustedPeers = 700
	}
	transports := loopback(t, 2)
	addr := transports[0].Addr().String()
	for i := range untrustedPeers {
		nc, err := net.Dial("tcp", addr)
		if err != nil {
			tier.Missing(t, "could open only %d connections: %v", i, err)
		}
		defer nc.Close()
		if i%500 == 499 {
			if err := transports[1].Probe(t.Context(), addr); err != nil {
				t.Errorf("with %d half-open connections: %v", i+1, err)
			}
		}
	}
}
