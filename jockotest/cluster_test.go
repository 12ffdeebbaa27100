package jockotest_test

import (
	"context"
	"fmt"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	tool "github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/jockotest"
	"github.com/travisjeffery/jocko/test/tier"
)

// settleTime is the virtual time in which a cluster detects a fault or recovers from one.
const settleTime = 30 * time.Second

func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	t.Cleanup(cancel)
	return ctx
}

func TestClusterOfOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := jockotest.StartCluster(t, 1)
		c.CreateTopic("before", 1)
		c.Brokers[0].Pause()
		time.Sleep(settleTime)
		c.Brokers[0].Resume()
		c.Brokers[0].Restart()
		c.CreateTopic("after", 1)
	})
}

// In a container, a listener that advertises localhost leads to only one broker.
func TestAdminWithOneReachableBroker(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := jockotest.StartCluster(t, 3, jockotest.Authorizer("User:ANONYMOUS"))
		for i, b := range c.Brokers {
			adm := tool.Wrap(client(t, b, kgo.Dialer(func(ctx context.Context, network, addr string) (net.Conn, error) {
				if addr != b.Addr() {
					return nil, &net.OpError{Op: "dial", Net: network, Err: syscall.ECONNREFUSED}
				}
				return b.Dial(ctx, network, addr)
			})))
			if _, err := adm.CreateTopic(testContext(t), 1, 3, nil, fmt.Sprint("topic-", i)); err != nil {
				t.Errorf("broker %d: creating a topic: %v", i+1, err)
			}
			if _, known, err := tool.DescribeAuthorizer(testContext(t), adm); err != nil || !known {
				t.Errorf("broker %d: the authorizer is unknown: %v", i+1, err)
			}
			if d, err := tool.DescribeCluster(testContext(t), adm); err != nil || d.Controller != d.Quorum.Leader {
				t.Errorf("broker %d: want the quorum's leader as the controller, got %+v, %v", i+1, d, err)
			}
		}
		time.Sleep(settleTime) // for the requests that lost a failover
	})
}

// A client can bootstrap from any broker.
func TestClusterThroughEveryBroker(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := jockotest.StartCluster(t, 3)
		for i, b := range c.Brokers {
			topic := fmt.Sprint("by-way-of-", i+1)
			adm := kadm.NewClient(client(t, b))
			if _, err := adm.CreateTopic(testContext(t), 6, 1, nil, topic); err != nil {
				t.Fatal(err)
			}
			for j, other := range c.Brokers {
				cl := client(t, other, kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
				for k := range 6 {
					r := record(fmt.Sprint("value ", j, k))
					r.Topic = topic
					if err := cl.ProduceSync(testContext(t), r).FirstErr(); err != nil {
						t.Fatal(err)
					}
				}
			}
			readAll(t, b, topic, 18)
		}
	})
}

