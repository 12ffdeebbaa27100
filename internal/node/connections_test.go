package node

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/testing/virtualnet"
	"github.com/travisjeffery/jocko/test/hostile"
)

const (
	brokerHost   = "10.0.0.1"
	strongSecret = "the secret of this test alone"
)

// exposedNode is a node on an in-memory network, with the listeners INTERNAL on port 9092 and EXTERNAL on port 9094.
type exposedNode struct {
	*runningNode
	t       *testing.T
	network *virtualnet.Network
}

func launchExposed(t *testing.T, env Env, overrides config.Map) *exposedNode {
	network := virtualnet.New()
	host := network.Host(brokerHost)
	env.Listen, env.Dial, env.Gossip = host.Listen, host.Dial, host.Gossip
	env.SkipBootstrapDelay = true
	env.LookupIP = func(_ context.Context, _, name string) ([]netip.Addr, error) {
		if name != "app" {
			return nil, errors.New("no such host")
		}
		return []netip.Addr{netip.MustParseAddr("10.0.0.7")}, nil
	}
	cfg := config.Map{
		"listeners": "INTERNAL://10.0.0.1:9092,EXTERNAL://10.0.0.1:9094", "inter.broker.listener.name": "INTERNAL",
		"listener.security.protocol.map": "INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT",
	}
	maps.Copy(cfg, overrides)
	n := &exposedNode{launch(t, env, cfg), t, network}
	n.dial = network.Host("10.0.0.100").Dial
	return n
}

// connect opens a connection and waits until the node has reacted.
func (n *exposedNode) connect(from string, port int) net.Conn {
	n.t.Helper()
	nc, err := n.network.Host(from).Dial(n.t.Context(), "tcp", fmt.Sprint(brokerHost, ":", port))
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() { nc.Close() })
	synctest.Wait()
	return nc
}

// state sends ApiVersions and returns "served", "waiting" or "closed".
func state(nc net.Conn) string {
	_ = nc.SetDeadline(time.Now().Add(10 * time.Millisecond))
	_, _ = nc.Write([]byte("\x00\x00\x00\x0a\x00\x12\x00\x00\x00\x00\x00\x01\xff\xff"))
	switch _, err := nc.Read(make([]byte, 4096)); {
	case err == nil:
		return "served"
	case errors.Is(err, os.ErrDeadlineExceeded):
		return "waiting"
	}
	return "closed"
}

func (n *exposedNode) expect(want string, conns ...net.Conn) {
	n.t.Helper()
	for i, nc := range conns {
		if got := state(nc); got != want {
			n.t.Errorf("connection %d is %s, want %s", i, got, want)
		}
	}
}

// alter changes a cluster-wide default through a connection that it closes again.
func (n *exposedNode) alter(change string) {
	n.t.Helper()
	cl := client(n.t, n.runningNode)
	if code, text := alterConfig(n.t, cl, "cluster", change, false); code != 0 {
		n.t.Fatalf("%s: error %d %s", change, code, text)
	}
	cl.Close()
	synctest.Wait()
}

func isOpen(nc net.Conn) bool {
	_ = nc.SetReadDeadline(time.Now().Add(time.Microsecond))
	_, err := io.Copy(io.Discard, nc)
	return errors.Is(err, os.ErrDeadlineExceeded)
}

