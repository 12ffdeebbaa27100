package controller

import (
	"context"
	"fmt"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
)

// TestRandomFaults kills, restarts, partitions, suspects and stops brokers, and fails over the controller.
// testCluster checks that no broker is fenced while it serves. After the faults end, all brokers must serve and
// every partition must have a live leader in its ISR.
func TestRandomFaults(t *testing.T) {
	for seed := range uint64(24) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			withThreeBrokers(t, func(t *testing.T, s *testCluster) {
				r := rand.New(rand.NewPCG(seed, 7))
				s.topic("a", []int32{1}, []int32{2}, []int32{3})
				s.topic("b", []int32{1, 2, 3}, []int32{2, 3, 1}, []int32{3, 1, 2})
				s.mu.Lock()
				s.latency = time.Duration(seed%4) * 300 * time.Millisecond
				s.mu.Unlock()
				for range 40 {
					s.injectFault(r)
					time.Sleep(time.Duration(r.Int64N(int64(5 * time.Second))))
				}
				s.mu.Lock()
				s.latency = 0
				s.mu.Unlock()
				s.repair()
				time.Sleep(10 * time.Second)
				synctest.Wait()
				if got := s.serving(); len(got) != 3 {
					t.Errorf("%v serve", got)
				}
				s.checkLeaders()
			})
		})
	}
}

// injectFault injects one fault and ensures that a reachable controller remains.
func (s *testCluster) injectFault(r *rand.Rand) {
	id := metadata.BrokerID(r.IntN(3) + 1)
	n := s.nodes[id]
	down := 0
	for _, other := range s.nodes {
		if other.dead || other.partitioned != nil {
			down++
		}
	}
	switch do := r.IntN(7); {
	case n.dead:
		s.restart(n, do < 3)
	case n.partitioned != nil:
		s.heal(id)
		time.Sleep(time.Duration(r.Int64N(int64(300 * time.Millisecond))))
		s.notifyDeposed(id)
	case down > 0:
		s.nodes[s.leader].active.Suspect(id)
	case do == 0:
		s.kill(id)
	case do <= 2:
		s.isolate(id)
	case do == 3:
		ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Second)
		_ = n.session.ControlledShutdown(ctx)
		cancel()
		s.kill(id)
	case do == 4:
		s.elect(id)
	default:
		s.nodes[s.leader].active.Suspect(id)
	}
	if l := s.nodes[s.leader]; l.dead || l.partitioned != nil {
		time.Sleep(time.Duration(r.Int64N(int64(2 * time.Second))))
		s.elect(s.leader%3 + 1)
	}
}

// notifyDeposed notifies a reconnected node that it is no longer the leader.
func (s *testCluster) notifyDeposed(id metadata.BrokerID) {
	if s.leader != id {
		s.nodes[id].active.SetLeadership(false, s.term)
	}
}

func (s *testCluster) restart(last *testNode, clean bool) {
	previous := int64(-1)
	if clean {
		previous = last.client.epoch.Load()
	}
	s.start(last.id).join(previous)
}

func (s *testCluster) repair() {
	for id, n := range s.nodes {
		if n.dead {
			s.restart(n, false)
		} else if n.partitioned != nil {
			s.heal(id)
			s.notifyDeposed(id)
		}
	}
}

func (s *testCluster) checkLeaders() {
	img := s.nodes[s.leader].store.Image()
	for topic := range img.Topics() {
		for _, p := range topic.Partitions {
			inSync := false
			for _, b := range p.ISR {
				inSync = inSync || b == p.Leader
				if !alive(img, b) {
					s.t.Errorf("%s-%d has dead broker %d in its ISR", topic.Name, p.ID, b)
				}
			}
			if !inSync {
				s.t.Errorf("%s-%d: %+v", topic.Name, p.ID, p)
			}
		}
	}
}
