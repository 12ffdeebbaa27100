package server_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/admission"
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
	"github.com/travisjeffery/jocko/internal/server"
)

// tlsListener returns a listener and a client configuration with a certificate for alice. The listener has the name
// that the fixture's helpers use.
func tlsListener(t testing.TB) (server.Listener, *tls.Config) {
	t.Helper()
	ca, err := certs.NewAuthority("ca", 24*time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := ca.Issue("alice", 24*time.Hour, "localhost")
	if err != nil {
		t.Fatal(err)
	}
	certificate, err := tls.X509KeyPair(pair.Certificate, pair.Key)
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca.Certificate)
	c := &tls.Config{
		Certificates: []tls.Certificate{certificate}, RootCAs: roots, ClientCAs: roots, ServerName: "localhost",
		ClientAuth: tls.VerifyClientCertIfGiven, SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true,
	}
	return server.Listener{Name: plaintext, Addr: "127.0.0.1:0", TLS: c}, c.Clone()
}

// noAuthTimeout keeps the authentication timeout from firing in tests that run in real time.
var noAuthTimeout = server.Limits{AuthTimeout: time.Hour}

func roundTrip(t testing.TB, nc net.Conn, message []byte) {
	t.Helper()
	send(t, nc, framed(message))
	expect(t, nc, message)
}

// Pipelined requests of every size around the record and buffer sizes survive both directions.
func TestTLSEcho(t *testing.T) {
	for _, version := range []uint16{tls.VersionTLS12, tls.VersionTLS13} {
		l, client := tlsListener(t)
		client.MaxVersion = version
		s := run(t, server.Options{Listeners: []server.Listener{l}, Handler: handler(echoLater), Limits: noAuthTimeout})
		conn := tls.Client(s.dial(t), client)
		var stream []byte
		var requests [][]byte
		for _, n := range []int{12, 8 << 10, 16 << 10, 64 << 10, 128 << 10, 132 << 10, 1 << 20} {
			for _, delta := range []int{-4, -3, 0, 1} {
				requests = append(requests, request(len(requests), n+delta))
				stream = append(stream, framed(requests[len(requests)-1])...)
			}
		}
		var wg sync.WaitGroup
		wg.Go(func() { _, _ = conn.Write(stream) })
		for _, want := range requests {
			expect(t, conn, want)
		}
		wg.Wait()
	}
}

// File ranges are encrypted instead of being passed to sendfile.
func TestTLSEncryptsFileRanges(t *testing.T) {
	data := request(3, 3<<20+17)
	path := filepath.Join(t.TempDir(), "segment")
	if err := os.WriteFile(path, data, 0o600); err != nil {
		t.Fatal(err)
	}
	file, err := vfs.OS().Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	l, client := tlsListener(t)
	s := run(t, server.Options{Listeners: []server.Listener{l}, Limits: noAuthTimeout, Handler: handler(
		func(*server.Conn, *protocol.Frame) (server.Finish, error) {
			return func(_ context.Context, out *protocol.Encoder) server.After {
				putRecords(out, protocol.Range{File: file, Len: 100}, protocol.Range{Bytes: data[100:200_000]},
					protocol.Range{File: file, Pos: 200_000, Len: int64(len(data) - 200_000)})
				return server.After{}
			}, nil
		})})
	conn := tls.Client(s.dial(t), client)
	send(t, conn, framed(request(1, 8)))
	if got, err := receive(conn); err != nil || !bytes.HasSuffix(got, data) {
		t.Fatalf("received %s, %v; want the file's contents", brief(got), err)
	}
}

type writeCounter struct {
	net.Conn
	writes *atomic.Int32
}

func (w writeCounter) Write(p []byte) (int, error) {
	w.writes.Add(1)
	return w.Conn.Write(p)
}

