// Package node builds a broker out of its parts and runs it: the only place that knows them all.
//
// Its main type is Node. New is the only constructor, in production and in tests; everything
// outside the process comes in through Env. Parts start in the order of Node.start, and stop
// backwards.
package node

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/broker"
	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/controller"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/coordinator/txn"
	"github.com/travisjeffery/jocko/internal/diskmonitor"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/ops"
	"github.com/travisjeffery/jocko/internal/raft"
	"github.com/travisjeffery/jocko/internal/replica"
	"github.com/travisjeffery/jocko/internal/replication"
	"github.com/travisjeffery/jocko/internal/rpc"
	"github.com/travisjeffery/jocko/internal/server"
)

// Version is what the binary calls itself; the build sets it.
var Version = "dev"

// plane is where the node's parts ask other nodes, and are asked.
type plane interface {
	rpc.Caller
	rpc.Handlers
}

// Node is one broker with its share of the metadata quorum.
type Node struct {
	static    *config.Broker // as started, without dynamic configs
	endpoints *config.Endpoints
	env       Env
	random    random
	store     *metadata.Store

	metrics     *metrics.Metrics
	metadata    metadataCounts
	dirs        *commitlog.Dirs
	raft        *raft.Node
	connect     func(*raft.Options) // connects raft to others without peers, in tests; else nil
	controller  *controller.Controller
	decisions   *controller.Client // of the active controller
	peers       *peers             // nil: the node is alone
	plane       plane
	images      *lateFollower // of replicas
	previous    int64         // the broker epoch that the last run ended in, in order; or -1
	epoch       int64         // in which this run has registered; 0 before
	replicas    *replica.Replicas
	replicating *replication.Replication // nil: the node is alone
	groups      *group.Coordinator
	txns        *txn.Coordinator
	broker      *broker.Broker
	disks       *diskmonitor.Monitor // keeps the log dirs from filling up
	server      *server.Server
	ops         *ops.Server

	resolved  configCache
	current   atomic.Pointer[config.Broker]    // the configs in force under the newest image
	following atomic.Pointer[replica.Replicas] // replicas, once they are there
	rejoin    isrRejoin
	ready     chan struct{}
	state     atomic.Pointer[string] // why it isn't ready; "": it is
}

// New reads the configuration and takes the addresses. Nothing runs and no file is touched before
// Run.
func New(static config.Map, env Env) (*Node, error) {
	n := &Node{
		static: config.NewBroker(static), env: env.withDefaults(),
		ready: make(chan struct{}), store: metadata.NewStore(),
	}
	n.random = newRandom(n.env.Rand)
	n.says("the broker is starting: it looks at its directories")
	var err error
	if n.endpoints, err = config.ParseEndpoints(n.static); err != nil {
		return nil, err
	}
	conf, err := config.ParseCluster(n.static, n.endpoints)
	if conf != nil {
		n.peers = &peers{n: n, conf: conf, looks: make(chan struct{}, 1)}
	}
	return n, err
}

// Ready is closed when the broker serves clients. /readyz may fail for longer, while replicas catch up.
func (n *Node) Ready() <-chan struct{} { return n.ready }

// Addr is the host:port of the first listener; valid once Ready.
func (n *Node) Addr() string { return n.server.Addr(n.endpoints.Listen[0].Name).String() }

// AdminAddr is the host:port of the admin endpoint, "" if it is off; valid once Ready.
func (n *Node) AdminAddr() string {
	if n.ops == nil {
		return ""
	}
	return n.ops.Addr().String()
}

// Image is the newest state of the cluster that this node has; valid once Ready.
func (n *Node) Image() *metadata.Image { return n.store.Image() }

// ClusterID is the cluster's id; valid once Ready.
func (n *Node) ClusterID() string { return n.store.Image().ClusterID() }

// Run runs the broker until ctx ends or a part can't go on, and returns when everything has
// stopped. It is called once.
func (n *Node) Run(ctx context.Context) (err error) {
	began, parts := time.Now(), &parts{}
	defer func() { err = errors.Join(err, parts.stop()) }()
	n.metrics = n.newMetrics()
	if err := n.start(ctx, parts); err != nil {
		if ctx.Err() != nil && (errors.Is(err, ctx.Err()) || errors.Is(err, context.Cause(ctx))) {
			return nil // it was told to stop while it waited, for its cluster perhaps
		}
		return err
	}
	n.measureNode(time.Since(began))
	n.says("")
	close(n.ready)
	select {
	case <-ctx.Done():
	case err = <-n.raft.Done():
		err = explainEnd(err, n.raftDir(), n.peers == nil)
	case err = <-parts.failed():
	}
	n.says("the broker is stopping")
	return err
}

