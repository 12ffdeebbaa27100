package serf

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/testing/virtualnet"
)

// testCluster is a set of gossiping nodes on an in-memory network.
type testCluster struct {
	t     *testing.T
	net   *virtualnet.Network
	dials atomic.Int64 // by all started nodes
}

// maxNodeID is the highest node ID in a testCluster. IDs start at 1.
const maxNodeID = 5

func newTestCluster(t *testing.T) *testCluster {
	t.Cleanup(func() { time.Sleep(time.Minute) }) // memberlist does not wait for its probes on shutdown
	v := &testCluster{t: t, net: virtualnet.New()}
	for id := 1; id <= maxNodeID; id++ {
		v.net.Host(host(id)) // a dial to a node that has not started is refused instead of timing out
	}
	return v
}

func host(id int) string    { return fmt.Sprintf("10.0.0.%d", id) }
func address(id int) string { return host(id) + ":7946" }

// openTransport opens the gossip port of node id.
func (v *testCluster) openTransport(id int) memberlist.Transport {
	v.t.Helper()
	transport, err := v.net.Host(host(id)).Gossip(address(id))
	if err != nil {
		v.t.Fatal(err)
	}
	return transport
}

// dialCounter is a transport that counts its dials.
type dialCounter struct {
	memberlist.Transport
	dials *atomic.Int64
}

func (c dialCounter) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	c.dials.Add(1)
	return c.Transport.DialTimeout(addr, timeout)
}

type testNode struct {
	*Serf
	log  *logRecorder
	stop func()

	mu     sync.Mutex
	failed []int32
}

// logRecorder records log messages.
type logRecorder struct {
	slog.Handler
	mu   sync.Mutex
	text []string
}

func (l *logRecorder) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo
}

func (l *logRecorder) Handle(_ context.Context, r slog.Record) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text = append(l.text, r.Message)
	return nil
}

func (l *logRecorder) count(text string) (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, line := range l.text {
		if strings.Contains(line, text) {
			n++
		}
	}
	return n
}

// unusedStreams is the Streams of a node that gossips on its Serf port. Package node tests the tunnel.
type unusedStreams struct{ net.Listener }

func (unusedStreams) Dial(string, time.Duration) (net.Conn, error) { return nil, net.ErrClosed }

func (v *testCluster) openStreams(id int) Streams {
	v.t.Helper()
	listener, err := v.net.Host(host(id)).Listen("tcp", host(id)+":9093")
	if err != nil {
		v.t.Fatal(err)
	}
	return unusedStreams{listener}
}

// start starts node id on its own host, with the given seeds.
func (v *testCluster) start(id int32, o Options, join ...int) *testNode {
	v.t.Helper()
	n := &testNode{log: &logRecorder{Handler: slog.DiscardHandler}}
	o.Transport = dialCounter{v.openTransport(int(id)), &v.dials}
	o.Self.ID, o.Self.Directory = id, protocol.UUID{byte(id)}
	o.Streams = v.openStreams(int(id))
	o.Self.Address = fmt.Sprintf("host%d:9093", id)
	for _, j := range join {
		o.Join = append(o.Join, address(j))
	}
	o.OnChange = func() {}
	o.OnFailure = func(failed Node) {
		n.mu.Lock()
		defer n.mu.Unlock()
		n.failed = append(n.failed, failed.ID)
	}
	o.Log = slog.New(n.log)
	var err error
	if n.Serf, err = Start(o); err != nil {
		v.t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	n.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-done; err != nil {
			v.t.Error(err)
		}
	})
	return n
}

func (n *testNode) alive() (ids []int32) {
	for _, other := range n.Nodes() {
		if other.Alive {
			ids = append(ids, other.ID)
		}
	}
	slices.Sort(ids)
	return ids
}

func (n *testNode) want(t *testing.T, ids ...int32) {
	t.Helper()
	if got := n.alive(); !slices.Equal(got, ids) {
		t.Errorf("node %d sees %v, want %v", n.opt.Self.ID, got, ids)
	}
}

