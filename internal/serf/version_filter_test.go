package serf

import (
	"io"
	"testing"
	"testing/synctest"
	"time"
)

// TestDowngradedMessagesAreRejected replays a packet and a stream of one node to another, with the
// encryption version changed to 0. Without the filter, memberlist panics on some of them.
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
		stream[streamVersionOffset] = paddedVersion
		conn, err := attacker.DialTimeout(address(1), time.Second)
		if err != nil {
			t.Fatal(err)
		}
		go func() { _, _ = conn.Write(stream[:n]) }()
		_, _ = io.Copy(io.Discard, conn)
		if victim.log.count(errPaddedVersion.Error()) != 1 {
			t.Errorf("stream was not rejected: %q", victim.log.text)
		}

		v.net.Host(host(2)).Kill()
		intercepted := v.openTransport(2) // receives what the victim sends to its peer
		defer intercepted.Shutdown()
		packet := (<-intercepted.PacketCh()).Buf
		packet[0] = paddedVersion
		_, _ = attacker.WriteTo(packet, address(1))
		synctest.Wait()
		if victim.log.count(errPaddedVersion.Error()) != 2 {
			t.Errorf("packet was not rejected: %q", victim.log.text)
		}
		peer.stop()
		victim.stop()
		time.Sleep(10 * time.Second) // memberlist does not wait for its probes
	})
}
