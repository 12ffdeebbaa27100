package jockotest

import (
	"errors"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/timing"
	"github.com/travisjeffery/jocko/internal/vfs"
	"github.com/travisjeffery/jocko/internal/virtualnet"
)

// gossipDrainTime exceeds the timeouts of memberlist's probes and state exchanges, for which its shutdown does not
// wait. A synctest bubble fails if they are still running when its test ends.
const gossipDrainTime = time.Minute

// A Cluster is a set of brokers that form one Kafka cluster.
type Cluster struct {
	// Brokers is ordered by ID, starting at 1. The slice never changes.
	Brokers []*Broker

	tb testing.TB
}

// StartCluster starts a cluster of n brokers and stops it when the test ends. The options apply to every broker;
// with Dir, each gets a subdirectory. Clients connect to the brokers on 127.0.0.1, as with Start. The brokers connect
// to each other over a separate in-memory network, which Isolate and Pause can partition.
//
// Topics and groups can be changed only while a majority of the brokers is running.
func StartCluster(tb testing.TB, n int, opts ...Option) *Cluster {
	tb.Helper()
	o := newOptions(tb, opts)
	c := &Cluster{tb: tb}
	network := &clusterNetwork{links: virtualnet.New()}
	loopback := o.selectLoopback()
	var join []string
	for id := 1; id <= n; id++ {
		s := network.addHost(fmt.Sprintf("10.0.%d.%d", id/250, id%250+1))
		join = append(join, s.address)
		b := newBroker(tb, o)
		b.loopback = loopback
		b.cluster = c
		b.host = s
		for key, value := range map[string]string{
			"node.id":                  strconv.Itoa(id),
			"cluster.listener":         s.address + ":9093",
			"serf.listener":            s.address + ":7946",
			"cluster.bootstrap.expect": strconv.Itoa(n),
			"cluster.secret":           "the secret of a test cluster",
		} {
			b.config[key] = value
		}
		if b.memory == nil {
			b.config["log.dirs"] = filepath.Join(b.config["log.dirs"], fmt.Sprint("broker-", id))
		}
		c.Brokers = append(c.Brokers, b)
	}
	if n > 1 { // a sole node that has seeds only joins
		for _, b := range c.Brokers {
			b.config["cluster.join"] = strings.Join(join, ",")
		}
	}
	if timing.IsVirtual() {
		tb.Cleanup(func() { time.Sleep(gossipDrainTime) }) // cleanups run in reverse order
	}
	tb.Cleanup(c.Stop)
	c.Start()
	return c
}

// Start starts all stopped brokers concurrently, because none becomes ready without a majority.
func (c *Cluster) Start() {
	c.tb.Helper()
	if err := c.forEachBroker((*Broker).startIfStopped); err != nil {
		c.tb.Fatalf("jockotest: %v", err)
	}
}

// Stop stops all brokers cleanly. It may be called more than once.
func (c *Cluster) Stop() {
	c.tb.Helper()
	if err := c.forEachBroker((*Broker).stopAndWait); err != nil {
		c.tb.Errorf("jockotest: broker exited with error: %v", err)
	}
}

// forEachBroker calls f for all brokers concurrently.
func (c *Cluster) forEachBroker(f func(*Broker) error) error {
	errs := make([]error, len(c.Brokers))
	var wg sync.WaitGroup
	for i, b := range c.Brokers {
		wg.Go(func() {
			if err := f(b); err != nil {
				errs[i] = fmt.Errorf("broker %d: %w", i+1, err)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// SchemaRegistryURL returns the URL of the first broker's schema registry; see Broker.SchemaRegistryURL. Every broker
// serves the same schemas.
func (c *Cluster) SchemaRegistryURL() string { return c.Brokers[0].SchemaRegistryURL() }

// Addrs returns the client host:port of every broker.
func (c *Cluster) Addrs() []string {
	var out []string
	for _, b := range c.Brokers {
		out = append(out, b.Addr())
	}
	return out
}

// Isolate partitions a broker from the rest of its cluster until Rejoin. Clients can still reach it.
func (b *Broker) Isolate() {
	b.tb.Helper()
	b.clusterHost().isolate(true)
}

// Rejoin undoes Isolate. Data that the brokers sent each other in the meantime is delivered. Until the broker has
// caught up, it may close connections that request metadata.
func (b *Broker) Rejoin() {
	b.tb.Helper()
	b.clusterHost().isolate(false)
}

// Pause freezes a cluster broker until Resume. Its connections stay open, but it sends nothing to clients or other
// brokers and its disk I/O blocks. Unlike in a suspended process, its timers keep running. In a synctest bubble its
// disk keeps working too.
func (b *Broker) Pause() {
	b.tb.Helper()
	b.clusterHost().pause(true)
}

// Resume undoes Pause.
func (b *Broker) Resume() {
	b.tb.Helper()
	b.clusterHost().pause(false)
}

// LoseDisk replaces a stopped in-memory broker's disk with an empty one. A cluster broker restarts with the same ID
// and copies its replicas from the other brokers.
func (b *Broker) LoseDisk() {
	b.tb.Helper()
	if b.runningNode() != nil || b.memory == nil {
		b.tb.Fatal("jockotest: LoseDisk requires a stopped in-memory broker")
	}
	_ = b.awaitExit() // a killed run exits with a disk error
	b.memory = vfs.NewVolatile()
}

func (b *Broker) clusterHost() *brokerHost {
	b.tb.Helper()
	if b.host == nil {
		b.tb.Fatal("jockotest: broker is not part of a cluster")
	}
	return b.host
}
