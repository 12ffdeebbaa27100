// Package localcluster runs brokers in this process, for jockotest and jocko dev. Clients connect to them on loopback. They
// connect to each other over an in-memory network, so they need no other ports, and a test can partition them.
package localcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/security/auth/certs"
	"github.com/travisjeffery/jocko/internal/security/auth/sasl"
	"github.com/travisjeffery/jocko/internal/testing/fault"
	"github.com/travisjeffery/jocko/internal/testing/presence"
	"github.com/travisjeffery/jocko/internal/testing/virtualnet"
)

// CertificateValidity is longer than any test, even in virtual time.
const CertificateValidity = 100 * 365 * 24 * time.Hour

// Options describes a cluster.
type Options struct {
	Nodes      int
	Standalone bool // the only node has no inter-node listeners
	Pausable   bool // Pause works, at the cost of the brokers' fast paths for raw sockets
	Port       int  // the first of consecutive client ports; 0 for free ones
	HoldPorts  bool // a stopped broker keeps its ports, even after the cluster has stopped; only on Linux
	// Dir holds the data, in a subdirectory for each broker unless Standalone is set. If it is "", the data is in memory.
	Dir       string
	FS        vfs.FS            // the file system of Dir; nil for vfs.OS
	Config    config.Map        // for every broker
	Users     map[string]string // passwords by name; with any, clients need SASL
	Authority *certs.Authority  // if not nil, clients need TLS
	Loopback  *virtualnet.Host  // the network of the client listeners; nil for the operating system's
	Faults    *fault.Rules      // may be nil
	Presence  *presence.Tracker // may be nil
	Logger    *slog.Logger      // nil discards the log
	// Launch, if not nil, replaces node.New and node.Node.Launch for each run of a broker.
	Launch func(b *Broker, static config.Map, env node.Env) (*node.Running, error)
	// OnFailure, if not nil, is called when a broker exits by itself.
	OnFailure func(b *Broker, err error)
}

// A Cluster is a fixed set of brokers.
type Cluster struct {
	Brokers []*Broker // by ID, starting at 1

	options Options
	network *clusterNetwork
	ports   heldPorts
}

// New returns a cluster whose brokers are stopped. It fails if their certificate cannot be issued.
func New(o Options) (*Cluster, error) {
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if o.Launch == nil {
		o.Launch = launchNode
	}
	shared := config.Map{
		config.LogDirs.Name: cmp.Or(o.Dir, "/jocko"),
		// A test starts its consumers together or waits for them itself.
		config.GroupInitialRebalanceDelayMs.Name: "0",
		// The data is not used after a power failure.
		config.LogWriteCaching.Name: "true",
	}
	if err := o.addSecurity(shared); err != nil {
		return nil, err
	}
	maps.Copy(shared, o.Config)
	c := &Cluster{options: o, network: &clusterNetwork{links: virtualnet.New()}}
	for id := 1; id <= o.Nodes; id++ {
		port := 0
		if o.Port != 0 {
			port = o.Port + id - 1
		}
		b := &Broker{ID: id, cluster: c, host: c.network.addHost(fmt.Sprintf("10.0.%d.%d", id/250, id%250+1))}
		b.config = config.Map{config.Listeners.Name: fmt.Sprintf("%s://127.0.0.1:%d", o.SecurityProtocol(), port)}
		maps.Copy(b.config, shared)
		if o.Dir == "" {
			b.memory = vfs.NewVolatile()
		}
		c.Brokers = append(c.Brokers, b)
	}
	if !o.Standalone {
		c.configureMembers()
	}
	return c, nil
}

func launchNode(_ *Broker, static config.Map, env node.Env) (*node.Running, error) {
	n, err := node.New(static, env)
	if err != nil {
		return nil, err
	}
	return n.Launch(), nil
}

// SecurityProtocol returns that of the client listeners, which is also their name.
func (o *Options) SecurityProtocol() string {
	transport := "PLAINTEXT"
	if o.Authority != nil {
		transport = "SSL"
	}
	if len(o.Users) > 0 {
		return "SASL_" + transport
	}
	return transport
}

