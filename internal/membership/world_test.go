package membership

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/rpc"
	"github.com/travisjeffery/jocko/internal/serf"
	"github.com/travisjeffery/jocko/internal/vfs"
)

// world is a set of machines whose nodes look for a cluster. Raft and the controller are models of
// their own here: a cluster is its voters, which one of them leads, and a list of members.
type world struct {
	t    *testing.T
	rand *rand.Rand

	mu       sync.Mutex
	machines []*machine
	clusters []*quorumModel

	// travel is how long a message to a machine takes, and whether it comes at all. A request that its
	// sender has given up arrives nonetheless.
	travel func(from, to *machine) (time.Duration, bool)
	// sees tells whether a machine sees another one.
	sees func(from, to *machine) bool
}

// machine has a disk that stays, and runs one node after the other.
type machine struct {
	*world
	disk    vfs.FS
	self    Member
	expect  int
	id      metadata.BrokerID // node.id
	former  string            // the cluster id on its disk
	logOf   *quorumModel      // the cluster whose log is on its disk
	entered Entered
	node    *Membership // nil while it is down
	runs    int         // starts and kills
	handles map[protocol.Key]rpc.Handler
	said    strings.Builder
	ended   chan error
	stop    context.CancelFunc

	seedDelay time.Duration // how long ContactSeeds takes
}

// quorumModel is a cluster.
type quorumModel struct {
	id       string
	voters   []Member
	leader   protocol.UUID
	members  map[protocol.UUID]string // which joined, and where they are
	founding []protocol.UUID          // all who promised, as the founder believes
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{t: t, rand: rand.New(rand.NewPCG(seed, 0))}
	w.well()
	return w
}

// well has everybody hear and see everybody.
func (w *world) well() {
	w.change(func() {
		w.travel = func(_, _ *machine) (time.Duration, bool) { return time.Millisecond, true }
		w.sees = func(_, _ *machine) bool { return true }
	})
}

// change changes the world while nodes run.
func (w *world) change(what func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	what()
}

// add adds machine number n, which is down.
func (w *world) add(n, expect int) *machine {
	m := &machine{
		world: w, disk: vfs.NewVolatile(), expect: expect, id: -1,
		self: Member{protocol.UUID{byte(n)}, fmt.Sprintf("host%d:9093", n)},
	}
	w.change(func() { w.machines = append(w.machines, m) })
	return m
}

// start begins to look for a cluster.
func (m *machine) start() {
	m.change(func() {
		m.runs++
		m.handles = make(map[protocol.Key]rpc.Handler)
	})
	if err := m.disk.MkdirAll("/raft"); err != nil {
		m.t.Fatal(err)
	}
	run := m.runs
	disk := vfs.NewFault(m.disk, func(vfs.Op) error { // which nothing reaches after a kill
		m.mu.Lock()
		defer m.mu.Unlock()
		if m.runs != run {
			return errKilled
		}
		return nil
	})
	n, err := New(Options{
		FS: disk, Dir: "/raft", Self: m.self, Expect: m.expect, ClusterID: m.former,
		Store: metadata.NewStore(), Quorum: m, Plane: m, Gossip: m, Controller: m, NewID: m.newID,
		Logger: slog.New(slog.NewTextHandler(m, nil)),
	})
	if err != nil {
		m.t.Fatal(err)
	}
	n.Register(m)
	m.mu.Lock()
	m.node = n
	m.mu.Unlock()
	ctx, cancel := context.WithCancel(context.Background())
	m.stop, m.ended = cancel, make(chan error, 1)
	go func() {
		in, err := n.Enter(ctx, m.id)
		m.mu.Lock()
		if err == nil {
			m.entered, m.former = in, in.ClusterID
		}
		m.mu.Unlock()
		m.ended <- err
	}()
}

// kill ends the node. What it has sent is on its way.
func (m *machine) kill() {
	m.mu.Lock()
	m.node = nil
	m.runs++
	m.mu.Unlock()
	m.stop()
	<-m.ended
}

func (m *machine) Write(p []byte) (int, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.said.Write(p)
}

// log is what the machine's nodes have said.
func (m *machine) log() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.said.String()
}

func (m *machine) newID() protocol.UUID {
	m.mu.Lock()
	defer m.mu.Unlock()
	return protocol.RandomUUID(m.rand)
}

func (m *machine) Handle(key protocol.Key, h rpc.Handler) { m.handles[key] = h }

// CallAddress is Plane.CallAddress.
func (m *machine) CallAddress(ctx context.Context, address string, request protocol.Message) (
	rpc.Answer, error,
) {
	if ctx.Err() != nil {
		return rpc.Answer{}, ctx.Err()
	}
	m.mu.Lock()
	i := slices.IndexFunc(m.machines, func(o *machine) bool { return o.self.Address == address })
	if i < 0 {
		m.mu.Unlock()
		return rpc.Answer{}, rpc.ErrUnreachable
	}
	there := m.machines[i]
	took, arrives := m.travel(m, there)
	back, returns := m.travel(there, m)
	m.mu.Unlock()
	answer := make(chan protocol.Message, 1)
	go func() {
		time.Sleep(took)
		m.mu.Lock()
		node, h := there.node, there.handles[request.Key()]
		m.mu.Unlock()
		if !arrives || node == nil {
			return
		}
		resp, err := h(context.Background(), -1, request)
		time.Sleep(back)
		if err == nil && returns {
			answer <- resp
		}
	}()
	select {
	case resp := <-answer:
		return rpc.Answer{Message: resp}, nil
	case <-ctx.Done():
		return rpc.Answer{}, protocol.ErrRequestTimedOut
	}
}