// On every port, a flood of connections or of bytes is bounded, displaces only its sender, and is audited and counted.
func TestFloodDisplacesOnlyItself(t *testing.T) {
	const flood, limit = 60, 40
	for _, port := range []struct {
		listener string
		number   int
		message  []byte // is never completed
		fits     int
	}{
		{"EXTERNAL", 9094, hostile.IncompleteRequest, 33},
		{"cluster", 9093, hostile.IncompleteTLS, 0},
		{"serf", 7946, hostile.IncompleteGossip, 20},
		{"admin", 9680, hostile.IncompleteHTTP, 33},
	} {
		t.Run(port.listener, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				audit := filepath.Join(t.TempDir(), "audit.log")
				n := launchExposed(t, Env{Files: 24 * limit}, config.Map{
					"listener.security.protocol.map": "INTERNAL:PLAINTEXT,EXTERNAL:SASL_PLAINTEXT",
					"sasl.enabled.mechanisms":        "SCRAM-SHA-256", "max.unauthenticated.connections": fmt.Sprint(limit),
					"cluster.bootstrap.expect": "1", "serf.listener": "10.0.0.1:7946", "cluster.secret": strongSecret,
					"admin.listener": "10.0.0.1:9680", "audit.log.file": audit,
				})
				n.awaitReady(t)
				bystander := n.connect("10.0.0.2", port.number)
				for _, message := range [][]byte{nil, port.message} {
					var conns []net.Conn
					for range flood {
						nc := n.connect("10.0.0.66", port.number)
						go nc.Write(message)
						synctest.Wait()
						conns = append(conns, nc)
					}
					most := limit - 1
					if message != nil {
						most = port.fits
					}
					if open := slices.DeleteFunc(conns, func(nc net.Conn) bool { return !isOpen(nc) }); len(open) > most {
						t.Errorf("%d connections with %d bytes each are open, want at most %d", len(open), len(message), most)
					}
					if !isOpen(bystander) {
						t.Fatal("the connection of another address was closed")
					}
					probe := n.connect("10.0.0.66", 9680)
					_, _ = io.WriteString(probe, "GET /healthz HTTP/1.0\r\n\r\n")
					_ = probe.SetReadDeadline(time.Now().Add(time.Millisecond))
					if response, err := io.ReadAll(probe); !bytes.Contains(response, []byte("200 OK")) {
						t.Errorf("health check: %q, %v", response, err)
					}
				}
				scrape := httptest.NewRecorder()
				n.metrics.Handler().ServeHTTP(scrape, httptest.NewRequest("GET", "/metrics", nil))
				if err := n.Stop(); err != nil {
					t.Fatal(err)
				}
				lines, _ := os.ReadFile(audit)
				for _, reason := range []string{"unauthenticated_evicted", "unauthenticated_bytes"} {
					series := fmt.Sprintf(`jocko_admission_rejections_total{listener=%q,reason=%q}`, port.listener, reason)
					if !strings.Contains(scrape.Body.String(), series) || !bytes.Contains(lines, []byte(reason)) {
						t.Errorf("%s is not both counted and audited:\n%s", reason, lines)
					}
				}
				if bytes.Contains(lines, []byte("10.0.0.2:")) {
					t.Errorf("the other address was audited:\n%s", lines)
				}
			})
		})
	}
}

func TestAddressLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := launchExposed(t, Env{}, config.Map{
			"max.connections.per.ip": "0", "max.connections.per.ip.overrides": "10.0.0.100:9,10.0.0.2:2",
		})
		n.awaitReady(t)
		first, second := n.connect("10.0.0.2", 9092), n.connect("10.0.0.2", 9094)
		n.expect("served", first, second)
		n.expect("closed", n.connect("10.0.0.2", 9094), n.connect("10.0.0.3", 9092), n.connect("10.0.0.7", 9092))
		first.Close()
		synctest.Wait()
		n.expect("served", n.connect("10.0.0.2", 9094))

		n.alter("max.connections.per.ip=1")
		n.alter("max.connections.per.ip.overrides=10.0.0.100:9,10.0.0.2:0,unknown:5,app:2")
		n.expect("served", second, n.connect("10.0.0.3", 9092), n.connect("10.0.0.7", 9092), n.connect("10.0.0.7", 9092))
		n.expect("closed", n.connect("10.0.0.2", 9092), n.connect("10.0.0.3", 9092), n.connect("10.0.0.7", 9092))

		err := launchExposed(t, Env{}, config.Map{"max.connections.per.ip.overrides": "unknown:0"}).awaitStartFailure(t)
		if !strings.Contains(err.Error(), "max.connections.per.ip.overrides") {
			t.Errorf("with an unknown host: %v", err)
		}
	})
}

