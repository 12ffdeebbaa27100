package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/travisjeffery/jocko/internal/admin"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/broker"
	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/raft"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator/sharepartition"
	"github.com/travisjeffery/jocko/internal/coordinator/txn"
	"github.com/travisjeffery/jocko/internal/monitor/clients"
	"github.com/travisjeffery/jocko/internal/partition/repair"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/partition/topiccopy"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/remote/remotelog"
	"github.com/travisjeffery/jocko/internal/security/quota"
	"github.com/travisjeffery/jocko/internal/server"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
	"github.com/travisjeffery/jocko/internal/storage/diskmonitor"
)

// start starts the components in an order that guarantees the following:
//
//   - A port conflict leaves no directory behind.
//   - Directories of another node are rejected before anything is written.
//   - Nothing acts on stale metadata from an earlier run. Logs open without roles, and no partition is led until the
//     node has caught up with the cluster and registered.
func (n *Node) start(ctx context.Context, comps *components) error {
	createAuditFile := n.openAuditLog(comps)
	if err := n.loadConfig(ctx, comps, n.serveOps); err != nil {
		return err
	}
	if err := n.bind(comps); err != nil {
		return err
	}
	if err := n.bindRegistry(comps); err != nil {
		return err
	}
	if n.peers != nil {
		if err := n.peers.bind(comps); err != nil {
			return err
		}
	}
	found, err := n.checkOwnership()
	if err != nil {
		return err
	}
	if err := createAuditFile(); err != nil {
		return err
	}
	if err := n.generation.load(n.env.FS, n.raftDir(), found.Image.ClusterID()); err != nil {
		return err
	}
	n.clock = timing.NewExpiryClock(n.env.Now, n.loadTrustedTime())
	n.setNotReady("broker is starting: opening logs")
	if err := n.openLogs(comps); err != nil {
		return err
	}
	n.setNotReady("broker is starting: reading the metadata log")
	if err := n.openMetadata(comps, found); err != nil {
		return err
	}
	n.build(comps)
	ctx, stop := cancelOnFailure(ctx, n.raft, comps)
	defer stop()
	n.setNotReady("broker is starting: catching up with the cluster")
	if err := n.catchUp(ctx, comps); err != nil {
		return err
	}
	if err := n.holdRetentionAfterLoss(ctx); err != nil {
		return err
	}
	if err := n.checkProtections(n.store.Image()); err != nil {
		return err
	}
	if err := n.finishImport(); err != nil {
		return err
	}
	if err := n.adoptLogDirs(); err != nil {
		return err
	}
	n.setNotReady("broker is starting: registering")
	if err := n.peers.retryStartupStep(ctx, n.register); err != nil {
		return err
	}
	if n.peers != nil {
		if err := n.peers.retryStartupStep(ctx, n.peers.publishMinISR); err != nil {
			return err
		}
	}
	n.setNotReady("broker is starting: opening partitions")
	return n.serve(ctx, comps)
}

// cancelOnFailure returns a child of ctx that is canceled if the metadata log or a component fails. Startup may wait
// for other nodes indefinitely and would otherwise not notice.
func cancelOnFailure(ctx context.Context, log *raft.Node, comps *components) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	failed := comps.failed()
	go func() {
		select {
		case err := <-log.Done():
			cancel(fmt.Errorf("metadata log failed: %w", err))
		case <-failed:
			cancel(errors.New("a component failed")) // components.stop reports which
		case <-ctx.Done():
		}
	}()
	return ctx, func() { cancel(nil) }
}

// bind reserves the addresses of the client listeners. They refuse connections until serve opens them.
func (n *Node) bind(comps *components) (err error) {
	cfg := n.static
	n.quotas = quota.NewManager(config.QuotaBursts(cfg))
	n.server, err = server.Listen(server.Options{
		Bind: n.env.Bind, Listen: n.env.Listen, Listeners: n.serverListeners(),
		ChargeConnection: n.quotas.ChargeConnection, Reporter: n.newReporter(),
		Metrics: &n.metrics.Server, Log: n.env.Logger, Tenants: n.tenants,
		Limits: server.Limits{
			MaxRequestBytes:  int32(config.SocketRequestMaxBytes.In(cfg)),
			MaxInFlightBytes: requestMemory(n.env.Memory, n.static),
			IdleTimeout:      config.ConnectionsMaxIdleMs.In(cfg),
			AuthTimeout:      config.ConnectionAuthenticationTimeoutMs.In(cfg),
		},
		SendBuffer:    socketBuffer(config.SocketSendBufferBytes, cfg),
		ReceiveBuffer: socketBuffer(config.SocketReceiveBufferBytes, cfg),
	})
	if err != nil {
		return err
	}
	for _, e := range n.endpoints.Listen {
		n.addIPv6Loopback(n.server.Addr(e.Name), func(addr string) error { return n.server.AddAddress(e.Name, addr) })
	}
	comps.add("listeners", nil, func() error {
		n.server.Close()
		return nil
	})
	return nil
}