// Nodes is Gossip.Nodes.
func (m *machine) Nodes() (out []serf.Node) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, o := range m.machines {
		if o.node != nil && (o == m || m.sees(m, o)) {
			out = append(out, serf.Node{
				Directory: o.self.Directory, Address: o.self.Address, Cluster: o.former,
				Expect: o.expect, Alive: true, ID: -1,
			})
		}
	}
	return out
}

// ContactSeeds implements Gossip.
func (m *machine) ContactSeeds() <-chan struct{} {
	done := make(chan struct{})
	if m.seedDelay == 0 {
		close(done)
	} else {
		time.AfterFunc(m.seedDelay, func() { close(done) })
	}
	return done
}

func (m *machine) Update(func(*serf.Node)) error { return nil }

// Status is Quorum.Status.
func (m *machine) Status() (q metadata.Quorum) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.logOf == nil {
		return q
	}
	for _, v := range m.logOf.voters {
		q.Voters = append(q.Voters, metadata.QuorumMember{Directory: v.Directory})
	}
	q.Leads = m.logOf.leader == m.self.Directory
	for _, o := range m.machines {
		if o.self.Directory == m.logOf.leader && o.node != nil {
			q.LeaderAddress = o.self.Address
		}
	}
	return q
}

// Begin is Quorum.Begin. The other voters get the log when they are there.
func (m *machine) Begin(_ context.Context, voters []Member) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	q := &quorumModel{
		voters: voters, leader: m.self.Directory, members: make(map[protocol.UUID]string),
	}
	for _, member := range m.node.promises.current().members {
		q.founding = append(q.founding, member.Directory)
	}
	m.clusters = append(m.clusters, q)
	m.logOf = q
	for _, o := range m.machines {
		if o != m && slices.Contains(voters, o.self) {
			go o.replicate(q, time.Duration(m.rand.IntN(3000))*time.Millisecond)
		}
	}
	return nil
}

// replicate brings the log of a cluster to a voter.
func (m *machine) replicate(q *quorumModel, after time.Duration) {
	for done := false; !done; {
		time.Sleep(after + time.Millisecond)
		m.mu.Lock()
		done = m.node != nil
		if done && m.logOf != nil && m.logOf != q {
			m.t.Errorf("%v votes in two clusters", m.self)
		}
		if done {
			m.logOf = q
		}
		m.mu.Unlock()
	}
}

// ChooseVote implements Controller. No operator is in this world.
func (m *machine) ChooseVote(context.Context, protocol.UUID, bool) error {
	return protocol.ErrNotController
}

func (*machine) RetireNode(context.Context, metadata.BrokerID) (protocol.UUID, error) {
	return protocol.UUID{}, errNotHere
}

func (*machine) RemoveNode(context.Context, metadata.BrokerID) error { return errNotHere }

// JoinCluster is Controller.JoinCluster.
func (m *machine) JoinCluster(_ context.Context, r *protocol.JoinClusterRequest, _ bool) (
	*protocol.JoinClusterResponse, error,
) {
	m.mu.Lock()
	defer m.mu.Unlock()
	q := m.logOf
	if q == nil || q.leader != m.self.Directory {
		return nil, protocol.ErrNotController
	}
	if q.id == "" {
		q.id = protocol.RandomUUID(m.rand).String()
	}
	if r.ClusterId != "" && r.ClusterId != q.id {
		return nil, protocol.ErrInconsistentClusterId
	}
	q.members[r.DirectoryId] = r.Address
	return &protocol.JoinClusterResponse{ClusterId: q.id, NodeId: int32(len(q.members))}, nil
}

var errKilled = errors.New("the process was killed")

var errNotHere = errors.New("the model's voters stay")

func (*machine) Add(context.Context, Member) error           { return errNotHere }
func (*machine) Promote(context.Context, Member) error       { return errNotHere }
func (*machine) Demote(context.Context, protocol.UUID) error { return errNotHere }
func (*machine) Remove(context.Context, protocol.UUID) error { return errNotHere }

// end stops all nodes.
func (w *world) end() {
	for _, m := range w.machines {
		if m.node != nil {
			m.kill()
		}
	}
	time.Sleep(time.Minute) // for what is on its way
	w.check()
}

// check looks for a machine that is in two clusters.
func (w *world) check() {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	in := make(map[protocol.UUID]*quorumModel)
	put := func(directory protocol.UUID, q *quorumModel) {
		if in[directory] != nil && in[directory] != q {
			w.t.Errorf("machine %d is in two clusters", directory[0])
		}
		in[directory] = q
	}
	for _, q := range w.clusters {
		for _, directory := range q.founding {
			put(directory, q)
		}
		for directory := range q.members {
			put(directory, q)
		}
	}
}

// wantAll checks that all nodes that run are members.
func (w *world) wantAll() {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, m := range w.machines {
		if m.node != nil && m.entered.ClusterID == "" {
			w.t.Errorf("machine %d is no member:\n%s", m.self.Directory[0], &m.said)
		}
	}
}
