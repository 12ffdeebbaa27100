package controller

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// joined runs a test with three brokers that serve.
func joined(t *testing.T, test func(*testing.T, *several)) {
	inCluster(t, 3, func(t *testing.T, s *several) {
		for id := range metadata.BrokerID(3) {
			if err := s.nodes[id+1].join(-1).session.Unfenced(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		test(t, s)
	})
}

func (s *several) isFenced(id metadata.BrokerID) bool {
	return s.nodes[s.leader].store.Image().Broker(id).Fenced
}

func TestBrokersServeAtOnceAndThenWriteNothing(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, s *several) {
		start := time.Now()
		for id := range metadata.BrokerID(3) {
			n := s.nodes[id+1].join(-1)
			if err := n.session.Unfenced(t.Context()); err != nil || !n.session.Serving() {
				t.Errorf("broker %d: %v", n.id, err)
			}
		}
		if took := time.Since(start); took > 100*time.Millisecond {
			t.Errorf("three brokers serve after %v", took)
		}
		before := s.written()
		time.Sleep(time.Hour)
		if n := s.written() - before; n != 0 {
			t.Errorf("%d entries in an idle hour", n)
		}
		if got := s.serving(); len(got) != 3 {
			t.Errorf("after an hour %v serve", got)
		}
	})
}

func TestADeadBrokerIsReplacedAtOnce(t *testing.T) {
	joined(t, func(t *testing.T, s *several) {
		s.topic("a", []int32{3})
		s.topic("b", []int32{3, 2}, []int32{1, 3})
		dead := s.kill(3)
		s.nodes[1].active.Suspect(3)
		if took := s.within(func() bool { return s.isFenced(3) }); took > 10*time.Millisecond {
			t.Errorf("fenced after %v", took)
		}
		if got, want := s.leaders(), "-1@1[] 2@1[2] 1@0[1]"; got != want {
			t.Errorf("leaders %s, want %s", got, want)
		}
		back := s.start(3).join(dead.client.epoch.Load())
		if err := back.session.Unfenced(t.Context()); err != nil {
			t.Error(err)
		}
		if got, want := s.leaders(), "3@2[3] 2@1[2] 1@0[1]"; got != want {
			t.Errorf("leaders when it is back %s, want %s", got, want)
		}
	})
}

// TestTheLeaderThatDiesWithTheController: the next controller has heard of no suspicion, and looks
// for the dead all the same.
func TestTheLeaderThatDiesWithTheController(t *testing.T) {
	joined(t, func(t *testing.T, s *several) {
		s.topic("a", []int32{1, 2})
		s.kill(1)
		time.Sleep(time.Second) // an election
		s.elect(2)
		if took := s.within(func() bool { return s.isFenced(1) }); took > 10*time.Millisecond {
			t.Errorf("fenced after %v", took)
		}
		if got, want := s.leaders(), "2@1[2]"; got != want {
			t.Errorf("leaders %s, want %s", got, want)
		}
		if got := s.serving(); !slices.Equal(got, []metadata.BrokerID{2, 3}) {
			t.Errorf("%v serve", got)
		}
	})
}

// TestASilentBrokerStopsBeforeItIsFenced: it was paused or cut off. several checks the order.
func TestASilentBrokerStopsBeforeItIsFenced(t *testing.T) {
	for name, suspected := range map[string]bool{"nobody says so": false, "suspected": true} {
		t.Run(name, func(t *testing.T) {
			joined(t, func(t *testing.T, s *several) {
				s.topic("a", []int32{3, 1})
				time.Sleep(10 * time.Second)
				s.isolate(3)
				if suspected {
					s.nodes[1].active.Suspect(3)
				}
				stopped := s.within(func() bool { return !s.nodes[3].session.Serving() })
				fenced := stopped + s.within(func() bool { return s.isFenced(3) })
				if stopped > testSession || fenced > testSession+500*time.Millisecond {
					t.Errorf("it stops serving after %v, and is fenced after %v", stopped, fenced)
				}
				time.Sleep(time.Minute)
				s.heal(3)
				if s.nodes[3].session.Serving() {
					t.Error("it serves before it has heard of the others")
				}
				if took := s.within(s.nodes[3].session.Serving); took > time.Second {
					t.Errorf("it serves again after %v", took)
				}
				if got, want := s.leaders(), "1@1[1]"; got != want {
					t.Errorf("leaders %s, want %s", got, want)
				}
			})
		})
	}
}

// TestADeposedControllerKeepsNobodyServing: it was paused while another was elected, and a broker
// that can reach only it asks as soon as it wakes up.
func TestADeposedControllerKeepsNobodyServing(t *testing.T) {
	joined(t, func(t *testing.T, s *several) {
		last := s.nodes[1]
		s.isolate(1)
		s.elect(2)
		time.Sleep(time.Minute)
		if !s.isFenced(1) || last.session.Serving() {
			t.Errorf("fenced %v, serves %v", s.isFenced(1), last.session.Serving())
		}
		resp, err := last.Call(t.Context(), 1, last.session.heartbeat())
		if protocol.CodeOf(err) != int16(protocol.ErrNotController) {
			t.Errorf("it answers %+v, %v", resp.Message, err)
		}
	})
}

