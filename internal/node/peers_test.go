package node

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"

	hraft "github.com/hashicorp/raft"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/cluster/raft"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// raftNetwork connects the nodes' metadata logs in memory.
type raftNetwork struct {
	mu         sync.Mutex
	transports map[string]*hraft.InmemTransport
}

// open returns raft.Options.Transport for the server at addr.
func (s *raftNetwork) open(addr string) func() (raft.Transport, error) {
	return func() (raft.Transport, error) {
		_, t := hraft.NewInmemTransport(hraft.ServerAddress(addr))
		s.mu.Lock()
		defer s.mu.Unlock()
		for other, peer := range s.transports {
			peer.Connect(hraft.ServerAddress(addr), t)
			t.Connect(hraft.ServerAddress(other), peer)
		}
		s.transports[addr] = t
		return t, nil
	}
}

// logWatcher is a log handler that signals when a message appears.
type logWatcher struct {
	slog.Handler
	text string
	seen chan struct{}
	once sync.Once
}

func newLogWatcher(text string) *logWatcher {
	return &logWatcher{Handler: slog.DiscardHandler, text: text, seen: make(chan struct{})}
}

func (m *logWatcher) Enabled(context.Context, slog.Level) bool { return true }

func (m *logWatcher) Handle(_ context.Context, r slog.Record) error {
	if strings.Contains(r.Message, m.text) {
		m.once.Do(func() { close(m.seen) })
	}
	return nil
}

const epochsFile = "/data/t-0/leader-epoch-checkpoint"

// A node that leads a partition and the metadata log is stopped. Two other servers take over the log, and the
// partition moves to one of them. The node then restarts with an image in which it still leads. It must catch up
// before acting, and since nothing registers it here, it must lead no partition and start no epoch.
func TestRestartedNodeIgnoresStaleMetadata(t *testing.T) {
	network, fs := &raftNetwork{transports: make(map[string]*hraft.InmemTransport)}, vfs.NewMem()
	connected := func(o *raft.Options) { o.Transport = network.open("one") }
	transfer := newLogWatcher("starting leadership transfer")
	n := newNode(t, Env{FS: fs, Logger: slog.New(transfer)}, nil)
	n.connect = connected
	running := launchNode(t, n)
	running.awaitReady(t)
	produce(t, client(t, running), "t", 0, 5)
	topic := n.store.Image().Topic("t")
	first := raft.Voter{ID: raft.ServerID(n.raft.Status().Voters[0].DirectoryID), Address: "one"}
	others := addVoters(t, network, n, first)

	if err := running.Stop(); err != nil {
		t.Fatal(err)
	}
	select {
	case <-transfer.seen:
	default:
		t.Error("leadership was not transferred")
	}
	leader := <-others
	if err := leader.Barrier(testContext(t)); err != nil {
		t.Fatal(err)
	}
	moved, err := leader.Propose(testContext(t), []metadata.Record{&protocol.PartitionChangeRecord{
		TopicId: topic.ID, Isr: []int32{2}, Replicas: []int32{1, 2}, Leader: 2,
		LeaderRecoveryState: -1,
	}})
	if err != nil {
		t.Fatal(err)
	}
	epochs, err := vfs.ReadFile(fs, epochsFile)
	if err != nil {
		t.Fatal(err)
	}

	catchingUp := newLogWatcher("broker is starting: catching up with the cluster")
	again := newNode(t, Env{FS: fs, Logger: slog.New(catchingUp)}, nil)
	again.connect = connected
	running = launchNode(t, again)
	select {
	case <-catchingUp.seen:
	case <-running.Done():
		t.Fatalf("node exited unexpectedly: %v", running.Wait())
	case <-again.Ready():
		t.Fatal("the node is ready without being registered")
	}
	if err := again.store.WaitApplied(testContext(t), moved); err != nil {
		t.Fatal(err)
	}
	if got := again.store.Image().Topic("t").Partitions[0].Leader; got != 2 {
		t.Errorf("leader after catching up: got %d, want 2", got)
	}
	if p, err := again.replicas.ByName("t", 0); err == nil {
		t.Errorf("unregistered node has a replica of the partition: %+v", p)
	}
	if err := running.Stop(); err != nil {
		t.Error(err)
	}
	select {
	case <-again.registered:
		t.Error("the node registered")
	default:
	}
	if b, err := vfs.ReadFile(fs, epochsFile); err != nil || string(b) != string(epochs) {
		t.Errorf("leader epoch file changed from %q to %q, error %v", epochs, b, err)
	}
}

// addVoters adds two voters to a node's metadata log. The returned channel receives the next leader.
func addVoters(t *testing.T, network *raftNetwork, n *Node, first raft.Voter) <-chan *raft.Node {
	t.Helper()
	leads := make(chan *raft.Node, 8)
	for i, addr := range []string{"two", "three"} {
		v := raft.Voter{ID: raft.ServerID(protocol.UUID{byte(i + 2)}), Address: addr}
		store := metadata.NewStore()
		r, err := raft.Open(raft.Options{
			Store: store, FS: vfs.NewVolatile(), Dir: "/raft", DirectoryID: protocol.UUID{byte(i + 2)},
			Transport: network.open(addr), Voters: []raft.Voter{first},
			Log: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { r.Close() })
		r.OnLeadership(func(leader bool, _ uint64) {
			if leader {
				leads <- r
			}
		})
		if err := r.Start(); err != nil {
			t.Fatal(err)
		}
		if err := n.raft.AddNonvoter(testContext(t), v); err != nil {
			t.Fatal(err)
		}
		if err := n.raft.AddVoter(testContext(t), v); err != nil {
			t.Fatal(err)
		}
		if err := store.WaitApplied(testContext(t), n.raft.Applied()); err != nil {
			t.Fatal(err)
		}
	}
	return leads
}
