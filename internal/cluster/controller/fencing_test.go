package controller

import (
	"context"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// withThreeBrokers runs a test with three unfenced brokers.
func withThreeBrokers(t *testing.T, test func(*testing.T, *testCluster)) {
	inCluster(t, 3, func(t *testing.T, s *testCluster) {
		for id := range metadata.BrokerID(3) {
			if err := s.nodes[id+1].join(-1).session.WaitUnfenced(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		test(t, s)
	})
}

func (s *testCluster) isFenced(id metadata.BrokerID) bool {
	return s.nodes[s.leader].store.Image().Broker(id).Fenced
}

func TestBrokersUnfenceQuicklyAndIdleWithoutWrites(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, s *testCluster) {
		start := time.Now()
		for id := range metadata.BrokerID(3) {
			n := s.nodes[id+1].join(-1)
			if err := n.session.WaitUnfenced(t.Context()); err != nil || !n.session.Serving() {
				t.Errorf("broker %d: %v", n.id, err)
			}
		}
		if took := time.Since(start); took > 100*time.Millisecond {
			t.Errorf("three brokers took %v to start serving, want at most 100ms", took)
		}
		before := s.entryCount()
		time.Sleep(time.Hour)
		if n := s.entryCount() - before; n != 0 {
			t.Errorf("got %d log entries in an idle hour, want 0", n)
		}
		if got := s.serving(); len(got) != 3 {
			t.Errorf("got serving brokers %v after an hour, want all 3", got)
		}
	})
}

func TestDeadBrokerIsFencedImmediately(t *testing.T) {
	withThreeBrokers(t, func(t *testing.T, s *testCluster) {
		s.topic("a", []int32{3})
		s.topic("b", []int32{3, 2}, []int32{1, 3})
		dead := s.kill(3)
		s.nodes[1].active.Suspect(3)
		if took := s.waitFor(func() bool { return s.isFenced(3) }); took > 10*time.Millisecond {
			t.Errorf("fenced after %v", took)
		}
		if got, want := s.leaders(), "-1@1[] 2@1[2] 1@0[1]"; got != want {
			t.Errorf("leaders %s, want %s", got, want)
		}
		back := s.start(3).join(dead.client.epoch.Load())
		if err := back.session.WaitUnfenced(t.Context()); err != nil {
			t.Error(err)
		}
		if got, want := s.leaders(), "3@2[3] 2@1[2] 1@0[1]"; got != want {
			t.Errorf("leaders when it is back %s, want %s", got, want)
		}
	})
}

// TestNewControllerFencesDeadPredecessor checks that a new controller probes all brokers without being told of a
// suspicion.
func TestNewControllerFencesDeadPredecessor(t *testing.T) {
	withThreeBrokers(t, func(t *testing.T, s *testCluster) {
		s.topic("a", []int32{1, 2})
		s.kill(1)
		time.Sleep(time.Second) // an election
		s.elect(2)
		if took := s.waitFor(func() bool { return s.isFenced(1) }); took > 10*time.Millisecond {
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

// TestLeaseExpiresBeforeFencing pauses or partitions a broker. testCluster checks the order of the two events.
func TestLeaseExpiresBeforeFencing(t *testing.T) {
	for name, suspected := range map[string]bool{"not suspected": false, "suspected": true} {
		t.Run(name, func(t *testing.T) {
			withThreeBrokers(t, func(t *testing.T, s *testCluster) {
				s.topic("a", []int32{3, 1})
				time.Sleep(10 * time.Second)
				s.isolate(3)
				if suspected {
					s.nodes[1].active.Suspect(3)
				}
				stopped := s.waitFor(func() bool { return !s.nodes[3].session.Serving() })
				fenced := stopped + s.waitFor(func() bool { return s.isFenced(3) })
				if stopped > testSession || fenced > testSession+500*time.Millisecond {
					t.Errorf("broker stopped serving after %v and was fenced after %v, want both by the session timeout", stopped, fenced)
				}
				time.Sleep(time.Minute)
				s.heal(3)
				if s.nodes[3].session.Serving() {
					t.Error("broker serves before reaching the controller")
				}
				if took := s.waitFor(s.nodes[3].session.Serving); took > time.Second {
					t.Errorf("broker took %v to resume serving, want at most 1s", took)
				}
				if got, want := s.leaders(), "1@1[1]"; got != want {
					t.Errorf("leaders %s, want %s", got, want)
				}
			})
		})
	}
}

// TestDeposedControllerGrantsNoLease sends a heartbeat to a controller that was paused while another was elected.
func TestDeposedControllerGrantsNoLease(t *testing.T) {
	withThreeBrokers(t, func(t *testing.T, s *testCluster) {
		last := s.nodes[1]
		s.isolate(1)
		s.elect(2)
		time.Sleep(time.Minute)
		if !s.isFenced(1) || last.session.Serving() {
			t.Errorf("fenced %v, serves %v", s.isFenced(1), last.session.Serving())
		}
		resp, err := last.Call(t.Context(), 1, last.session.heartbeatRequest())
		if protocol.CodeOf(err) != int16(protocol.ErrNotController) {
			t.Errorf("heartbeat returned %+v, %v", resp.Message, err)
		}
	})
}

// TestBusyControllerFencesNoBroker queues hundreds of requests while each commit takes longer than a session.
func TestBusyControllerFencesNoBroker(t *testing.T) {
	withThreeBrokers(t, func(t *testing.T, s *testCluster) {
		s.mu.Lock()
		s.delay = 2 * testSession
		s.mu.Unlock()
		before := s.entryCount()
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
		if s.entryCount() == before {
			t.Error("no entry was committed")
		}
		s.mu.Lock()
		s.delay = 0
		s.mu.Unlock()
	})
}

func TestProbesOfLiveBrokerAreRateLimited(t *testing.T) {
	withThreeBrokers(t, func(t *testing.T, s *testCluster) {
		time.Sleep(time.Minute)
		before, probes := s.entryCount(), s.nodes[1].probes
		for range 10_000 {
			s.nodes[1].active.Suspect(3)
			time.Sleep(time.Millisecond)
		}
		if n := s.nodes[1].probes - probes; n > 110 || n == 0 {
			t.Errorf("got %d probes in 10s, want 1 to 110", n)
		}
		if s.isFenced(3) || s.entryCount() != before {
			t.Error("suspecting a broker fenced it or wrote log entries")
		}
	})
}

func TestControlledShutdown(t *testing.T) {
	withThreeBrokers(t, func(t *testing.T, s *testCluster) {
		s.topic("a", []int32{3})
		s.topic("b", []int32{3, 2})
		n := s.nodes[3]
		start := time.Now()
		if err := n.session.ControlledShutdown(t.Context()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took > testInterval+200*time.Millisecond {
			t.Errorf("shutdown approved after %v", took)
		}
		if got, want := s.leaders(), "3@0[3] 2@1[2]"; got != want {
			t.Errorf("leaders %s, want %s", got, want)
		}
		time.Sleep(time.Minute)
		if !n.session.Serving() {
			t.Error("broker stopped serving its unreplicated partitions before exiting")
		}
		n.end()
		if !s.isFenced(3) {
			t.Error("final heartbeat did not fence the broker")
		}
		if got, want := s.leaders(), "-1@1[] 2@1[2]"; got != want {
			t.Errorf("leaders %s, want %s", got, want)
		}
	})
}

// TestShutdownWithoutControllerIsBounded shuts down a broker that cannot reach the controller.
func TestShutdownWithoutControllerIsBounded(t *testing.T) {
	withThreeBrokers(t, func(t *testing.T, s *testCluster) {
		s.isolate(3)
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := s.nodes[3].session.ControlledShutdown(ctx); err == nil {
			t.Error("shutdown approved without a controller")
		}
		start := time.Now()
		s.nodes[3].end()
		if took := time.Since(start); took > finalHeartbeatTimeout {
			t.Errorf("shutdown took %v", took)
		}
	})
}

func TestUnregisteredBrokerReregisters(t *testing.T) {
	withThreeBrokers(t, func(t *testing.T, s *testCluster) {
		s.topic("a", []int32{3})
		epoch := s.nodes[3].client.epoch.Load()
		time.Sleep(time.Minute)
		if resp := s.nodes[1].client.UnregisterBroker(t.Context(),
			&protocol.UnregisterBrokerRequest{BrokerId: 3}); resp.ErrorCode != 0 {
			t.Fatal(protocol.Error(resp.ErrorCode))
		}
		s.waitFor(func() bool {
			b := s.nodes[1].store.Image().Broker(3)
			return b != nil && !b.Fenced && b.Epoch > epoch && s.nodes[3].session.Serving()
		})
		if got, want := s.leaders(), "3@2[3]"; got != want {
			t.Errorf("leaders %s, want %s", got, want)
		}
	})
}

// TestTwoProcessesWithOneID checks that the second process is rejected and does not disturb the first.
func TestTwoProcessesWithOneID(t *testing.T) {
	withThreeBrokers(t, func(t *testing.T, s *testCluster) {
		for name, dirs := range map[string][]protocol.UUID{
			"another disk": {{0: 77}}, "a copied disk": {{0: 3}},
		} {
			second := NewClient(s.nodes[2], s.nodes[2].store, s.nodes[2].leaderID, s.newID)
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			_, err := second.RegisterBroker(ctx, "c",
				metadata.Broker{ID: 3, Incarnation: s.newID(), Dirs: dirs}, PreviousRun{Epoch: -1, LastProducerID: -1})
			cancel()
			if protocol.CodeOf(err) != int16(protocol.ErrDuplicateBrokerRegistration) {
				t.Errorf("%s: %v", name, err)
			}
			if !s.nodes[3].session.Serving() {
				t.Errorf("%s: the original broker stopped serving", name)
			}
		}
	})
}

// TestFullClusterRestart checks that brokers need not wait for the sessions of their previous run to expire.
func TestFullClusterRestart(t *testing.T) {
	withThreeBrokers(t, func(t *testing.T, s *testCluster) {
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
				if err := s.nodes[id+1].join(-1).session.WaitUnfenced(t.Context()); err != nil {
					t.Error(err)
				}
			})
		}
		joining.Wait()
		if took := time.Since(start); took > testSession/2 {
			t.Errorf("brokers took %v to resume serving, want at most half the session timeout", took)
		}
		time.Sleep(time.Second) // for the log end offset queries
		if got := s.leaders(); strings.Contains(got, "-1@") {
			t.Errorf("leaders %s", got)
		}
	})
}

// TestHeartbeatCancelsQueuedFencing delivers a heartbeat after the session expired, while the fencing is queued
// behind another entry.
func TestHeartbeatCancelsQueuedFencing(t *testing.T) {
	withThreeBrokers(t, func(t *testing.T, s *testCluster) {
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
			t.Error("broker 3 is not serving")
		}
		for _, entry := range s.entries {
			for _, r := range entry {
				if c, ok := r.(*protocol.BrokerRegistrationChangeRecord); ok && c.Fenced == 1 {
					t.Error("broker was unexpectedly fenced")
				}
			}
		}
	})
}

func TestSessionsStartWhenTheControllerIsReady(t *testing.T) {
	withThreeBrokers(t, func(t *testing.T, s *testCluster) {
		s.mu.Lock()
		s.barrierDelay = 3 * testSession
		s.mu.Unlock()
		before := s.entryCount()
		s.isolate(3)
		s.elect(2)
		s.nodes[2].active.Suspect(3) // creates its session before the controller is ready
		time.Sleep(3*testSession + testSession/2)
		s.heal(3)
		time.Sleep(2 * testSession)
		if n := s.entryCount() - before; n != 0 {
			t.Errorf("got %d log entries, want 0: a broker was fenced", n)
		}
	})
}

// TestNoLeaseWhileFencingCommits reconnects a broker after the decision to fence it. testCluster checks that it does
// not serve when that is committed.
func TestNoLeaseWhileFencingCommits(t *testing.T) {
	withThreeBrokers(t, func(t *testing.T, s *testCluster) {
		s.mu.Lock()
		s.delay = 2 * time.Second
		s.mu.Unlock()
		s.isolate(3)
		time.Sleep(testSession + 500*time.Millisecond)
		s.heal(3)
		s.waitFor(func() bool { return s.isFenced(3) })
		s.waitFor(s.nodes[3].session.Serving)
	})
}

func TestAllPreferredLeadersReturnInOneCheck(t *testing.T) {
	withThreeBrokers(t, func(t *testing.T, s *testCluster) {
		const partitions = 3*maxLeaderMoves + 1
		s.topic("a", slices.Repeat([][]int32{{3, 1}}, partitions)...)
		_, err := submit(t.Context(), s.nodes[1].active, func(img *metadata.Image) (records []metadata.Record, _ bool) {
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
				t.Fatalf("partition %d: got leader %d, want 3", p.ID, p.Leader)
			}
		}
	})
}

// TestNoLeaseBeforeStalledBrokerIsFenced checks that heartbeats with a stuck metadata offset stop being accepted a
// full session before the broker is fenced.
func TestNoLeaseBeforeStalledBrokerIsFenced(t *testing.T) {
	inCluster(t, 2, func(t *testing.T, s *testCluster) {
		ctx, n := t.Context(), s.nodes[2]
		if err := n.register(ctx, -1); err != nil {
			t.Fatal(err)
		}
		stuck := n.session.heartbeatRequest()
		var accepted time.Time
		for accepted.IsZero() || !s.isFenced(2) {
			if resp, _, err := n.session.sendHeartbeat(ctx, stuck); err == nil && !resp.IsFenced {
				accepted = time.Now()
			}
			time.Sleep(100 * time.Millisecond)
		}
		if since := time.Since(accepted); since < testSession {
			t.Errorf("broker was fenced %v after an accepted heartbeat, before its session expired", since)
		}
	})
}
