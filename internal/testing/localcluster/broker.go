package localcluster

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"strings"
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/testing/presence"
)

// startTimeout bounds the start of a broker, recovery included.
const startTimeout = 30 * time.Second

// A Broker keeps its data and addresses across the runs of its node. Its methods are safe for concurrent use, except that
// Launch, Start and LoseDisk must not overlap with other changes.
type Broker struct {
	ID int

	cluster *Cluster
	host    *brokerHost
	memory  vfs.FS // nil if the data is in a directory

	mu          sync.Mutex
	config      config.Map
	addr        string // set by the first start
	registryURL string
	run         *node.Running // the current or last run; nil before the first start
	killSwitch  *killSwitch   // of run; nil if it cannot be killed
	running     bool          // run has not been stopped or killed
}

// State is what a test has done to a broker.
type State string

// The states of a broker. An available one may still be starting.
const (
	Available State = "available"
	Stopped   State = "stopped"
	Paused    State = "paused"
	Isolated  State = "isolated"
)

// State returns the first of Stopped, Paused, Isolated and Available that applies.
func (b *Broker) State() State {
	if b.currentRun() == nil {
		return Stopped
	}
	return b.host.state()
}

// currentRun returns nil if the broker is stopped.
func (b *Broker) currentRun() *node.Running {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.running {
		return nil
	}
	return b.run
}

// Node returns the node of the current run, or nil if the broker is stopped or not ready.
func (b *Broker) Node() *node.Node {
	run := b.currentRun()
	if run == nil {
		return nil
	}
	select {
	case <-run.Ready():
		return run.Node
	default:
		return nil
	}
}

// Addr returns the broker's client host:port, once it has been ready.
func (b *Broker) Addr() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.addr
}

// SchemaRegistryURL returns the URL of the broker's schema registry, or "" if it has none.
func (b *Broker) SchemaRegistryURL() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.registryURL
}

// Start calls Launch and AwaitReady, and fails like them.
func (b *Broker) Start(ctx context.Context) error {
	if err := b.Launch(); err != nil {
		return err
	}
	return b.AwaitReady(ctx)
}

// Launch starts the broker unless it is running. In a cluster, it waits only until the broker has bound its ports. It fails
// like node.New or Options.Launch.
func (b *Broker) Launch() error {
	if b.currentRun() != nil {
		return nil
	}
	_ = b.awaitExit() // a killed run exits with a disk error
	env, ks := b.newEnv()
	b.mu.Lock()
	static := maps.Clone(b.config)
	b.killSwitch = ks
	b.mu.Unlock()
	run, err := b.cluster.options.Launch(b, static, env)
	if err != nil {
		return err
	}
	b.mu.Lock()
	b.run = run
	b.running = true
	b.mu.Unlock()
	if b.cluster.options.OnFailure != nil {
		go b.watch(run)
	}
	if !b.cluster.options.Standalone {
		select {
		case <-ks.bound:
		case <-run.Done():
		}
	}
	return nil
}

func (b *Broker) watch(run *node.Running) {
	err := run.Wait()
	if b.currentRun() == run {
		b.cluster.options.OnFailure(b, cmp.Or(err, errors.New("it has shut down")))
	}
}

// newEnv returns the environment for one run, and its kill switch if it has one.
func (b *Broker) newEnv() (node.Env, *killSwitch) {
	o := &b.cluster.options
	env := node.Env{
		FS: o.FS, Logger: o.Logger, FirstUsers: o.Users, DialSource: b.cluster.Dial, Faults: o.Faults, ForgetsProtections: true,
	}
	if o.Presence != nil {
		env.Presence = &presence.Reporter{Tracker: o.Presence, IsKilled: b.IsKilled}
	}
	if b.memory == nil && o.Standalone && o.Loopback == nil && !o.Pausable {
		return env, nil
	}
	ks := newKillSwitch(b)
	env.Listen = ks.listen
	env.Bind = ks.bind
	env.Dial = ks.dial
	if !o.Standalone {
		env.Gossip = ks.gossip
	}
	env.HasIPv6Loopback = o.Loopback == nil
	env.SkipBootstrapDelay = true
	if b.memory != nil { // unwrapped OS files allow sendfile
		env.FS = ks.disk(b.memory)
	}
	return env, ks
}

