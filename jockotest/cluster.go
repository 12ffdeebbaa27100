package jockotest

import (
	"cmp"
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
	"github.com/travisjeffery/jocko/internal/testing/fault"
	"github.com/travisjeffery/jocko/internal/testing/localcluster"
	"github.com/travisjeffery/jocko/internal/testing/presence"
	"github.com/travisjeffery/jocko/internal/testing/virtualnet"
	"github.com/travisjeffery/jocko/internal/tool/control"
)

// gossipDrainTime exceeds the timeouts of memberlist's probes and state exchanges, for which its shutdown does not
// wait. A synctest bubble fails if they are still running when its test ends.
const gossipDrainTime = time.Minute

// A Cluster is a set of brokers that form one Kafka cluster.
type Cluster struct {
	// Brokers is ordered by ID, starting at 1. The slice never changes.
	Brokers []*Broker

	tb        testing.TB
	local     *localcluster.Cluster
	faults    *fault.Rules
	api       *control.API
	authority *certs.Authority // nil without TLS
	loopback  *virtualnet.Host // the network of the client listeners; nil for the operating system's
}

// StartCluster starts a cluster of n brokers and stops it when the test ends. The options apply to every broker;
// with Dir, each gets a subdirectory. Clients connect to the brokers on 127.0.0.1, as with Start. The brokers connect
// to each other over a separate in-memory network, which Isolate and Pause can partition.
//
// Topics and groups can be changed only while a majority of the brokers is running.
func StartCluster(tb testing.TB, n int, opts ...Option) *Cluster {
	tb.Helper()
	if timing.IsVirtual() {
		tb.Cleanup(func() { time.Sleep(gossipDrainTime) }) // cleanups run in reverse order
	}
	return startCluster(tb, localcluster.Options{Nodes: n, Pausable: true}, opts)
}

// startCluster completes local with opts, and starts that cluster.
func startCluster(tb testing.TB, local localcluster.Options, opts []Option) *Cluster {
	tb.Helper()
	o := newOptions(tb, opts)
	c := &Cluster{tb: tb, faults: new(fault.Rules), loopback: o.selectLoopback()}
	var err error
	if o.authority != nil {
		c.authority, err = o.authority()
		must(tb, err)
	}
	local.Dir = o.dir
	local.FS = vfs.OSWithSpareSpace()
	local.Config = o.overrides
	local.Users = o.users
	local.Authority = c.authority
	local.Loopback = c.loopback
	local.Faults = c.faults
	local.Presence = new(presence.Tracker)
	local.Logger = o.logger
	c.local, err = localcluster.New(local)
	must(tb, err)
	for _, b := range c.local.Brokers {
		c.Brokers = append(c.Brokers, &Broker{tb: tb, cluster: c, local: b})
	}
	logger := cmp.Or(o.logger, slog.New(slog.DiscardHandler))
	c.api = control.New(control.Options{Cluster: c.local, Faults: local.Faults, Presence: local.Presence, Logger: logger})
	c.Start()
	tb.Cleanup(c.Stop)
	tb.Cleanup(c.api.Close)
	c.SetBaseline()
	return c
}

// Start starts all stopped brokers concurrently, because none becomes ready without a majority.
func (c *Cluster) Start() {
	c.tb.Helper()
	err := c.local.Start(context.Background())
	if err != nil {
		_ = c.local.Stop() // err describes the failure
	}
	must(c.tb, err)
}

// Stop stops all brokers cleanly. It may be called more than once.
func (c *Cluster) Stop() {
	c.tb.Helper()
	if err := c.local.Stop(); err != nil {
		c.tb.Errorf("jockotest: broker exited with error: %v", err)
	}
}

// SchemaRegistryURL returns the URL of the first broker's schema registry; see Broker.SchemaRegistryURL. Every broker
// serves the same schemas.
func (c *Cluster) SchemaRegistryURL() string { return c.Brokers[0].SchemaRegistryURL() }

// Addrs returns the client host:port of every broker.
func (c *Cluster) Addrs() []string { return c.local.Addrs() }

// Isolate partitions a broker from the rest of its cluster until Rejoin. Clients can still reach it.
func (b *Broker) Isolate() {
	b.tb.Helper()
	must(b.tb, b.local.SetIsolated(true))
}

// Rejoin undoes Isolate. Data that the brokers sent each other in the meantime is delivered. Until the broker has
// caught up, it may close connections that request metadata.
func (b *Broker) Rejoin() {
	b.tb.Helper()
	must(b.tb, b.local.SetIsolated(false))
}

// Pause freezes a cluster broker until Resume. Its connections stay open, but it sends nothing to clients or other
// brokers and its disk I/O blocks. Unlike in a suspended process, its timers keep running. In a synctest bubble its
// disk keeps working too.
func (b *Broker) Pause() {
	b.tb.Helper()
	must(b.tb, b.local.SetPaused(true))
}

// Resume undoes Pause.
func (b *Broker) Resume() {
	b.tb.Helper()
	must(b.tb, b.local.SetPaused(false))
}

// LoseDisk replaces a stopped in-memory broker's disk with an empty one. A cluster broker restarts with the same ID
// and copies its replicas from the other brokers.
func (b *Broker) LoseDisk() {
	b.tb.Helper()
	must(b.tb, b.local.LoseDisk())
}
