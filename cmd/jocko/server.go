package main

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/base/textfile"
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/config/kafkaenv"
	"github.com/travisjeffery/jocko/internal/node"
	"github.com/travisjeffery/jocko/internal/tool/console"
)

// newServer returns the command that runs a broker.
func newServer() *cobra.Command {
	var flags serverFlags
	var isCheck bool
	cmd := &cobra.Command{
		Use:   "server [FILE]",
		Short: "Run a broker",
		Long: `Run a broker until it is interrupted. By default it serves Kafka on 127.0.0.1:9092 and
the web console and metrics on 127.0.0.1:9680, and stores data in ./jocko-data.

FILE is a Kafka server.properties file. In increasing order of precedence, configs come from FILE,
environment variables (JOCKO_LOG_DIRS for log.dirs), --override key=value, and these flags: --port
sets listeners, --data sets log.dirs, --join sets cluster.join, --bootstrap-expect sets
cluster.bootstrap.expect, --retain sets log.retention.disk.usage.percent, --apply sets apply.file,
--log-format sets logger.format, and --log-level sets logger.level. Setting a key with both a flag
and --override is an error. The configuration reference lists all keys.

A full disk throttles and then rejects writes. With --retain, new records displace the oldest ones
instead. In a cluster, set it on every node.

The variables of Kafka's container images (KAFKA_*, KAFKA_CFG_* and CLUSTER_ID) override JOCKO_*.
Outside Jocko's image, they apply only if one of them defines a broker, such as KAFKA_NODE_ID or
KAFKA_LISTENERS.

Nodes with the same --join and --bootstrap-expect discover each other and form one cluster. Nodes
on the same host each need their own --port and --data.

When the broker is ready, it prints its advertised addresses and a summary of its data. It logs to
standard error; with --log-format json it prints nothing else. It also notifies systemd, if the
service has Type=notify.

--check prints the errors and warnings of a start, and exits with 0 if there is no error. It reads the
configuration, the files that it names, and the data directories, and may run beside the broker. It
does not test whether the ports are free, the directories writable or the other nodes reachable.

SIGINT, SIGTERM and SIGHUP start a clean shutdown. A further SIGINT or SIGTERM exits immediately;
no acknowledged data is lost, and the next start runs log recovery.

Exit codes: 0 clean shutdown, 1 failure, 2 usage error, 129 clean shutdown after SIGHUP, and 130 or
143 after a second signal.`,
		Example: `  jocko server
  jocko server --port 0 --data /tmp/try
  jocko server --retain 85%
  jocko server server.properties --log-format json
  jocko server server.properties --check
  jocko server --port 9192 --data /tmp/second --join 127.0.0.1 --bootstrap-expect 3`,
		Args: maxArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			defer func() {
				if err != nil {
					newSystemdReporter(slog.New(slog.DiscardHandler)).reportFailure()
				}
			}()
			loaded, err := flags.load(args)
			if err != nil {
				return err
			}
			s := newServerRun(loaded.Static, cmd.OutOrStdout(), cmd.ErrOrStderr())
			if isCheck {
				return explainStartError(s.check(cmd.Context(), loaded))
			}
			return explainStartError(s.run(cmd.Context(), loaded))
		},
	}
	flags.add(cmd)
	cmd.Flags().BoolVar(&isCheck, "check", false, "print what a start would report, and exit without changing a file or opening a port")
	return cmd
}

// load reads the configuration from the optional file argument, the environment and the flags.
func (f *serverFlags) load(args []string) (kafkaenv.Result, error) {
	in := config.Input{Environ: serverEnviron(), Overrides: f.overrides, Flags: f.configs()}
	if len(args) == 1 {
		file, err := textfile.Read(args[0])
		if err != nil && f.registry != "" && strings.TrimRight(args[0], "0123456789") != args[0] {
			return kafkaenv.Result{}, usagef("%w; to set the registry's address, use --schema-registry=%s", err, args[0])
		}
		if err != nil {
			return kafkaenv.Result{}, err
		}
		in.File, in.FileName = file, args[0]
	}
	loaded, err := kafkaenv.Load(in, kafkaenv.Host{IsLocal: isLocalHost})
	var cmdLineErr *config.CommandLineError
	if errors.As(err, &cmdLineErr) {
		err = &usageError{err}
	}
	return loaded, err
}

func isInImage() bool { return os.Getenv(kafkaenv.ImageVariable) == "true" }

// isLocalHost reports whether a host name resolves only to addresses of this host.
func isLocalHost(name string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	ips, _ := net.DefaultResolver.LookupIP(ctx, "ip", name)
	local, _ := net.InterfaceAddrs()
	for _, ip := range ips {
		// A name that also resolves to other hosts, such as that of a headless Service, does not describe a single node.
		if !ip.IsLoopback() && !slices.ContainsFunc(local, func(a net.Addr) bool {
			network, ok := a.(*net.IPNet)
			return ok && network.IP.Equal(ip)
		}) {
			return false
		}
	}
	return len(ips) > 0
}

// serverEnviron returns the environment without the variables of the client commands and the test kits, which are not
// broker configs.
func serverEnviron() []string {
	return slices.DeleteFunc(os.Environ(), func(v string) bool {
		name, _, _ := strings.Cut(v, "=")
		return strings.HasPrefix(name, "JOCKO_") && strings.HasSuffix(name, "BOOTSTRAP") ||
			name == registryEnv || name == registryPasswordEnv || name == "JOCKO_BINARY" || name == "JOCKO_CACHE_DIR"
	})
}

