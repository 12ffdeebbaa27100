// Package serf discovers the nodes of a cluster and their cluster listener addresses, using HashiCorp Serf.
//
// The main type is Serf. Invariant: gossip is only advisory. It supplies addresses and triggers checks; the metadata
// log determines membership, liveness and leadership.
package serf

import (
	"bytes"
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
	hserf "github.com/hashicorp/serf/serf"

	"github.com/travisjeffery/jocko/internal/base/admission"
	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// DefaultPort is used for a seed address without a port.
const DefaultPort = 7946

// Options configures Start.
type Options struct {
	// Transport carries gossip and is closed by Serf. See Listen.
	Transport memberlist.Transport
	// Streams carries the gossip for nodes with Node.Tunnel, and is closed by Serf.
	Streams Streams
	// SeedListener, if not nil, accepts further streams for Transport, and is closed with it. A node that joins there learns
	// Transport's address.
	SeedListener net.Listener
	// AdvertiseIP is the address at which peers reach this node. If nil, it is Transport's listen address or the
	// host's private address.
	AdvertiseIP net.IP
	// Keys are 32-byte AES-256 keys. The first encrypts all gossip, and each decrypts it. Without keys, gossip is
	// unencrypted and any node can join.
	Keys [][]byte
	// Self is the state published for this node.
	Self Node
	// Join lists the seeds, as host or host:port. A name may resolve to several addresses. With Self.Tunnel, they
	// are the host:port of cluster listeners.
	Join []string
	// OnChange is called when a node joins, leaves, fails or updates its tags. OnFailure is called with each failed
	// node. Neither may block.
	OnChange  func()
	OnFailure func(Node)
	Log       *slog.Logger
	// MaxConnections limits the incoming streams that have not authenticated, and likewise those that have; default 256.
	MaxConnections int
	Reporter       *admission.Reporter // may be nil
}

// Serf is this node's gossip agent.
type Serf struct {
	opt     Options
	serf    *hserf.Serf
	guard   *guard
	keyring *memberlist.Keyring // nil if gossip is unencrypted
	addr    string              // cached: memberlist's LocalNode is not safe to read while tags change
	events  chan hserf.Event
	wake    timing.Signal // starts the next join round early

	mu        sync.Mutex
	self      Node
	requested chan struct{} // closed after the next join round; nil unless ContactSeeds is pending
}

// Listen binds the UDP and TCP ports of gossip. An empty host is every interface. It fails if addr is not host:port, if
// the host cannot be resolved, or if either port cannot be bound.
func Listen(addr string, l *slog.Logger) (memberlist.Transport, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return nil, fmt.Errorf("invalid port %q", port)
	}
	if host == "" {
		host = "0.0.0.0"
	}
	ip, err := net.ResolveIPAddr("ip", host)
	if err != nil {
		return nil, err
	}
	t, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{
		BindAddrs: []string{ip.String()}, BindPort: int(n), Logger: log.New(newLogWriter(l), "", 0),
	})
	if err != nil {
		return nil, err // avoid a typed nil *NetTransport
	}
	return t, nil
}

// CloseUnused shuts down a transport that no Serf reads from. The transport waits for its listeners, which block until
// what peers have sent is received, so CloseUnused discards that.
func CloseUnused(t memberlist.Transport) error {
	closed := make(chan error, 1)
	go func() { closed <- t.Shutdown() }()
	streams, packets := t.StreamCh(), t.PacketCh()
	for {
		select {
		case err := <-closed:
			return err
		case conn, ok := <-streams:
			if ok {
				_ = conn.Close() // it was never used
			}
		case <-packets:
		}
	}
}

