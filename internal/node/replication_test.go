package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/serf"
	"github.com/travisjeffery/jocko/internal/vfs"
	"github.com/travisjeffery/jocko/test/tier"
)

// host is the network of one node. Once it is killed, its listeners and connections are closed, so the node can no
// longer communicate.
type host struct {
	mu     sync.Mutex
	killed bool
	conns  []interface{ Close() error } // includes listeners
}

var errKilled = errors.New("host was killed")

// track registers c to be closed by kill. If the host is already killed, it closes c and returns false.
func (m *host) track(c interface{ Close() error }) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.killed {
		_ = c.Close()
		return false
	}
	m.conns = append(m.conns, c)
	return true
}

func (m *host) kill() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.killed = true
	for _, c := range m.conns {
		_ = c.Close()
	}
}

// env returns an Env that uses the host's network.
func (m *host) env(fs vfs.FS) Env {
	return Env{
		FS: fs,
		Listen: func(network, addr string) (net.Listener, error) {
			l, err := net.Listen(network, addr)
			if err == nil && !m.track(l) {
				err = errKilled
			}
			return &listener{l, m}, err
		},
		Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			var d net.Dialer
			c, err := d.DialContext(ctx, network, addr)
			if err == nil && !m.track(c) {
				return nil, errKilled
			}
			return c, err
		},
		Gossip: func(addr string) (memberlist.Transport, error) {
			t, err := serf.Listen(addr, slog.New(slog.DiscardHandler))
			if err != nil {
				return nil, err
			}
			g := &gossipTransport{t, m}
			m.track(g)
			return g, nil
		},
	}
}

// gossipTransport is a gossip transport that is closed with its host.
type gossipTransport struct {
	memberlist.Transport
	host *host
}

func (g *gossipTransport) Close() error { return g.Shutdown() }

func (g *gossipTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	c, err := g.Transport.DialTimeout(addr, timeout)
	if err == nil && !g.host.track(c) {
		return nil, errKilled
	}
	return c, err
}

type listener struct {
	net.Listener
	host *host
}

func (l *listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err == nil && !l.host.track(c) {
		return nil, net.ErrClosed
	}
	return c, err
}

// testCluster is an in-process cluster.
type testCluster struct {
	testing.TB
	conf  config.Map
	ports []int
	disks []*vfs.Mem
	hosts []*host
	nodes []*Node
	stops []func() error
}

// runCluster starts n nodes, each on its own host, and waits until all are ready.
func runCluster(t testing.TB, n int, overrides config.Map) *testCluster {
	t.Helper()
	s := &testCluster{
		TB: t, ports: freePorts(t, n), disks: make([]*vfs.Mem, n), hosts: make([]*host, n),
		nodes: make([]*Node, n), stops: make([]func() error, n),
	}
	var join []string
	for _, p := range s.ports {
		join = append(join, fmt.Sprintf("127.0.0.1:%d", p))
	}
	s.conf = config.Map{
		"cluster.bootstrap.expect": fmt.Sprint(n), "cluster.join": strings.Join(join, ","),
	}
	maps.Copy(s.conf, overrides)
	for i := range n {
		s.disks[i] = vfs.NewMem()
		s.start(i)
	}
	for i := range n {
		s.ready(i)
	}
	return s
}

// start starts a node on its disk.
func (s *testCluster) start(i int) {
	s.Helper()
	s.hosts[i] = &host{}
	env := s.hosts[i].env(s.disks[i])
	if testing.Verbose() {
		env.Logger = slog.New(slog.NewTextHandler(s.Output(), nil)).With("at", i)
	}
	conf := maps.Clone(s.conf)
	conf["serf.listener"] = fmt.Sprintf("127.0.0.1:%d", s.ports[i])
	s.nodes[i], _, s.stops[i] = launch(s, env, conf)
}

func (s *testCluster) ready(i int) {
	s.Helper()
	select {
	case <-s.nodes[i].Ready():
	case <-time.After(testTimeout):
		s.Fatalf("timed out waiting for node %d to be ready: %s", i, *s.nodes[i].notReadyReason.Load())
	}
}

// kill kills node i. policy determines what survives on its disk.
func (s *testCluster) kill(i int, policy vfs.Policy, seed uint64) {
	s.hosts[i].kill()
	s.disks[i] = s.disks[i].Crash(policy, seed)
	go s.stops[i]()
}

// partition returns a partition's metadata as seen by node at.
func (s *testCluster) partition(at int, topic string, partition int32) *metadata.Partition {
	if t := s.nodes[at].store.Image().Topic(topic); t != nil {
		return t.Partitions[partition]
	}
	return nil
}

// awaitPartition waits until a partition's metadata on node at satisfies cond.
func (s *testCluster) awaitPartition(at int, topic string, partition int32, what string,
	cond func(*metadata.Partition) bool,
) *metadata.Partition {
	s.Helper()
	for end := time.Now().Add(testTimeout); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if p := s.partition(at, topic, partition); p != nil && cond(p) {
			return p
		}
	}
	s.Fatalf("%s-%d: not %s: %+v", topic, partition, what, s.partition(at, topic, partition))
	return nil
}

