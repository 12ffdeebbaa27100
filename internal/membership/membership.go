// Package membership decides which nodes belong to a cluster, and which of them vote on its metadata.
//
// Its main type is Membership, a node's part in it. A node enters a cluster in one of three ways:
//
//	founding   nodes that see each other, and are as many as each of them expects, begin a cluster
//	joining    a node that sees a member asks the active controller to become one
//	returning  a member that was away asks the same, and so tells where it is reached now
//
// The invariant: a node promises itself to one attempt at a time, durably, and a cluster begins only
// with the promises of all its founding members. Two clusters that begin at the same time have
// therefore no founding member in common, whoever saw whom. What gossip says is where to ask, and
// never who is a member: that is in the metadata log, and changed through the cluster listener alone.
package membership

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
	"github.com/travisjeffery/jocko/internal/serf"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// Quorum is the group of servers that keeps the metadata log. Changes succeed on its leader only.
type Quorum interface {
	Status() metadata.Quorum
	// Begin has the servers that wait begin a new log together, and this one elect itself.
	Begin(ctx context.Context, voters []Member) error
	// Add gives a server the log; it doesn't vote.
	Add(ctx context.Context, m Member) error
	Promote(ctx context.Context, m Member) error
	Demote(ctx context.Context, directory protocol.UUID) error
	Remove(ctx context.Context, directory protocol.UUID) error
}

// Member is a server of the quorum, and where it is reached.
type Member struct {
	Directory protocol.UUID
	Address   string // host:port of its cluster listener
}

// Plane is how other nodes are asked: rpc.Plane.
type Plane interface {
	rpc.Handlers
	CallAddress(ctx context.Context, address string, request protocol.Message) (rpc.Answer, error)
}

// Gossip is who seems to be there: serf.Serf.
type Gossip interface {
	Nodes() []serf.Node
	Update(change func(*serf.Node)) error
	// ContactSeeds starts an attempt to join every seed and returns a channel that is closed when it ends.
	ContactSeeds() <-chan struct{}
}

// Controller decides who is a member: controller.Controller.
type Controller interface {
	// JoinCluster makes a node a member. own says that it is the active controller's own node.
	JoinCluster(ctx context.Context, m *protocol.JoinClusterRequest, own bool) (
		*protocol.JoinClusterResponse, error)
	// ChooseVote notes whether a node may have a vote on the metadata.
	ChooseVote(ctx context.Context, directory protocol.UUID, may bool) error
	// RetireNode bars a stopped node from voting, and returns its directory.
	RetireNode(ctx context.Context, id metadata.BrokerID) (protocol.UUID, error)
	// RemoveNode ends the membership of a stopped node.
	RemoveNode(ctx context.Context, id metadata.BrokerID) error
}

// Options are what New needs.
type Options struct {
	FS  vfs.FS
	Dir string // of the metadata log, for the promise to a founder; it exists

	Self Member
	// Expect is with how many nodes this one begins a new cluster, itself included. 0: it begins none.
	Expect int
	// BootstrapDelay is how long the node waits to be contacted by an existing cluster before it
	// bootstraps a new one.
	BootstrapDelay time.Duration
	// ClusterID is the cluster that the node's directories are of, "" if they are of none.
	ClusterID string
	// Session is how long this node waits for a living node with the same id to stop.
	Session time.Duration

	Store      *metadata.Store
	Quorum     Quorum
	Plane      Plane
	Gossip     Gossip
	Controller Controller
	NewID      func() protocol.UUID // random ids, never zero
	Logger     *slog.Logger
}

// Membership is a node's part in its cluster.
type Membership struct {
	Options
	promises promises
	changed  chan struct{} // capacity 1: gossip or the metadata changed
	entered  Entered       // by Enter, for Run
	refusal  string        // why no cluster took this node in the last round; Enter's
	obstacle string        // why this node began no cluster when it last tried; Enter's
	held     time.Time     // when this node first heard that a living node has its id; Enter's

	seedsTried <-chan struct{} // closed once every seed has been tried; nil if Expect is 0
	advertised time.Time       // of the last advertiseCluster; owned by Enter, then by Run

	settled chan metadata.Quorum // unbuffered: Run offers each quorum that needs no change

	stopping atomic.Bool // set by AddSuccessor
}

// New returns a Membership that has read what this node promised in earlier runs.
func New(o Options) (*Membership, error) {
	m := &Membership{Options: o, changed: make(chan struct{}, 1), settled: make(chan metadata.Quorum)}
	if err := m.promises.load(o.FS, o.Dir, o.Self.Directory); err != nil {
		return nil, err
	}
	if o.Expect > 0 {
		m.seedsTried = o.Gossip.ContactSeeds()
	}
	return m, nil
}

// Register has the node answer those that want to begin a cluster with it, or to join its own, and
// operators that choose who votes.
func (m *Membership) Register(h rpc.Handlers) {
	h.Handle(protocol.FoundCluster, m.answerFounding)
	h.Handle(protocol.JoinCluster, m.answerJoin)
	h.Handle(protocol.UnregisterController, m.answerRemoval)
	m.registerVoters(h)
}

// Look says that gossip or the metadata changed, which is a reason to look sooner. It never waits.
func (m *Membership) Look() {
	select {
	case m.changed <- struct{}{}:
	default:
	}
}

// pause waits until it is time to look again.
func (m *Membership) pause(ctx context.Context, d time.Duration) error {
	select {
	case <-m.changed:
	case <-time.After(d):
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	return nil
}
