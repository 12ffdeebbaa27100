package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/travisjeffery/jocko/internal/broker"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/controller"
	"github.com/travisjeffery/jocko/internal/coordinator/txn"
	"github.com/travisjeffery/jocko/internal/diskmonitor"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/raft"
	"github.com/travisjeffery/jocko/internal/replica"
	"github.com/travisjeffery/jocko/internal/rpc"
	"github.com/travisjeffery/jocko/internal/server"
)

// start starts the parts, in an order that keeps three promises. A port that is taken leaves no
// directory behind. What isn't this node's is refused before anything is written. And nothing is
// done by the metadata of earlier runs, which may be old: logs are opened without roles, and no
// partition is led before this node has caught up with the cluster and is registered there.
func (n *Node) start(ctx context.Context, parts *parts) error {
	if err := n.serveOps(parts); err != nil {
		return err
	}
	if err := n.bind(parts); err != nil {
		return err
	}
	if n.peers != nil {
		if err := n.peers.bind(parts); err != nil {
			return err
		}
	}
	found, err := n.checkOwnership()
	if err != nil {
		return err
	}
	n.says("the broker is starting: it opens its logs")
	if err := n.openLogs(parts); err != nil {
		return err
	}
	n.says("the broker is starting: it reads the metadata log")
	if err := n.openMetadata(parts, found); err != nil {
		return err
	}
	n.build(parts)
	ctx, stop := whileLogged(ctx, n.raft)
	defer stop()
	n.says("the broker is starting: it catches up with the cluster")
	if err := n.catchUp(ctx, parts); err != nil {
		return err
	}
	n.says("the broker is starting: it registers")
	if err := n.peers.insist(ctx, n.register); err != nil {
		return err
	}
	if n.peers != nil {
		if err := n.peers.insist(ctx, n.peers.shareMinISR); err != nil {
			return err
		}
	}
	n.says("the broker is starting: it opens its partitions")
	return n.serve(ctx, parts)
}

// whileLogged returns a context that ends with ctx, or when the metadata log can't go on: a start may
// wait for other nodes for ever, and would not notice.
func whileLogged(ctx context.Context, log *raft.Node) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		select {
		case err := <-log.Done():
			cancel(fmt.Errorf("the metadata log can't go on: %w", err))
		case <-ctx.Done():
		}
	}()
	return ctx, func() { cancel(nil) }
}

// bind reserves the addresses of the client listeners. They refuse connections until serve opens them.
func (n *Node) bind(parts *parts) (err error) {
	cfg := n.static
	n.server, err = server.Listen(server.Options{
		Bind: n.env.Bind, Listen: n.env.Listen, Listeners: serverListeners(n.endpoints.Listen),
		Metrics: &n.metrics.Server, Log: n.env.Logger,
		Limits: server.Limits{
			MaxConnections:      maxConnections(n.env.Files, cfg),
			MaxConnectionsPerIP: unbounded(config.MaxConnectionsPerIP.In(cfg)),
			MaxRequestBytes:     int32(config.SocketRequestMaxBytes.In(cfg)),
			MaxInFlightBytes:    requestMemory(n.env.Memory, n.static),
			IdleTimeout:         config.ConnectionsMaxIdleMs.In(cfg),
		},
		SendBuffer:    socketBuffer(config.SocketSendBufferBytes, cfg),
		ReceiveBuffer: socketBuffer(config.SocketReceiveBufferBytes, cfg),
	})
	if err != nil {
		return err
	}
	parts.add("listeners", nil, func() error {
		n.server.Close()
		return nil
	})
	return nil
}

// openMetadata opens the metadata log and loads the image that it had. Nothing acts on it.
func (n *Node) openMetadata(parts *parts, found raft.Found) error {
	id, err := n.directoryID(found)
	if err != nil {
		return fmt.Errorf("the directory of the metadata log: %w", err)
	}
	o := raft.Options{
		FS: n.env.FS, Dir: n.raftDir(), NodeOf: n.nodeOf(id),
		DirectoryID: id, Log: n.env.Logger, Store: n.store,
		Proposed: n.metadata.proposed.Observe, Applied: n.metadata.apply,
		SnapshotBytes: config.MetadataSnapshotBytes.In(n.static),
	}
	switch {
	case n.peers != nil:
		if err := n.peers.open(parts, id); err != nil {
			return err
		}
		n.peers.connectRaft(&o)
	case n.connect != nil:
		n.connect(&o)
	}
	n.raft, err = raft.Open(o)
	switch {
	case errors.Is(err, raft.ErrCorrupt):
		return explainDamage(err, n.raftDir(), n.peers == nil)
	case err != nil:
		return fmt.Errorf("opening the metadata log: %w", err)
	}
	parts.add("metadata log", nil, n.raft.Close)
	n.measureMetadata()
	return nil
}

