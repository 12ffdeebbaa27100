package membership

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

func inWorld(t *testing.T, seed uint64, test func(w *world)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, seed)
		test(w)
		w.end()
	})
}

// TestFiveNodesExpectThree: three begin the cluster, and the others join it.
func TestFiveNodesExpectThree(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		for n := range 5 {
			w.add(n+1, 3).start()
		}
		time.Sleep(10 * time.Second)
		w.wantAll()
		if len(w.clusters) != 1 || len(w.clusters[0].founding) != 3 {
			t.Errorf("%d clusters", len(w.clusters))
		}
	})
}

// TestSharedAddressPreventsBootstrap: a founder that reaches itself at its peers' address has no promise from them.
func TestSharedAddressPreventsBootstrap(t *testing.T) {
	inWorld(t, 1, func(w *world) {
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

// TestTwoFounders: nodes 1 and 2 don't see each other, and both want node 3 and 4.
func TestTwoFounders(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.sees = func(a, b *machine) bool { return a.self.Directory[0]+b.self.Directory[0] != 3 }
		for n := range 4 {
			w.add(n+1, 3).start()
		}
		time.Sleep(10 * time.Second)
		w.wantAll()
		if len(w.clusters) != 1 {
			t.Errorf("%d clusters", len(w.clusters))
		}
	})
}

// TestFounderThatDies: the others stay bound to a founder that is gone, also after a restart, until it
// comes back.
func TestFounderThatDies(t *testing.T) {
	for _, begins := range []bool{false, true} {
		inWorld(t, 1, func(w *world) {
			founder, two, three := w.add(1, 3), w.add(2, 3), w.add(3, 3)
			w.travel = func(from, to *machine) (time.Duration, bool) {
				return time.Millisecond, begins || to != founder // which hears no promise
			}
			two.start()
			three.start()
			founder.start()
			for two.node.promises.current() == nil || begins && !founder.Status().HasVoters() {
				time.Sleep(time.Millisecond)
			}
			founder.kill()
			w.well()
			two.kill()
			w.add(4, 3).start()
			w.add(5, 3).start()
			two.start()
			time.Sleep(time.Hour)
			if !begins {
				if len(w.clusters) != 0 || !strings.Contains(two.log(), "host1:9093 asked to begin") {
					t.Errorf("%d clusters; node 2 says:\n%s", len(w.clusters), two.log())
				}
			}
			founder.start()
			time.Sleep(time.Minute)
			w.wantAll()
			if len(w.clusters) != 1 {
				t.Errorf("%d clusters", len(w.clusters))
			}
		})
	}
}

// TestLateMessages has the promise and its end overtake each other.
func TestLateMessages(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		m := w.add(2, 2)
		m.start()
		founder := w.add(1, 2)
		first, second := protocol.UUID{1, 1}, protocol.UUID{1, 2}
		ask := func(question int8, attempt protocol.UUID) error {
			r := &protocol.FoundClusterRequest{
				Question: question, Founder: founder.self.Directory, Attempt: attempt,
			}
			for _, o := range w.machines {
				r.Members = append(r.Members, protocol.FoundClusterRequestMember{
					DirectoryId: o.self.Directory, Address: o.self.Address,
				})
			}
			resp, err := m.node.answerFounding(context.Background(), -1, r)
			if err != nil {
				t.Fatal(err)
			}
			if answer := resp.(*protocol.FoundClusterResponse); answer.ErrorCode != 0 {
				return errors.New(*answer.ErrorMessage)
			}
			return nil
		}
		if err := errors.Join(ask(sayOver, first), ask(askPromise, second)); err != nil {
			t.Fatal(err)
		}
		if ask(askPromise, first) == nil {
			t.Error("a late question took the place of the promise")
		}
		if err := ask(sayOver, first); err != nil || m.node.promises.current() == nil {
			t.Error("the end of an attempt ended the promise to another")
		}
		founder.start() // and is asked whether the attempt is over
		time.Sleep(10 * time.Second)
		w.wantAll()
	})
}

// TestDifferentExpectations: nodes that expect other numbers begin nothing, and say why.
func TestDifferentExpectations(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		one := w.add(1, 3)
		one.start()
		w.add(2, 3).start()
		w.add(3, 5).start()
		time.Sleep(time.Minute)
		if len(w.clusters) != 0 {
			t.Errorf("%d clusters", len(w.clusters))
		}
		want := "3 nodes have to see each other to begin a cluster, and 2 do; the one at host3:9093 " +
			"expects 5: cluster.bootstrap.expect has to be the same everywhere"
		if n := strings.Count(one.log(), want); n != 2 {
			t.Errorf("it is said %d times:\n%s", n, one.log())
		}
	})
}