// runOnPipes starts a server for a test in a synctest bubble.
func runOnPipes(t *testing.T, l server.Listener, opt server.Options) (*fixture, *pipes) {
	network := newPipes()
	opt.Listen, opt.Listeners = network.listen, []server.Listener{l}
	return run(t, opt), network
}

func TestTLSCoalescesRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, client := tlsListener(t)
		_, network := runOnPipes(t, l, server.Options{})
		var writes atomic.Int32
		conn := tls.Client(network.dial(t, func(nc net.Conn) net.Conn { return writeCounter{nc, &writes} }), client)
		roundTrip(t, conn, request(1, 8))
		writes.Store(0)
		roundTrip(t, conn, request(2, 30_000))
		if n := writes.Load(); n != 1 {
			t.Errorf("two records took %d writes, want 1", n)
		}
	})
}

func TestCertificatePrincipal(t *testing.T) {
	l, client := tlsListener(t)
	var reject atomic.Bool
	l.PrincipalName = func(c *x509.Certificate) (string, error) {
		if reject.Load() {
			return "", errors.New("no rule matches")
		}
		return c.Subject.CommonName, nil
	}
	s := run(t, server.Options{Listeners: []server.Listener{l}, Limits: noAuthTimeout, Handler: handler(
		func(c *server.Conn, _ *protocol.Frame) (server.Finish, error) {
			name, ok := c.CertificatePrincipal()
			if !ok {
				name = "none"
			}
			return func(_ context.Context, out *protocol.Encoder) server.After {
				_, _ = out.Write([]byte(name + " " + c.TLS().ServerName))
				return server.After{}
			}, nil
		})})
	anonymous := client.Clone()
	anonymous.Certificates = nil
	for want, config := range map[string]*tls.Config{"alice localhost": client, "none localhost": anonymous} {
		conn := tls.Client(s.dial(t), config)
		send(t, conn, framed(request(1, 8)))
		expect(t, conn, []byte(want))
	}
	reject.Store(true)
	conn := tls.Client(s.dial(t), client)
	_, _ = conn.Write(framed(request(1, 8)))
	expectClosed(t, conn)
}

func TestHandshakeFailuresAreLoggedOnce(t *testing.T) {
	hello := func(n int) []byte { // an incomplete ClientHello of 64 KiB in records of n bytes
		record := append(binary.BigEndian.AppendUint16([]byte{0x16, 3, 1}, uint16(n)), 1, 0, 0xff, 0xff)
		return bytes.Repeat(append(record, make([]byte, n-4)...), 3)
	}
	for _, tc := range []struct {
		name, line string
		useTLS     bool
		stream     []byte
		reason     metrics.CloseReason
	}{
		{"request", "plaintext request on a TLS listener", true, framed(request(1, 20)), metrics.ClosedWrongProtocol},
		{"hello", "TLS handshake on a plaintext listener", false, hello(100), metrics.ClosedWrongProtocol},
		{"large hello", "bytes during the handshake", true, hello(16_000), metrics.ClosedHandshake},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, _ := tlsListener(t)
			if !tc.useTLS {
				l.TLS = nil
			}
			var log bytes.Buffer
			s, network := runOnPipes(t, l, server.Options{Log: slog.New(slog.NewTextHandler(&log, nil))})
			for i := range 4 {
				if i == 3 {
					time.Sleep(time.Minute)
				}
				nc := network.dial(t, nil)
				_, _ = nc.Write(tc.stream)
				_, _ = io.ReadAll(nc)
				synctest.Wait()
			}
			if strings.Count(log.String(), tc.line) != 2 || !strings.Contains(log.String(), "suppressed=2") || s.closed(tc.reason) != 4 {
				t.Errorf("%s: %d closed as %s, with the log:\n%s", tc.name, s.closed(tc.reason), tc.reason, &log)
			}
		})
	}
}

// login is the request with which loginEcho authenticates a connection.
var login = []byte("login")

func loginEcho(c *server.Conn, f *protocol.Frame) (server.Finish, error) {
	if bytes.Equal(f.Bytes(), login) {
		c.SetAuthenticated()
	}
	return echo(c, f)
}