// build makes the parts that follow the metadata. The replicas will, from register on.
func (n *Node) build(parts *parts) {
	logger := n.env.Logger
	options := replica.Options{
		Store: n.store, Dirs: n.dirs, Broker: n.brokerConfig, Metrics: n.metrics, Logger: logger,
		TailRing: memoryFor(n.env.Memory, 32, config.LogTailCacheBytes, n.static),
		MaxLag:   config.ReplicaLagTimeMaxMs.In(n.static),
	}
	_, session := config.BrokerSession(n.static)
	if n.peers != nil {
		options.Lease, options.Session = n.peers.lease, session
		n.replicating = newReplication(n)
		options.Turned = n.replicating.Turned
	}
	n.replicas = replica.New(options)
	parts.add("replicas", nil, n.replicas.Close)
	n.controller = controller.New(controller.Options{
		Alone: n.peers == nil, Session: session, Probe: n.peers.probe, Nodes: n.plane,
		Log: n.raft, Broker: n.brokerConfig, Logger: logger, NewID: n.newID, FailedOver: n.metadata.failover.Observe,
		Rand: n.random.placement, Space: func() controller.Space { return spaceOf(n) },
	})
	n.raft.OnLeadership(n.controller.Lead)
	if n.peers == nil {
		n.plane = rpc.NewLocal(n.store)
	}
	n.controller.Register(n.plane)
	n.decisions = controller.NewClient(n.plane, n.store, n.raft.LeaderID, n.newID)
	ids := controller.NewProducerIDs(n.decisions)
	n.configure(nil, n.store.Image(), nil) // which the coordinators' configs come from
	n.groups = n.newGroups()
	n.txns = n.newTransactions(ids)
	n.disks = diskmonitor.New(diskmonitor.Options{
		Store: n.store, Dirs: n.dirs, Replicas: n.replicas, Nodes: n.plane, Broker: n.brokerConfig,
		FS: n.env.FS, Groups: n.groups, Now: n.env.Now, Logger: logger,
	})
	n.disks.Register(n.plane)
	measureDisks(n.metrics, n.disks)
	n.broker = broker.New(broker.Options{
		Store: n.store, Config: n.brokerConfig, Quorum: quorum{n}.Status, Controller: n.decisions,
		ProducerIDs: ids, TxnClient: txn.NewClient(n.store, n.plane),
		Replicas: n.replicas, Dirs: n.dirs,
		Groups: n.groups, Transactions: n.txns,
		Authorizer: n.env.Authorizer,
		Metrics:    n.metrics, Logger: logger, LogLevel: n.logLevel, Now: n.env.Now,
		NewID: n.newID, Rand: n.random.sessions, Telemetry: n.forwarder(parts), Derived: n.disks.Derived,
		DiskStatus: n.disks.DiskStatus, AwaitCordon: cordon{n}.await,
	})
	n.broker.Register(n.plane)
	if n.replicating != nil {
		n.replicating.Register(n.plane)
	}
	n.server.Handle(n.broker)
	n.images = newLateFollower(n.store.Image())
	if n.env.Observe != nil {
		n.env.Observe(n.store, n.replicas)
	}
	n.store.Subscribe(n.configure)
	n.store.Subscribe(n.images.publish)
	n.store.Subscribe(n.groups.Apply)
	n.store.Subscribe(n.broker.Apply)
	n.store.Subscribe(n.txns.Apply)
	if n.peers != nil {
		n.store.Subscribe(func(_, next *metadata.Image, _ *metadata.Delta) { n.rejoin.apply(next, n.store.Self()) })
	}
}

// catchUp takes part in the metadata log and waits until the image has everything that was
// committed before. A lone voter elects itself at once.
func (n *Node) catchUp(ctx context.Context, parts *parts) error {
	if n.peers != nil {
		return n.peers.enter(ctx, parts)
	}
	if err := n.raft.Start(); err != nil {
		return fmt.Errorf("starting the metadata log: %w", err)
	}
	if err := n.raft.WaitReady(ctx); err != nil {
		return fmt.Errorf("waiting for the metadata log: %w", err)
	}
	parts.add("controller", n.controller.Run, nil)
	return nil
}

// serve gives the partitions their roles, in the leader epochs that the registration began, and
// starts to answer.
func (n *Node) serve(ctx context.Context, parts *parts) error {
	n.following.Store(n.replicas)
	n.images.follow(n.replicas.Apply, n.replicas.Deleted)
	if err := n.replicas.Started(ctx); err != nil {
		return fmt.Errorf("opening the partitions: %w", err)
	}
	n.disks.Pass(ctx) // replicas must not start copying before the space is known
	parts.add("disks", n.disks.Run, nil)
	if n.peers != nil {
		parts.add("replication", func(ctx context.Context) error {
			return n.replicating.Run(ctx, n.replicas)
		}, nil)
		parts.add("damaged replicas", n.replaceDamaged, nil)
		n.says("the broker is starting: it waits for the controller to let it serve")
		if err := n.peers.startSession(ctx, parts); err != nil {
			return err
		}
		n.peers.awaitFounders(ctx)
	}
	if n.peers == nil {
		parts.add("cordoned log dirs", cordon{n}.keep, nil)
	}
	if err := n.peers.insist(ctx, assignments{n}.tell); err != nil {
		return err
	}
	if len(n.dirs.List()) > 1 {
		parts.add("assignments", assignments{n}.keep, nil)
	}
	if err := n.server.Open(); err != nil {
		return err
	}
	parts.add("server", n.server.Run, nil)
	// They end before the server does: requests that wait for other members are answered then, and
	// don't hold it up.
	parts.add("group coordinator", n.groups.Run, nil)
	parts.add("transaction coordinator", n.txns.Run, nil)
	parts.add("leadership", nil, n.leave)
	return nil
}
