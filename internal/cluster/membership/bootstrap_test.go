package membership

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

func withSimulation(t *testing.T, seed uint64, test func(w *simulation)) {
	synctest.Test(t, func(t *testing.T) {
		w := newSimulation(t, seed)
		test(w)
		w.end()
	})
}

// TestFiveNodesExpectThree checks that three nodes bootstrap the cluster and the others join it.
func TestFiveNodesExpectThree(t *testing.T) {
	withSimulation(t, 1, func(w *simulation) {
		for n := range 5 {
			w.add(n+1, 3).start()
		}
		time.Sleep(10 * time.Second)
		w.expectAllJoined()
		if len(w.clusters) != 1 || len(w.clusters[0].initialMembers) != 3 {
			t.Errorf("%d clusters", len(w.clusters))
		}
	})
}

// TestSharedAddressPreventsBootstrap checks that a bootstrap node that reaches itself at its peers' address does not
// count that as their promise.
func TestSharedAddressPreventsBootstrap(t *testing.T) {
	withSimulation(t, 1, func(w *simulation) {
		for n := range 3 {
			m := w.add(n+1, 3)
			w.change(func() { m.self.Address = "localhost:9093" })
			m.start()
		}
		time.Sleep(10 * time.Second)
		if log := w.machines[0].log(); len(w.clusters) != 0 || !strings.Contains(log, "its own address") {
			t.Errorf("%d clusters; log:\n%s", len(w.clusters), log)
		}
	})
}

// TestCompetingBootstrapNodes hides nodes 1 and 2 from each other, so that both need nodes 3 and 4.
func TestCompetingBootstrapNodes(t *testing.T) {
	withSimulation(t, 1, func(w *simulation) {
		w.canReach = func(a, b *machine) bool { return a.self.Directory[0]+b.self.Directory[0] != 3 }
		for n := range 4 {
			w.add(n+1, 3).start()
		}
		time.Sleep(10 * time.Second)
		w.expectAllJoined()
		if len(w.clusters) != 1 {
			t.Errorf("%d clusters", len(w.clusters))
		}
	})
}

// TestBootstrapNodeDies checks that the other nodes keep their promise, even across restarts, until the bootstrap
// node returns.
func TestBootstrapNodeDies(t *testing.T) {
	for _, bootstraps := range []bool{false, true} {
		withSimulation(t, 1, func(w *simulation) {
			bootstrapNode, two, three := w.add(1, 3), w.add(2, 3), w.add(3, 3)
			w.linkDelay = func(from, to *machine) (time.Duration, bool) {
				return time.Millisecond, bootstraps || to != bootstrapNode // drop the promises sent to it
			}
			two.start()
			three.start()
			bootstrapNode.start()
			for two.node.promises.current() == nil || bootstraps && !bootstrapNode.Status().HasVoters() {
				time.Sleep(time.Millisecond)
			}
			bootstrapNode.kill()
			w.healNetwork()
			two.kill()
			w.add(4, 3).start()
			w.add(5, 3).start()
			two.start()
			time.Sleep(time.Hour)
			if !bootstraps {
				if len(w.clusters) != 0 || !strings.Contains(two.log(), "waiting for bootstrap node host1:9093") {
					t.Errorf("%d clusters; log of node 2:\n%s", len(w.clusters), two.log())
				}
			}
			bootstrapNode.start()
			time.Sleep(time.Minute)
			w.expectAllJoined()
			if len(w.clusters) != 1 {
				t.Errorf("%d clusters", len(w.clusters))
			}
		})
	}
}

// TestReorderedBootstrapMessages delivers promise requests and aborts out of order.
func TestReorderedBootstrapMessages(t *testing.T) {
	withSimulation(t, 1, func(w *simulation) {
		m := w.add(2, 2)
		m.start()
		bootstrapNode := w.add(1, 2)
		first, second := protocol.UUID{1, 1}, protocol.UUID{1, 2}
		send := func(op int8, attempt protocol.UUID) error {
			r := &protocol.BootstrapClusterRequest{
				Operation: op, BootstrapNode: bootstrapNode.self.Directory, Attempt: attempt,
			}
			for _, o := range w.machines {
				r.Members = append(r.Members, protocol.BootstrapClusterRequestMember{
					DirectoryId: o.self.Directory, Address: o.self.Address,
				})
			}
			resp, err := m.node.handleBootstrap(context.Background(), -1, r)
			if err != nil {
				t.Fatal(err)
			}
			if result := resp.(*protocol.BootstrapClusterResponse); result.ErrorCode != 0 {
				return errors.New(*result.ErrorMessage)
			}
			return nil
		}
		if err := errors.Join(send(protocol.BootstrapAbort, first), send(protocol.BootstrapPromise, second)); err != nil {
			t.Fatal(err)
		}
		if send(protocol.BootstrapPromise, first) == nil {
			t.Error("a late request replaced the promise")
		}
		if err := send(protocol.BootstrapAbort, first); err != nil || m.node.promises.current() == nil {
			t.Error("aborting one attempt released the promise to another")
		}
		bootstrapNode.start() // it confirms that the attempt was aborted
		time.Sleep(10 * time.Second)
		w.expectAllJoined()
	})
}