// Activity does not extend the time to authenticate.
func TestAuthTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, client := tlsListener(t)
		l.RequireAuth = true
		s, network := runOnPipes(t, l, server.Options{Handler: handler(loginEcho)})
		silent, active, authenticated := network.dial(t, nil), tls.Client(network.dial(t, nil), client), tls.Client(network.dial(t, nil), client)
		roundTrip(t, authenticated, login)
		for range 9 {
			time.Sleep(time.Second)
			roundTrip(t, active, request(1, 8))
		}
		time.Sleep(3 * time.Second)
		synctest.Wait()
		if n := s.closed(metrics.ClosedAuthTimeout); n != 2 {
			t.Fatalf("%d connections timed out, want 2", n)
		}
		expectClosed(t, silent)
		expectClosed(t, active)
		roundTrip(t, authenticated, request(1, 8))
	})
}

// Stalled handshakes yield to a new client at each of the limits, and never displace an authenticated one.
func TestStalledHandshakesAreEvicted(t *testing.T) {
	for _, limits := range []admission.Limits{
		{Unauthenticated: 3}, {Connections: 4}, {Descriptors: 4}, {PerListener: map[string]int{plaintext: 4}},
	} {
		synctest.Test(t, func(t *testing.T) {
			l, client := tlsListener(t)
			s, network := runOnPipes(t, l, server.Options{Limits: server.Limits{Connections: limits}})
			began, established := time.Now(), tls.Client(network.dial(t, nil), client)
			roundTrip(t, established, request(1, 8))
			var stalled []net.Conn
			for range 10 {
				nc := network.dial(t, nil)
				send(t, nc, []byte{0x16, 3})
				stalled = append(stalled, nc)
				synctest.Wait()
			}
			roundTrip(t, tls.Client(network.dial(t, nil), client), request(2, 8))
			roundTrip(t, established, request(3, 8))
			for _, nc := range stalled[:8] {
				expectClosed(t, nc)
			}
			synctest.Wait()
			if evicted, left := s.closed(metrics.ClosedEvicted), s.Stats().Unauthenticated; evicted != 8 || left != 2 || time.Since(began) > 0 {
				t.Errorf("%+v: %d evicted and %d left after %v, want 8 and 2 at once", limits, evicted, left, time.Since(began))
			}
		})
	}
}

func TestHandshakeConcurrencyIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, client := tlsListener(t)
		const clients = 200
		var computing atomic.Int32
		proceed := make(chan struct{})
		l.TLS.GetConfigForClient = func(*tls.ClientHelloInfo) (*tls.Config, error) {
			computing.Add(1)
			<-proceed
			return nil, nil
		}
		_, network := runOnPipes(t, l, server.Options{})
		var wg sync.WaitGroup
		for range clients {
			conn := tls.Client(network.dial(t, nil), client)
			wg.Go(func() {
				if err := conn.Handshake(); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		if n := computing.Load(); n == 0 || n == clients {
			t.Errorf("%d of %d handshakes are computing at once", n, clients)
		}
		close(proceed)
		wg.Wait()
	})
}

func TestUnauthenticatedClientsHaveTheirOwnBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, network := runOnPipes(t, server.Listener{Name: plaintext, RequireAuth: true}, server.Options{
			Handler: handler(loginEcho), Limits: server.Limits{MaxInFlightBytes: 1 << 20},
		})
		began, partial := time.Now(), framed(request(1, 512<<10))[:500<<10]
		for range 50 {
			nc := network.dial(t, nil)
			go func() { _, _ = nc.Write(partial) }()
		}
		synctest.Wait()
		if n := s.stats.InFlightBytes.Load(); n != 0 {
			t.Errorf("unauthenticated clients hold %d bytes of the shared budget", n)
		}
		nc := network.dial(t, nil)
		roundTrip(t, nc, login)
		roundTrip(t, nc, request(2, 900<<10))
		if waited := time.Since(began); waited > 0 {
			t.Errorf("a client waited %v", waited)
		}
	})
}

