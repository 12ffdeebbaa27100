// Package membership determines which nodes belong to a cluster and which of them are voters in the metadata quorum.
//
// The main type is Membership. A node enters a cluster in one of three ways:
//
//	bootstrap  the expected number of nodes discover each other and create a cluster
//	join       a node that discovers a member sends a join request to the active controller
//	rejoin     a restarted member sends the same request, which updates its address; so does a running node that has
//	           lost contact with the quorum, in case it was removed
//
// Invariant: a node durably promises itself to one bootstrap attempt at a time, and a cluster is created only with
// the promises of all its initial members. Two clusters that bootstrap concurrently therefore share no member,
// whatever each node has seen. Gossip only supplies addresses. Membership is stored in the metadata log and changes
// only through the cluster listener.
package membership

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/rpc"
	"github.com/travisjeffery/jocko/internal/cluster/serf"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Quorum is the Raft group that replicates the metadata log. Changes succeed only on its leader.
type Quorum interface {
	Status() metadata.Quorum
	// Bootstrap initializes a new log with the waiting servers as voters and starts an election on this one.
	Bootstrap(ctx context.Context, voters []Member) error
	// Add adds a server as a non-voter.
	Add(ctx context.Context, m Member) error
	Promote(ctx context.Context, m Member) error
	Demote(ctx context.Context, directory protocol.UUID) error
	Remove(ctx context.Context, directory protocol.UUID) error
}

// Member is a quorum server and its address.
type Member struct {
	Directory protocol.UUID
	Address   string // host:port of its cluster listener
}

// Transport is the inter-node RPC interface, implemented by rpc.Transport.
type Transport interface {
	rpc.Handlers
	CallAddress(ctx context.Context, address string, request protocol.Message) (rpc.Response, error)
}

// Gossip is the node discovery interface, implemented by serf.Serf.
type Gossip interface {
	Nodes() []serf.Node
	Update(change func(*serf.Node)) error
	// ContactSeeds starts an attempt to join every seed and returns a channel that is closed when it ends.
	ContactSeeds() <-chan struct{}
}

// Controller changes the membership records. It is implemented by controller.Controller.
type Controller interface {
	// JoinCluster makes a node a member. local means that it is the active controller's own node.
	JoinCluster(ctx context.Context, m *protocol.JoinClusterRequest, local bool) (
		*protocol.JoinClusterResponse, error)
	// StartGeneration starts the generation that follows a restore from a backup of parent, unless that has happened.
	StartGeneration(ctx context.Context, parent protocol.UUID) error
	// SetVoterEligibility records whether a node may be a voter.
	SetVoterEligibility(ctx context.Context, directory protocol.UUID, eligible bool) error
	// RetireNode bars a stopped node from voting, and returns its directory.
	RetireNode(ctx context.Context, id metadata.BrokerID) (protocol.UUID, error)
	// RemoveNode ends the membership of a stopped node.
	RemoveNode(ctx context.Context, id metadata.BrokerID) error
}

// Options configures a Membership.
type Options struct {
	FS  vfs.FS
	Dir string // existing metadata log directory; holds the bootstrap promise

	Self Member
	Role config.Role
	// Expect is the number of nodes, including this one, required to bootstrap a cluster. 0 disables bootstrap.
	Expect int
	// BootstrapDelay is how long the node waits to be contacted by an existing cluster before it
	// bootstraps a new one.
	BootstrapDelay time.Duration
	// ClusterID is the cluster that the node's directories belong to, or "".
	ClusterID string
	// Session is how long this node waits for a live node with the same ID to stop.
	Session time.Duration

	Store      *metadata.Store
	Quorum     Quorum
	Transport  Transport
	Gossip     Gossip
	Controller Controller
	Generation Generation
	NewID      func() protocol.UUID // random IDs, never zero
	Logger     *slog.Logger
}

// Membership manages one node's membership and, on the leader, the set of voters.
type Membership struct {
	Options
	// The fields owned by Join pass to KeepJoined once it has returned.
	promises       promises
	changed        timing.Signal // gossip or the metadata changed
	joined         JoinResult    // set by Join, read by Run
	joinRejection  string        // why the last join attempt was rejected; owned by Join
	bootstrapError string        // why the last bootstrap attempt failed; owned by Join
	idHeldSince    time.Time     // when a live holder of this node's ID was first reported; owned by Join
	// otherGenerationSince is when the controller of another generation began to reject this node; owned by Join.
	otherGenerationSince time.Time

	seedsTried <-chan struct{} // closed once every seed has been tried; nil if Expect is 0
	revisited  time.Time       // of the last revisitSeeds; owned by Join, then by Run

	converged chan metadata.Quorum // unbuffered: Run offers each quorum that needs no change

	evidence      quorumEvidence // owned by Join
	requiredIndex atomic.Uint64  // metadata that KeepJoined knows to exist, and has allowed time to arrive
	lockedOut     atomic.Bool    // a majority of the voters has another cluster secret

	stopping       atomic.Bool // set by AddSuccessor
	votersRestored atomic.Bool // CheckVotersRestored has succeeded
}

// New returns a Membership and loads any bootstrap promise from an earlier run. It fails if the promise's file cannot
// be read or parsed, or if this node's own promise cannot be removed.
func New(o Options) (*Membership, error) {
	m := &Membership{Options: o, changed: timing.NewSignal(), converged: make(chan metadata.Quorum)}
	if err := m.promises.load(o.FS, o.Dir, o.Self.Directory); err != nil {
		return nil, err
	}
	if o.Expect > 0 {
		m.seedsTried = o.Gossip.ContactSeeds()
	}
	return m, nil
}

// Register registers the handlers for bootstrap, join, node removal and voter changes.
func (m *Membership) Register(h rpc.Handlers) {
	h.Handle(protocol.BootstrapCluster, m.handleBootstrap)
	h.Handle(protocol.JoinCluster, m.handleJoin)
	h.Handle(protocol.UnregisterController, m.handleUnregisterController)
	m.registerVoters(h)
}

// Wake triggers an early check because gossip or the metadata changed. It does not block.
func (m *Membership) Wake() {
	m.changed.Notify()
}

// wait sleeps for d, or until Wake is called or ctx is done.
func (m *Membership) wait(ctx context.Context, d time.Duration) error {
	select {
	case <-m.changed:
	case <-time.After(d):
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}