// Start starts responding to gossip. Seeds are not contacted until Run. It fails if a key is not a valid AES key or the
// gossip library rejects the configuration, for example because there is no address to advertise. It then shuts down
// Options.Transport and Options.Streams.
func Start(o Options) (*Serf, error) {
	s := &Serf{opt: o, self: o.Self, events: make(chan hserf.Event, 256), wake: timing.NewSignal()}
	c := hserf.DefaultConfig()
	c.NodeName = o.Self.Directory.String()
	c.Tags = o.Self.tags()
	c.EventCh = s.events
	// Names are directory IDs, so a duplicate is a cloned disk, which the cluster rejects. Serf's own resolution
	// would shut down either of the two nodes.
	c.EnableNameConflictResolution = false
	c.DisableCoordinates = true
	c.LeavePropagateDelay = leaveDelay
	c.BroadcastTimeout = broadcastTimeout
	c.ReconnectInterval = reconnectInterval
	c.Merge = s
	c.LogOutput, c.Logger = nil, log.New(newLogWriter(o.Log), "", 0)
	m := memberlist.DefaultLANConfig()
	var err error
	if len(o.Keys) > 0 {
		if s.keyring, err = memberlist.NewKeyring(o.Keys, o.Keys[0]); err != nil {
			return nil, errors.Join(fmt.Errorf("gossip: %w", err), CloseUnused(o.Transport), o.Streams.Close())
		}
		m.Keyring = s.keyring
	}
	s.guard = newGuard(o, s.keyring, c.Logger)
	transport := newTunnel(s.guard, o.Streams)
	m.Transport = transport
	m.TCPTimeout = streamTimeout
	m.EnableCompression = false // messages are only a few bytes long
	m.LogOutput, m.Logger = nil, c.Logger
	if o.AdvertiseIP != nil {
		m.AdvertiseAddr = o.AdvertiseIP.String()
	}
	m.AdvertisePort = 0
	if t, ok := o.Transport.(interface{ GetAutoBindPort() int }); ok {
		m.AdvertisePort = t.GetAutoBindPort() // NetTransport needs an explicit port with an advertised IP
	}
	c.MemberlistConfig = m
	if s.serf, err = hserf.Create(c); err != nil {
		m.Transport.Shutdown()
		s.guard.tasks.Wait()
		return nil, fmt.Errorf("gossip: %w", err)
	}
	transport.members.Store(s.serf)
	self := s.serf.LocalMember()
	s.addr = net.JoinHostPort(self.Addr.String(), strconv.Itoa(int(self.Port)))
	return s, nil
}

const (
	// leaveDelay is how long this node keeps responding after announcing that it leaves.
	leaveDelay = 200 * time.Millisecond
	// broadcastTimeout limits the wait for an update to be broadcast.
	broadcastTimeout = time.Second
	// reconnectInterval is how often a failed node is retried, so that it reappears soon after a short network
	// partition.
	reconnectInterval = 5 * time.Second
	// streamTimeout limits a TCP exchange with an unresponsive address.
	streamTimeout = 3 * time.Second
)

// Run joins the seeds and processes events until ctx is done, and then leaves gracefully. A failure to join is retried,
// and a failure to leave is only logged. The error is that of shutting down the gossip library.
func (s *Serf) Run(ctx context.Context) error {
	var wg sync.WaitGroup
	wg.Go(func() { s.join(ctx) })
	wg.Go(s.receiveEvents)
	<-ctx.Done()
	if err := s.serf.Leave(); err != nil {
		s.opt.Log.Debug("gossip leave failed", "error", err)
	}
	err := s.Close()
	wg.Wait()
	return err
}

// Close shuts down without leaving. It is needed only if Run is never called. The error is that of shutting down the
// gossip library.
func (s *Serf) Close() error {
	err := s.serf.Shutdown()
	s.guard.tasks.Wait()
	return err
}