// indexOf returns the index of the node with the given broker ID.
func (s *testCluster) indexOf(id metadata.BrokerID) int {
	return slices.IndexFunc(s.nodes, func(n *Node) bool { return n.store.Self() == id })
}

// client returns a client for the running nodes.
func (s *testCluster) client(opts ...kgo.Opt) *kgo.Client {
	s.Helper()
	var seeds []string
	for i, n := range s.nodes {
		if !s.hosts[i].killed {
			seeds = append(seeds, n.Addr())
		}
	}
	return client(s, "", append([]kgo.Opt{
		kgo.SeedBrokers(seeds...), kgo.MetadataMinAge(10 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }),
	}, opts...)...)
}

// In each round the leader loses power and its unflushed data. It rejoins as a follower before the next round.
func TestAcknowledgedRecordsSurviveLeaderCrash(t *testing.T) {
	tier.Integration(t)
	s := runCluster(t, 3, nil)
	cl := s.client()
	if _, err := kadm.NewClient(cl).CreateTopic(testContext(t), 1, 3, nil, "t"); err != nil {
		t.Fatal(err)
	}
	written := 0
	write := func(n int) {
		produce(t, cl, "t", written, written+n)
		written += n
	}
	for round := range 2 {
		write(100)
		p := s.awaitPartition(round%3, "t", 0, "in sync", func(p *metadata.Partition) bool {
			return len(p.ISR) == 3 && p.Leader >= 0
		})
		victim := s.indexOf(p.Leader)
		s.kill(victim, vfs.Reordered, uint64(round))
		start := time.Now()
		write(1)
		t.Logf("round %d: next acknowledgement after %v", round, time.Since(start))
		write(100)
		s.start(victim)
		s.ready(victim)
	}
	p := s.awaitPartition(0, "t", 0, "in sync", func(p *metadata.Partition) bool { return len(p.ISR) == 3 })
	consume(t, s.nodes[s.indexOf(p.Leader)].Addr(), "t", written)
}

// Each node is shut down cleanly and restarted in turn. It transfers its leaderships first, so the producer is
// barely interrupted.
func TestRollingRestart(t *testing.T) {
	tier.Integration(t)
	s := runCluster(t, 3, nil)
	cl := s.client()
	if _, err := kadm.NewClient(cl).CreateTopic(testContext(t), 1, 3, nil, "t"); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	var producer sync.WaitGroup
	written, gap := 0, time.Duration(0)
	producer.Go(func() {
		for last := time.Now(); ctx.Err() == nil; written++ {
			produce(t, cl, "t", written, written+1)
			gap, last = max(gap, time.Since(last)), time.Now()
		}
	})
	for i := range s.nodes {
		s.awaitPartition(i, "t", 0, "in sync", func(p *metadata.Partition) bool { return len(p.ISR) == 3 })
		if err := s.stops[i](); err != nil {
			t.Error(err)
		}
		s.hosts[i].kill()
		s.start(i)
		s.ready(i)
	}
	stop()
	producer.Wait()
	t.Logf("wrote %d records, longest gap between acknowledgements: %v", written, gap)
	p := s.awaitPartition(0, "t", 0, "in sync", func(p *metadata.Partition) bool { return len(p.ISR) == 3 })
	consume(t, s.nodes[s.indexOf(p.Leader)].Addr(), "t", written)
}

// retryAdmin retries call until it succeeds. It uses a new client each time, because a client that cannot reach a
// coordinator does not look for another.
func (s *testCluster) retryAdmin(call func(*kadm.Client) error) {
	s.Helper()
	err := errKilled
	for end := time.Now().Add(testTimeout); err != nil && time.Now().Before(end); {
		adm := kadm.NewClient(s.client())
		err = call(adm)
		adm.Close()
	}
	if err != nil {
		s.Fatal(err)
	}
}

// A group's committed offsets, including the latest, survive the loss of its coordinator.
func TestOffsetsSurviveCoordinatorFailover(t *testing.T) {
	tier.Integration(t)
	s := runCluster(t, 3, config.Map{"offsets.topic.num.partitions": "1"})
	if _, err := kadm.NewClient(s.client()).CreateTopic(testContext(t), 1, 3, nil, "t"); err != nil {
		t.Fatal(err)
	}
	commit := func(at int64) {
		t.Helper()
		o := make(kadm.Offsets)
		o.AddOffset("t", 0, at, -1)
		s.retryAdmin(func(adm *kadm.Client) error {
			return adm.CommitAllOffsets(testContext(t), "g", o)
		})
	}
	commit(1)
	p := s.awaitPartition(0, "__consumer_offsets", 0, "in sync", func(p *metadata.Partition) bool {
		return len(p.ISR) == 3 && p.Leader >= 0
	})
	commit(7)
	s.kill(s.indexOf(p.Leader), vfs.Synced, 0)
	start := time.Now()
	var got kadm.OffsetResponses
	s.retryAdmin(func(adm *kadm.Client) (err error) {
		got, err = adm.FetchOffsets(testContext(t), "g")
		return err
	})
	if o, _ := got.Lookup("t", 0); o.At != 7 {
		t.Fatalf("committed offset: got %d, want 7", o.At)
	}
	t.Log("group available again after", time.Since(start))
	commit(8)
}
