package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"sync/atomic"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/config/kafkaenv"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/testing/localcluster"
	"github.com/travisjeffery/jocko/internal/tool/console"
)

// devCluster adds the logs, consoles and declared resources of jocko server to a local cluster.
type devCluster struct {
	*localcluster.Cluster
	dir     string // parent of the nodes' data directories; "" if the data is in memory
	log     io.Writer
	logger  *slog.Logger // for what concerns all nodes
	isMuted atomic.Bool
	first   *devNode   // the first run of broker 1
	initial []*devNode // the first run of each broker
}

type devNode struct {
	*node.Running
	console *console.Embedded
	serving chan struct{} // closed once the console has started
}

// newCluster completes o with the flags, whose configs override defaults. It calls fail if a node exits by itself.
func (d *devCommand) newCluster(o localcluster.Options, defaults config.Map, log io.Writer, fail func(error)) (*devCluster, error) {
	defaults[config.Listeners.Name] = o.SecurityProtocol() + "://127.0.0.1:0" // other configs are validated against it
	static, notices, err := d.loadConfig(defaults)
	if err != nil {
		return nil, &usageError{err}
	}
	delete(static, config.Listeners.Name) // each broker gets its own
	s := newServerRun(static, io.Discard, log)
	for _, notice := range notices {
		s.logNotice(notice)
	}
	c := &devCluster{dir: o.Dir, log: log, logger: s.logger}
	o.Nodes = d.nodes
	o.Standalone = d.nodes == 1
	o.Port = int(d.port.n)
	o.Config = static
	o.Launch = c.launch
	o.OnFailure = func(b *localcluster.Broker, err error) {
		fail(fmt.Errorf("broker %d has failed: %v", b.ID, errorText(explainStartError(err))))
	}
	c.Cluster, err = localcluster.New(o)
	return c, err
}

func (c *devCluster) launch(b *localcluster.Broker, static config.Map, env node.Env) (*node.Running, error) {
	s := newServerRun(static, io.Discard, devLog{c, b})
	s.logger = s.logger.With("logged_by", b.ID)
	env.SkipControlledShutdown = c.dir != "" // only a test stops one broker at a time
	if err := s.addProvisioner(&env, kafkaenv.Result{Static: static}); err != nil {
		return nil, err
	}
	created, err := s.newNode(env)
	if err != nil {
		return nil, err
	}
	n := &devNode{created.Launch(), s.console, make(chan struct{})}
	if c.first == nil {
		c.first = n
	}
	if len(c.initial) < len(c.Brokers) {
		c.initial = append(c.initial, n)
	}
	go n.serveConsole()
	return n.Running, nil
}

func (n *devNode) serveConsole() {
	defer n.console.Close()
	if n.AwaitReady(context.Background()) == nil {
		n.console.Start(n.Node, n.Report())
	}
	close(n.serving)
	<-n.Done()
}

// devLog omits the errors with which a node reacts to its own kill, or to the end of the cluster.
type devLog struct {
	cluster *devCluster
	broker  *localcluster.Broker
}

func (l devLog) Write(line []byte) (int, error) {
	if l.cluster.isMuted.Load() || l.broker.IsKilled() {
		return len(line), nil
	}
	return l.cluster.log.Write(line)
}

// describeConsole returns the URL of the first broker's console or why it is disabled, or "" without an admin endpoint.
// It waits for the consoles of all brokers, because another one takes over if the first broker is killed.
func (c *devCluster) describeConsole() string {
	for _, n := range c.initial {
		<-n.serving
	}
	if c.first.AdminAddr() == "" {
		return ""
	}
	return c.first.console.Describe(adminScheme(c.first.Report()), c.first.AdminAddr())
}

// stop stops all nodes at once and returns their errors.
func (c *devCluster) stop() error {
	c.isMuted.Store(true)
	return c.Stop()
}
