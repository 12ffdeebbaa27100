// Package node assembles a broker from its components and runs it. No other package knows all of them.
//
// New is the only constructor of Node, in production and in tests. All external dependencies come in through Env.
// Components start in the order of Node.start and stop in reverse.
package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/broker"
	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/raft"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/config/provider"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/coordinator/sharepartition"
	"github.com/travisjeffery/jocko/internal/coordinator/txn"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/mirror"
	"github.com/travisjeffery/jocko/internal/monitor/clients"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/monitor/history"
	"github.com/travisjeffery/jocko/internal/monitor/lag"
	"github.com/travisjeffery/jocko/internal/monitor/ops"
	"github.com/travisjeffery/jocko/internal/partition/repair"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/partition/replication"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/registry"
	"github.com/travisjeffery/jocko/internal/remote"
	"github.com/travisjeffery/jocko/internal/security/auth/acl"
	"github.com/travisjeffery/jocko/internal/security/quota"
	"github.com/travisjeffery/jocko/internal/security/tenant"
	"github.com/travisjeffery/jocko/internal/server"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
	"github.com/travisjeffery/jocko/internal/storage/diskmonitor"
)

// transport sends and receives inter-node RPCs.
type transport interface {
	rpc.Caller
	rpc.Handlers
}

// Node is a broker together with its member of the metadata quorum.
type Node struct {
	static     *config.Broker // as started, without dynamic configs
	role       config.Role
	endpoints  *config.Endpoints
	authorizer *acl.Authorizer // nil allows everything
	env        Env
	random     random
	store      *metadata.Store

	metrics          *metrics.Metrics
	metadata         metadataCounts
	dirs             *commitlog.Dirs
	startedEmpty     bool // dirs had no logs when they were opened
	raft             *raft.Node
	connect          func(*raft.Options) // set by tests to connect Raft without peers; otherwise nil
	controller       *controller.Controller
	controllerClient *controller.Client // sends requests to the active controller
	peers            *peers             // nil on a standalone node
	generation       generation
	clock            *timing.ExpiryClock
	imported         importState
	transport        transport
	images           *deferredPublisher // feeds metadata images to replicas
	previousEpoch    int64              // broker epoch of the last clean shutdown, or -1
	incarnation      protocol.UUID      // identifies this run; zero before stampDirs
	epoch            int64              // broker epoch of this run; 0 before registration
	replicas         *replica.Replicas
	reconfigured     timing.Signal // signaled when the dynamic configs have changed
	repairs          *repair.Repairer
	replicating      *replication.Replication // nil on a standalone node
	groups           *group.Coordinator
	lag              atomic.Pointer[lag.Meter]
	history          *history.Recorder
	lockouts         *clients.Lockouts
	txns             *txn.Coordinator
	shares           *share.Coordinator
	shareState       *share.Client // sends requests to any share coordinator
	sharePartitions  *sharepartition.Manager
	registry         *registry.Registry
	mirrors          *mirror.Manager
	remoteStorage    *remote.Storage
	registryEndpoint *registryEndpoint // nil unless the schema registry is enabled
	broker           *broker.Broker
	disks            *diskmonitor.Monitor // keeps the log dirs from filling up
	server           *server.Server
	quotas           *quota.Manager
	connections      connectionLimits
	tenants          *tenant.Ledger
	certs            listenerCerts
	ops              *ops.Server
	sasl             authentication
	audit            auditLoggers

	properties      config.Map                    // the source of static
	rebound         atomic.Pointer[config.Broker] // static with the actual admin.listener; nil if that is the same
	resolved        configCache
	providers       *provider.Set                    // for dynamic configs
	current         atomic.Pointer[config.Broker]    // effective config under the latest image
	activeReplicas  atomic.Pointer[replica.Replicas] // nil until replicas follow the metadata
	rejoin          isrRejoin
	registered      chan struct{} // closed when the broker can send requests to the controller
	ready           chan struct{}
	notReadyReason  atomic.Pointer[string] // "" once the node is ready
	unprovisioned   atomic.Bool            // Provisioner.Apply has not succeeded yet
	provisionFaults atomic.Pointer[[]health.Fault]
	serving         atomic.Bool // set when the client listeners open
}

// New parses the configuration and returns a node. It starts nothing and opens no files until Run. It fails if the
// listener, provider, authorizer or cluster configs are invalid; the error names the key.
func New(static config.Map, env Env) (*Node, error) {
	n := &Node{
		static: config.NewBroker(static), env: env.withDefaults(),
		registered: make(chan struct{}), ready: make(chan struct{}), reconfigured: timing.NewSignal(),
		store: metadata.NewStore(), properties: static, role: config.RoleOf(static),
	}
	n.random = newRandom(n.env.Rand)
	n.connections.unresolved = timing.NewSignal()
	n.connections.addresses = make(map[string][]netip.Addr)
	n.setNotReady("broker is starting: checking directories")
	var err error
	if n.endpoints, err = config.ParseEndpoints(n.static); err != nil {
		return nil, err
	}
	if n.providers, err = provider.New(static, os.Environ()); err != nil {
		return nil, err
	}
	if n.authorizer, err = newAuthorizer(n.static); err != nil {
		return nil, err
	}
	conf, err := config.ParseCluster(n.static, n.endpoints)
	if conf != nil {
		n.peers = &peers{n: n, conf: conf, probeRequests: timing.NewSignal()}
	}
	return n, err
}