// readAll reads n records of a topic.
func readAll(t *testing.T, b *jockotest.Broker, topic string, n int, opts ...kgo.Opt) {
	t.Helper()
	cl := client(t, b, append(opts, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
	ctx := testContext(t)
	for got := 0; got < n; {
		fs := cl.PollFetches(ctx)
		if err := fs.Err(); err != nil {
			t.Fatalf("%d of %d records: %v", got, n, err)
		}
		got += fs.NumRecords()
	}
}

// createSpreadTopic creates a topic with two partitions per broker and writes one record to each.
func createSpreadTopic(t *testing.T, c *jockotest.Cluster) {
	t.Helper()
	cl := client(t, c.Brokers[0], kgo.RecordPartitioner(kgo.ManualPartitioner()))
	c.CreateTopic("t", 6, jockotest.ReplicationFactor(1))
	for p := range int32(6) {
		r := &kgo.Record{Topic: "t", Partition: p, Value: fmt.Append(nil, p)}
		if err := cl.ProduceSync(testContext(t), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// countLeaders returns the number of partitions that have a leader.
func countLeaders(ctx context.Context, cl *kgo.Client) (int, error) {
	topics, err := kadm.NewClient(cl).ListTopics(ctx, "t")
	count := 0
	for _, p := range topics["t"].Partitions {
		if p.Err == nil {
			count++
		}
	}
	return count, err
}

// expectLeaders checks that a broker reports want partitions with a leader.
func expectLeaders(t *testing.T, b *jockotest.Broker, want int) {
	t.Helper()
	if got, err := countLeaders(testContext(t), client(t, b)); err != nil || got != want {
		t.Fatalf("got %d partitions with a leader and error %v, want %d", got, err, want)
	}
}

// awaitLeaders is expectLeaders for real time. It retries errors, because a fenced broker closes the connection instead
// of returning outdated metadata, and may still do so just after a fault has ended.
func awaitLeaders(t *testing.T, b *jockotest.Broker, want int) {
	t.Helper()
	// The client may send the request to a paused broker.
	cl := client(t, b, kgo.MetadataMinAge(10*time.Millisecond), kgo.RequestTimeoutOverhead(time.Second))
	for ctx := testContext(t); ; time.Sleep(10 * time.Millisecond) {
		got, err := countLeaders(ctx, cl)
		if err == nil && got == want {
			return
		}
		if ctx.Err() != nil {
			t.Fatalf("got %d partitions with a leader and error %v, want %d", got, err, want)
		}
	}
}

// faults lists the ways in which a cluster broker can fail and recover.
var faults = []struct {
	name       string
	begin, end func(*jockotest.Broker)
}{
	{"stop", (*jockotest.Broker).Stop, (*jockotest.Broker).Start},
	{"kill", (*jockotest.Broker).Kill, (*jockotest.Broker).Start},
	{"pause", (*jockotest.Broker).Pause, (*jockotest.Broker).Resume},
	{"isolate", (*jockotest.Broker).Isolate, (*jockotest.Broker).Rejoin},
}

// Whatever the fault, a broker's partitions go offline with it and return with all their records.
func TestClusterFaults(t *testing.T) {
	t.Parallel()
	for _, fault := range faults {
		t.Run(fault.name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := jockotest.StartCluster(t, 3)
				createSpreadTopic(t, c)
				fault.begin(c.Brokers[1])
				time.Sleep(settleTime)
				expectLeaders(t, c.Brokers[0], 4)
				fault.end(c.Brokers[1])
				time.Sleep(settleTime)
				expectLeaders(t, c.Brokers[1], 6)
				readAll(t, c.Brokers[2], "t", 6)
			})
		})
	}
}

// On real sockets, the broker's partitions are unavailable during each fault and return with all their records.
func TestClusterFaultsOverSockets(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for _, fault := range faults {
		t.Run(fault.name, func(t *testing.T) {
			t.Parallel()
			c := jockotest.StartCluster(t, 3)
			createSpreadTopic(t, c)
			fault.begin(c.Brokers[1])
			awaitLeaders(t, c.Brokers[0], 4)
			fault.end(c.Brokers[1])
			awaitLeaders(t, c.Brokers[1], 6)
			readAll(t, c.Brokers[2], "t", 6)
		})
	}
}

// TestClusterRestart stops and then kills a whole cluster.
func TestClusterRestart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := jockotest.StartCluster(t, 3)
		createSpreadTopic(t, c)
		c.Stop()
		c.Start()
		readAll(t, c.Brokers[1], "t", 6)
		for _, b := range c.Brokers {
			b.Kill()
		}
		c.Start()
		readAll(t, c.Brokers[2], "t", 6)
	})
}

// TestClusterInDirectories stores the brokers' data on disk.
func TestClusterInDirectories(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		for range 2 {
			c := jockotest.StartCluster(t, 3, jockotest.Dir(dir))
			cl := client(t, c.Brokers[0])
			if err := cl.ProduceSync(testContext(t), record("v")).FirstErr(); err != nil {
				t.Fatal(err)
			}
			c.Stop()
		}
		c := jockotest.StartCluster(t, 3, jockotest.Dir(dir))
		readAll(t, c.Brokers[1], "t", 2)
	})
}

// A broker whose disk is replaced with an empty one rejoins the ISR automatically.
func TestClusterLostDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := jockotest.StartCluster(t, 3)
		cl := client(t, c.Brokers[0])
		adm := kadm.NewClient(cl)
		if _, err := adm.CreateTopic(testContext(t), 6, 3, nil, "t"); err != nil {
			t.Fatal(err)
		}
		for range 20 {
			if err := cl.ProduceSync(testContext(t), record("v")).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		c.Brokers[1].Kill()
		time.Sleep(settleTime)
		expectISRSize(t, adm, 2)
		c.Brokers[1].LoseDisk()
		c.Brokers[1].Start()
		time.Sleep(settleTime)
		expectISRSize(t, adm, 3)
		readAll(t, c.Brokers[1], "t", 20)
	})
}

// expectISRSize checks that every partition of the topic has want in-sync replicas.
func expectISRSize(t *testing.T, adm *kadm.Client, want int) {
	t.Helper()
	topics, err := adm.ListTopics(testContext(t), "t")
	if err != nil || len(topics["t"].Partitions) != 6 {
		t.Fatalf("got %+v and error %v, want 6 partitions", topics, err)
	}
	for _, p := range topics["t"].Partitions {
		if len(p.ISR) != want {
			t.Fatalf("partition %d: got ISR %v, want %d replicas", p.Partition, p.ISR, want)
		}
	}
}