// openMetadata opens the metadata log and loads its last image. Nothing acts on the image yet.
func (n *Node) openMetadata(comps *components, found raft.Inspection) error {
	id, err := n.directoryID(found)
	if err != nil {
		return fmt.Errorf("metadata log directory: %w", err)
	}
	o := raft.Options{
		FS: n.env.FS, Dir: n.raftDir(), NodeOf: n.nodeOf(id),
		DirectoryID: id, Log: n.env.Logger, Store: n.store,
		OnProposed: n.metadata.proposed.Observe, OnApplied: n.metadata.apply,
		SnapshotBytes: config.MetadataSnapshotBytes.In(n.static), HasSlowDisk: n.hasSlowFlushes,
	}
	switch {
	case n.peers != nil:
		if err := n.peers.open(comps, id); err != nil {
			return err
		}
		n.peers.connectRaft(&o)
	case n.connect != nil:
		n.connect(&o)
	}
	n.raft, err = raft.Open(o)
	switch {
	case errors.Is(err, raft.ErrCorrupt):
		return metadataCorruptionError(err, n.raftDir(), n.peers == nil)
	case err != nil:
		return fmt.Errorf("opening the metadata log: %w", err)
	}
	comps.add("metadata log", nil, n.raft.Close)
	n.registerMetadataMetrics()
	return nil
}

