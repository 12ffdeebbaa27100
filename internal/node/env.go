package node

import (
	"context"
	crand "crypto/rand"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/travisjeffery/jocko/internal/auth"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/replica"
	"github.com/travisjeffery/jocko/internal/rpc"
	"github.com/travisjeffery/jocko/internal/serf"
	"github.com/travisjeffery/jocko/internal/server"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// Env is everything outside. Fields left nil are the real thing.
type Env struct {
	FS     vfs.FS
	Listen func(network, addr string) (net.Listener, error)
	// Bind reserves the address of a client listener, which refuses connections until the broker can
	// serve. If it is nil and Listen is set, client listeners use Listen and never refuse connections.
	Bind func(addr string) (server.Socket, error)
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// Calls returns what the node's parts ask other nodes by, given the plane between nodes.
	Calls func(rpc.Caller) rpc.Caller
	// Gossip opens the connection by which nodes find each other, on a host:port.
	Gossip func(addr string) (memberlist.Transport, error)
	Now    func() time.Time // wall clock, for record timestamps and retention only
	// Rand seeds all random ids and choices of the node: two nodes with the same seed make the
	// same ids. The default can't be guessed from what it gave before, as long as the process's
	// memory is secret, so ids may be shown. A secret must not come from a seed that a test chose.
	Rand   *rand.Rand
	Logger *slog.Logger
	// Authorizer decides who may do what. Nil: everybody may do everything.
	Authorizer auth.Authorizer
	// Level is the level of Logger, which configs of the broker's logger change.
	Level *slog.LevelVar
	// Memory is how many bytes the process may use, from which some buffers get their sizes. 0 is what
	// the machine says.
	Memory int64
	// Files is how many files and connections the process may have open. 0 is what the system says.
	Files int
	// SkipBootstrapDelay bootstraps a cluster without waiting to be contacted by an existing one. It is
	// for in-memory networks on which every node is a seed.
	SkipBootstrapDelay bool
	// Observe shows a simulation the node's metadata and replicas. It is called once, before the first
	// image is published, so it may subscribe. Nil: the node isn't observed.
	Observe func(*metadata.Store, *replica.Replicas)
}

func (e Env) withDefaults() Env {
	if e.FS == nil {
		e.FS = vfs.OS()
	}
	if e.Listen == nil && e.Bind == nil {
		e.Bind = server.Bind
	}
	if e.Listen == nil {
		e.Listen = net.Listen
	}
	if e.Dial == nil {
		e.Dial = (&rpc.Dialer{LookupHost: net.LookupHost, DialIP: new(net.Dialer).DialContext}).Dial
	}
	if e.Calls == nil {
		e.Calls = func(plane rpc.Caller) rpc.Caller { return plane }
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

// random is the node's randomness, a stream for each use: what one draws doesn't depend on how many
// the others drew before. Each may be used by any number of goroutines.
type random struct {
	ids, dirs, placement, sessions *rand.Rand
}

func newRandom(r *rand.Rand) random {
	return random{ids: stream(r), dirs: stream(r), placement: stream(r), sessions: stream(r)}
}

// stream returns randomness of its own, seeded by r.
func stream(r *rand.Rand) *rand.Rand {
	var seed [32]byte
	for i := range seed {
		seed[i] = byte(r.Uint32())
	}
	return rand.New(&source{chacha: rand.NewChaCha8(seed)})
}

// source is a source for several goroutines. rand.Rand has no state beside its source.
type source struct {
	mu     sync.Mutex
	chacha *rand.ChaCha8
}

func (s *source) Uint64() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.chacha.Uint64()
}

// newID is a random id, of topics, members, incarnations and the cluster.
func (n *Node) newID() protocol.UUID { return protocol.RandomUUID(n.random.ids) }
