package rpc_test

import (
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// withClock gives a node a skewed clock.
func withClock(t *testing.T, secret string, off time.Duration) func(*rpc.Options) {
	return func(opt *rpc.Options) {
		c, err := rpc.FromSecret([]byte(secret), "far", func() time.Time {
			return time.Now().Add(off)
		})
		if err != nil {
			t.Fatal(err)
		}
		opt.Credentials = c
	}
}

// TestUntrustedPeersAreRejected checks that no request is sent in either direction and that both nodes log the
// reason once.
func TestUntrustedPeersAreRejected(t *testing.T) {
	const day = 24 * time.Hour
	for _, c := range []struct {
		name   string
		secret string // of node 2; node 1 has "secret"
		clock  time.Duration
		reason metrics.RejectReason
		one    string // what node 1 logs of node 2
		two    string
	}{
		{
			"other secret", "other", 0, metrics.RejectedSecret, "peer has a different cluster.secret",
			"peer has a different cluster.secret",
		},
		{
			"no secret", "", 0, metrics.RejectedSecret, "peer has no cluster.secret but this node has one",
			"peer has a cluster.secret but this node has none",
		},
		{
			"a clock a year ahead", "secret", 365 * day, metrics.RejectedClock,
			"clock skew of at least 8760h0m0s", "clock skew of at least 8748h0m0s",
		},
		{
			"a clock two days behind", "secret", -2 * day, metrics.RejectedClock,
			"clock skew of at least 36h0m0s", "clock skew of at least 48h0m0s",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, ps *testNetwork) {
				one := ps.start(1, "secret")
				two := ps.start(2, c.secret, withClock(t, c.secret, c.clock))
				for range 5 {
					err := checkCall(t, two, 1, 1)
					reason, _, _ := strings.Cut(c.two, " of at least") // the amount changes over time
					if !errors.Is(err, rpc.ErrUnreachable) || !strings.Contains(err.Error(), reason) {
						t.Errorf("a call: %v", err)
					}
					time.Sleep(time.Minute)
				}
				if one.log.count(c.one) != 1 || one.log.count("\n") != 1 {
					t.Errorf("node 1 logged\n%s", one.log.text.String())
				}
				if two.log.count(c.two) != 1 || two.log.count("\n") != 1 {
					t.Errorf("node 2 logged\n%s", two.log.text.String())
				}
				if n := one.stats.RejectedCount(c.reason); n != 5 {
					t.Errorf("%d counted, want 5", n)
				}
			})
		})
	}
}

// TestClockSkewIsTolerated checks skew below an hour, and certificate renewal on nodes that run for days.
func TestClockSkewIsTolerated(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		one := ps.start(1, "secret", withClock(t, "secret", -25*time.Minute))
		for day := range 4 {
			two := ps.start(2, "secret", withClock(t, "secret", 25*time.Minute))
			if err := errors.Join(checkCall(t, one, 2, 1), checkCall(t, two, 1, 1)); err != nil {
				t.Errorf("day %d: %v", day, err)
			}
			two.stop()
			time.Sleep(24 * time.Hour)
		}
	})
}

// TestNonNodeClientsAreRejected sends garbage and unrelated TLS.
func TestNonNodeClientsAreRejected(t *testing.T) {
	client := func(c *tls.Config) func(net.Conn) {
		c.InsecureSkipVerify = true
		return func(nc net.Conn) {
			conn := tls.Client(nc, c)
			if conn.Handshake() == nil {
				_, _ = conn.Read(make([]byte, 1))
			}
		}
	}
	call := []string{"jocko-call/1"}
	long := slices.Repeat([]string{strings.Repeat("x", 255)}, 100)
	for _, c := range []struct {
		name   string
		talk   func(net.Conn)
		reason metrics.RejectReason
		log    string
	}{
		{"a Kafka client", func(nc net.Conn) {
			_, _ = nc.Write([]byte("\x00\x00\x00\x0a\x00\x12\x00\x00\x00\x00\x00\x01\xff\xff"))
			_, _ = io.ReadAll(nc)
		}, metrics.RejectedNoTLS, "peer is not using TLS"},
		{
			"silence", func(nc net.Conn) { _, _ = nc.Read(make([]byte, 1)) }, metrics.RejectedTimeout,
			"TLS handshake timed out",
		},
		{
			"no certificate", client(&tls.Config{NextProtos: call}), metrics.RejectedCertificate,
			"peer presented no certificate",
		},
		{"a browser", client(&tls.Config{NextProtos: []string{"h2"}}), metrics.RejectedProtocol, "h2"},
		{
			"a newer release", client(&tls.Config{NextProtos: []string{"jocko-call/2"}}),
			metrics.RejectedProtocol, "jocko-call/2",
		},
		{"a long name", client(&tls.Config{NextProtos: long}), metrics.RejectedProtocol, `xxx..."`},
		{"no protocol", client(&tls.Config{}), metrics.RejectedProtocol, "[]"},
		{
			"old TLS", client(&tls.Config{NextProtos: call, MaxVersion: tls.VersionTLS12}),
			metrics.RejectedNoTLS, "TLS 1.3 negotiation failed",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, ps *testNetwork) {
				one := ps.start(1, "secret")
				for range 3 {
					nc, err := ps.net.Host("10.0.0.9").Dial(t.Context(), "tcp", "10.0.0.1:9093")
					if err != nil {
						t.Fatal(err)
					}
					c.talk(nc)
					nc.Close()
					synctest.Wait()
				}
				if one.stats.RejectedCount(c.reason) != 3 || one.log.count("\n") != 1 ||
					one.log.count(c.log) != 1 {
					t.Errorf("%d counted, logged\n%s", one.stats.RejectedCount(c.reason),
						one.log.text.String())
				}
			})
		})
	}
}

