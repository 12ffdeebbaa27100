package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/travisjeffery/jocko/internal/base/textfile"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/membership"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/raft"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/cluster/serf"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// peers holds the state of a clustered node. Its fields are in order of initialization.
type peers struct {
	n          *Node
	conf       *config.Cluster
	secrets    []string    // the first is in use; owned by secretFile once it is watched
	secretFile *secretFile // nil without cluster.secret.file
	listener   net.Listener
	gossip     memberlist.Transport
	seedPort   net.Listener // see bindSeedPort; may be nil

	formerClusterID string // cluster ID stored in the directories, or ""
	noStoredID      bool   // no directory had a node ID at startup
	self            membership.Member
	derived         *rpc.Secrets // nil with cluster.certificate.file
	transport       *rpc.Transport
	serf            *serf.Serf
	member          *membership.Membership

	probeRequests timing.Signal // signaled when the metadata log's leader may be dead
	stopTransport func() error  // nil before runTransport
	session       atomic.Pointer[controller.Session]

	hasBegunJoining atomic.Bool // set once the node has opened its logs and its metadata log
}

// credentials returns the credentials for mutual authentication with other nodes.
func (p *peers) credentials() (rpc.Credentials, error) {
	files := rpc.Files{
		Certificate: config.ClusterCertificateFile.In(p.n.static),
		Key:         config.ClusterKeyFile.In(p.n.static),
		Authorities: config.ClusterAuthoritiesFile.In(p.n.static),
	}
	if files.Certificate == "" {
		var err error
		if p.derived, err = rpc.FromSecret([]byte(p.secrets[0]), p.self.Directory.String(), p.n.env.Now); err != nil {
			return nil, err
		}
		return p.derived, p.derived.Set(p.secrets...)
	}
	read := func(path string) ([]byte, error) { return textfile.Decode(vfs.ReadFile(p.n.env.FS, path)) }
	return rpc.FromFiles(files, read, p.n.env.Now, p.n.env.Logger)
}

// advertisedHost returns the host at which other nodes reach this one.
func (p *peers) advertisedHost() (string, error) {
	if p.conf.Advertised == config.OwnHostname {
		return os.Hostname()
	}
	if p.conf.Advertised != "" {
		return p.conf.Advertised, nil
	}
	advertised, err := p.n.advertised()
	if err != nil {
		return "", err
	}
	return advertised[p.n.endpoints.InterBrokerIndex()].Host, nil
}

// open creates the inter-node transport. It does not serve requests yet.
func (p *peers) open(comps *components, directory protocol.UUID) error {
	host, err := p.advertisedHost()
	if err != nil {
		return err
	}
	_, port, err := net.SplitHostPort(p.listener.Addr().String())
	if err != nil {
		return err
	}
	p.self = membership.Member{Directory: directory, Address: net.JoinHostPort(host, port)}
	credentials, err := p.credentials()
	if err != nil {
		return err
	}
	p.transport = rpc.New(rpc.Options{
		Listener: p.listener, Dial: p.n.env.Dial, Credentials: credentials, Store: p.n.store,
		Address: p.addressOfNode, OnPeerLost: p.suspect, Logger: p.n.env.Logger, Metrics: &p.n.metrics.RPC,
		Generation: p.n.generation.Name, UnencryptedFetch: !config.ClusterReplicationEncryption.In(p.n.static),
		Limits: rpc.Limits{Handshakes: unauthenticatedPeers(p.n.env.Files, 512)}, Reporter: p.n.newReporter(),
	})
	p.n.transport = struct {
		rpc.Caller
		rpc.Handlers
	}{p.n.env.Calls(p.transport), p.transport}
	comps.add("inter-node transport", nil, p.closeTransport)
	return nil
}

// addressOfNode returns the RPC address of a cluster member, or "" if it is unknown.
func (p *peers) addressOfNode(id metadata.BrokerID) string {
	if m := p.n.store.Image().Node(id); m != nil {
		return p.addressOf(m.Directory)
	}
	return ""
}

// addressOf returns the RPC address of the node with the given metadata directory. Gossip takes precedence, because
// it may learn of a new address before the metadata does.
func (p *peers) addressOf(directory protocol.UUID) string {
	if directory == p.self.Directory {
		return p.self.Address
	}
	if s := p.serf; s != nil {
		if address := s.Address(directory); address != "" {
			return address
		}
	}
	if m := p.n.store.Image().NodeOf(directory); m != nil {
		return m.Address
	}
	return ""
}