// slowListener is a listener whose Accept calls afterClose a second after Close, and only then returns.
type slowListener struct {
	net.Listener
	afterClose func()
}

func (l slowListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		time.Sleep(time.Second)
		l.afterClose()
	}
	return conn, err
}

// A message that arrives during the library's Shutdown waits for a mutex. If Shutdown in turn waited for a timer,
// virtual time would stop.
func TestLibraryShutdownDoesNotWaitForTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newTestCluster(t)
		listener, err := v.net.Host(host(1)).Listen("tcp", host(1)+":7947")
		if err != nil {
			t.Fatal(err)
		}
		var n *testNode
		var ended bool
		n = v.start(1, Options{SeedListener: slowListener{listener, func() {
			ended = true
			select {
			case <-n.serf.ShutdownCh():
			default:
				t.Error("the library's Shutdown waits for a task")
			}
		}}})
		synctest.Wait()
		n.stop()
		if !ended {
			t.Error("a task outlives Run")
		}
	})
}

var secret = []byte("0123456789abcdef0123456789abcdef")

// TestNodesFindEachOther starts the seed last. The other nodes must retry until it is up.
func TestNodesFindEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newTestCluster(t)
		o := Options{Keys: [][]byte{secret}, Self: Node{Rack: "r", Expect: 3}}
		two := v.start(2, o, 1)
		three := v.start(3, o, 1)
		time.Sleep(time.Minute)
		two.want(t, 2)
		if n := two.log.count("seed node unreachable"); n != 1 {
			t.Errorf("%d log lines about the unreachable seed in a minute", n)
		}
		one := v.start(1, o)
		time.Sleep(2 * time.Second)
		for _, n := range []*testNode{one, two, three} {
			n.want(t, 1, 2, 3)
		}
		time.Sleep(10 * time.Second) // Update waits for its retransmissions, which those of the joins would delay
		if err := two.Update(func(n *Node) { n.Cluster, n.ID = "c", 22 }); err != nil {
			t.Error(err)
		}
		time.Sleep(2 * time.Second)
		i := slices.IndexFunc(one.Nodes(), func(n Node) bool { return n.ID == 22 })
		if i < 0 {
			t.Fatalf("node 1 did not receive the update: %+v", one.Nodes())
		}
		want := Node{
			Directory: protocol.UUID{2}, ID: 22, Cluster: "c", Rack: "r", Address: "host2:9093",
			Expect: 3, Alive: true,
		}
		if got := one.Nodes()[i]; got != want {
			t.Errorf("node 1 has %+v, want %+v", got, want)
		}
		if got := one.Address(protocol.UUID{3}); got != "host3:9093" {
			t.Errorf("address of node 3: got %q, want host3:9093", got)
		}

		three.stop() // graceful leave
		time.Sleep(time.Second)
		one.want(t, 1, 22)
		two.serf.Shutdown() // as if it had died
		time.Sleep(time.Minute)
		one.want(t, 1)
		one.mu.Lock()
		// Depending on gossip order, node 3 may also be reported as failed before its leave arrives.
		if !slices.Contains(one.failed, 22) || slices.Contains(one.failed, 1) {
			t.Errorf("reported as failed: %v", one.failed)
		}
		one.mu.Unlock()
		one.stop()
		two.stop()
	})
}

// TestKnownSeedsAreNotRejoined checks that connected nodes stop joining. Only memberlist's push/pull sync, every 30
// seconds, opens connections.
func TestKnownSeedsAreNotRejoined(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newTestCluster(t)
		var all []*testNode
		for id := range int32(5) {
			all = append(all, v.start(id+1, Options{Keys: [][]byte{secret}}, 1, 2, 3, 4, 5))
		}
		time.Sleep(time.Minute)
		for _, n := range all {
			n.want(t, 1, 2, 3, 4, 5)
		}
		if dials := v.dials.Load(); dials > 50 {
			t.Errorf("got %d dials in a minute, want at most 50", dials)
		}
		for _, n := range all {
			n.stop()
		}
		time.Sleep(10 * time.Second) // memberlist does not wait for its probes
	})
}