// The limits of KIP-402.
func TestBrokerAndListenerLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := launchExposed(t, Env{}, config.Map{"listener.name.external.max.connections": "2"})
		n.awaitReady(t)
		const from = "10.0.0.2"
		a, b, c := n.connect(from, 9094), n.connect(from, 9094), n.connect(from, 9094)
		n.expect("served", a, b)
		n.expect("waiting", c)
		n.alter("listener.name.external.max.connections=9")
		n.expect("served", c)

		n.alter("max.connections=3")
		d := n.connect(from, 9094)
		n.expect("waiting", d)
		d.Close()
		time.Sleep(2 * time.Second)
		n.expect("served", a, c)
		internal := n.connect(from, 9092) // displaces the least recently used
		time.Sleep(2 * time.Second)
		n.expect("closed", b)
		n.expect("served", a, c, internal)
	})
}

// The limits of KIP-612.
func TestListenerConnectionRates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := launchExposed(t, Env{}, config.Map{"quota.window.num": "2", "max.connection.creation.rate": "10"})
		n.awaitReady(t)
		served := func(port int) (count int) {
			time.Sleep(time.Minute)
			for range 15 {
				if state(n.connect("10.0.0.2", port)) == "served" {
					count++
				}
			}
			return count
		}
		if external := served(9094); external != 10 {
			t.Errorf("%d connections were served at once at a broker rate of 10", external)
		}
		n.expect("served", n.connect("10.0.0.2", 9092)) // the inter-broker listener is exempt
		n.alter("listener.name.external.max.connection.creation.rate=3")
		if external, internal := served(9094), served(9092); external != 3 || internal != 10 {
			t.Errorf("%d external and %d internal connections were served at once, want 3 and 10", external, internal)
		}
	})
}

func TestWeakSecretIsRejectedOffLoopback(t *testing.T) {
	for secret, accepted := range map[string]bool{
		"kafka": false, "kafka-2026!": false, "abcabcabcabcabc": false, "Vq7sT0xk2LmD": true, strings.Repeat("password", 5): false,
		strongSecret + "\naccept: kafka": false, "0Qw8kZ1mVx7Lr3Tb9HsNcA==": true, "5f2c9e0a71b4d8366e1fa0c47d92b358": true,
	} {
		for _, host := range []string{"127.0.0.1", ""} {
			p := &peers{conf: &config.Cluster{Listen: config.Endpoint{Host: "127.0.0.1"}, Gossip: config.Endpoint{Host: host}}}
			disk := vfs.NewVolatile()
			replaceSecretFile(t, disk, secret)
			for _, static := range []config.Map{{"cluster.secret": secret}, {"cluster.secret.file": secretPath}} {
				var log bytes.Buffer
				p.n = &Node{static: config.NewBroker(static), env: Env{FS: disk, Logger: slog.New(slog.NewTextHandler(&log, nil))}}
				if err := p.loadSecrets(); (err == nil) != (accepted || host != "") {
					t.Errorf("%v on %q: %v", static, host, err)
				}
				if warned := strings.Contains(log.String(), "cluster secret is short"); warned != (accepted && host == "" && len(secret) < 20) {
					t.Errorf("%v on %q: logged %q", static, host, &log)
				}
			}
		}
	}
}

func TestLogDirectoriesArePrivate(t *testing.T) {
	root := t.TempDir()
	existing, created := filepath.Join(root, "existing"), filepath.Join(root, "created")
	if err := errors.Join(os.Mkdir(existing, 0o755), os.Chmod(existing, 0o755)); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		n := run(t, Env{FS: vfs.OSWithSpareSpace()}, config.Map{"log.dirs": existing + "," + created})
		produce(t, client(t, n), "t", 0, 1)
	})
	err := filepath.Walk(root, func(path string, info os.FileInfo, err error) error {
		if err == nil && path != root && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s has mode %v", path, info.Mode())
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
