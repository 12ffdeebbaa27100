package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/testing/localcluster"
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
	control, tls    bool
	users           []string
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
variables do not apply.

--control runs the cluster for a test, as the test kits do. The cluster then runs in memory, on free
ports, and with a schema registry. It serves an HTTP API that produces and reads records, injects
failures and resets the cluster. The command prints the addresses as one line of JSON, and exits
when its standard input closes or its parent process ends. See the control API reference.`,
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
			node.TuneRuntime()
			if d.control {
				if !cmd.Flags().Changed("port") {
					d.port.n = 0
				}
				return explainStartError(d.runControlled(cmd.Context(), cmd.InOrStdin(), cmd.OutOrStdout(), cmd.ErrOrStderr()))
			}
			if d.tls || len(d.users) > 0 {
				return usagef("--tls and --user need --control")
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
	f.BoolVar(&d.control, "control", false, "run for a test, and serve the control API")
	f.BoolVar(&d.tls, "tls", false, "with --control, require TLS, with a generated CA")
	f.StringArrayVar(&d.users, "user", nil, "with --control, require SASL, and add the user `NAME:PASSWORD`; may be repeated")
	cmd.MarkFlagsMutuallyExclusive("control", "sample")
	cmd.MarkFlagsMutuallyExclusive("control", "traffic")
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
	ctx, cancel := context.WithCancelCause(interrupted)
	defer cancel(nil)
	defaults := config.Map{config.LoggerLevel.Name: "warn", config.SchemaRegistryListener.Name: d.registry}
	c, err := d.newCluster(localcluster.Options{Dir: dir}, defaults, log, cancel)
	if err != nil {
		return errors.Join(err, vfs.OS().RemoveAll(dir))
	}
	err = d.serve(ctx, c, out)
	if ctx.Err() != nil {
		err = nil // if a node has failed, stop returns the cause
	}
	if interrupted.Err() != nil {
		fmt.Fprintln(out, "Stopping.")
	}
	err = cmp.Or(explainStartError(c.stop()), err)
	if err := errors.Join(err, vfs.OS().RemoveAll(dir)); err != nil {
		return err
	}
	fmt.Fprintln(out, "Stopped. The data is deleted.")
	return nil
}

// serve starts the nodes of c and the samples, and waits for ctx to end.
func (d *devCommand) serve(ctx context.Context, c *devCluster, out io.Writer) error {
	started := time.Now()
	if err := c.Start(ctx); err != nil {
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
		err := runSampleTraffic(ctx, c.Addrs())
		if ctx.Err() == nil {
			fmt.Fprintf(c.log, "The sample traffic has stopped: %s\n", errorText(err))
		}
	}
	<-ctx.Done()
	return nil
}

// devFixedKeys are the configs that the cluster depends on.
var devFixedKeys = []string{
	config.NodeID.Name, config.BrokerID.Name, config.ProcessRoles.Name, config.Listeners.Name, config.AdvertisedListeners.Name,
	config.LogDirs.Name, config.LogDir.Name, config.MetadataLogDir.Name, config.ClusterListener.Name, config.SerfListener.Name,
	config.ClusterJoin.Name, config.ClusterBootstrapExpect.Name, config.ClusterSecret.Name,
}

// loadConfig applies --override to defaults.
func (d *devCommand) loadConfig(defaults config.Map) (config.Map, []config.Notice, error) {
	for _, override := range d.overrides {
		if key, _, _ := strings.Cut(override, "="); slices.Contains(devFixedKeys, key) {
			return nil, nil, fmt.Errorf("--override %s: jocko dev chooses the brokers' IDs, roles, addresses and directories. "+
				"Remove this override. If you need a fixed port, set only the port; for anything else, use jocko server", key)
		}
	}
	in := config.Input{Overrides: d.overrides}
	for key, value := range defaults {
		in.Settings = append(in.Settings, config.Setting{Key: key, Value: value, From: "jocko dev"})
	}
	return config.Load(in)
}

func (d *devCommand) printBanner(out io.Writer, c *devCluster, took time.Duration) {
	report := c.first.Report()
	fmt.Fprintf(out, "Jocko %s is ready after %.1f s.\n", buildVersion().Version, took.Seconds())
	fmt.Fprintf(out, "  clients  %s\n", strings.Join(c.Addrs(), ","))
	if url := c.describeConsole(); url != "" {
		fmt.Fprintf(out, "  console  %s\n", url)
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