// addSecurity adds the configs of SASL and TLS.
func (o *Options) addSecurity(cfg config.Map) error {
	if len(o.Users) > 0 {
		cfg[config.SASLEnabledMechanisms.Name] = sasl.SCRAMSHA256 + "," + sasl.SCRAMSHA512 + "," + sasl.Plain
	}
	if o.Authority == nil {
		return nil
	}
	pair, err := o.Authority.Issue("localhost", CertificateValidity, "127.0.0.1", "::1", "localhost")
	if err != nil {
		return err
	}
	cfg[config.SSLKeystoreCertificateChain.Name] = string(pair.Certificate)
	cfg[config.SSLKeystoreKey.Name] = string(pair.Key)
	if o.Config[config.SSLTruststoreLocation.Name] == "" {
		cfg[config.SSLTruststoreCertificates.Name] = string(o.Authority.Certificate)
	}
	return nil
}

// configureMembers adds the configs with which the brokers form a cluster.
func (c *Cluster) configureMembers() {
	var seeds []string
	for _, b := range c.Brokers {
		seeds = append(seeds, b.host.address)
	}
	for _, b := range c.Brokers {
		b.config[config.NodeID.Name] = strconv.Itoa(b.ID)
		b.config[config.ClusterListener.Name] = b.host.address + ":9093"
		b.config[config.SerfListener.Name] = b.host.address + ":7946"
		b.config[config.ClusterBootstrapExpect.Name] = strconv.Itoa(len(seeds))
		b.config[config.ClusterSecret.Name] = "the secret of a test cluster" // no other process can reach the network
		if len(seeds) > 1 {                                                  // a sole node that has seeds only joins
			b.config[config.ClusterJoin.Name] = strings.Join(seeds, ",")
		}
		if b.memory == nil {
			b.config[config.LogDirs.Name] = filepath.Join(b.config[config.LogDirs.Name], fmt.Sprint("broker-", b.ID))
		}
		if b.ID > 1 && b.config[config.SchemaRegistryListener.Name] != "" { // they cannot share a port
			b.config[config.SchemaRegistryListener.Name] = "0"
		}
	}
}

// Start starts all stopped brokers, and only then waits for them, because none becomes ready without a majority. It fails
// like Broker.Start.
func (c *Cluster) Start(ctx context.Context) error {
	if err := c.launchAll(); err != nil {
		return err
	}
	return c.forEachBroker(func(b *Broker) error { return b.AwaitReady(ctx) })
}

// launchAll launches the stopped brokers in order, in which they take the free admin ports. It holds their traffic until all
// listen, so that none warns of an unreachable seed.
func (c *Cluster) launchAll() error {
	for _, b := range c.Brokers {
		if b.State() != Stopped {
			continue
		}
		c.network.links.Stall(b.host.address, true)
		defer c.network.links.Stall(b.host.address, false)
		if err := b.Launch(); err != nil {
			return err
		}
	}
	return nil
}

// Stop stops all brokers cleanly, and returns the errors with which they exited. It may be called more than once.
func (c *Cluster) Stop() error { return c.forEachBroker((*Broker).Stop) }

// forEachBroker calls f for all brokers concurrently.
func (c *Cluster) forEachBroker(f func(*Broker) error) error {
	errs := make([]error, len(c.Brokers))
	var wg sync.WaitGroup
	for i, b := range c.Brokers {
		wg.Go(func() {
			if err := f(b); err != nil {
				errs[i] = fmt.Errorf("broker %d: %w", b.ID, err)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// Addrs returns the client host:port of every broker.
func (c *Cluster) Addrs() (addrs []string) {
	for _, b := range c.Brokers {
		addrs = append(addrs, b.Addr())
	}
	return addrs
}

// Dial connects to addr on the network of the client listeners. It fails like net.Dialer.DialContext.
func (c *Cluster) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if c.options.Loopback == nil {
		return new(net.Dialer).DialContext(ctx, network, addr)
	}
	return c.options.Loopback.Dial(ctx, network, addr)
}

// AvailableNodes returns the nodes that are ready, and neither paused nor isolated. It fails if there is none.
func (c *Cluster) AvailableNodes() (nodes []*node.Node, _ error) {
	for _, b := range c.Brokers {
		if n := b.Node(); n != nil && b.State() == Available {
			nodes = append(nodes, n)
		}
	}
	if len(nodes) == 0 {
		return nil, errors.New("every broker is stopped, paused or isolated")
	}
	return nodes, nil
}

// CreateTopic creates a topic and waits until the available brokers serve it. It fails like AvailableNodes and
// node.Node.CreateTopic.
func (c *Cluster) CreateTopic(ctx context.Context, spec node.TopicSpec) error {
	nodes, err := c.AvailableNodes()
	if err != nil {
		return err
	}
	return nodes[0].CreateTopic(ctx, spec, nodes[1:]...)
}
