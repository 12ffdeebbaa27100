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
// This version is not published. Add these lines to your go.mod, with the path of your checkout:
//
//	require github.com/travisjeffery/jocko v0.0.0
//	replace github.com/travisjeffery/jocko => ../jocko
package jockotest

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// A Broker is a running broker.
type Broker struct {
	tb        testing.TB
	config    config.Map
	logger    *slog.Logger
	users     map[string]string // passwords by name
	memory    vfs.FS            // nil if the data is in a directory
	host      *brokerHost       // nil for a standalone broker
	authority *authority        // nil without TLS

	mu         sync.Mutex
	addr       string // set by the first start
	node       *node.Node
	killSwitch *killSwitch        // of the current run
	stop       context.CancelFunc // nil if not running
	done       chan error         // nil once the last run's exit was awaited
}

// An Option configures a broker.
type Option func(*options)

type options struct {
	overrides []string
	dir       string
	logger    *slog.Logger
	users     map[string]string // passwords by name
	authority *authority        // nil without TLS
}

// Dir stores the data in a directory, which outlives the broker, instead of in memory.
func Dir(dir string) Option { return func(o *options) { o.dir = dir } }

// Config sets a key of server.properties.
func Config(key, value string) Option {
	return func(o *options) { o.overrides = append(o.overrides, key+"="+value) }
}

// Authorizer enables authorization with ACLs. Everything is denied until an ACL allows it, except to the super users,
// which are principals such as "User:admin". A client that does not authenticate is "User:ANONYMOUS".
func Authorizer(superUsers ...string) Option {
	return func(o *options) {
		Config(config.AuthorizerClassName.Name, config.StandardAuthorizer)(o)
		Config(config.SuperUsers.Name, strings.Join(superUsers, ";"))(o)
	}
}

// Logger sets the broker's logger. By default logs are discarded.
func Logger(l *slog.Logger) Option { return func(o *options) { o.logger = l } }

// startTimeout bounds the start of a broker, recovery included.
const startTimeout = 30 * time.Second

// Start starts a broker on a free port of 127.0.0.1 and stops it when the test ends. It fails the test if the broker
// cannot start. The configuration is the default, except that group.initial.rebalance.delay.ms is 0, so a new group
// does not wait for more members.
func Start(tb testing.TB, opts ...Option) *Broker {
	tb.Helper()
	b := newBroker(tb, opts)
	b.Start()
	tb.Cleanup(b.Stop)
	return b
}

// newBroker creates a broker without starting it.
func newBroker(tb testing.TB, opts []Option) *Broker {
	o := options{logger: slog.New(slog.DiscardHandler)}
	for _, opt := range opts {
		opt(&o)
	}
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
	for _, kv := range o.overrides {
		key, value, _ := strings.Cut(kv, "=")
		b.config[key] = value
	}
	return b
}

// Start restarts a stopped or killed broker with the same data and address.
func (b *Broker) Start() {
	b.tb.Helper()
	if err := b.start(); err != nil {
		b.tb.Fatalf("jockotest: %v", err)
	}
}

// env returns the environment for one run, and its kill switch if it has one.
func (b *Broker) env() (node.Env, *killSwitch) {
	if b.memory == nil && b.host == nil {
		return node.Env{Logger: b.logger}, nil // unwrapped OS files allow sendfile
	}
	p := new(killSwitch)
	env := node.Env{Logger: b.logger, Listen: p.listen, Bind: p.bind, SkipBootstrapDelay: true}
	if b.host != nil {
		p.host, p.pauseGate = b.host.host, &b.host.pauseGate
		env.Dial, env.Gossip = p.dial, b.host.host.Gossip
	}
	if b.memory != nil {
		env.FS = p.disk(b.memory)
	}
	return env, p
}

func (b *Broker) start() error {
	_ = b.awaitExit() // a killed run exits with a disk error
	ctx, stop := context.WithCancel(context.Background())
	env, ks := b.env()
	env.FirstUsers = b.users
	n, err := node.New(maps.Clone(b.config), env) // b.config is modified while the node runs
	if err != nil {
		stop()
		return err
	}
	done := make(chan error, 1)
	go func() { done <- n.Run(ctx) }()
	timeout := time.NewTimer(startTimeout)
	defer timeout.Stop()
	select {
	case <-n.Ready():
	case err := <-done:
		stop()
		return fmt.Errorf("broker exited during startup: %w", err)
	case <-timeout.C:
		stop()
		return fmt.Errorf("broker not ready within %v", startTimeout)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.node, b.killSwitch, b.stop, b.done, b.addr = n, ks, stop, done, n.Addr()
	first, others, _ := strings.Cut(b.config["listeners"], ",")
	name, _, _ := strings.Cut(first, "://")
	b.config["listeners"] = strings.TrimSuffix(name+"://"+b.addr+","+others, ",")
	return nil
}

// Addr returns the broker's client host:port.
func (b *Broker) Addr() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.addr
}

// Stop shuts the broker down cleanly, resuming it first if it is paused. It may be called more than once.
func (b *Broker) Stop() {
	b.tb.Helper()
	if err := b.stopAndWait(func(*killSwitch) {}); err != nil {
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
func (b *Broker) stopAndWait(beforeStop func(*killSwitch)) error {
	if b.signalStop(beforeStop) {
		return b.awaitExit()
	}
	_ = b.awaitExit() // a killed run exits with a disk error
	return nil
}

// signalStop cancels the current run and reports whether there was one.
func (b *Broker) signalStop(beforeStop func(*killSwitch)) bool {
	b.mu.Lock()
	stop, ks := b.stop, b.killSwitch
	b.stop = nil
	b.mu.Unlock()
	if stop == nil {
		return false
	}
	beforeStop(ks)
	if b.host != nil {
		b.host.resume()
	}
	stop()
	return true
}

// awaitExit waits for the last run to exit and returns its error.
func (b *Broker) awaitExit() error {
	b.mu.Lock()
	done := b.done
	b.done = nil
	b.mu.Unlock()
	if done == nil {
		return nil
	}
	return <-done
}

// Restart stops the broker and starts it again on the same data and address.
func (b *Broker) Restart() {
	b.tb.Helper()
	b.Stop()
	b.Start()
}