// Ready is closed when the broker serves clients. /readyz may fail for longer, while replicas catch up.
func (n *Node) Ready() <-chan struct{} { return n.ready }

// StartupStep says what the node is doing until Ready is closed. It may be called at any time.
func (n *Node) StartupStep() string { return *n.notReadyReason.Load() }

// LacksController reports whether the node looks for a controller and knows none, so that it cannot start until other nodes do.
// It may be called at any time.
func (n *Node) LacksController() bool {
	return n.peers != nil && n.peers.hasBegunJoining.Load() && n.raft.Status().Leader == protocol.UUID{}
}

// Addr returns the host:port of the first listener. It is valid once Ready is closed, except on a dedicated controller.
func (n *Node) Addr() string { return n.server.Addr(n.endpoints.Listen[0].Name).String() }

// AdminAddr returns the host:port of the admin endpoint, or "" if it is disabled. It is valid once Ready is closed.
func (n *Node) AdminAddr() string {
	if n.ops == nil {
		return ""
	}
	return n.ops.Addr().String()
}

// Image returns this node's latest metadata image. It is valid once Ready is closed.
func (n *Node) Image() *metadata.Image { return n.store.Image() }

// ClusterID returns the cluster ID. It is valid once Ready is closed.
func (n *Node) ClusterID() string { return n.store.Image().ClusterID() }

// Run runs the broker until ctx ends or a component fails, and returns when all components have stopped. It must be
// called only once. It returns nil after a clean shutdown, even during startup. Otherwise the error joins the cause,
// which is a failed startup step, component or metadata log, with any failures to stop.
func (n *Node) Run(ctx context.Context) (err error) {
	start, comps := time.Now(), &components{}
	defer func() { err = errors.Join(err, comps.stop()) }()
	n.metrics = n.newMetrics()
	n.tenants = n.newTenantLedger()
	if err := n.start(ctx, comps); err != nil {
		if ctx.Err() != nil && (errors.Is(err, ctx.Err()) || errors.Is(err, context.Cause(ctx))) {
			return nil // stopped during startup, for example while waiting for the cluster
		}
		return err
	}
	n.registerNodeMetrics(time.Since(start))
	n.setNotReady("")
	close(n.ready)
	select {
	case <-ctx.Done():
	case err = <-n.raft.Done():
		err = metadataLogError(err, n.raftDir(), n.peers == nil)
	case <-comps.failed():
	}
	n.setNotReady("broker is stopping")
	return err
}

// openLogs recovers the log dirs.
func (n *Node) openLogs(comps *components) error {
	cfg, start, stalls := n.static, time.Now(), make(chan struct{}, 1)
	dirs, err := commitlog.OpenDirs(n.env.FS, commitlog.DirsOptions{
		Paths:              config.Dirs(cfg),
		NodeID:             int32(idForDirs(n)),
		RecoveryThreads:    config.NumRecoveryThreadsPerDataDir.In(cfg),
		MaxOpenFiles:       maxLogFiles(n.env.Files, cfg),
		MaxFlushes:         flushDescriptors(n.env.Files),
		RetentionInterval:  config.LogRetentionCheckIntervalMs.In(cfg),
		CheckpointInterval: config.ReplicaHighWatermarkCheckpointIntervalMs.In(cfg),
		ProducerExpiry:     config.ProducerIDExpirationMs.In(cfg),
		ExpiryInterval:     config.ProducerIDExpirationCheckIntervalMs.In(cfg),
		MaxProducerBytes:   bufferSize(n.env.Memory, 4, config.ProducerStateMaxBytes, cfg),
		OnProducerLimit:    func(reason error) { n.tenants.Report("", tenant.Producers, reason) },
		Cleaner:            capCleaner(cleanerOptions(cfg, n.env.Memory), n.env.Memory),
		Reserve:            config.DiskReserve(cfg),
		Capacity:           config.LogDirCapacityBytes.In(cfg),
		MaxJournalBytes:    config.LogJournalMaxBytes.In(cfg),
		Now:                n.env.Now,
		ExpiryTime:         n.clock.Now,
		Rand:               n.random.dirs,
		Logger:             n.env.Logger,
		FlushTime:          n.metrics.Flush.Observe,
		OnOffline: func(path string, cause error) {
			// Before that point, replicas notice the offline dir when they open.
			if r := n.activeReplicas.Load(); r != nil {
				go r.DirFailed(path, cause)
			}
		},
		Assign: n.assignReplica, StallTimeout: config.LogDirStallTimeoutMs.In(cfg), Probe: n.peers != nil,
		OnStall: func() {
			select {
			case stalls <- struct{}{}:
			default:
			}
		},
		OnSlowFlushes: n.reportSlowFlushes, HasSlowFollowers: n.hasSlowFollowers,
		OnSpace: func(path string) {
			if r := n.activeReplicas.Load(); r != nil {
				r.DirHasSpace(path)
			}
		},
	})
	if err != nil {
		return err
	}
	n.dirs = dirs
	n.startedEmpty = len(dirs.Logs()) == 0
	comps.add("log dirs", dirs.Run, dirs.Close)
	comps.add("disk stalls", func(ctx context.Context) error { return redirectClients(ctx, n, stalls) }, nil)
	n.registerLogMetrics(time.Since(start))
	return nil
}

