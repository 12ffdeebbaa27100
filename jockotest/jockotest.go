// Package jockotest starts real brokers inside a Go test.
//
//	broker := jockotest.Start(t)
//	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()))
//
// Each Broker has its own port, limits and data, which is kept in memory unless a directory is given. A process can
// run any number of them; they share its CPUs and the limit on concurrent batch decompression. A broker can be
// stopped or killed and then restarted on the same data. It stops when its test ends.
//
// StartCluster starts a cluster of brokers. Each can be stopped, killed, paused or isolated from the others:
//
//	cluster := jockotest.StartCluster(t, 3)
//	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.Addrs()...))
//	...
//	cluster.Brokers[1].Kill()
//	...
//	cluster.Brokers[1].Start()
//
// # Virtual time
//
// Inside a [testing/synctest] bubble, brokers use the bubble's clock and an in-memory network. Clients connect with
// Dial, and timeouts and retention periods pass without real waiting:
//
//	synctest.Test(t, func(t *testing.T) {
//		broker := jockotest.Start(t)
//		broker.CreateTopic("orders", 1, jockotest.TopicConfig("retention.ms", "3600000"))
//		client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()), kgo.Dialer(broker.Dial))
//		...
//		time.Sleep(2 * time.Hour) // the records expire
//	})
//
// The clock stops while a goroutine waits for a sync.Mutex, so a client that holds one across a request can hang the
// test. For franz-go, run the tests with -tags synctests.
//
// # Setup
//
// This version is not published. Add these lines to your go.mod, with the path of your checkout:
//
//	require github.com/travisjeffery/jocko v0.0.0
//	replace github.com/travisjeffery/jocko => ../jocko
package jockotest

import (
	"context"
	"log/slog"
	"maps"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/config/provider"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/timing"
	"github.com/travisjeffery/jocko/internal/vfs"
	"github.com/travisjeffery/jocko/internal/virtualnet"
)

// A Broker is a running broker.
type Broker struct {
	tb        testing.TB
	config    config.Map
	logger    *slog.Logger
	users     map[string]string // passwords by name
	memory    vfs.FS            // nil if the data is in a directory
	loopback  *virtualnet.Host  // the network of the client listeners; nil for the operating system's
	cluster   *Cluster          // nil for a standalone broker
	host      *brokerHost       // nil for a standalone broker
	authority *authority        // nil without TLS

	mu          sync.Mutex
	addr        string // set by the first start
	registryURL string
	run         *node.Running // the current or last run; nil before the first start
	killSwitch  *killSwitch   // of run; nil if it cannot be killed
	running     bool          // run has not been stopped or killed
}

// An Option configures a broker.
type Option func(*options)

type options struct {
	overrides config.Map
	dir       string
	logger    *slog.Logger
	users     map[string]string // passwords by name
	authority *authority        // nil without TLS

	inMemoryNetwork bool
	neighbor        *Broker // whose network to use, or nil
}

// newOptions applies opts to the defaults. It fails the test if a config key is unknown or its value is invalid.
func newOptions(tb testing.TB, opts []Option) options {
	tb.Helper()
	o := options{logger: slog.New(slog.DiscardHandler), overrides: config.Map{}, inMemoryNetwork: timing.IsVirtual()}
	for _, opt := range opts {
		opt(&o)
	}
	var err error
	if o.overrides, err = provider.Resolve(o.overrides, os.Environ()); err != nil {
		tb.Fatalf("jockotest: config %v", err)
	}
	for _, key := range slices.Sorted(maps.Keys(o.overrides)) {
		if config.BrokerKey(key) == nil {
			tb.Fatalf("jockotest: config %s: %s", key, config.NoEffectReason(key))
		}
		if err := config.CheckValue(key, o.overrides[key]); err != nil {
			tb.Fatalf("jockotest: config %s: %v", key, err)
		}
	}
	return o
}

// Dir stores the data in a directory, which outlives the broker, instead of in memory.
func Dir(dir string) Option { return func(o *options) { o.dir = dir } }

// Config sets a key of server.properties. An unknown key or an invalid value fails the test when the broker starts.
func Config(key, value string) Option {
	return func(o *options) { o.overrides[key] = value }
}

// Authorizer enables authorization with ACLs. Everything is denied until an ACL allows it, except to the super users,
// which are principals such as "User:admin". A client that does not authenticate is "User:ANONYMOUS".
func Authorizer(superUsers ...string) Option {
	return func(o *options) {
		Config(config.AuthorizerClassName.Name, config.StandardAuthorizer)(o)
		Config(config.SuperUsers.Name, strings.Join(superUsers, ";"))(o)
	}
}

// SchemaRegistry serves a schema registry with Confluent's REST API on every broker; see Broker.SchemaRegistryURL. It
// has the broker's TLS settings and users.
func SchemaRegistry() Option { return Config(config.SchemaRegistryListener.Name, "0") }

// Logger sets the broker's logger. By default logs are discarded.
func Logger(l *slog.Logger) Option { return func(o *options) { o.logger = l } }

// startTimeout bounds the start of a broker, recovery included.
const startTimeout = 30 * time.Second

// Start starts a broker on a free port of 127.0.0.1 and stops it when the test ends. It fails the test if the broker
// cannot start. The configuration is the default, except that group.initial.rebalance.delay.ms is 0, so a new group
// does not wait for more members.
func Start(tb testing.TB, opts ...Option) *Broker {
	tb.Helper()
	o := newOptions(tb, opts)
	b := newBroker(tb, o)
	b.loopback = o.selectLoopback()
	b.Start()
	tb.Cleanup(b.Stop)
	return b
}

