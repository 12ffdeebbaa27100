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
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/server"
	"github.com/travisjeffery/jocko/internal/testing/virtualnet"
)

// testCluster is a cluster on an in-memory network. It must be used inside a synctest bubble.
type testCluster struct {
	testing.TB
	network *virtualnet.Network
	conf    config.Map
	logger  *slog.Logger // of the nodes that start from now on; nil for the default
	disks   []*vfs.Mem
	nodes   []*runningNode
	killed  []*atomic.Bool // by node; set when its current run is killed
	// customize, if not nil, changes what node i starts with.
	customize func(i int, env *Env, conf config.Map)
}

// hostAddress returns the IP address of node i.
func hostAddress(i int) string { return fmt.Sprint("10.0.0.", i+1) }

var errKilled = errors.New("node was killed")

// newCluster returns a cluster that bootstraps when n nodes have been added and started.
func newCluster(t testing.TB, n int, overrides config.Map) *testCluster {
	var join []string
	for i := range n {
		join = append(join, hostAddress(i))
	}
	conf := config.Map{"cluster.bootstrap.expect": fmt.Sprint(n), "cluster.join": strings.Join(join, ",")}
	if overrides["cluster.secret.file"] == "" {
		conf["cluster.secret"] = "the secret of a test cluster"
	}
	maps.Copy(conf, overrides)
	t.Cleanup(func() { time.Sleep(time.Minute) }) // memberlist does not wait for its probes on shutdown
	return &testCluster{TB: t, network: virtualnet.New(), conf: conf}
}

// runCluster starts n nodes, each on its own host, and waits until all are ready.
func runCluster(t testing.TB, n int, overrides config.Map) *testCluster {
	t.Helper()
	s := newCluster(t, n, overrides)
	for range n {
		s.start(s.add())
	}
	for i := range n {
		s.ready(i)
	}
	return s
}

// add adds a stopped node with an empty disk and returns its index.
func (s *testCluster) add() int {
	s.disks = append(s.disks, vfs.NewMem())
	s.nodes = append(s.nodes, nil)
	s.killed = append(s.killed, nil)
	return len(s.nodes) - 1
}

// start starts a node on its disk.
func (s *testCluster) start(i int) {
	s.Helper()
	host := s.network.Host(hostAddress(i))
	killed := new(atomic.Bool)
	env := Env{
		FS: s.disks[i], Listen: host.Listen, Gossip: host.Gossip, Logger: s.logger,
		Bind: func(addr string) (server.Socket, error) { return server.Probe(host.Listen, addr) },
		Dial: func(ctx context.Context, network, addr string) (net.Conn, error) {
			if killed.Load() {
				return nil, errKilled
			}
			return host.Dial(ctx, network, addr)
		},
	}
	if env.Logger == nil && testing.Verbose() {
		env.Logger = slog.New(slog.NewTextHandler(s.Output(), nil)).With("at", i)
	}
	conf := maps.Clone(s.conf)
	conf["listeners"] = "PLAINTEXT://" + hostAddress(i) + ":9092"
	if s.customize != nil {
		s.customize(i, &env, conf)
	}
	s.killed[i] = killed
	s.nodes[i] = launch(s, env, conf)
	s.nodes[i].dial = s.network.Host("10.0.1.1").Dial
}

func (s *testCluster) ready(i int) {
	s.Helper()
	s.nodes[i].awaitReady(s)
}

// kill kills node i. policy determines what survives on its disk.
func (s *testCluster) kill(i int, policy vfs.Policy, seed uint64) {
	s.killed[i].Store(true)
	s.network.Host(hostAddress(i)).Kill()
	s.disks[i] = s.disks[i].Crash(policy, seed)
	s.nodes[i].Cancel()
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
	for end := time.Now().Add(testTimeout); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if p := s.partition(at, topic, partition); p != nil && cond(p) {
			return p
		}
	}
	s.Fatalf("%s-%d: not %s: %+v", topic, partition, what, s.partition(at, topic, partition))
	return nil
}

// indexOf returns the index of the node with the given broker ID.
func (s *testCluster) indexOf(id metadata.BrokerID) int {
	return slices.IndexFunc(s.nodes, func(n *runningNode) bool { return n.store.Self() == id })
}

// client returns a client for the running nodes.
func (s *testCluster) client(opts ...kgo.Opt) *kgo.Client {
	s.Helper()
	var seeds []string
	for i, n := range s.nodes {
		select {
		case <-n.Done():
		default:
			if !s.killed[i].Load() {
				seeds = append(seeds, n.Addr())
			}
		}
	}
	return client(s, s.nodes[0], append([]kgo.Opt{
		kgo.SeedBrokers(seeds...), kgo.MetadataMinAge(10 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond }),
	}, opts...)...)
}

// In each round the leader loses power and its unflushed data. It rejoins as a follower before the next round.
func TestAcknowledgedRecordsSurviveLeaderCrash(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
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
		consume(t, s.nodes[s.indexOf(p.Leader)], "t", written)
	})
}

// produceInterval paces a background producer. Requests take no virtual time, so the clock would otherwise stand still.
const produceInterval = 20 * time.Millisecond

// Each node is shut down cleanly and restarted in turn. It transfers its leaderships first, so the producer is
// barely interrupted.
func TestRollingRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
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
				gap = max(gap, time.Since(last))
				last = time.Now()
				time.Sleep(produceInterval)
			}
		})
		for i := range s.nodes {
			s.awaitPartition(i, "t", 0, "in sync", func(p *metadata.Partition) bool { return len(p.ISR) == 3 })
			if err := s.nodes[i].Stop(); err != nil {
				t.Error(err)
			}
			s.start(i)
			s.ready(i)
		}
		stop()
		producer.Wait()
		t.Logf("wrote %d records, longest gap between acknowledgements: %v", written, gap)
		p := s.awaitPartition(0, "t", 0, "in sync", func(p *metadata.Partition) bool { return len(p.ISR) == 3 })
		consume(t, s.nodes[s.indexOf(p.Leader)], "t", written)
	})
}

// retryAdmin retries call until it succeeds. It uses a new client each time, because a client that cannot reach a
// coordinator does not look for another.
func (s *testCluster) retryAdmin(call func(*kadm.Client) error) {
	s.Helper()
	err := errKilled
	for end := time.Now().Add(testTimeout); err != nil && time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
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
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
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
	})
}