// SetKeys replaces Options.Keys, which must not have been empty. It is not safe for concurrent use. It fails if a key
// is not 16, 24 or 32 bytes long. The previous keys then stay in use, together with the new ones that precede it.
func (s *Serf) SetKeys(keys [][]byte) error {
	for _, key := range keys {
		if err := s.keyring.AddKey(key); err != nil {
			return err
		}
	}
	// RemoveKey moves the keys after the removed one while other goroutines read them. UseKey copies the list, so it
	// puts the keys to keep in front, and the others are then removed from the end.
	for _, key := range slices.Backward(keys) {
		if err := s.keyring.UseKey(key); err != nil {
			return err
		}
	}
	for _, installed := range slices.Backward(s.keyring.GetKeys()) {
		if slices.ContainsFunc(keys, func(key []byte) bool { return bytes.Equal(key, installed) }) {
			break
		}
		if err := s.keyring.RemoveKey(installed); err != nil {
			return err
		}
	}
	return nil
}

// Key derives one of Options.Keys from a shared secret. It returns nil for an empty secret.
func Key(secret []byte) []byte {
	if len(secret) == 0 {
		return nil
	}
	key, err := hkdf.Key(sha256.New, secret, nil, "jocko gossip 1", 32)
	if err != nil {
		panic("BUG: " + err.Error()) // fails only for an excessive length
	}
	return key
}

// Addr returns the advertised gossip address, as host:port.
func (s *Serf) Addr() string { return s.addr }

// Update changes the state published for this node. It fails if the state exceeds the size limit of Serf's tags, or if
// its broadcast times out. The change is not rolled back, so repeating it does nothing.
func (s *Serf) Update(change func(*Node)) error {
	s.mu.Lock()
	before := s.self
	change(&s.self)
	self := s.self
	s.mu.Unlock()
	if self == before {
		return nil
	}
	return s.serf.SetTags(self.tags())
}

// Nodes returns all known nodes, including this one, sorted by directory ID. Nodes that left gracefully are omitted.
func (s *Serf) Nodes() []Node {
	var out []Node
	for _, m := range s.serf.Members() {
		if m.Status == hserf.StatusLeft || m.Status == hserf.StatusNone {
			continue
		}
		if n, err := nodeOf(m); err == nil {
			out = append(out, n)
		}
	}
	slices.SortFunc(out, func(a, b Node) int {
		return bytes.Compare(a.Directory[:], b.Directory[:])
	})
	return out
}

// Address returns the cluster listener address of the live node with the given directory ID, or "". It is called for
// every inter-node RPC, so it parses only that node's tags.
func (s *Serf) Address(directory protocol.UUID) string {
	name := directory.String()
	for _, m := range s.serf.Members() {
		if m.Name != name {
			continue
		}
		if n, err := nodeOf(m); err == nil && n.Alive {
			return n.Address
		}
	}
	return ""
}

// receiveEvents handles Serf's events until shutdown.
func (s *Serf) receiveEvents() {
	for {
		select {
		case e := <-s.events:
			s.handleEvent(e)
		case <-s.serf.ShutdownCh():
			return
		}
	}
}

func (s *Serf) handleEvent(e hserf.Event) {
	change, ok := e.(hserf.MemberEvent)
	if !ok {
		return
	}
	for _, m := range change.Members {
		n, err := nodeOf(m)
		if err != nil || n.Directory == s.opt.Self.Directory {
			continue
		}
		s.opt.Log.Debug("gossip member event", "event", change.Type.String(), "node", n.ID, "directory",
			n.Directory, "address", n.Address)
		if change.Type == hserf.EventMemberFailed {
			s.opt.OnFailure(n)
		}
	}
	s.opt.OnChange()
}

// NotifyMerge implements serf.MergeDelegate. It returns an error, which cancels the merge, if a member is not a Jocko
// node or belongs to another cluster.
func (s *Serf) NotifyMerge(members []*hserf.Member) error {
	s.mu.Lock()
	cluster := s.self.Cluster
	s.mu.Unlock()
	for _, m := range members {
		n, err := nodeOf(*m)
		if err != nil {
			return fmt.Errorf("%s is not a Jocko node: %w", m.Name, err)
		}
		if n.Cluster != "" && cluster != "" && n.Cluster != cluster {
			return fmt.Errorf("node at %s belongs to cluster %s, but this node belongs to %s", n.Address,
				n.Cluster, cluster)
		}
	}
	return nil
}