// build creates the components that follow the metadata. Replicas follow it only after registration.
func (n *Node) build(comps *components) {
	logger := n.env.Logger
	remoteLog := remotelog.New(func() (bucket.Store, error) { return n.remoteStorage.OwnBucket() }, n.env.Memory, logger)
	options := replica.Options{
		Store: n.store, Dirs: n.dirs, Remote: remoteLog, Broker: n.brokerConfig, Metrics: n.metrics, Logger: logger,
		TailRing: bufferSize(n.env.Memory, 32, config.LogTailCacheBytes, n.static),
		MaxLag:   config.ReplicaLagTimeMaxMs.In(n.static),
	}
	_, session := config.BrokerSession(n.static)
	if n.peers != nil {
		options.Lease, options.Session = n.peers.lease, session
		n.replicating = newReplication(n)
		options.OnRoleChange = n.replicating.OnRoleChange
		options.OnRetire = func(l *commitlog.Log) { n.repairs.Retire(l) }
	}
	n.replicas = replica.New(options)
	comps.add("replicas", nil, n.replicas.Close)
	if n.peers == nil {
		n.transport = rpc.NewLocal(n.store)
	}
	n.controller = controller.New(controller.Options{
		Standalone: n.peers == nil, Session: session, Probe: n.peers.probe, Nodes: n.transport,
		Log: n.raft, Broker: n.brokerConfig, Logger: logger, NewID: n.newID, OnFailover: n.metadata.failover.Observe,
		Now: n.env.Now, Rand: n.random.placement, Space: func() controller.Space { return diskSpace(n) },
		Quorum: quorum{n}.Status, ClusterID: config.ClusterID.In(n.static), Tenants: n.tenants,
		IgnoresCase: n.dirs.IgnoresCase(), MaxConfigBytes: bufferSize(n.env.Memory, 8, config.MetadataConfigsMaxBytes, n.static),
	})
	n.raft.OnLeadership(n.controller.SetLeadership)
	n.controller.Register(n.transport)
	n.controllerClient = controller.NewClient(n.transport, n.store, n.raft.LeaderID, n.newID)
	ids := controller.NewProducerIDs(n.controllerClient)
	n.configure(nil, n.store.Image(), nil) // the coordinators read their configs from the result
	n.shares, n.shareState = n.newShareCoordinator()
	n.groups = n.newGroups()
	n.lag.Store(n.newLagMeter())
	n.history = n.newHistory()
	n.txns = n.newTransactions(ids)
	n.disks = diskmonitor.New(diskmonitor.Options{
		Store: n.store, Dirs: n.dirs, Replicas: n.replicas, Nodes: n.transport, Broker: n.brokerConfig,
		FS: n.env.FS, Groups: n.groups, Now: n.env.Now, Logger: logger,
		ReportCrowding: func(ctx context.Context, topics []metadata.TopicID) error {
			return n.remoteStorage.ReportCrowding(ctx, topics)
		},
	})
	n.disks.Register(n.transport)
	registerDiskMetrics(n.metrics, n.disks)
	n.sharePartitions = sharepartition.NewManager(sharepartition.Options{
		Store: n.store, Config: n.current.Load, Replicas: n.replicas, State: n.shareState, Nodes: n.transport,
		CreateTopics: n.controllerClient.CreateTopics, Now: n.env.Now, Logger: logger,
		MaxSessionBytes: n.sessionMemory(),
	})
	n.metrics.Collect(n.sharePartitions.Collect)
	n.repairs = repair.New(repair.Options{
		Store: n.store, Dirs: n.dirs, Replicas: n.replicas, Nodes: n.transport, Logger: logger,
	})
	n.repairs.Register(afterRegistration{n.transport, n.registered})
	n.lockouts = clients.NewLockouts()
	n.registry = n.newRegistry()
	topiccopy.RegisterOffsets(n.transport, n.store, n.groups)
	n.mirrors = n.newMirrors()
	n.remoteStorage = n.newRemoteStorage(remoteLog)
	monitor := n.newHealthMonitor()
	clientTable := clients.NewTable()
	n.broker = broker.New(broker.Options{
		Store: n.store, Config: n.brokerConfig, CheckTLS: n.certs.check, Quorum: quorum{n}.Status, Controller: n.controllerClient,
		ProducerIDs: ids, TxnClient: txn.NewClient(n.store, n.transport),
		Replicas: n.replicas, Dirs: n.dirs, Repairs: n.repairs, Release: Version,
		SASL: n.sasl.servers, Tokens: n.sasl.tokens,
		Groups: n.groups, Transactions: n.txns, Quotas: n.quotas, Tenants: n.tenants,
		MaxSessionBytes: n.sessionMemory(), MaxRequestMemory: bufferSize(n.env.Memory, 8, config.RequestMemoryMaxBytes, n.static),
		ShareCoordinator: n.shares, ShareState: n.shareState, Nodes: n.transport,
		Shares: n.sharePartitions, Lag: n.lag.Load(), Registry: n.registry, Clients: clientTable, Lockouts: n.lockouts,
		Authorizer: n.authorizer, FaultRules: n.env.Faults, Presence: n.env.Presence,
		Backup:  n.remoteStorage,
		Metrics: n.metrics, Logger: logger, LogLevel: n.logLevel, Now: n.env.Now, Clock: n.clock,
		NewID: n.newID, Rand: n.random.sessions, Telemetry: n.startTelemetryForwarder(comps), Derived: n.disks.Derived,
		Audit: n.audit.events, AuditChanges: n.audit.changes,
		DiskStatus: n.disks.DiskStatus, AwaitCordon: n.awaitCordon, Outdated: n.metadataOutdated,
		Admin: &admin.Service{
			Store: n.store, Controller: n.controllerClient, Repairs: n.repairs, History: n.history, Registry: n.registry,
			Clients: clientTable, CheckHealth: monitor.Check, DescribeBackup: n.remoteStorage.Describe,
		},
	})
	n.broker.Register(n.transport)
	n.transport.Handle(protocol.ReadClock, n.handleReadClock)
	if n.replicating != nil {
		n.replicating.Register(n.peers.transport)
	}
	n.server.Handle(n.broker)
	n.images = newDeferredPublisher(n.store.Image())
	if n.env.Observe != nil {
		n.env.Observe(n.store, n.replicas)
	}
	n.store.Subscribe(n.configure)
	n.store.Subscribe(n.images.publish)
	n.store.Subscribe(n.groups.Apply)
	n.store.Subscribe(n.broker.Apply)
	n.store.Subscribe(n.txns.Apply)
	n.store.Subscribe(n.shares.Apply)
	n.store.Subscribe(n.registry.Apply)
	n.store.Subscribe(n.mirrors.Apply)
	n.store.Subscribe(n.remoteStorage.Apply)
	if n.peers != nil {
		n.store.Subscribe(func(_, next *metadata.Image, _ *metadata.Delta) { n.rejoin.apply(next, n.store.Self()) })
	}
}