// serverRun runs a broker and reports its lifecycle to the user.
type serverRun struct {
	static  config.Map
	level   *slog.LevelVar
	logger  *slog.Logger
	out     io.Writer // banner output; discarded if the log format is JSON
	started time.Time
	console *console.Embedded
}

func newServerRun(static config.Map, out, log io.Writer) *serverRun {
	s := &serverRun{static: static, level: new(slog.LevelVar), out: out, started: time.Now()}
	cfg := config.NewBroker(static)
	// config.Load has already validated the level.
	_ = s.level.UnmarshalText([]byte(config.LoggerLevel.In(cfg)))
	json := config.LoggerFormat.In(cfg) == "json"
	if json {
		s.out = io.Discard
	}
	s.logger = newServerLog(log, json, s.level)
	return s
}

// run runs the broker until ctx ends.
func (s *serverRun) run(ctx context.Context, loaded kafkaenv.Result) error {
	s.logger.Info("broker starting", "version", buildVersion().Version, "commit",
		buildVersion().Commit)
	env, err := s.prepare(loaded)
	if err != nil {
		return err
	}
	if loaded.ZooKeeper != nil {
		return loaded.ZooKeeper.RunAlone(ctx, s.logger, func(ctx context.Context) error { return s.runNode(ctx, env) })
	}
	return s.runNode(ctx, env)
}

// prepare logs what is notable about a configuration, and returns the environment of its node. It fails like loadDeclared.
func (s *serverRun) prepare(loaded kafkaenv.Result) (node.Env, error) {
	for _, notice := range loaded.Notices {
		s.logNotice(notice)
	}
	if len(loaded.Ignored) > 0 {
		s.logger.Info("environment variables are not broker configs; skipped", "variables", strings.Join(loaded.Ignored, ","))
	}
	if jockoKeys := config.JockoOnlyKeys(s.static); len(jockoKeys) > 0 {
		s.logger.Info("configs specific to Jocko are set", "keys", strings.Join(jockoKeys, ","))
	}
	env := node.Env{FirstUsers: loaded.Users, IsLocal: isLocalHost, InImage: isInImage()}
	err := s.addProvisioner(&env, loaded)
	return env, err
}

// addProvisioner makes a node apply the declared resources, if there are any. It fails like loadDeclared.
func (s *serverRun) addProvisioner(env *node.Env, loaded kafkaenv.Result) error {
	resources, err := loadDeclared(loaded)
	if err == nil && resources != nil {
		env.Provisioner = newProvisioner(loaded, resources, s.logger)
	}
	return err
}

func (s *serverRun) runNode(ctx context.Context, env node.Env) error {
	node.TuneRuntime()
	go node.ReserveDescriptors(s.static)
	n, err := s.newNode(env)
	if err != nil {
		return err
	}
	defer s.console.Close()
	running, end := context.WithCancel(ctx)
	watched := make(chan time.Time)
	go func() { watched <- s.watch(ctx, running, n) }()
	err = n.Run(ctx)
	end()
	stopping := <-watched
	if err == nil {
		s.reportStopped(time.Since(stopping))
	}
	return err
}

// brokerFS holds the directories of the brokers that this process runs. Tests replace it.
var brokerFS = vfs.OS()

// newNode returns a node with the logger and a console. Unless it fails, the caller must close s.console.
func (s *serverRun) newNode(env node.Env) (*node.Node, error) {
	var err error
	s.console, err = console.NewEmbedded(config.NewBroker(s.static), console.EmbeddedOptions{
		Version: buildVersion().Version, Log: s.logger, NewRegistry: newExternalRegistry,
	})
	if err != nil {
		return nil, err
	}
	if env.FS == nil {
		env.FS = brokerFS
	}
	env.Logger = s.logger
	env.Level = s.level
	env.Mount = mountConsole(s.console)
	return node.New(s.static, env)
}

// checkServerConfig validates what this command adds to a node: the declared resources and the console.
func checkServerConfig(static config.Map) error {
	if _, err := loadDeclared(kafkaenv.Result{Static: static}); err != nil {
		return err
	}
	s := newServerRun(static, io.Discard, io.Discard)
	if _, err := s.newNode(node.Env{}); err != nil {
		return err
	}
	s.console.Close()
	return nil
}

// watch reports when the broker becomes ready and when it starts to shut down, and returns the time of the latter. The context
// running ends with ctx, or when the broker has exited by itself.
func (s *serverRun) watch(ctx, running context.Context, n *node.Node) time.Time {
	systemd := newSystemdReporter(s.logger)
	systemd.followStartup(running, n)
	if running.Err() == nil {
		s.reportReady(n)
		systemd.reportServing()
	}
	<-running.Done()
	if ctx.Err() != nil {
		s.reportStopping(context.Cause(ctx))
		systemd.reportStopping()
	}
	return time.Now()
}

func (s *serverRun) logNotice(n config.Notice) {
	if n.Key == "" {
		s.logger.Warn("configuration file is empty; using defaults",
			"file", n.From)
		return
	}
	s.logger.Warn("config has no effect", "key", n.Key, "set_by", n.From, "reason", n.Text)
}