// AwaitReady waits until the broker serves clients, for at most 30 seconds. It fails if the broker is stopped, or like
// node.Running.AwaitReady, and the caller must still stop the broker.
func (b *Broker) AwaitReady(ctx context.Context) error {
	run := b.currentRun()
	if run == nil {
		return errors.New("the broker is stopped")
	}
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if err := run.AwaitReady(ctx); err != nil {
		return err
	}
	b.keepAddresses(run.Node)
	return nil
}

// keepAddresses makes later runs use the ports that the system has chosen.
func (b *Broker) keepAddresses(n *node.Node) {
	registry := n.Report().SchemaRegistry
	b.mu.Lock()
	defer b.mu.Unlock()
	b.addr = n.Addr()
	first, others, _ := strings.Cut(b.config[config.Listeners.Name], ",")
	name, _, _ := strings.Cut(first, "://")
	b.config[config.Listeners.Name] = strings.TrimSuffix(name+"://"+b.addr+","+others, ",")
	b.config[config.AdminListener.Name] = n.AdminAddr()
	if registry != nil {
		b.config[config.SchemaRegistryListener.Name] = registry.Addr
		b.registryURL = registry.Advertised
	}
}

// Stop shuts the broker down cleanly, resuming it first if it is paused, and returns the error with which it exited. It may
// be called more than once.
func (b *Broker) Stop() error {
	wasRunning := b.signalStop(func(*killSwitch) {})
	err := b.awaitExit()
	if !wasRunning { // a killed run exits with a disk error
		return nil
	}
	return err
}

// Kill terminates the broker like kill -9. It may be called more than once, and fails if the data is in a directory.
func (b *Broker) Kill() error {
	if b.memory == nil {
		return errors.New("only an in-memory broker can be killed")
	}
	b.signalStop((*killSwitch).kill) // the components fail on disk errors and exit in the background
	return nil
}

// IsKilled reports whether the latest run was killed. Its node may still be logging errors.
func (b *Broker) IsKilled() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.killSwitch != nil && b.killSwitch.killed.Load()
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
	b.host.pause(false)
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

// Disk returns the in-memory disk, or nil if the data is in a directory.
func (b *Broker) Disk() vfs.FS { return b.memory }

// LoseDisk gives the broker an empty disk. It fails if the broker is running or its data is in a directory.
func (b *Broker) LoseDisk() error {
	if b.currentRun() != nil || b.memory == nil {
		return errors.New("only a stopped in-memory broker can lose its disk")
	}
	_ = b.awaitExit() // a killed run exits with a disk error
	b.memory = vfs.NewVolatile()
	return nil
}

// SetIsolated partitions the broker from the others, or heals that. It fails for a standalone broker.
func (b *Broker) SetIsolated(isolated bool) error {
	if b.cluster.options.Standalone {
		return errors.New("there are no other brokers from which to isolate it")
	}
	b.host.isolate(isolated)
	return nil
}

// SetPaused freezes or resumes the broker's connections and disk. It fails without Options.Pausable, and to pause a
// stopped broker.
func (b *Broker) SetPaused(paused bool) error {
	switch {
	case !b.cluster.options.Pausable:
		return errors.New("only a broker of a cluster can be paused")
	case paused && b.State() == Stopped:
		return errors.New("a stopped broker cannot be paused")
	}
	b.host.pause(paused)
	return nil
}

// DelayIncoming sets the latency from the other brokers to b.
func (b *Broker) DelayIncoming(d time.Duration) {
	for _, other := range b.cluster.Brokers {
		if other != b {
			b.host.network.links.Delay(other.host.address, b.host.address, d)
		}
	}
}