// openLogs recovers the log dirs.
func (n *Node) openLogs(parts *parts) error {
	cfg, began, stalls := n.static, time.Now(), make(chan struct{}, 1)
	dirs, err := commitlog.OpenDirs(n.env.FS, commitlog.DirsOptions{
		Paths:              config.Dirs(cfg),
		NodeID:             int32(idForDirs(n)),
		RecoveryThreads:    config.NumRecoveryThreadsPerDataDir.In(cfg),
		MaxOpenFiles:       logFiles(n.env.Files, cfg),
		RetentionInterval:  config.LogRetentionCheckIntervalMs.In(cfg),
		CheckpointInterval: config.ReplicaHighWatermarkCheckpointIntervalMs.In(cfg),
		ProducerExpiry:     config.ProducerIDExpirationMs.In(cfg),
		ExpiryInterval:     config.ProducerIDExpirationCheckIntervalMs.In(cfg),
		Cleaner:            capCleaner(cleaner(cfg, n.env.Memory), n.env.Memory),
		Reserve:            config.DiskReserve(cfg),
		Capacity:           config.LogDirCapacityBytes.In(cfg),
		Now:                n.env.Now,
		Rand:               n.random.dirs,
		Logger:             n.env.Logger,
		FlushTime:          n.metrics.Flush.Observe,
		OnOffline: func(path string, cause error) {
			// before that, replicas find the dir offline when they open
			if r := n.following.Load(); r != nil {
				r.DirFailed(path, cause)
			}
		},
		Assign: n.assignReplica, StallTimeout: config.LogDirStallTimeoutMs.In(cfg), Probe: n.peers != nil,
		OnStall: func() {
			select {
			case stalls <- struct{}{}:
			default:
			}
		},
		OnSpace: func(path string) {
			if r := n.following.Load(); r != nil {
				r.DirHasSpace(path)
			}
		},
	})
	if err != nil {
		return err
	}
	n.dirs = dirs
	parts.add("log dirs", dirs.Run, dirs.Close)
	parts.add("disk stalls", func(ctx context.Context) error { return redirectClients(ctx, n, stalls) }, nil)
	n.measureLogs(time.Since(began))
	return nil
}

// cleaner is how logs are compacted, with so much memory in all.
func cleaner(cfg config.Lookup, memory int64) commitlog.CleanerOptions {
	return commitlog.CleanerOptions{
		Enabled:           config.LogCleanerEnable.In(cfg),
		Threads:           config.LogCleanerThreads.In(cfg),
		DedupeBytes:       memoryFor(memory, 16, config.LogCleanerDedupeBufferSize, cfg),
		LoadFactor:        config.LogCleanerIOBufferLoadFactor.In(cfg),
		IOBytes:           config.LogCleanerIOBufferSize.In(cfg),
		MaxBytesPerSecond: config.LogCleanerIOMaxBytesPerSecond.In(cfg),
		Backoff:           config.LogCleanerBackoffMs.In(cfg),
	}
}

// forwarder starts what receives clients' metrics, if there is an endpoint for them.
func (n *Node) forwarder(parts *parts) *broker.Forwarder {
	url := config.ClientTelemetryOTLPEndpoint.In(n.static)
	if url == "" {
		return nil
	}
	f := broker.NewForwarder(url, n.env.Dial, n.env.Logger)
	parts.add("client metrics", f.Run, nil)
	return f
}

// configure follows changes of the broker's own configs.
func (n *Node) configure(_, next *metadata.Image, delta *metadata.Delta) {
	if delta != nil && len(delta.ChangedConfigs) == 0 {
		return
	}
	cfg := n.brokerConfig(next)
	logConfigProblems(&n.env, n.current.Swap(cfg), cfg)
	n.dirs.SetCleaner(capCleaner(cleaner(cfg, n.env.Memory), n.env.Memory))
	n.dirs.SetProducerExpiry(config.ProducerIDExpirationMs.In(cfg))
	n.server.SetConnectionLimits(maxConnections(n.env.Files, cfg),
		unbounded(config.MaxConnectionsPerIP.In(cfg)))
	n.setLogLevel(next)
	n.dirs.Moves.Set(config.ReplicaAlterLogDirsIoMaxBytesPerSecond.In(cfg))
	if n.replicating != nil {
		n.replicating.Leading.Set(config.LeaderReplicationThrottledRate.In(cfg))
		n.replicating.Following.Set(config.FollowerReplicationThrottledRate.In(cfg))
	}
}

// brokerConfig is the broker's configuration under an image.
func (n *Node) brokerConfig(img *metadata.Image) *config.Broker {
	own := img.Config(metadata.Resource{Type: metadata.BrokerResource, Name: fmt.Sprint(n.store.Self())})
	all := img.Config(metadata.Resource{Type: metadata.BrokerResource})
	return n.resolved.resolve(n.static, own, all)
}

// metadataDir is the directory that the metadata log's folder is in: metadata.log.dir, or the first
// log dir.
func (n *Node) metadataDir() string {
	dir := config.MetadataLogDir.In(n.static)
	if dir == "" {
		dir = config.Dirs(n.static)[0]
	}
	return filepath.Clean(dir)
}

// raftFolder is the folder of the metadata log.
const raftFolder = "__raft"

func (n *Node) raftDir() string { return filepath.Join(n.metadataDir(), raftFolder) }

// unbounded: the largest INT is Kafka's "no limit".
func unbounded(limit int) int {
	if limit >= math.MaxInt32 {
		return 0
	}
	return limit
}

// socketBuffer is a socket buffer's size where somebody chose one. Kafka's default of 100 KiB would
// be worse than what the system chooses by itself.
func socketBuffer(k config.Bytes, cfg config.Lookup) int {
	if !k.IsSet(cfg) {
		return 0
	}
	return int(k.In(cfg))
}

// TuneRuntime sets the garbage collector for a process that is a broker: its heap is small and its
// buffers are pooled, so it can grow before a collection. Unless GOMEMLIMIT is set, it also derives the
// runtime's soft memory limit from the memory of the cgroup or machine.
func TuneRuntime() {
	debug.SetGCPercent(200)
	setMemoryLimit(memorySize(os.DirFS("/")))
}
