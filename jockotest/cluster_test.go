package jockotest_test

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/jockotest"
	"github.com/travisjeffery/jocko/test/tier"
)

func testContext(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	t.Cleanup(cancel)
	return ctx
}

// A client can bootstrap from any broker.
func TestClusterThroughEveryBroker(t *testing.T) {
	t.Parallel()
	start := time.Now()
	c := jockotest.StartCluster(t, 3)
	t.Log("ready after", time.Since(start))
	for i, addr := range c.Addrs() {
		topic := fmt.Sprint("by-way-of-", i+1)
		adm := kadm.NewClient(client(t, addr))
		if _, err := adm.CreateTopic(testContext(t), 6, 1, nil, topic); err != nil {
			t.Fatal(err)
		}
		for j, other := range c.Addrs() {
			cl := client(t, other, kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
			for k := range 6 {
				r := record(fmt.Sprint("value ", j, k))
				r.Topic = topic
				if err := cl.ProduceSync(testContext(t), r).FirstErr(); err != nil {
					t.Fatal(err)
				}
			}
		}
		readAll(t, addr, topic, 18)
	}
}

// readAll reads n records of a topic.
func readAll(t *testing.T, addr, topic string, n int) {
	t.Helper()
	cl := client(t, addr, kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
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
	cl := client(t, c.Addrs()[0], kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if _, err := kadm.NewClient(cl).CreateTopic(testContext(t), 6, 1, nil, "t"); err != nil {
		t.Fatal(err)
	}
	for p := range int32(6) {
		r := &kgo.Record{Topic: "t", Partition: p, Value: fmt.Append(nil, p)}
		if err := cl.ProduceSync(testContext(t), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

// awaitLeaders waits until the broker at addr reports want partitions with a leader. A fenced broker closes the
// connection instead of returning outdated metadata, and may still do so just after a fault has ended.
func awaitLeaders(t *testing.T, addr string, want int) {
	t.Helper()
	adm := kadm.NewClient(client(t, addr))
	for ctx := testContext(t); ; time.Sleep(10 * time.Millisecond) {
		topics, err := adm.ListTopics(ctx, "t")
		if errors.As(err, new(*kgo.ErrFirstReadEOF)) && ctx.Err() == nil {
			continue
		} else if err != nil {
			t.Fatal(err)
		}
		have := 0
		for _, p := range topics["t"].Partitions {
			if p.Err == nil {
				have++
			}
		}
		if have == want {
			return
		}
	}
}

// Whatever the fault, a broker's partitions go offline with it and return with all their records.
func TestClusterFaults(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	for name, fault := range map[string]struct{ begin, end func(*jockotest.Broker) }{
		"stop":    {(*jockotest.Broker).Stop, (*jockotest.Broker).Start},
		"kill":    {(*jockotest.Broker).Kill, (*jockotest.Broker).Start},
		"pause":   {(*jockotest.Broker).Pause, (*jockotest.Broker).Resume},
		"isolate": {(*jockotest.Broker).Isolate, (*jockotest.Broker).Rejoin},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := jockotest.StartCluster(t, 3)
			createSpreadTopic(t, c)
			fault.begin(c.Brokers[1])
			awaitLeaders(t, c.Addrs()[0], 4)
			fault.end(c.Brokers[1])
			awaitLeaders(t, c.Addrs()[1], 6)
			readAll(t, c.Addrs()[2], "t", 6)
		})
	}
}

// TestClusterRestart stops and then kills a whole cluster.
func TestClusterRestart(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := jockotest.StartCluster(t, 3)
	createSpreadTopic(t, c)
	c.Stop()
	c.Start()
	readAll(t, c.Addrs()[1], "t", 6)
	for _, b := range c.Brokers {
		b.Kill()
	}
	c.Start()
	readAll(t, c.Addrs()[2], "t", 6)
}

// TestClusterInDirectories stores the brokers' data on disk.
func TestClusterInDirectories(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	dir := t.TempDir()
	for range 2 {
		c := jockotest.StartCluster(t, 3, jockotest.Dir(dir))
		cl := client(t, c.Addrs()[0])
		if err := cl.ProduceSync(testContext(t), record("v")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		c.Stop()
	}
	c := jockotest.StartCluster(t, 3, jockotest.Dir(dir))
	readAll(t, c.Addrs()[1], "t", 2)
}

// A broker whose disk is replaced with an empty one rejoins the ISR automatically.
func TestClusterLostDisk(t *testing.T) {
	tier.Integration(t)
	t.Parallel()
	c := jockotest.StartCluster(t, 3)
	cl := client(t, c.Addrs()[0])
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
	awaitISRSize(t, adm, 2)
	c.Brokers[1].LoseDisk()
	c.Brokers[1].Start()
	awaitISRSize(t, adm, 3)
	readAll(t, c.Addrs()[1], "t", 20)
}

// awaitISRSize waits until every partition of the topic has want in-sync replicas.
func awaitISRSize(t *testing.T, adm *kadm.Client, want int) {
	t.Helper()
	for ctx := testContext(t); ; time.Sleep(10 * time.Millisecond) {
		topics, err := adm.ListTopics(ctx, "t")
		if err != nil {
			t.Fatal(err)
		}
		have := 0
		for _, p := range topics["t"].Partitions {
			if len(p.ISR) == want {
				have++
			}
		}
		if have == 6 {
			return
		}
	}
}
