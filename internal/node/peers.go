package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/controller"
	"github.com/travisjeffery/jocko/internal/membership"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/raft"
	"github.com/travisjeffery/jocko/internal/rpc"
	"github.com/travisjeffery/jocko/internal/serf"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// peers is what a node has that isn't alone, in the order in which it is there.
type peers struct {
	n        *Node
	conf     *config.Cluster
	secret   []byte
	listener net.Listener
	gossip   memberlist.Transport

	former  string // the cluster that the directories are of, "" if they are of none
	unnamed bool   // no directory had a node id at the start
	self    membership.Member
	plane   *rpc.Plane
	serf    *serf.Serf
	member  *membership.Membership

	looks     chan struct{} // holds a token when the metadata log's leader may be dead
	stopPlane func() error  // nil before runPlane
	session   atomic.Pointer[controller.Session]
}

// bind takes the addresses at which other nodes find and reach this one.
func (p *peers) bind(parts *parts) (err error) {
	if p.n.peers == nil {
		return nil
	}
	if p.secret, err = p.readSecret(); err != nil {
		return err
	}
	if p.listener, err = p.n.env.Listen("tcp", p.conf.Listen.Addr()); err != nil {
		return fmt.Errorf("cluster.listener: %w", err)
	}
	parts.add("cluster listener", nil, func() error {
		if err := p.listener.Close(); !errors.Is(err, net.ErrClosed) {
			return err
		}
		return nil
	})
	if p.gossip, err = p.n.env.Gossip(p.conf.Gossip.Addr()); err != nil {
		return fmt.Errorf("serf.listener: %w", err)
	}
	parts.add("gossip", nil, func() error {
		if p.serf != nil {
			return nil // it has closed them
		}
		return p.gossip.Shutdown()
	})
	return nil
}

// readSecret is what the nodes of the cluster share; nil if nothing is set, which only loopback
// addresses allow.
func (p *peers) readSecret() ([]byte, error) {
	if path := config.ClusterSecretFile.In(p.n.static); path != "" {
		b, err := vfs.ReadFile(p.n.env.FS, path)
		if err != nil {
			return nil, fmt.Errorf("cluster.secret.file: %w", err)
		}
		s := strings.TrimSpace(string(b))
		if s == "" {
			return nil, fmt.Errorf("cluster.secret.file: %s is empty", path)
		}
		return []byte(s), nil
	}
	return []byte(config.ClusterSecret.In(p.n.static)), nil
}

// credentials are what this node shows to others, and asks them for.
func (p *peers) credentials() (rpc.Credentials, error) {
	files := rpc.Files{
		Certificate: config.ClusterCertificateFile.In(p.n.static),
		Key:         config.ClusterKeyFile.In(p.n.static),
		Authorities: config.ClusterAuthoritiesFile.In(p.n.static),
	}
	if files.Certificate == "" {
		return rpc.FromSecret(p.secret, p.self.Directory.String(), p.n.env.Now)
	}
	read := func(path string) ([]byte, error) { return vfs.ReadFile(p.n.env.FS, path) }
	return rpc.FromFiles(files, read, p.n.env.Now, p.n.env.Logger)
}

