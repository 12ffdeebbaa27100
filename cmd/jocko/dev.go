package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// maxDevNodes keeps a cluster within the admin ports that a node tries, and within one process's file descriptors.
const maxDevNodes = 9

// devStopTimeout is several times as long as a cluster takes to stop.
const devStopTimeout = 10 * time.Second

// devCommand holds the flags of jocko dev.
type devCommand struct {
	nodes           int
	port            portFlag
	sample, traffic bool
	registry        string
	overrides       []string
}

// newDev returns the command that runs a throwaway cluster.
func newDev() *cobra.Command {
	d := devCommand{port: portFlag{n: 9092, isSet: true}}
	cmd := &cobra.Command{
		Use:   "dev",
		Short: "Run a throwaway local cluster",
		Long: `Run a cluster in this process until it is interrupted, and then delete its data. To keep data,
use jocko server.

The brokers listen on loopback, at ports 9092, 9093 and so on. Each serves the web console and
metrics at the next free port from 9680. Their data is in a new temporary directory.

Consumer groups form without an initial delay, and only warnings and errors are logged. --override
changes these and other configs on every broker, except IDs, addresses and directories. Environment
variables do not apply.`,
		Example: `  jocko dev
  jocko dev --nodes 3 --traffic
  jocko dev --port 0 --override num.partitions=6`,
		Args: maxArgs(0),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if d.nodes < 1 || d.nodes > maxDevNodes {
				return usagef("--nodes %d: want 1 to %d", d.nodes, maxDevNodes)
			}
			if int(d.port.n)+d.nodes-1 > math.MaxUint16 {
				return usagef("--port %d: %d nodes need consecutive ports up to 65535", d.port.n, d.nodes)
			}
			return d.run(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr())
		},
	}
	f := cmd.Flags()
	f.IntVar(&d.nodes, "nodes", 1, "run `N` brokers")
	f.Var(&d.port, "port", "listen for Kafka clients at port `N` and those after it (default 9092; 0: any free ports)")
	f.BoolVar(&d.sample, "sample", false, "create the topics customers and orders, with JSON records")
	f.BoolVar(&d.traffic, "traffic", false, "like --sample, and keep producing orders and consuming them as the group billing")
	addRegistryFlag(cmd, &d.registry)
	f.StringArrayVar(&d.overrides, "override", nil, "set a config as `key=value`; may be repeated")
	return cmd
}

// run runs the cluster until interrupted ends or a node fails, and removes its data.
func (d *devCommand) run(interrupted context.Context, out, log io.Writer) error {
	// A second signal would leave the data behind, so it has no effect unless the nodes hang.
	_, restoreSignals := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer restoreSignals()
	context.AfterFunc(interrupted, func() { time.AfterFunc(devStopTimeout, restoreSignals) })

	dir, err := os.MkdirTemp("", "jocko-dev-")
	if err != nil {
		return fmt.Errorf("creating a temporary directory: %w", err)
	}
	node.TuneRuntime()
	ctx, cancel := context.WithCancel(interrupted)
	defer cancel()
	c := &devCluster{dir: dir, secret: rand.Text(), log: log, onExit: cancel}
	err = d.serve(ctx, c, out)
	if ctx.Err() != nil {
		err = nil // if a node has failed, stop returns the cause
	}
	if interrupted.Err() != nil {
		fmt.Fprintln(out, "Stopping.")
	}
	if err := errors.Join(err, explainStartError(c.stop()), vfs.OS().RemoveAll(dir)); err != nil {
		return err
	}
	fmt.Fprintln(out, "Stopped. The data is deleted.")
	return nil
}