// A client that stops reading is closed, although TLS could not send its closing alert.
func TestTLSStalledResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, client := tlsListener(t)
		s, network := runOnPipes(t, l, server.Options{})
		for _, n := range []int{100, 100_000} {
			send(t, tls.Client(network.dial(t, nil), client), framed(request(1, n)))
		}
		time.Sleep(53 * time.Second)
		synctest.Wait()
		if n := s.closed(metrics.ClosedStalled); n != 2 {
			t.Errorf("%d connections were closed as stalled, want 2", n)
		}
	})
}

// FuzzUnauthenticatedFraming checks which frames reach the handler before and after login, with and without TLS.
func FuzzUnauthenticatedFraming(f *testing.F) {
	const before, after = 10_000, 20_000
	for _, useTLS := range []bool{false, true} {
		f.Add(slices.Concat(framed(nil), framed([]byte{1}), framed(request(1, before))), uint16(2), useTLS)
		f.Add(framed(request(1, before+1)), uint16(9000), useTLS)
		f.Add(slices.Concat(framed(login), framed(request(1, after)), framed([]byte{1})), uint16(9), useTLS)
		f.Add(size(-1), uint16(0), useTLS)
	}
	secure, client := tlsListener(f)
	secure.Name = "SSL"
	listeners := []server.Listener{{Name: plaintext, Addr: secure.Addr}, secure}
	for i := range listeners {
		listeners[i].RequireAuth = true
		listeners[i].MaxUnauthenticatedBytes = before
	}
	var got [][]byte
	s := run(f, server.Options{
		Listeners: listeners, Limits: server.Limits{MaxRequestBytes: after, AuthTimeout: time.Hour},
		Handler: handler(func(c *server.Conn, f *protocol.Frame) (server.Finish, error) {
			got = append(got, bytes.Clone(f.Bytes()))
			if bytes.Equal(f.Bytes(), login) {
				c.SetAuthenticated()
			}
			return nil, nil
		}),
	})
	f.Fuzz(func(t *testing.T, stream []byte, split uint16, useTLS bool) {
		at := min(int(split), len(stream))
		play := func(listener string, encrypt bool) {
			got = nil
			clientEnd, serverEnd := net.Pipe()
			var wg sync.WaitGroup
			wg.Go(func() { _ = s.ServeConn(listener, serverEnd) })
			conn := clientEnd
			if encrypt {
				conn = tls.Client(clientEnd, client)
			} else {
				wg.Go(func() { _, _ = io.Copy(io.Discard, clientEnd) }) // alerts
			}
			_, _ = conn.Write(stream[:at])
			_, _ = conn.Write(stream[at:])
			clientEnd.Close()
			wg.Wait()
		}
		play("SSL", false)
		if len(got) > 0 {
			t.Fatal("a request started without a handshake")
		}
		if useTLS {
			play("SSL", true)
		} else {
			play(plaintext, false)
		}
		var want [][]byte
		for rest := stream; len(rest) >= 4; {
			n := int(int32(binary.BigEndian.Uint32(rest)))
			if n < 0 || n > before || n > len(rest)-4 {
				break
			}
			want = append(want, rest[4:4+n])
			rest = rest[4+n:]
			if bytes.Equal(want[len(want)-1], login) {
				want = append(want, frames(rest, after)...)
				break
			}
		}
		if !slices.EqualFunc(got, want, bytes.Equal) {
			t.Fatalf("started %d requests, want %d with the stream's contents", len(got), len(want))
		}
		if n := s.Stats().Unauthenticated; n != 0 || s.stats.Panics.Load() != 0 {
			t.Fatalf("%d unauthenticated connections remain after %d panics", n, s.stats.Panics.Load())
		}
	})
}