// open makes the connection to other nodes. Nothing is answered yet.
func (p *peers) open(parts *parts, directory protocol.UUID) error {
	host := p.conf.Advertised
	if host == "" {
		advertised, err := p.n.advertised()
		if err != nil {
			return err
		}
		host = advertised[p.n.endpoints.InterBrokerIndex()].Host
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
	p.plane = rpc.New(rpc.Options{
		Listener: p.listener, Dial: p.n.env.Dial, Credentials: credentials, Store: p.n.store,
		Address: p.addressOfNode, Lost: p.suspect, Logger: p.n.env.Logger, Metrics: &p.n.metrics.Plane,
	})
	p.n.plane = struct {
		rpc.Caller
		rpc.Handlers
	}{p.n.env.Calls(p.plane), p.plane}
	parts.add("cluster plane", nil, p.closePlane)
	return nil
}

// addressOfNode is where a member of the cluster is reached.
func (p *peers) addressOfNode(id metadata.BrokerID) string {
	if m := p.n.store.Image().Node(id); m != nil {
		return p.addressOf(m.Directory)
	}
	return ""
}

// addressOf is where the node that has a metadata log is reached: gossip may know of a move that the
// metadata hasn't heard of yet.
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

// probe asks whether the process of a broker is there.
func (p *peers) probe(ctx context.Context, id metadata.BrokerID) error {
	if id == p.n.store.Self() {
		return nil
	}
	address := p.addressOfNode(id)
	if address == "" {
		return rpc.ErrUnreachable
	}
	return p.plane.Probe(ctx, address)
}

// connectRaft has the metadata log reach its other servers over the plane.
func (p *peers) connectRaft(o *raft.Options) {
	o.Waits = true
	self := raft.Identity{Directory: p.self.Directory, Cluster: func() string {
		if id := p.n.store.Image().ClusterID(); id != "" {
			return id
		}
		return p.former
	}}
	o.Transport = raft.Network(func() raft.Streams { return p.plane.Streams() }, p.addressOf, self,
		p.n.env.Logger)
}

// enter makes this node a member of its cluster, which may have to begin first, and catches up. The other parts of the
// node are made, and answer from now on: this one may be the active controller before it has an id.
func (p *peers) enter(ctx context.Context, parts *parts) error {
	if err := p.startMembership(parts); err != nil {
		return err
	}
	p.runPlane()
	if err := p.member.CheckCopy(ctx, p.n.store.Self()); err != nil {
		return fmt.Errorf("entering the cluster: %w", err)
	}
	if err := p.n.raft.Start(); err != nil {
		return fmt.Errorf("starting the metadata log: %w", err)
	}
	parts.add("controller", p.n.controller.Run, nil)
	parts.add("succession", p.watchLeader, nil)
	in, err := p.member.Enter(ctx, p.n.store.Self())
	if err != nil {
		return fmt.Errorf("entering the cluster: %w", err)
	}
	p.n.store.SetSelf(in.ID)
	parts.add("membership", p.member.Run, nil)
	if err := p.n.store.WaitApplied(ctx, in.Applied); err != nil {
		return fmt.Errorf("catching up with the cluster: %w", err)
	}
	return nil
}

// startMembership begins to gossip, and makes the part that enters the cluster and keeps its quorum.
func (p *peers) startMembership(parts *parts) error {
	host, _, err := net.SplitHostPort(p.self.Address)
	if err != nil {
		return err
	}
	ip := serf.AdvertiseIP(host, p.gossip, p.n.env.Logger)
	p.serf, err = serf.Start(serf.Options{
		Transport: p.gossip, AdvertiseIP: ip, Key: serf.Key(p.secret),
		Join: p.conf.Join,
		Self: serf.Node{
			Directory: p.self.Directory, ID: int32(p.n.store.Self()),
			// A restarted member must be recognizable as one even while its cluster has no quorum.
			Cluster: cmp.Or(p.n.store.Image().ClusterID(), p.former),
			Rack:    config.BrokerRack.In(p.n.static), Address: p.self.Address, Expect: p.conf.Expect,
		},
		Changed: func() { p.member.Look() },
		Failed:  func(node serf.Node) { p.suspect(metadata.BrokerID(node.ID)) },
		Log:     p.n.env.Logger,
	})
	if err != nil {
		return err
	}
	_, session := config.BrokerSession(p.n.static)
	p.member, err = membership.New(membership.Options{
		FS: p.n.env.FS, Dir: p.n.raftDir(), Self: p.self, Expect: p.conf.Expect, ClusterID: p.former,
		Store: p.n.store, Quorum: quorum{p.n}, Plane: p.plane, Gossip: p.serf,
		Controller: p.n.controller, Session: session, NewID: p.n.newID, Logger: p.n.env.Logger,
		BootstrapDelay: p.bootstrapDelay(ip),
	})
	if err != nil {
		return errors.Join(err, p.serf.Close())
	}
	p.member.Register(p.plane)
	p.n.env.Logger.Info("other nodes find this one", "serf", p.serf.Addr(), "cluster_listener",
		p.self.Address)
	parts.add("serf", p.serf.Run, nil)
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

// startSession keeps the broker registered, from its first registration on, and returns when the
// controller lets it serve.
func (p *peers) startSession(ctx context.Context, parts *parts) error {
	interval, timeout := config.BrokerSession(p.n.static)
	session := controller.NewSession(controller.SessionOptions{
		Client: p.n.decisions, Interval: interval, Timeout: timeout,
		Register: p.n.register, OfflineDirs: p.n.dirs.Failed, Settle: p.n.replicas.Settle,
		Cordoned: cordon{p.n}.dirs, Space: func() controller.Space { return spaceOf(p.n) },
		Logger: p.n.env.Logger,
	})
	p.session.Store(session)
	parts.add("session", session.Run, nil)
	if err := session.Unfenced(ctx); err != nil {
		return err
	}
	p.warnOfSharedAddresses()
	return nil
}

// warnOfSharedAddresses logs each living broker that advertises an address of this one.
func (p *peers) warnOfSharedAddresses() {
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

// lease returns the time left on the controller's lease; 0 or less if the broker has none.
func (p *peers) lease() time.Duration {
	if s := p.session.Load(); s != nil {
		return s.Lease()
	}
	return 0
}

// runPlane lets other nodes in. It goes on until the metadata log is closed, which needs it.
func (p *peers) runPlane() {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 1)
	go func() { done <- p.plane.Run(ctx) }()
	p.stopPlane = func() error {
		cancel()
		return <-done
	}
}

// closePlane ends the plane, whether it ran or not.
func (p *peers) closePlane() error {
	if p.stopPlane != nil {
		return p.stopPlane()
	}
	p.plane.Close()
	return nil
}