// probe checks whether a broker's process is alive.
func (p *peers) probe(ctx context.Context, id metadata.BrokerID) error {
	if id == p.n.store.Self() {
		return nil
	}
	address := p.addressOfNode(id)
	if address == "" {
		return rpc.ErrUnreachable
	}
	return p.transport.Probe(ctx, address)
}

// connectRaft configures Raft to use the inter-node transport.
func (p *peers) connectRaft(o *raft.Options) {
	o.AwaitBootstrap = true
	self := raft.Identity{Directory: p.self.Directory, Cluster: func() string {
		if name := p.n.generation.Name(); name != "" {
			return raft.GenerationID(name)
		}
		if id := p.n.store.Image().ClusterID(); id != "" {
			return id
		}
		return p.formerClusterID
	}}
	o.Transport = raft.Network(func() raft.Streams { return p.transport.Streams() }, p.addressOf, self,
		p.n.env.Logger)
}

// join makes this node a cluster member, bootstrapping the cluster if necessary, and catches up with the metadata
// log. The other components must exist and serve RPCs from here on, because this node may become the active
// controller before it has an ID.
func (p *peers) join(ctx context.Context, comps *components) error {
	p.hasBegunJoining.Store(true)
	if err := p.startMembership(comps); err != nil {
		return err
	}
	p.runTransport()
	if err := p.member.CheckNotCloned(ctx, p.n.store.Self()); err != nil {
		return fmt.Errorf("joining the cluster: %w", err)
	}
	if err := p.n.bootstrapImported(ctx); err != nil {
		return err
	}
	if err := p.n.raft.Start(); err != nil {
		return fmt.Errorf("starting the metadata log: %w", err)
	}
	comps.add("controller", p.n.controller.Run, nil)
	comps.add("leader monitor", p.watchLeader, nil)
	joined, err := p.member.Join(ctx, p.n.store.Self())
	if err != nil {
		return fmt.Errorf("joining the cluster: %w", err)
	}
	if err := p.n.checkClusterID(joined.ClusterID); err != nil {
		return err
	}
	p.n.store.SetSelf(joined.ID)
	comps.add("membership", p.member.Run, nil)
	comps.add("rejoining the cluster", p.member.KeepJoined, nil)
	warning := time.AfterFunc(firstContactTimeout, p.warnIfUnreachable)
	defer warning.Stop()
	if err := p.n.store.WaitApplied(ctx, joined.Applied); err != nil {
		return fmt.Errorf("catching up with the cluster: %w", err)
	}
	return nil
}

// firstContactTimeout is how soon the controller should connect to a node that it has admitted.
const firstContactTimeout = 10 * time.Second

func (p *peers) warnIfUnreachable() {
	if p.n.LacksController() {
		p.n.env.Logger.Warn("controller has admitted this node, but has not connected to it", "address", p.self.Address,
			"remedy", "check that the other nodes can reach this address: see cluster.advertised.host and the firewall")
	}
}