// TestForeignNodesAreRejected covers nodes with no key, a different key or a different cluster ID.
func TestForeignNodesAreRejected(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v := newTestCluster(t)
		one := v.start(1, Options{Keys: [][]byte{secret}, Self: Node{Cluster: "a"}})
		foreign := []*testNode{
			v.start(2, Options{Self: Node{Cluster: "a"}}, 1),
			v.start(3, Options{Keys: [][]byte{[]byte(strings.Repeat("x", 32))}}, 1),
			v.start(4, Options{Keys: [][]byte{secret}, Self: Node{Cluster: "b"}}, 1),
		}
		time.Sleep(time.Minute)
		for _, s := range foreign {
			s.want(t, s.opt.Self.ID)
			if s.log.count("seed node unreachable") != 1 {
				t.Errorf("node %d logs %q", s.opt.Self.ID, s.log.text)
			}
			s.stop()
		}
		one.want(t, 1)
		one.stop()
	})
}

func TestKeyRotation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		v, next := newTestCluster(t), Key([]byte("next"))
		nodes := []*testNode{v.start(1, Options{Keys: [][]byte{secret}}), v.start(2, Options{Keys: [][]byte{secret}}, 1)}
		for _, keys := range [][][]byte{{secret, next}, {next, secret}, {next}} {
			for _, n := range nodes {
				if err := n.SetKeys(keys); err != nil {
					t.Fatal(err)
				}
				time.Sleep(30 * time.Second)
				nodes[0].want(t, 1, 2)
			}
		}
		nodes = append(nodes, v.start(3, Options{Keys: [][]byte{secret, next}}, 1), v.start(4, Options{Keys: [][]byte{next}}, 1))
		time.Sleep(time.Minute)
		nodes[0].want(t, 1, 2, 4)
		for _, n := range nodes {
			n.stop()
		}
	})
}

func TestLibraryLogIsDeduplicated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &logRecorder{Handler: slog.DiscardHandler}
		w := newLogWriter(slog.New(l))
		for range 3 {
			fmt.Fprintln(w, "[ERR] memberlist: Decrypt packet failed: bad key from=10.0.0.1:4000")
			fmt.Fprintln(w, "[ERR] memberlist: Decrypt packet failed: bad key from=10.0.0.1:4001")
			fmt.Fprintln(w, "[ERR] memberlist: Decrypt packet failed: bad key from=10.0.0.2:4000")
			fmt.Fprintln(w, "[DEBUG] serf: nothing")
		}
		if len(l.text) != 2 || l.text[0] != "gossip: Decrypt packet failed: bad key from=10.0.0.1:4000" {
			t.Errorf("%q", l.text)
		}
		time.Sleep(repeatInterval)
		fmt.Fprintln(w, "[ERR] memberlist: Decrypt packet failed: bad key from=10.0.0.1:4000")
		if len(l.text) != 3 {
			t.Errorf("%q", l.text)
		}
	})
}

func TestJoinTargets(t *testing.T) {
	for _, c := range []struct{ seed, self, want string }{
		{"a", "10.0.0.1:7946", "a:7946"},
		{"a", "10.0.0.1:17946", "a:17946 a:7946"},
		{"a:1", "10.0.0.1:17946", "a:1"},
		{"[::2]", "[::1]:7946", "[::2]:7946"},
		{"::2", "[::1]:7946", "[::2]:7946"},
		{"127.0.0.1", "127.0.0.1:8046", "127.0.0.1:7946"},
		{"10.0.0.2", "10.0.0.1:17946", ""},
	} {
		alive := map[string]bool{c.self: true, "10.0.0.2:17946": true}
		if got := strings.Join(joinTargets(c.seed, c.self, alive), " "); got != c.want {
			t.Errorf("seed %s from %s: got %q, want %q", c.seed, c.self, got, c.want)
		}
	}
}