// TestObstacleIsNamed: enough nodes are there, but one has promised itself to another, which is gone.
func TestObstacleIsNamed(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		founder, other, bound := w.add(1, 3), w.add(2, 3), w.add(3, 3)
		bound.start()
		gone := protocol.FoundClusterRequestMember{DirectoryId: protocol.UUID{9}, Address: "host9:9093"}
		err := bound.node.promise(&protocol.FoundClusterRequest{
			Founder: gone.DirectoryId, Attempt: protocol.UUID{1},
			Members: []protocol.FoundClusterRequestMember{
				gone, {DirectoryId: bound.self.Directory, Address: bound.self.Address}, {DirectoryId: protocol.UUID{8}},
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		founder.start()
		other.start()
		time.Sleep(time.Minute)
		for m, want := range map[*machine]string{
			founder: "but the node at host3:9093: the node has promised to begin a cluster with the node at host9:9093",
			other:   "the node at host1:9093 sees enough others to begin a cluster, and its log says why it doesn't",
			bound:   "the node at host9:9093 asked to begin a cluster together, and has to come back",
		} {
			if !strings.Contains(m.log(), want) {
				t.Errorf("%s doesn't say %q:\n%s", m.self.Address, want, m.log())
			}
		}
	})
}

// TestRandomFounding: whatever is lost, late or dead, no node is in two clusters; and when all is well
// again, every node is in one.
func TestRandomFounding(t *testing.T) {
	for seed := range uint64(300) {
		inWorld(t, seed, func(w *world) {
			w.chaos()
			w.calm()
			time.Sleep(5 * time.Minute)
			w.check()
			w.wantAll()
		})
		if t.Failed() {
			t.Fatalf("seed %d", seed)
		}
	}
}

// chaos starts, kills and restarts nodes that don't hear each other well.
func (w *world) chaos() {
	hidden := make(map[[2]*machine]bool)
	w.sees = func(a, b *machine) bool { return !hidden[[2]*machine{a, b}] }
	w.travel = func(_, _ *machine) (time.Duration, bool) {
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

// calm ends the chaos and starts every node.
func (w *world) calm() {
	w.well()
	for _, m := range w.machines {
		if m.node == nil {
			m.start()
		}
	}
}

// TestBoundIsNotFree: a node is either promised to a founder or asks a cluster to join it.
func TestBoundIsNotFree(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		other := w.add(9, 1)
		other.start()
		time.Sleep(time.Second) // it is a cluster
		w.change(func() {
			w.sees = func(_, o *machine) bool { return o.self.Directory[0] == 2 }
		})
		founder, bound := w.add(1, 2), w.add(2, 2)
		bound.start()
		ask := func(m *machine) error {
			return m.node.promise(&protocol.FoundClusterRequest{
				Founder: founder.self.Directory, Attempt: protocol.UUID{1},
				Members: []protocol.FoundClusterRequestMember{
					{DirectoryId: founder.self.Directory, Address: founder.self.Address},
					{DirectoryId: m.self.Directory, Address: m.self.Address},
				},
			})
		}
		if err := ask(bound); err != nil {
			t.Fatal(err)
		}
		w.well()
		time.Sleep(time.Minute)
		if len(other.logOf.members) != 1 {
			t.Error("a node that is promised to another has joined a cluster")
		}

		w.change(func() {
			w.travel = func(_, to *machine) (time.Duration, bool) {
				return time.Millisecond, to != w.machines[3]
			}
		})
		joins := w.add(3, 2)
		joins.start() // and hears no answer
		time.Sleep(time.Minute)
		if ask(joins) == nil {
			t.Error("a node that sees a cluster has made a promise")
		}
		if err := joins.node.promises.make(&promise{founder: founder.self.Directory}); !errors.Is(err, errJoins) {
			t.Errorf("a node that may be a member has made a promise: %v", err)
		}
	})
}

// TestHolder: while a node is alive where the cluster knows it, no other takes its id or its name.
func TestHolder(t *testing.T) {
	inWorld(t, 1, func(w *world) {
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
		ask := func(r *protocol.JoinClusterRequest) protocol.Error {
			resp, err := leader.node.answerJoin(context.Background(), -1, r)
			if err != nil {
				t.Fatal(err)
			}
			return protocol.Error(resp.(*protocol.JoinClusterResponse).ErrorCode)
		}
		for _, r := range []*protocol.JoinClusterRequest{copied, sameID} {
			if code := ask(r); code != 0 {
				t.Errorf("node 2 is gone: %v", code)
			}
		}
		held.start()
		time.Sleep(time.Second)
		for _, r := range []*protocol.JoinClusterRequest{copied, sameID} {
			if code := ask(r); code != codeHeld {
				t.Errorf("node 2 is alive: %v", code)
			}
		}
		sameAddress := &protocol.JoinClusterRequest{
			DirectoryId: protocol.UUID{9}, NodeId: -1, Address: held.self.Address,
		}
		if code := ask(sameAddress); code != codeHeld {
			t.Errorf("join with the address of a live node: %v", code)
		}
		held.kill()
		held.self.Directory = protocol.UUID{8} // another node has its address now
		held.start()
		time.Sleep(time.Second)
		if code := ask(copied); code != 0 {
			t.Errorf("node 2 has moved: %v", code)
		}
	})
}

// TestSlowSeedPreventsBootstrap: one of three empty nodes has a slow seed that is a cluster member.
func TestSlowSeedPreventsBootstrap(t *testing.T) {
	for slow := range 3 {
		inWorld(t, 1, func(w *world) {
			member, start := w.add(9, 1), time.Now()
			w.sees = func(_, to *machine) bool { return to != member || time.Since(start) > 9*time.Second }
			member.start()
			empty := []*machine{w.add(1, 3), w.add(2, 3), w.add(3, 3)}
			empty[slow].seedDelay = 10 * time.Second
			for _, m := range empty {
				m.start()
			}
			time.Sleep(time.Minute)
			w.wantAll()
			if len(w.clusters) != 1 {
				t.Errorf("slow seed on node %d: got %d clusters, want 1", slow+1, len(w.clusters))
			}
		})
	}
}