// serve starts the nodes of c and the samples, and waits for ctx to end.
func (d *devCommand) serve(ctx context.Context, c *devCluster, out io.Writer) error {
	started := time.Now()
	for id := 1; id <= d.nodes; id++ {
		static, notices, err := loadDevConfig(d.configureNode(c, id))
		if err != nil {
			return &usageError{err}
		}
		if err := c.launch(ctx, static, notices); err != nil {
			return err
		}
	}
	if err := c.awaitReady(ctx); err != nil {
		return err
	}
	if d.sample || d.traffic {
		if err := createSamples(ctx, c); err != nil {
			return fmt.Errorf("creating the sample topics: %w", err)
		}
	}
	d.printBanner(out, c, time.Since(started))
	if d.traffic {
		// The user may delete the topic, which must not take the cluster and its data with it.
		err := runSampleTraffic(ctx, c.addrs())
		if ctx.Err() == nil {
			fmt.Fprintf(c.log, "The sample traffic has stopped: %s\n", errorText(err))
		}
	}
	<-ctx.Done()
	return nil
}

// configureNode returns the configs of a node, whose IDs start at 1. --override may replace its Settings, but not its
// Flags.
func (d *devCommand) configureNode(c *devCluster, id int) config.Input {
	const source = "jocko dev"
	port := d.port
	if port.n != 0 {
		port.n += uint16(id - 1)
	}
	fixed := func(key *config.Key, value string, supersedes ...string) config.Flag {
		return config.Flag{Name: source, Key: key.Name, Value: value, Supersedes: supersedes}
	}
	registry := d.registry
	if registry != "" && id > 1 { // the brokers cannot share its port, and one address is enough
		registry = "0"
	}
	return config.Input{
		Settings: []config.Setting{
			{Key: config.LoggerLevel.Name, Value: "warn", From: source},
			{Key: config.GroupInitialRebalanceDelayMs.Name, Value: "0", From: source},
			{Key: config.SchemaRegistryListener.Name, Value: registry, From: source},
		},
		Overrides: d.overrides,
		Flags: []config.Flag{
			fixed(config.NodeID.Key, strconv.Itoa(id), config.BrokerID.Name),
			fixed(config.Listeners.Key, port.listener(), config.AdvertisedListeners.Name),
			fixed(config.LogDirs.Key, filepath.Join(c.dir, strconv.Itoa(id)), config.LogDir.Name, config.MetadataLogDir.Name),
			fixed(config.ClusterListener.Key, "127.0.0.1:0"),
			fixed(config.SerfListener.Key, "127.0.0.1:0"),
			fixed(config.ClusterJoin.Key, strings.Join(c.seeds, ",")),
			fixed(config.ClusterBootstrapExpect.Key, strconv.Itoa(d.nodes)),
			fixed(config.ClusterSecret.Key, c.secret),
		},
	}
}

// loadDevConfig is config.Load with an explanation for an override of a config that the cluster depends on.
func loadDevConfig(in config.Input) (config.Map, []config.Notice, error) {
	for _, override := range in.Overrides {
		key, _, _ := strings.Cut(override, "=")
		for _, fixed := range in.Flags {
			if key == fixed.Key || slices.Contains(fixed.Supersedes, key) {
				return nil, nil, fmt.Errorf("--override %s: jocko dev chooses the brokers' IDs, addresses and directories. "+
					"To set them, use jocko server", key)
			}
		}
	}
	return config.Load(in)
}

func (d *devCommand) printBanner(out io.Writer, c *devCluster, took time.Duration) {
	first := c.nodes[0]
	report := first.Report()
	fmt.Fprintf(out, "Jocko %s is ready after %.1f s.\n", buildVersion().Version, took.Seconds())
	fmt.Fprintf(out, "  clients  %s\n", strings.Join(c.addrs(), ","))
	if admin := first.AdminAddr(); admin != "" {
		fmt.Fprintf(out, "  console  %s\n", first.server.console.Describe(adminScheme(report), admin))
	}
	if report.SchemaRegistry != nil {
		fmt.Fprintf(out, "  schemas  %s\n", report.SchemaRegistry.Advertised)
	}
	fmt.Fprintf(out, "  data     %s, deleted on Ctrl-C\n", c.dir)
	if d.sample || d.traffic {
		fmt.Fprintf(out, "  topics   %s, %s\n", customersTopic, ordersTopic)
	}
	fmt.Fprintf(out, "Next: %s\n", nextCommand(report))
}