// TestRejectedPeerReceivesAlert checks that a peer that is still sending can read why it was rejected.
func TestRejectedPeerReceivesAlert(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		ps.start(1, "secret")
		nc, err := ps.net.Host("10.0.0.9").Dial(t.Context(), "tcp", "10.0.0.1:9093")
		if err != nil {
			t.Fatal(err)
		}
		defer nc.Close()
		conn := tls.Client(nc, &tls.Config{
			InsecureSkipVerify: true, NextProtos: []string{"jocko-call/1"},
		})
		if err := conn.Handshake(); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second / 2)
		if _, err := conn.Write(make([]byte, 100)); err != nil {
			t.Error(err)
		}
		synctest.Wait()
		_, err = conn.Read(make([]byte, 1))
		if err == nil || !strings.Contains(err.Error(), "bad certificate") {
			t.Errorf("it read: %v", err)
		}
	})
}

// TestRejectionLoggingIsBounded checks that a bounded number of addresses is logged.
func TestRejectionLoggingIsBounded(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		one := ps.start(1, "secret")
		for i := range 3000 {
			untrustedPeer := ps.net.Host(fmt.Sprintf("10.1.%d.%d", i/250, i%250))
			nc, err := untrustedPeer.Dial(t.Context(), "tcp", "10.0.0.1:9093")
			if err != nil {
				t.Fatal(err)
			}
			_, _ = nc.Write([]byte("GET / HTTP/1.1\r\n\r\n"))
			_, _ = io.ReadAll(nc)
			nc.Close()
		}
		if n := one.log.count("\n"); n != 1024 {
			t.Errorf("%d lines", n)
		}
	})
}

// TestHalfOpenConnections checks that silent connections are evicted and do not lock nodes out.
func TestHalfOpenConnections(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		one := ps.start(1, "secret", func(opt *rpc.Options) { opt.Limits.Handshakes = 50 })
		two := ps.start(2, "secret")
		untrustedPeer := ps.net.Host("10.0.0.9")
		for i := range 1000 {
			nc, err := untrustedPeer.Dial(t.Context(), "tcp", "10.0.0.1:9093")
			if err != nil {
				t.Fatal(err)
			}
			defer nc.Close()
			if i%100 != 99 {
				continue
			}
			begin := time.Now()
			if err := two.Probe(t.Context(), "10.0.0.1:9093"); err != nil || time.Since(begin) > 0 {
				t.Errorf("with %d half-open connections: %v after %v", i+1, err, time.Since(begin))
			}
		}
		synctest.Wait()
		if n := one.stats.RejectedCount(metrics.RejectedOverload); n < 950 || one.log.count("\n") != 1 {
			t.Errorf("%d dropped, logged\n%s", n, one.log.text.String())
		}
		time.Sleep(5 * time.Second)
		synctest.Wait()
		if n := one.stats.RejectedCount(metrics.RejectedTimeout); n == 0 {
			t.Error("remaining connections did not time out")
		}
	})
}

// TestConnectionLimit checks that only connections above the limit are rejected.
func TestConnectionLimit(t *testing.T) {
	inBubble(t, func(t *testing.T, ps *testNetwork) {
		one := ps.start(1, "secret", func(opt *rpc.Options) { opt.Limits.Connections = 2 })
		two, three, four := ps.start(2, "secret"), ps.start(3, "secret"), ps.start(4, "secret")
		if err := errors.Join(checkCall(t, two, 1, 1), checkCall(t, three, 1, 1)); err != nil {
			t.Error(err)
		}
		if err := checkCall(t, four, 1, 1); !errors.Is(err, protocol.ErrNetworkException) {
			t.Errorf("call above the limit: got %v, want ErrNetworkException", err)
		}
		two.stop()
		time.Sleep(time.Second)
		if err := checkCall(t, four, 1, 1); err != nil {
			t.Errorf("call after another peer disconnected: %v", err)
		}
		if one.log.count("limit of 2 inter-node connections") != 1 {
			t.Errorf("logged\n%s", one.log.text.String())
		}
	})
}
