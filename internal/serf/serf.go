// Package serf finds the other nodes of a cluster by gossip, with HashiCorp Serf: who is there, and
// where their cluster listeners are.
//
// Its main type is Serf. The invariant: gossip suggests and never decides. What it says is a reason
// to look, or an address to try; who is a member, alive or a leader is in the metadata log.
package serf

import (
	"bytes"
	"context"
	"crypto/hkdf"
	"crypto/sha256"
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

	"github.com/travisjeffery/jocko/internal/protocol"
)

// DefaultPort is the port of an address to join that has none.
const DefaultPort = 7946

// Options are what Start needs.
type Options struct {
	// Transport carries the gossip; Serf closes it. Listen makes one.
	Transport memberlist.Transport
	// AdvertiseIP is where the others reach this node. Nil: the address that Transport listens on, or
	// this host's private one.
	AdvertiseIP net.IP
	// Key encrypts all gossip, with AES-256: 32 bytes. Nil: nothing is encrypted, and anybody may
	// take part.
	Key []byte
	// Self is what the others are told of this node.
	Self Node
	// Join are the addresses of other nodes, host or host:port. A name may have several addresses.
	Join []string
	// Changed is told that a node came, left, failed or says something else of itself; Failed is told
	// which one failed. Both must return at once.
	Changed func()
	Failed  func(Node)
	Log     *slog.Logger
}

// Serf is this node's part in the gossip.
type Serf struct {
	opt    Options
	serf   *hserf.Serf
	addr   string // cached: memberlist's LocalNode is not safe to read while tags change
	events chan hserf.Event
	wake   chan struct{} // capacity 1: starts the next join round early

	mu        sync.Mutex
	self      Node
	requested chan struct{} // closed after the next join round; nil unless ContactSeeds is pending
}

// Listen binds the UDP and TCP ports of gossip. An empty host is every interface.
func Listen(addr string, l *slog.Logger) (memberlist.Transport, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return nil, fmt.Errorf("%q is no port", port)
	}
	if host == "" {
		host = "0.0.0.0"
	}
	ip, err := net.ResolveIPAddr("ip", host)
	if err != nil {
		return nil, err
	}
	t, err := memberlist.NewNetTransport(&memberlist.NetTransportConfig{
		BindAddrs: []string{ip.String()}, BindPort: int(n), Logger: log.New(newWriter(l), "", 0),
	})
	if err != nil {
		return nil, err // not the nil of a *NetTransport
	}
	return t, nil
}

// Start begins to answer other nodes. It looks for none before Run.
func Start(o Options) (*Serf, error) {
	s := &Serf{opt: o, self: o.Self, events: make(chan hserf.Event, 256), wake: make(chan struct{}, 1)}
	c := hserf.DefaultConfig()
	c.NodeName = o.Self.Directory.String()
	c.Tags = o.Self.tags()
	c.EventCh = s.events
	// Names are ids of directories: the second who has one runs on a copied disk, and is refused by
	// the cluster. Serf would stop one of the two by itself.
	c.EnableNameConflictResolution = false
	c.DisableCoordinates = true
	c.LeavePropagateDelay = leaveDelay
	c.BroadcastTimeout = broadcastTimeout
	c.ReconnectInterval = reconnectInterval
	c.Merge = s
	c.LogOutput, c.Logger = nil, log.New(newWriter(o.Log), "", 0)
	m := memberlist.DefaultLANConfig()
	m.Transport, m.SecretKey = o.Transport, o.Key
	if o.Key != nil {
		m.Transport = filterVersions(o.Transport, c.Logger)
	}
	m.TCPTimeout = streamTimeout
	m.EnableCompression = false // of messages that are a few bytes long
	m.LogOutput, m.Logger = nil, c.Logger
	if o.AdvertiseIP != nil {
		m.AdvertiseAddr = o.AdvertiseIP.String()
	}
	m.AdvertisePort = 0
	if t, ok := o.Transport.(interface{ GetAutoBindPort() int }); ok {
		m.AdvertisePort = t.GetAutoBindPort() // NetTransport takes any IP with the port that it is given
	}
	c.MemberlistConfig = m
	var err error
	if s.serf, err = hserf.Create(c); err != nil {
		m.Transport.Shutdown()
		return nil, fmt.Errorf("gossip: %w", err)
	}
	self := s.serf.LocalMember()
	s.addr = net.JoinHostPort(self.Addr.String(), strconv.Itoa(int(self.Port)))
	return s, nil
}