// startMembership starts gossip and creates the component that joins the cluster and maintains its quorum.
func (p *peers) startMembership(comps *components) error {
	host, _, err := net.SplitHostPort(p.self.Address)
	if err != nil {
		return err
	}
	ip := serf.AdvertiseIP(host, p.gossip, p.n.env.Logger)
	p.serf, err = serf.Start(serf.Options{
		Transport: p.gossip, Streams: p.transport.GossipStreams(), AdvertiseIP: ip, Keys: gossipKeys(p.secrets),
		Join: p.conf.Join, SeedListener: p.seedPort,
		MaxConnections: unauthenticatedPeers(p.n.env.Files, 256), Reporter: p.n.newReporter(),
		Self: serf.Node{
			Directory: p.self.Directory, ID: int32(p.n.store.Self()),
			// A restarted member must be recognizable as one even while its cluster has no quorum.
			Cluster: cmp.Or(p.n.store.Image().ClusterID(), p.formerClusterID),
			Rack:    config.BrokerRack.In(p.n.static), Address: p.self.Address, Expect: p.conf.Expect,
			Import: p.n.imported.position(), Tunnel: p.conf.Tunnel,
		},
		OnChange:  func() { p.member.Wake() },
		OnFailure: func(node serf.Node) { p.suspect(metadata.BrokerID(node.ID)) },
		Log:       p.n.env.Logger,
	})
	if err != nil {
		return err
	}
	_, session := config.BrokerSession(p.n.static)
	p.member, err = membership.New(membership.Options{
		FS: vfs.Private(p.n.env.FS), Dir: p.n.raftDir(), Self: p.self, Expect: p.conf.Expect, ClusterID: p.formerClusterID,
		Store: p.n.store, Quorum: quorum{p.n}, Transport: p.transport, Gossip: p.serf,
		Controller: p.n.controller, Session: session, NewID: p.n.newID, Logger: p.n.env.Logger,
		Role: p.n.role, Generation: &p.n.generation, BootstrapDelay: p.bootstrapDelay(ip),
	})
	if err != nil {
		return errors.Join(err, p.serf.Close())
	}
	p.member.Register(p.transport)
	p.n.env.Logger.Info("inter-node listeners started", "serf", p.serf.Addr(), "cluster_listener",
		p.self.Address)
	comps.add("serf", p.serf.Run, nil)
	p.watchSecrets(comps)
	return nil
}

// bootstrapDelay returns membership.Options.BootstrapDelay for a node that advertises ip. Clusters on
// loopback are for development and tests, so they start immediately.
func (p *peers) bootstrapDelay(ip net.IP) time.Duration {
	if p.conf.Expect == 0 || ip.IsLoopback() || p.n.env.SkipBootstrapDelay {
		return 0
	}
	return membership.BootstrapDelay
}

// startSession starts the heartbeats that keep the broker registered, and returns when the controller has unfenced
// it.
func (p *peers) startSession(ctx context.Context, comps *components) error {
	interval, timeout := config.BrokerSession(p.n.static)
	session := controller.NewSession(controller.SessionOptions{
		Client: p.n.controllerClient, Interval: interval, Timeout: timeout,
		Register: p.n.register, OfflineDirs: p.n.dirs.Failed, AwaitRoles: p.n.replicas.AwaitReconciled,
		Cordoned: p.n.cordonedDirs, Space: func() controller.Space { return diskSpace(p.n) },
		OnOvertaken: p.n.closeOvertakenConnections, Logger: p.n.env.Logger,
	})
	p.session.Store(session)
	comps.add("session", session.Run, nil)
	if err := session.WaitUnfenced(ctx); err != nil {
		return err
	}
	p.warnDuplicateListeners()
	return nil
}

// warnDuplicateListeners logs each unfenced broker that advertises one of this broker's addresses.
func (p *peers) warnDuplicateListeners() {
	img := p.n.store.Image()
	self := img.Broker(p.n.store.Self())
	for other := range img.Brokers() {
		if self == nil || other.ID == self.ID || other.Fenced {
			continue
		}
		for _, l := range self.Listeners {
			if slices.ContainsFunc(other.Listeners, func(o metadata.Listener) bool { return o.Host == l.Host && o.Port == l.Port }) {
				p.n.env.Logger.Warn("another broker advertises the same address: check advertised.listeners",
					"broker", other.ID, "host", l.Host, "port", l.Port)
			}
		}
	}
}

// metadataOutdated implements broker.Options.Outdated.
func (n *Node) metadataOutdated() bool {
	if n.peers == nil {
		return false
	}
	s := n.peers.session.Load()
	return s != nil && (s.Outdated() || n.peers.member.Outdated())
}

// lease returns the time left on the controller's lease; 0 or less if the broker has none.
func (p *peers) lease() time.Duration {
	if s := p.session.Load(); s != nil {
		return s.Lease()
	}
	return 0
}

// runTransport starts serving other nodes. The transport runs until the metadata log, which needs it, is closed.
func (p *peers) runTransport() {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- p.transport.Run(ctx) }()
	p.stopTransport = func() error {
		cancel()
		return <-done
	}
}

// closeTransport stops the transport, whether or not it was started.
func (p *peers) closeTransport() error {
	if p.stopTransport != nil {
		return p.stopTransport()
	}
	p.transport.Close()
	return nil
}