// newBroker creates a broker without starting it.
func newBroker(tb testing.TB, o options) *Broker {
	tb.Helper()
	b := &Broker{tb: tb, logger: o.logger, users: o.users}
	dir := o.dir
	if dir == "" {
		dir = "/jocko"
		b.memory = vfs.NewVolatile()
	}
	b.config = config.Map{
		"listeners":      "PLAINTEXT://127.0.0.1:0",
		"admin.listener": "",
		"log.dirs":       dir,
		// A test starts its consumers together or waits for them itself.
		"group.initial.rebalance.delay.ms": "0",
	}
	if len(o.users) > 0 {
		b.config["listeners"] = "SASL_PLAINTEXT://127.0.0.1:0"
		enableSASL(b.config, o.users)
	}
	if o.authority != nil {
		b.enableTLS(o.authority)
	}
	maps.Copy(b.config, o.overrides)
	return b
}

// Start restarts a stopped or killed broker with the same data and address. It does nothing if the broker is running.
func (b *Broker) Start() {
	b.tb.Helper()
	if err := b.startIfStopped(); err != nil {
		b.tb.Fatalf("jockotest: %v", err)
	}
}

// env returns the environment for one run, and its kill switch if it has one.
func (b *Broker) env() (node.Env, *killSwitch) {
	env := node.Env{Logger: b.logger, FirstUsers: b.users, DialSource: b.Dial, SkipTxnFlushes: true}
	if b.memory == nil && b.host == nil && b.loopback == nil {
		return env, nil // unwrapped OS files allow sendfile
	}
	p := &killSwitch{loopback: b.loopback}
	env.Listen = p.listen
	env.Bind = p.bind
	env.SkipBootstrapDelay = true
	switch {
	case b.host != nil:
		p.host = b.host.host
		p.pauseGate = &b.host.pauseGate
		env.Dial = p.dial
		env.Gossip = b.host.host.Gossip
	case b.loopback != nil:
		env.Dial = b.loopback.Dial
	}
	if b.memory != nil {
		env.FS = p.disk(b.memory)
	}
	return env, p
}

// runningNode returns the node of the current run, or nil if the broker is stopped.
func (b *Broker) runningNode() *node.Node {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.running {
		return nil
	}
	return b.run.Node
}

// startIfStopped starts the broker unless it is running, and waits until it is ready.
func (b *Broker) startIfStopped() error {
	if b.runningNode() != nil {
		return nil
	}
	_ = b.awaitExit() // a killed run exits with a disk error
	env, ks := b.env()
	n, err := node.New(maps.Clone(b.config), env) // b.config is modified while the node runs
	if err != nil {
		return err
	}
	run := n.Launch()
	ctx, cancel := context.WithTimeout(context.Background(), startTimeout)
	defer cancel()
	if err := run.AwaitReady(ctx); err != nil {
		_ = run.Stop() // err describes the failure
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.run = run
	b.killSwitch = ks
	b.running = true
	b.addr = n.Addr()
	first, others, _ := strings.Cut(b.config["listeners"], ",")
	name, _, _ := strings.Cut(first, "://")
	b.config["listeners"] = strings.TrimSuffix(name+"://"+b.addr+","+others, ",")
	if registry := n.Report().SchemaRegistry; registry != nil {
		b.config[config.SchemaRegistryListener.Name] = registry.Addr
		b.registryURL = registry.Advertised
	}
	return nil
}

// SchemaRegistryURL returns the URL of the broker's schema registry, or "" without the option SchemaRegistry. On an
// in-memory network, an HTTP client must connect with Dial.
func (b *Broker) SchemaRegistryURL() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.registryURL
}

// Addr returns the broker's client host:port. On an in-memory network, only Dial can connect to it.
func (b *Broker) Addr() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.addr
}

// Stop shuts the broker down cleanly, resuming it first if it is paused. It may be called more than once.
func (b *Broker) Stop() {
	b.tb.Helper()
	if err := b.stopAndWait(); err != nil {
		b.tb.Errorf("jockotest: broker exited with error: %v", err)
	}
}

// Kill terminates an in-memory broker like kill -9: its connections break, written data is kept, and there is no
// clean shutdown. It may be called more than once.
func (b *Broker) Kill() {
	b.tb.Helper()
	if b.memory == nil {
		b.tb.Fatal("jockotest: Kill requires an in-memory broker")
	}
	b.signalStop((*killSwitch).kill) // the components fail on disk errors and exit in the background
}

// stopAndWait stops the current run, if any, and waits for it to exit.
func (b *Broker) stopAndWait() error {
	if b.signalStop(func(*killSwitch) {}) {
		return b.awaitExit()
	}
	_ = b.awaitExit() // a killed run exits with a disk error
	return nil
}

// signalStop cancels the current run and reports whether there was one.
func (b *Broker) signalStop(beforeStop func(*killSwitch)) bool {
	b.mu.Lock()
	run, ks, running := b.run, b.killSwitch, b.running
	b.running = false
	b.mu.Unlock()
	if !running {
		return false
	}
	beforeStop(ks)
	if b.host != nil {
		b.host.pause(false)
	}
	run.Cancel()
	return true
}

// awaitExit waits for the last run to exit and returns its error.
func (b *Broker) awaitExit() error {
	b.mu.Lock()
	run := b.run
	b.mu.Unlock()
	if run == nil {
		return nil
	}
	return run.Wait()
}

// Restart stops the broker and starts it again on the same data and address.
func (b *Broker) Restart() {
	b.tb.Helper()
	b.Stop()
	b.Start()
}
