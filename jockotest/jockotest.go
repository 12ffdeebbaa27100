// Package jockotest starts real brokers inside a Go test.
//
//	broker := jockotest.Start(t)
//	client, err := kgo.NewClient(kgo.SeedBrokers(broker.Addr()))
//
// Its main type is Broker. Every broker is on its own: its own port, its own data, in memory unless
// a directory is given, its own limits. So a process can run any number of them; they share its
// processors, and with them the bound on batches that are decompressed at a time. A broker can be
// stopped or killed and started again on what it left. It ends with its test.
//
// StartCluster starts several brokers that are one cluster. Each can be stopped, killed, paused or cut
// off from the others:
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
	tb     testing.TB
	config config.Map
	logger *slog.Logger
	memory vfs.FS // nil: the data is in a directory
	site   *site  // its place in a cluster; nil: it is alone

	mu    sync.Mutex
	addr  string // once it is known
	node  *node.Node
	power *power             // of the run
	stop  context.CancelFunc // nil: it doesn't run
	done  chan error         // nil: no run is left that may still end
}

// An Option changes what Start starts.
type Option func(*options)

type options struct {
	overrides []string
	dir       string
	logger    *slog.Logger
}

// Dir keeps the data in a directory, which outlives the broker, instead of in memory.
func Dir(dir string) Option { return func(o *options) { o.dir = dir } }

// Config sets a key of server.properties.
func Config(key, value string) Option {
	return func(o *options) { o.overrides = append(o.overrides, key+"="+value) }
}

// Logger gives the broker's log a place; without it there is none.
func Logger(l *slog.Logger) Option { return func(o *options) { o.logger = l } }

// startTimeout bounds the start of a broker, recovery included.
const startTimeout = 30 * time.Second

// Start starts a broker on a free port of 127.0.0.1 and stops it when the test ends. A broker that
// can't start fails the test. A group's first generation doesn't wait for more members
// (group.initial.rebalance.delay.ms is 0); all else is as on any broker.
func Start(tb testing.TB, opts ...Option) *Broker {
	tb.Helper()
	b := newBroker(tb, opts)
	b.Start()
	tb.Cleanup(b.Stop)
	return b
}

// newBroker makes a broker that doesn't run yet.
func newBroker(tb testing.TB, opts []Option) *Broker {
	o := options{logger: slog.New(slog.DiscardHandler)}
	for _, opt := range opts {
		opt(&o)
	}
	b := &Broker{tb: tb, logger: o.logger}
	dir := o.dir
	if dir == "" {
		dir = "/jocko"
		b.memory = vfs.NewVolatile()
	}
	b.config = config.Map{
		"listeners":      "PLAINTEXT://127.0.0.1:0",
		"admin.listener": "",
		"log.dirs":       dir,
		// A test's consumers all come at once, or it waits for them itself.
		"group.initial.rebalance.delay.ms": "0",
	}
	for _, kv := range o.overrides {
		key, value, _ := strings.Cut(kv, "=")
		b.config[key] = value
	}
	return b
}

// Start starts a broker that was stopped or killed, on the data that it left and at its address.
func (b *Broker) Start() {
	b.tb.Helper()
	if err := b.start(); err != nil {
		b.tb.Fatalf("jockotest: %v", err)
	}
}

// env is the outside of one run.
func (b *Broker) env() (node.Env, *power) {
	if b.memory == nil && b.site == nil {
		return node.Env{Logger: b.logger}, nil // files of the system are sent by sendfile
	}
	p := new(power)
	env := node.Env{Logger: b.logger, Listen: p.listen, Bind: p.bind, SkipBootstrapDelay: true}
	if b.site != nil {
		p.host, p.held = b.site.host, &b.site.held
		env.Dial, env.Gossip = p.dial, b.site.host.Gossip
	}
	if b.memory != nil {
		env.FS = p.disk(b.memory)
	}
	return env, p
}

func (b *Broker) start() error {
	_ = b.awaitEnd() // of a run that was killed, which found its disk gone
	ctx, stop := context.WithCancel(context.Background())
	env, power := b.env()
	n, err := node.New(maps.Clone(b.config), env) // ours changes while the broker reads its own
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
		return fmt.Errorf("the broker ended at once: %w", err)
	case <-timeout.C:
		stop()
		return fmt.Errorf("the broker was not ready within %v", startTimeout)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.node, b.power, b.stop, b.done, b.addr = n, power, stop, done, n.Addr()
	b.config["listeners"] = "PLAINTEXT://" + b.addr
	return nil
}

// Addr is the broker's host:port for clients.
func (b *Broker) Addr() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.addr
}

// Stop stops the broker cleanly. It may be called more than once. One that is paused goes on first.
func (b *Broker) Stop() {
	b.tb.Helper()
	if err := b.end(func(*power) {}); err != nil {
		b.tb.Errorf("jockotest: the broker ended with: %v", err)
	}
}

// Kill ends the broker at once, as kill -9 does: its connections break, what it has written stays,
// and nothing is put in order. It is for brokers in memory, and may be called more than once.
func (b *Broker) Kill() {
	b.tb.Helper()
	if b.memory == nil {
		b.tb.Fatal("jockotest: a broker with a directory can't be killed")
	}
	b.leave((*power).cut) // its parts find their disk gone, and end while the test goes on
}

// end ends a run, if there is one, and waits until nothing of it is left.
func (b *Broker) end(first func(*power)) error {
	if b.leave(first) {
		return b.awaitEnd()
	}
	_ = b.awaitEnd() // it was killed, and found its disk gone
	return nil
}

// leave tells a run to end, and reports whether there is one.
func (b *Broker) leave(first func(*power)) bool {
	b.mu.Lock()
	stop, power := b.stop, b.power
	b.stop = nil
	b.mu.Unlock()
	if stop == nil {
		return false
	}
	first(power)
	if b.site != nil {
		b.site.resume()
	}
	stop()
	return true
}

// awaitEnd waits for the end of the last run, and returns what it ended with.
func (b *Broker) awaitEnd() error {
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