// catchUp starts Raft and waits until the image contains everything committed earlier. A single voter elects itself
// immediately.
func (n *Node) catchUp(ctx context.Context, comps *components) error {
	if n.peers != nil {
		return n.peers.join(ctx, comps)
	}
	if err := n.bootstrapImported(ctx); err != nil {
		return err
	}
	if err := n.raft.Start(); err != nil {
		return fmt.Errorf("starting the metadata log: %w", err)
	}
	if err := n.raft.WaitReady(ctx); err != nil {
		return fmt.Errorf("waiting for the metadata log: %w", err)
	}
	comps.add("controller", n.controller.Run, nil)
	return n.startStandaloneGeneration(ctx)
}

// serve assigns the replicas their roles, in the leader epochs that followed registration, and starts serving
// clients.
func (n *Node) serve(ctx context.Context, comps *components) error {
	n.activeReplicas.Store(n.replicas)
	close(n.registered)
	n.images.attach(n.replicas.Apply, n.replicas.SetDeletedTopics)
	if err := n.replicas.FinishStartup(ctx); err != nil {
		return fmt.Errorf("opening the partitions: %w", err)
	}
	n.disks.Pass(ctx) // replicas must not start copying before the space is known
	comps.add("disks", n.disks.Run, nil)
	comps.add("repairs", n.repairs.Run, nil)
	comps.add("clock", n.watchClock, nil)
	comps.add("metadata scrubber", n.scrubMetadata, nil)
	if n.peers != nil {
		comps.add("replication", func(ctx context.Context) error {
			return n.replicating.Run(ctx, n.replicas)
		}, nil)
		comps.add("corrupt replicas", n.reportCorruptReplicas, nil)
		n.setNotReady("broker is starting: waiting for the controller to unfence it")
		if err := n.peers.startSession(ctx, comps); err != nil {
			return err
		}
		n.peers.awaitBootstrapBrokers(ctx)
		if n.isEmptyBroker() { // It may have been the first node of a new cluster to register.
			if err := n.checkProtectionsOfCluster(n.store.Image()); err != nil {
				return err
			}
		}
	}
	if n.peers == nil {
		comps.add("cordoned log dirs", n.reportCordon, nil)
	}
	if err := n.peers.retryStartupStep(ctx, n.reportDirAssignments); err != nil {
		return err
	}
	if n.peers != nil || len(n.dirs.List()) > 1 || !n.replicas.AllLogsOpen() { // an unclean election replaces a lost log
		comps.add("assignments", n.runDirAssignments, nil)
	}
	if err := n.ensureFirstUsers(ctx); err != nil {
		return err
	}
	if err := n.loadDynamicCertificates(n.store.Image()); err != nil {
		return err
	}
	n.logAuthorizerProblems(n.store.Image())
	n.updateOverrides(ctx) // a name in a dynamic config must not keep the broker from starting
	comps.add("connection limit overrides", n.watchOverrides, nil)
	comps.add("schema registry", n.registry.Run, nil) // declared resources include schemas
	watchDeclared := n.provision(ctx)
	n.serving.Store(true)
	if err := n.server.Open(); err != nil {
		return err
	}
	comps.add("share coordinator", n.shares.Run, nil) // commits acknowledgements until the server has stopped
	comps.add("share partitions", n.sharePartitions.Run, nil)
	comps.add("server", n.server.Run, nil)
	// The coordinators stop before the server, so that requests waiting for other members complete and do not delay
	// its shutdown.
	comps.add("group coordinator", n.groups.Run, nil)
	comps.add("transaction coordinator", n.txns.Run, nil)
	if n.registryEndpoint != nil {
		comps.add("schema registry endpoint", n.registryEndpoint.Run, nil)
	}
	comps.add("mirrors", n.mirrors.Run, nil)
	comps.add("backup", n.remoteStorage.Run, nil)
	comps.add("history", n.history.Run, nil)
	comps.add("leadership", nil, n.leave)
	comps.add("declared resources", watchDeclared, nil)
	return nil
}