// TestMismatchedExpectPreventsBootstrap checks that nodes with different cluster.bootstrap.expect do not bootstrap,
// and log why.
func TestMismatchedExpectPreventsBootstrap(t *testing.T) {
	withSimulation(t, 1, func(w *simulation) {
		one := w.add(1, 3)
		one.start()
		w.add(2, 3).start()
		w.add(3, 5).start()
		time.Sleep(time.Minute)
		if len(w.clusters) != 0 {
			t.Errorf("%d clusters", len(w.clusters))
		}
		want := "bootstrap requires 3 nodes, found 2; the node at host3:9093 " +
			"expects 5: cluster.bootstrap.expect must be the same on all nodes"
		if n := strings.Count(one.log(), want); n != 2 {
			t.Errorf("logged %d times:\n%s", n, one.log())
		}
	})
}

// TestBootstrapFailureIsLogged has enough nodes, but one is promised to a node that is gone.
func TestBootstrapFailureIsLogged(t *testing.T) {
	withSimulation(t, 1, func(w *simulation) {
		bootstrapNode, other, promised := w.add(1, 3), w.add(2, 3), w.add(3, 3)
		promised.start()
		gone := protocol.BootstrapClusterRequestMember{DirectoryId: protocol.UUID{9}, Address: "host9:9093"}
		err := promised.node.grantPromise(&protocol.BootstrapClusterRequest{
			BootstrapNode: gone.DirectoryId, Attempt: protocol.UUID{1},
			Members: []protocol.BootstrapClusterRequestMember{
				gone, {DirectoryId: promised.self.Directory, Address: promised.self.Address}, {DirectoryId: protocol.UUID{8}},
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		bootstrapNode.start()
		other.start()
		time.Sleep(time.Minute)
		for m, want := range map[*machine]string{
			bootstrapNode: "bootstrap failed: node at host3:9093: node is already bootstrapping a cluster with the node at host9:9093",
			other:         "bootstrap node host1:9093 has not bootstrapped the cluster: see its log",
			promised:      "waiting for bootstrap node host9:9093 to return",
		} {
			if !strings.Contains(m.log(), want) {
				t.Errorf("%s did not log %q:\n%s", m.self.Address, want, m.log())
			}
		}
	})
}

// TestRandomBootstrap checks that no node is in two clusters despite lost messages, delays and crashes, and that
// every node is in one after the faults end.
func TestRandomBootstrap(t *testing.T) {
	for seed := range uint64(300) {
		withSimulation(t, seed, func(w *simulation) {
			w.injectFaults()
			w.stopFaults()
			time.Sleep(5 * time.Minute)
			w.check()
			w.expectAllJoined()
		})
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

// injectFaults starts, kills and restarts nodes on an unreliable network.
func (w *simulation) injectFaults() {
	hidden := make(map[[2]*machine]bool)
	w.canReach = func(a, b *machine) bool { return !hidden[[2]*machine{a, b}] }
	w.linkDelay = func(_, _ *machine) (time.Duration, bool) {
		d := time.Duration(w.rand.IntN(20)) * time.Millisecond
		if w.rand.IntN(5) == 0 {
			d = time.Duration(w.rand.IntN(8000)) * time.Millisecond
		}
		return d, w.rand.IntN(8) > 0
	}
	r := rand.New(rand.NewPCG(w.rand.Uint64(), 0)) // of this goroutine
	for n := range 3 + r.IntN(4) {
		w.add(n+1, 3)
	}
	for range 30 {
		m, o := w.machines[r.IntN(len(w.machines))], w.machines[r.IntN(len(w.machines))]
		w.mu.Lock()
		hidden[[2]*machine{m, o}] = r.IntN(2) == 0
		w.mu.Unlock()
		switch {
		case m.node == nil:
			m.start()
		case r.IntN(4) == 0:
			m.kill()
		}
		time.Sleep(time.Duration(r.IntN(1500)) * time.Millisecond)
	}
}

// stopFaults heals the network and starts every node.
func (w *simulation) stopFaults() {
	w.healNetwork()
	for _, m := range w.machines {
		if m.node == nil {
			m.start()
		}
	}
}

// TestPromiseAndJoinAreExclusive checks that a node never has both a bootstrap promise and a pending join.
func TestPromiseAndJoinAreExclusive(t *testing.T) {
	withSimulation(t, 1, func(w *simulation) {
		other := w.add(9, 1)
		other.start()
		time.Sleep(time.Second) // it has bootstrapped a cluster
		w.change(func() {
			w.canReach = func(_, o *machine) bool { return o.self.Directory[0] == 2 }
		})
		bootstrapNode, promised := w.add(1, 2), w.add(2, 2)
		promised.start()
		send := func(m *machine) error {
			return m.node.grantPromise(&protocol.BootstrapClusterRequest{
				BootstrapNode: bootstrapNode.self.Directory, Attempt: protocol.UUID{1},
				Members: []protocol.BootstrapClusterRequestMember{
					{DirectoryId: bootstrapNode.self.Directory, Address: bootstrapNode.self.Address},
					{DirectoryId: m.self.Directory, Address: m.self.Address},
				},
			})
		}
		if err := send(promised); err != nil {
			t.Fatal(err)
		}
		w.healNetwork()
		time.Sleep(time.Minute)
		if len(other.quorum.members) != 1 {
			t.Error("node joined a cluster despite its promise to another node")
		}

		w.change(func() {
			w.linkDelay = func(_, to *machine) (time.Duration, bool) {
				return time.Millisecond, to != w.machines[3]
			}
		})
		joins := w.add(3, 2)
		joins.start() // its responses are dropped
		time.Sleep(time.Minute)
		if send(joins) == nil {
			t.Error("node made a promise despite having discovered a cluster")
		}
		if err := joins.node.promises.store(&promise{bootstrapNode: bootstrapNode.self.Directory}); !errors.Is(err, errJoining) {
			t.Errorf("promise from a node that may already be a member: got %v, want it rejected", err)
		}
	})
}

// TestLiveMemberKeepsItsIdentity checks that no node can take the node ID, directory ID or address of a member that
// is alive at its known address.
func TestLiveMemberKeepsItsIdentity(t *testing.T) {
	withSimulation(t, 1, func(w *simulation) {
		leader, held := w.add(1, 1), w.add(2, 0)
		leader.start()
		time.Sleep(time.Second)
		image, _, err := metadata.Empty().Apply([]metadata.Record{(&metadata.Node{
			ID: 2, Directory: held.self.Directory, Address: held.self.Address,
		}).Record()})
		if err != nil {
			t.Fatal(err)
		}
		leader.node.Store.Load(image, 1)
		copied := &protocol.JoinClusterRequest{
			DirectoryId: held.self.Directory, NodeId: -1, Address: "elsewhere:9093",
		}
		sameID := &protocol.JoinClusterRequest{
			DirectoryId: protocol.UUID{9}, NodeId: 2, Address: "elsewhere:9093",
		}
		send := func(r *protocol.JoinClusterRequest) protocol.Error {
			resp, err := leader.node.handleJoin(context.Background(), -1, r)
			if err != nil {
				t.Fatal(err)
			}
			return protocol.Error(resp.(*protocol.JoinClusterResponse).ErrorCode)
		}
		for _, r := range []*protocol.JoinClusterRequest{copied, sameID} {
			if code := send(r); code != 0 {
				t.Errorf("join after node 2 is gone: got %v, want success", code)
			}
		}
		held.start()
		time.Sleep(time.Second)
		for _, r := range []*protocol.JoinClusterRequest{copied, sameID} {
			if code := send(r); code != codeIDHeld {
				t.Errorf("join while node 2 is alive: got %v, want codeIDHeld", code)
			}
		}
		sameAddress := &protocol.JoinClusterRequest{
			DirectoryId: protocol.UUID{9}, NodeId: -1, Address: held.self.Address,
		}
		if code := send(sameAddress); code != codeIDHeld {
			t.Errorf("join with the address of a live node: got %v, want codeIDHeld", code)
		}
		held.kill()
		held.self.Directory = protocol.UUID{8} // another node has its address now
		held.start()
		time.Sleep(time.Second)
		if code := send(copied); code != 0 {
			t.Errorf("join after node 2 moved: got %v, want success", code)
		}
	})
}

// TestSlowSeedPreventsBootstrap: one of three empty nodes has a slow seed that is a cluster member.
func TestSlowSeedPreventsBootstrap(t *testing.T) {
	for slow := range 3 {
		withSimulation(t, 1, func(w *simulation) {
			member, start := w.add(9, 1), time.Now()
			w.canReach = func(_, to *machine) bool { return to != member || time.Since(start) > 9*time.Second }
			member.start()
			empty := []*machine{w.add(1, 3), w.add(2, 3), w.add(3, 3)}
			empty[slow].seedDelay = 10 * time.Second
			for _, m := range empty {
				m.start()
			}
			time.Sleep(time.Minute)
			w.expectAllJoined()
			if len(w.clusters) != 1 {
				t.Errorf("slow seed on node %d: got %d clusters, want 1", slow+1, len(w.clusters))
			}
		})
	}
}