// TestABusyControllerFencesNobody: each entry takes longer than a session, and hundreds of requests
// wait.
func TestABusyControllerFencesNobody(t *testing.T) {
	joined(t, func(t *testing.T, s *several) {
		s.mu.Lock()
		s.delay = 2 * testSession
		s.mu.Unlock()
		before := s.written()
		ctx, cancel := context.WithCancel(t.Context())
		for i := range 300 {
			name := "t" + string(rune('a'+i%26)) + time.Duration(i).String()
			go s.nodes[metadata.BrokerID(i%3+1)].client.CreateTopics(ctx, create(name, 1))
		}
		for range 60 {
			time.Sleep(time.Second)
			if got := s.serving(); len(got) != 3 {
				t.Fatalf("%v serve", got)
			}
		}
		cancel()
		if s.written() == before {
			t.Error("nothing was decided")
		}
		s.mu.Lock()
		s.delay = 0
		s.mu.Unlock()
	})
}

func TestSuspicionsOfALivingBrokerCostLittle(t *testing.T) {
	joined(t, func(t *testing.T, s *several) {
		time.Sleep(time.Minute)
		before, probes := s.written(), s.nodes[1].probes
		for range 10_000 {
			s.nodes[1].active.Suspect(3)
			time.Sleep(time.Millisecond)
		}
		if n := s.nodes[1].probes - probes; n > 110 || n == 0 {
			t.Errorf("%d probes in ten seconds", n)
		}
		if s.isFenced(3) || s.written() != before {
			t.Error("a suspicion changed something")
		}
	})
}

