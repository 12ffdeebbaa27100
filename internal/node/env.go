package node

import (
	"context"
	crand "crypto/rand"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/cluster/serf"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/server"
	"github.com/travisjeffery/jocko/internal/testing/fault"
	"github.com/travisjeffery/jocko/internal/testing/presence"
)

// DialFunc opens a connection, like net.Dialer.DialContext.
type DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// Env holds the node's dependencies on the outside world. Nil fields default to the real implementation.
type Env struct {
	FS     vfs.FS
	Listen func(network, addr string) (net.Listener, error)
	// Bind reserves the address of a client listener, which refuses connections until the broker can
	// serve. If it is nil and Listen is set, client listeners use Listen and never refuse connections.
	Bind func(addr string) (server.Socket, error)
	Dial DialFunc
	// DialSource opens a TCP connection to the source of a mirror, or to a bucket. The default is Dial.
	DialSource DialFunc
	// OpenBucket is like bucket.Open. The default uses the real file system even if FS is another, because a backup outlives a node.
	OpenBucket func(url string, create bool) (bucket.Store, error)
	// LookupIP resolves the host names in configs, like net.Resolver.LookupNetIP.
	LookupIP func(ctx context.Context, network, host string) ([]netip.Addr, error)
	// IsLocal reports whether a host name resolves only to this host. By default, only loopback does.
	IsLocal func(host string) bool
	// InImage is set in Jocko's container image, whose configurations do not choose the ports that Kafka lacks.
	InImage bool
	// Calls wraps the caller that components use for inter-node RPCs.
	Calls func(rpc.Caller) rpc.Caller
	// Fetches wraps the fetcher that followers use.
	Fetches func(rpc.Fetcher) rpc.Fetcher
	// Gossip opens the gossip transport on a host:port.
	Gossip func(addr string) (memberlist.Transport, error)
	Now    func() time.Time // wall clock, for record timestamps, retention and the expiry of credentials
	// Rand seeds all of the node's random IDs and choices: nodes with the same seed generate the same IDs. The
	// default is cryptographically unpredictable, so IDs may be exposed. Never derive a secret from a seed that a
	// test chose.
	Rand   *rand.Rand
	Logger *slog.Logger
	// Mount holds additional handlers of the admin endpoint, by http.ServeMux pattern.
	Mount map[string]http.Handler
	// FirstUsers maps names to passwords. These SCRAM users are created together with sasl.bootstrap.user.
	FirstUsers map[string]string
	// Provisioner may be nil. A dedicated controller does not use it.
	Provisioner Provisioner
	// Level is the level of Logger. Broker logger configs change it.
	Level *slog.LevelVar
	// Memory is the process's memory limit in bytes, used to size buffers. If 0, it is detected.
	Memory int64
	// Files is the process's file descriptor limit. If 0, it is detected.
	Files int
	// SkipBootstrapDelay bootstraps a cluster without waiting to be contacted by an existing one. It is
	// for in-memory networks on which every node is a seed.
	SkipBootstrapDelay bool
	// SkipControlledShutdown stops the node without transferring its partitions or its role in the metadata quorum. It
	// is for a cluster whose nodes all stop at once.
	SkipControlledShutdown bool
	// ForgetsProtections keeps the node from remembering the configs that protect records and restrict access, and its trusted time. It is
	// for development and tests, whose options change from run to run. The configs of an earlier run without it are still protected.
	ForgetsProtections bool
	// Observe, if not nil, exposes the node's metadata and replicas to a simulation. It is called once, before the
	// first image is published, so it may subscribe.
	Observe func(*metadata.Store, *replica.Replicas)
	// HasIPv6Loopback makes a listener on 127.0.0.1 also listen on ::1. It is implied if Listen and Bind are nil.
	HasIPv6Loopback bool
	// Faults, if not nil, makes client requests fail for a test.
	Faults *fault.Rules
	// Presence, if not nil, learns which clients of a test are running.
	Presence *presence.Reporter
}

func (e Env) withDefaults() Env {
	if e.FS == nil {
		e.FS = vfs.OS()
	}
	if e.Listen == nil && e.Bind == nil {
		e.Bind = server.Bind
		e.HasIPv6Loopback = true
	}
	if e.Listen == nil {
		e.Listen = net.Listen
	}
	if e.Dial == nil {
		e.Dial = (&rpc.Dialer{LookupHost: net.LookupHost, DialIP: new(net.Dialer).DialContext}).Dial
	}
	if e.DialSource == nil {
		e.DialSource = e.Dial
	}
	if e.OpenBucket == nil {
		credentials := new(bucket.Credentials)
		e.OpenBucket = func(url string, create bool) (bucket.Store, error) {
			return bucket.Open(url, bucket.Options{FS: vfs.OS(), Dial: e.DialSource, Credentials: credentials, Create: create})
		}
	}
	if e.LookupIP == nil {
		e.LookupIP = net.DefaultResolver.LookupNetIP
	}
	if e.IsLocal == nil {
		e.IsLocal = config.IsLoopback
	}
	if e.Calls == nil {
		e.Calls = func(caller rpc.Caller) rpc.Caller { return caller }
	}
	if e.Fetches == nil {
		e.Fetches = func(fetcher rpc.Fetcher) rpc.Fetcher { return fetcher }
	}
	if e.Now == nil {
		e.Now = time.Now
	}
	if e.Rand == nil {
		var seed [32]byte
		_, _ = crand.Read(seed[:]) // never fails (package crypto/rand)
		e.Rand = rand.New(rand.NewChaCha8(seed))
	}
	if e.Logger == nil {
		e.Logger = slog.Default()
	}
	if e.Gossip == nil {
		e.Gossip = func(addr string) (memberlist.Transport, error) {
			return serf.Listen(addr, e.Logger)
		}
	}
	if e.Level == nil {
		e.Level = new(slog.LevelVar)
	}
	if e.Files == 0 {
		e.Files = vfs.MaxFiles()
	}
	if e.Memory == 0 {
		e.Memory = memorySize(os.DirFS("/"))
	}
	return e
}

// random holds one independent random stream per purpose, so that use of one does not affect the values of another.
// Each is safe for concurrent use.
type random struct {
	ids, dirs, placement, sessions *rand.Rand
}

func newRandom(r *rand.Rand) random {
	return random{ids: newStream(r), dirs: newStream(r), placement: newStream(r), sessions: newStream(r)}
}

// newStream returns an independent generator seeded from r.
func newStream(r *rand.Rand) *rand.Rand {
	var seed [32]byte
	for i := range seed {
		seed[i] = byte(r.Uint32())
	}
	return rand.New(&lockedSource{chacha: rand.NewChaCha8(seed)})
}

// lockedSource is a rand.Source that is safe for concurrent use. That suffices for rand.Rand, which has no other
// state.
type lockedSource struct {
	mu     sync.Mutex
	chacha *rand.ChaCha8
}

func (s *lockedSource) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.chacha.Uint64()
}

// newID returns a random ID for a topic, member, incarnation or cluster.
func (n *Node) newID() protocol.UUID { return protocol.RandomUUID(n.random.ids) }
