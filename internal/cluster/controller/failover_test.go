package controller

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// TestCreateTopicsDuringControllerFailover creates a topic through node 3 while node 1 loses leadership. The topic
// must be created exactly once.
func TestCreateTopicsDuringControllerFailover(t *testing.T) {
	for name, failover := range map[string]func(*testCluster){
		"before it is committed": func(s *testCluster) { s.elect(2) },
		"old controller is partitioned": func(s *testCluster) {
			s.isolate(1)
			s.elect(2)
		},
		"old controller dies": func(s *testCluster) {
			s.kill(1)
			time.Sleep(time.Second)
			s.elect(2)
		},
		"committed but response lost": func(s *testCluster) {
			s.mu.Lock()
			s.loseNextResult = true
			s.mu.Unlock()
			time.Sleep(time.Second)
			s.elect(2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withThreeBrokers(t, func(t *testing.T, s *testCluster) {
				time.Sleep(10 * time.Second)
				s.mu.Lock()
				s.delay = 100 * time.Millisecond
				s.mu.Unlock()
				result := make(chan protocol.Error)
				start := time.Now()
				go func() {
					result <- code(s.nodes[3].client.CreateTopics(t.Context(), create("a", 1)))
				}()
				synctest.Wait()
				failover(s)
				moved := time.Since(start)
				if got := <-result; got != 0 {
					t.Errorf("got %v", got)
				}
				if took := time.Since(start) - moved; took > time.Second {
					t.Errorf("response came %v after the new controller was elected", took)
				}
				img := s.nodes[2].store.Image()
				if img.TopicCount() != 1 || s.nodes[3].store.Image().TopicCount() != 1 {
					t.Errorf("%d topics", img.TopicCount())
				}
			})
		})
	}
}

// TestProducerIDsAreUniqueAcrossFailovers allocates IDs on all brokers while the controller changes.
func TestProducerIDsAreUniqueAcrossFailovers(t *testing.T) {
	withThreeBrokers(t, func(t *testing.T, s *testCluster) {
		given := make(map[int64]metadata.BrokerID)
		for round := range 12 {
			if round%4 == 3 {
				s.mu.Lock()
				s.loseNextResult = true // the block is lost and requested again
				s.mu.Unlock()
			}
			for id, n := range s.nodes {
				for range 3 { // each has a block of its own
					pid, err := NewProducerIDs(n.client).Next(t.Context())
					if err != nil {
						t.Fatal(err)
					}
					if other, ok := given[pid]; ok {
						t.Fatalf("producer ID %d allocated to broker %d was already allocated to broker %d", pid, id, other)
					}
					given[pid] = id
				}
			}
			s.elect(metadata.BrokerID(round%3 + 1))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		s.nodes[3].client.epoch.Add(-1) // another incarnation has registered
		if _, err := NewProducerIDs(s.nodes[3].client).Next(ctx); err == nil {
			t.Error("broker with a stale epoch was allocated producer IDs")
		}
		s.nodes[3].client.epoch.Add(1)
	})
}