func TestControlledShutdown(t *testing.T) {
	joined(t, func(t *testing.T, s *several) {
		s.topic("a", []int32{3})
		s.topic("b", []int32{3, 2})
		n := s.nodes[3]
		start := time.Now()
		if err := n.session.Leave(t.Context()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took > testInterval+200*time.Millisecond {
			t.Errorf("it may go after %v", took)
		}
		if got, want := s.leaders(), "3@0[3] 2@1[2]"; got != want {
			t.Errorf("leaders %s, want %s", got, want)
		}
		time.Sleep(time.Minute)
		if !n.session.Serving() {
			t.Error("what only it has isn't served any more, though it is still there")
		}
		n.end()
		if !s.isFenced(3) {
			t.Error("its last word was not heard")
		}
		if got, want := s.leaders(), "-1@1[] 2@1[2]"; got != want {
			t.Errorf("leaders %s, want %s", got, want)
		}
	})
}

// TestAStopHasABound: no controller lets the broker go.
func TestAStopHasABound(t *testing.T) {
	joined(t, func(t *testing.T, s *several) {
		s.isolate(3)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := s.nodes[3].session.Leave(ctx); err == nil {
			t.Error("who let it go?")
		}
		start := time.Now()
		s.nodes[3].end()
		if took := time.Since(start); took > farewellTimeout {
			t.Errorf("it ends %v later", took)
		}
	})
}

func TestAnUnregisteredBrokerComesBack(t *testing.T) {
	joined(t, func(t *testing.T, s *several) {
		s.topic("a", []int32{3})
		epoch := s.nodes[3].client.epoch.Load()
		time.Sleep(time.Minute)
		if resp := s.nodes[1].client.UnregisterBroker(t.Context(),
			&protocol.UnregisterBrokerRequest{BrokerId: 3}); resp.ErrorCode != 0 {
			t.Fatal(protocol.Error(resp.ErrorCode))
		}
		s.within(func() bool {
			b := s.nodes[1].store.Image().Broker(3)
			return b != nil && !b.Fenced && b.Epoch > epoch && s.nodes[3].session.Serving()
		})
		if got, want := s.leaders(), "3@2[3]"; got != want {
			t.Errorf("leaders %s, want %s", got, want)
		}
	})
}

// TestTwoProcessesWithOneID: the second stays out while the first lives, and doesn't disturb it.
func TestTwoProcessesWithOneID(t *testing.T) {
	joined(t, func(t *testing.T, s *several) {
		for name, dirs := range map[string][]protocol.UUID{
			"another disk": {{0: 77}}, "a copied disk": {{0: 3}},
		} {
			second := NewClient(s.nodes[2], s.nodes[2].store, s.nodes[2].leaderID, s.newID)
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			_, err := second.RegisterBroker(ctx, "c",
				metadata.Broker{ID: 3, Incarnation: s.newID(), Dirs: dirs}, Before{Epoch: -1, LastProducerID: -1})
			cancel()
			if protocol.CodeOf(err) != int16(protocol.ErrDuplicateBrokerRegistration) {
				t.Errorf("%s: %v", name, err)
			}
			if !s.nodes[3].session.Serving() {
				t.Errorf("%s: the first doesn't serve any more", name)
			}
		}
	})
}

// TestTheWholeClusterRestarts: the metadata shows brokers of the last run, whose sessions needn't end.
func TestTheWholeClusterRestarts(t *testing.T) {
	joined(t, func(t *testing.T, s *several) {
		s.topic("a", []int32{3})
		s.topic("b", []int32{1, 2, 3})
		for id := range metadata.BrokerID(3) {
			s.kill(id + 1)
		}
		for id := range metadata.BrokerID(3) {
			s.start(id + 1)
		}
		s.elect(2)
		start := time.Now()
		var joining sync.WaitGroup
		for id := range metadata.BrokerID(3) {
			joining.Go(func() {
				if err := s.nodes[id+1].join(-1).session.Unfenced(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		joining.Wait()
		if took := time.Since(start); took > testSession/2 {
			t.Errorf("the brokers are back after %v", took)
		}
		time.Sleep(time.Second) // the replicas are asked how much they have
		if got := s.leaders(); strings.Contains(got, "-1@") {
			t.Errorf("leaders %s", got)
		}
	})
}

// TestHeardInTime: a broker is heard of after its session has ended, while its fencing waits for the
// entry before it.
func TestHeardInTime(t *testing.T) {
	joined(t, func(t *testing.T, s *several) {
		time.Sleep(time.Minute)
		s.isolate(3)
		time.Sleep(testSession - 700*time.Millisecond)
		s.mu.Lock()
		s.delay = 1500 * time.Millisecond
		s.mu.Unlock()
		go s.nodes[1].client.CreateTopics(t.Context(), create("a", 1))
		time.Sleep(1200 * time.Millisecond)
		s.heal(3)
		time.Sleep(5 * time.Second)
		if !s.nodes[3].session.Serving() {
			t.Error("it doesn't serve")
		}
		for _, entry := range s.entries {
			for _, r := range entry {
				if c, ok := r.(*protocol.BrokerRegistrationChangeRecord); ok && c.Fenced == 1 {
					t.Error("it was fenced")
				}
			}
		}
	})
}

func TestSessionsStartWhenTheControllerIsReady(t *testing.T) {
	joined(t, func(t *testing.T, s *several) {
		s.mu.Lock()
		s.barrierDelay = 3 * testSession
		s.mu.Unlock()
		before := s.written()
		s.isolate(3)
		s.elect(2)
		s.nodes[2].active.Suspect(3) // creates its session before the controller is ready
		time.Sleep(3*testSession + testSession/2)
		s.heal(3)
		time.Sleep(2 * testSession)
		if n := s.written() - before; n != 0 {
			t.Errorf("%d entries were written: a broker was fenced", n)
		}
	})
}

// TestNoLeaseWhileFencingCommits reconnects a broker after the decision to fence it. several checks that it does not
// serve when that is committed.
func TestNoLeaseWhileFencingCommits(t *testing.T) {
	joined(t, func(t *testing.T, s *several) {
		s.mu.Lock()
		s.delay = 2 * time.Second
		s.mu.Unlock()
		s.isolate(3)
		time.Sleep(testSession + 500*time.Millisecond)
		s.heal(3)
		s.within(func() bool { return s.isFenced(3) })
		s.within(s.nodes[3].session.Serving)
	})
}

func TestAllPreferredLeadersReturnInOneCheck(t *testing.T) {
	joined(t, func(t *testing.T, s *several) {
		const partitions = 3*maxBalanced + 1
		s.topic("a", slices.Repeat([][]int32{{3, 1}}, partitions)...)
		_, err := ask(t.Context(), s.nodes[1].active, func(img *metadata.Image) (records []metadata.Record, _ bool) {
			for i := range int32(partitions) {
				records = append(records, &protocol.PartitionChangeRecord{
					TopicId: img.Topic("a").ID, PartitionId: i, Leader: 1, LeaderRecoveryState: -1,
				})
			}
			return records, true
		})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(305 * time.Second) // leader.imbalance.check.interval.seconds is 300
		for _, p := range s.nodes[1].store.Image().Topic("a").Partitions {
			if p.Leader != 3 {
				t.Fatalf("partition %d is led by broker %d", p.ID, p.Leader)
			}
		}
	})
}

// TestNoLeaseBeforeStalledBrokerIsFenced checks that heartbeats with a stuck metadata offset stop being accepted a
// full session before the broker is fenced.
func TestNoLeaseBeforeStalledBrokerIsFenced(t *testing.T) {
	inCluster(t, 2, func(t *testing.T, s *several) {
		ctx, n := t.Context(), s.nodes[2]
		if err := n.register(ctx, -1); err != nil {
			t.Fatal(err)
		}
		stuck := n.session.heartbeat()
		var accepted time.Time
		for accepted.IsZero() || !s.isFenced(2) {
			if resp, _, err := n.session.ask(ctx, stuck); err == nil && !resp.IsFenced {
				accepted = time.Now()
			}
			time.Sleep(100 * time.Millisecond)
		}
		if since := time.Since(accepted); since < testSession {
			t.Errorf("the broker was fenced %v after an accepted heartbeat", since)
		}
	})
}
