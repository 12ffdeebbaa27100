package serf

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestDowngradedMessagesAreRejected replays a packet and a stream of one node to another, with the
// encryption version changed to 0. Without the guard, memberlist panics on some of them.
func TestDowngradedMessagesAreRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newTestCluster(t)
		victim := v.start(1, Options{Keys: [][]byte{secret}})
		peer := v.start(2, Options{Keys: [][]byte{secret}}, 1, 3)
		attacker := v.openTransport(3)
		defer attacker.Shutdown()

		captured := <-attacker.StreamCh()
		stream := make([]byte, 4096)
		n, err := captured.Read(stream)
		if err != nil {
			t.Fatal(err)
		}
		captured.Close()
		time.Sleep(time.Second)
		stream[streamHeaderSize] = 0
		conn, err := attacker.DialTimeout(address(1), time.Second)
		if err != nil {
			t.Fatal(err)
		}
		go func() { _, _ = conn.Write(stream[:n]) }()
		_, _ = io.Copy(io.Discard, conn)
		if victim.log.count(errWrongKey.Error()) != 1 {
			t.Errorf("stream was not rejected: %q", victim.log.text)
		}

		v.net.Host(host(2)).Kill()
		intercepted := v.openTransport(2) // receives what the victim sends to its peer
		defer intercepted.Shutdown()
		packet := (<-intercepted.PacketCh()).Buf
		packet[0] = 0
		_, _ = intercepted.WriteTo(packet, address(1)) // repeats from one host are not logged
		synctest.Wait()
		if victim.log.count(errWrongKey.Error()) != 2 {
			t.Errorf("packet was not rejected: %q", victim.log.text)
		}
		peer.stop()
		victim.stop()
		time.Sleep(10 * time.Second) // memberlist does not wait for its probes
	})
}

// Any response would be encrypted, and so would let the peer test guesses of the secret offline.
func TestUnauthenticatedPeerReceivesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newTestCluster(t)
		victim := v.start(1, Options{Keys: [][]byte{secret}})
		defer victim.stop()
		attacker := v.openTransport(3)
		defer attacker.Shutdown()
		for messageType := range 256 {
			for _, rest := range []string{"", "\x00\x00\x00\x00", "\xff\xff\xff\xff", "\x00\x00\x00\x30\x01" + strings.Repeat("x", 47)} {
				message := append([]byte{byte(messageType)}, rest...)
				if messageType > 16 && messageType < 240 && len(rest) < 5 { // unassigned types
					continue
				}
				_, _ = attacker.WriteTo(message, address(1))
				conn, err := attacker.DialTimeout(address(1), time.Second)
				if err != nil {
					t.Fatal(err)
				}
				_, _ = conn.Write(message)
				if response, _ := io.ReadAll(conn); len(response)+len(attacker.PacketCh()) > 0 {
					t.Fatalf("%q has a response", message)
				}
				conn.Close()
			}
		}
	})
}