const (
	// leaveDelay is how long this node answers after it has told the others that it leaves.
	leaveDelay = 200 * time.Millisecond
	// broadcastTimeout bounds how long this node waits until others have heard something of it.
	broadcastTimeout = time.Second
	// reconnectInterval is how often a node that failed is tried again: a short partition must not
	// hide it for long.
	reconnectInterval = 5 * time.Second
	// streamTimeout bounds a connection to an address that may not answer.
	streamTimeout = 3 * time.Second
)

// Run looks for the nodes to join until ctx ends, and then tells the others that this one leaves.
func (s *Serf) Run(ctx context.Context) error {
	var all sync.WaitGroup
	all.Go(func() { s.join(ctx) })
	all.Go(s.hear)
	<-ctx.Done()
	if err := s.serf.Leave(); err != nil {
		s.opt.Log.Debug("leaving the gossip", "error", err)
	}
	err := s.serf.Shutdown()
	all.Wait()
	return err
}

// Close is for a Serf that was never run.
func (s *Serf) Close() error { return s.serf.Shutdown() }

// Key is the Options.Key of nodes that share a secret, nil without one.
func Key(secret []byte) []byte {
	if len(secret) == 0 {
		return nil
	}
	key, err := hkdf.Key(sha256.New, secret, nil, "jocko gossip 1", 32)
	if err != nil {
		panic("BUG: " + err.Error()) // only a length that is too large is refused
	}
	return key
}

// Addr is the address that the others are told, host:port.
func (s *Serf) Addr() string { return s.addr }

// Update changes what the others are told of this node.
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

// Nodes are the nodes that gossip knows, this one among them, by directory. Those that left in order
// are missing.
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

// Address is the address of the cluster listener of the node with a directory, "" if gossip knows of
// none that is alive. Every call between nodes asks for it, so only that node's tags are read.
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

// hear passes on what Serf tells, until it is shut down.
func (s *Serf) hear() {
	for {
		select {
		case e := <-s.events:
			s.tell(e)
		case <-s.serf.ShutdownCh():
			return
		}
	}
}

func (s *Serf) tell(e hserf.Event) {
	change, ok := e.(hserf.MemberEvent)
	if !ok {
		return
	}
	for _, m := range change.Members {
		n, err := nodeOf(m)
		if err != nil || n.Directory == s.opt.Self.Directory {
			continue
		}
		s.opt.Log.Debug("gossip", "event", change.Type.String(), "node", n.ID, "directory",
			n.Directory, "address", n.Address)
		if change.Type == hserf.EventMemberFailed {
			s.opt.Failed(n)
		}
	}
	s.opt.Changed()
}

// NotifyMerge implements serf.MergeDelegate: it keeps the nodes of other clusters out.
func (s *Serf) NotifyMerge(members []*hserf.Member) error {
	s.mu.Lock()
	cluster := s.self.Cluster
	s.mu.Unlock()
	for _, m := range members {
		n, err := nodeOf(*m)
		if err != nil {
			return fmt.Errorf("%s is no node of Jocko's: %w", m.Name, err)
		}
		if n.Cluster != "" && cluster != "" && n.Cluster != cluster {
			return fmt.Errorf("the node at %s is of the cluster %s, and this one of %s", n.Address,
				n.Cluster, cluster)
		}
	}
	return nil
}