// cleanerOptions returns the log cleaner's options for a process that may use memory bytes.
func cleanerOptions(cfg config.Lookup, memory int64) commitlog.CleanerOptions {
	return commitlog.CleanerOptions{
		Enabled:           config.LogCleanerEnable.In(cfg),
		Threads:           config.LogCleanerThreads.In(cfg),
		DedupeBytes:       bufferSize(memory, 16, config.LogCleanerDedupeBufferSize, cfg),
		LoadFactor:        config.LogCleanerIOBufferLoadFactor.In(cfg),
		IOBytes:           config.LogCleanerIOBufferSize.In(cfg),
		MaxBytesPerSecond: config.LogCleanerIOMaxBytesPerSecond.In(cfg),
		Backoff:           config.LogCleanerBackoffMs.In(cfg),
	}
}

// startTelemetryForwarder starts forwarding client metrics. It returns nil if no endpoint is configured.
func (n *Node) startTelemetryForwarder(comps *components) *broker.Forwarder {
	url := config.ClientTelemetryOTLPEndpoint.In(n.static)
	if url == "" {
		return nil
	}
	f := broker.NewForwarder(url, n.env.Dial, n.env.Logger)
	comps.add("client metrics", f.Run, nil)
	return f
}

// configure applies changes to the broker's dynamic configs.
func (n *Node) configure(_, next *metadata.Image, delta *metadata.Delta) {
	if controller.AllowsJournal(next) {
		n.dirs.EnableJournal()
	}
	if delta == nil || delta.Quotas {
		n.quotas.Load(next.Quotas())
	}
	if delta != nil && len(delta.ChangedConfigs) == 0 {
		return
	}
	cfg := n.brokerConfig(next)
	logConfigProblems(&n.env, n.current.Swap(cfg), cfg)
	n.dirs.SetCleaner(capCleaner(cleanerOptions(cfg, n.env.Memory), n.env.Memory))
	n.dirs.SetScrub(commitlog.ScrubOptions{
		Interval: config.LogScrubIntervalMs.In(cfg), BytesPerSecond: config.LogScrubBytesPerSecond.In(cfg),
	})
	n.reconfigured.Notify()
	n.dirs.SetProducerExpiry(config.ProducerIDExpirationMs.In(cfg))
	n.applyConnectionLimits()
	n.certs.notify()
	n.setLogLevel(next)
	n.dirs.Moves.Set(config.ReplicaAlterLogDirsIoMaxBytesPerSecond.In(cfg))
	if n.replicating != nil {
		n.replicating.SetFetcherCount(config.ConfiguredReplicaFetchers(cfg))
		n.replicating.Leader.Set(config.LeaderReplicationThrottledRate.In(cfg))
		n.replicating.Follower.Set(config.FollowerReplicationThrottledRate.In(cfg))
		n.replicating.SetReassignmentRate(config.ReassignmentThrottledRate.In(cfg))
	}
}

// brokerConfig returns the broker's effective configuration under img.
func (n *Node) brokerConfig(img *metadata.Image) *config.Broker {
	own := img.Config(metadata.Resource{Type: metadata.BrokerResource, Name: fmt.Sprint(n.store.Self())})
	all := img.Config(metadata.Resource{Type: metadata.BrokerResource})
	return n.resolved.resolve(cmp.Or(n.rebound.Load(), n.static), own, all)
}

// metadataDir returns the parent of the metadata log's directory: metadata.log.dir, or the first log dir.
func (n *Node) metadataDir() string { return config.MetadataDir(n.static) }

func (n *Node) raftDir() string { return filepath.Join(n.metadataDir(), raft.DirName) }

// socketBuffer returns the configured socket buffer size, or 0 if it is not set. Kafka's default of 100 KiB performs
// worse than the operating system's autotuning.
func socketBuffer(k config.Bytes, cfg config.Lookup) int {
	if !k.IsSet(cfg) {
		return 0
	}
	return int(k.In(cfg))
}
