package coordinator_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/testing/coordtest"
)

// setLeader publishes metadata that makes a broker the partition's leader in the next epoch.
func (r *rig) setLeader(leader int32) {
	r.t.Helper()
	c := protocol.NewPartitionChangeRecord()
	c.TopicId, c.PartitionId, c.Leader = protocol.UUID{1}, 0, leader
	next, delta, err := r.store.Image().Apply([]metadata.Record{c})
	if err != nil {
		r.t.Fatal(err)
	}
	r.store.Publish(next, delta, r.store.Applied()+1)
}

// setAsync starts a set operation in the background.
func (r *rig) setAsync(group string, v int64) chan error {
	result := make(chan error, 1)
	go func() { _, err := r.set(group, v); result <- err }()
	synctest.Wait()
	return result
}

// pending reports whether the result has not arrived yet.
func (r *rig) pending(result chan error) bool {
	synctest.Wait()
	return len(result) == 0
}

// TestKafka20634 checks that records truncated after a leadership change are not acknowledged when the new leader's
// high watermark passes their offsets.
func TestKafka20634(t *testing.T) {
	log := &coordtest.Log{}
	withRig(t, log, func(r *rig) {
		r.must(r.set("a", 1))
		log.Hold()
		lost := r.setAsync("a", 2)
		effects := 0
		go coordinator.Read(context.Background(), r.shard(), func() bool {
			r.machine.sh.AfterCommit(func() { effects++ })
			return true
		})
		synctest.Wait()
		log.Follow(4, otherLeaderBatches(10)...)
		if !r.pending(lost) {
			t.Fatalf("truncated record got response %v", <-lost)
		}
		r.setLeader(2)
		if err := <-lost; !errors.Is(err, protocol.ErrNotCoordinator) {
			t.Errorf("truncated record got response %v when the shard stopped", err)
		}
		synctest.Wait()
		if effects > 0 {
			t.Error("effect of a truncated operation ran")
		}
	})
}

// TestCommittedResponsesSurviveLeadershipLoss checks that an operation committed before leadership ended succeeds,
// even if the shard learns of both at once.
func TestCommittedResponsesSurviveLeadershipLoss(t *testing.T) {
	log := &coordtest.Log{}
	withRig(t, log, func(r *rig) {
		log.Hold()
		kept, lost := r.setAsync("a", 1), r.setAsync("a", 2)
		log.Commit(1)
		if !r.pending(kept) {
			t.Fatal("responded before checking the high watermark")
		}
		log.Follow(4, otherLeaderBatches(10)...)
		r.setLeader(2)
		if err := <-kept; err != nil {
			t.Errorf("committed operation: %v", err)
		}
		if err := <-lost; !errors.Is(err, protocol.ErrNotCoordinator) {
			t.Errorf("truncated operation: %v", err)
		}
	})
}

// otherLeaderBatches returns n single-record batches as written by another leader.
func otherLeaderBatches(n int) (out []record.Batch) {
	for range n {
		b := record.NewBuilder(record.None, 0)
		key, value := encodeOffset("of another", "", 1)
		b.Append(1, key, value)
		out = append(out, b.Build())
	}
	return out
}

// TestISRShrinkDuringRound checks that operations already admitted in a round are appended and the state machine
// stays loaded.
func TestISRShrinkDuringRound(t *testing.T) {
	log := &coordtest.Log{}
	withRig(t, log, func(r *rig) {
		r.must(coordinator.Do(context.Background(), r.shard(),
			func(a *coordinator.Response[bool]) ([]coordinator.Record, error) {
				log.SetWritableError(protocol.ErrNotEnoughReplicas)
				a.Set(true)
				return []coordinator.Record{set("a", 1)}, nil
			}))
		if r.machine.unloaded > 0 || r.machine.at["a"] != 1 {
			t.Errorf("state machine unloaded %d times, a = %d, want 0 and 1", r.machine.unloaded,
				r.machine.at["a"])
		}
		if _, err := r.set("a", 2); !errors.Is(err, protocol.ErrCoordinatorNotAvailable) {
			t.Errorf("next round: %v", err)
		}
		log.SetWritableError(nil)
		r.must(r.set("a", 3))
	})
}

// TestShardWaitsForReplicaLeadership covers metadata that names this broker as leader before its replica leads.
// Operations wait briefly and then get a retriable error.
func TestShardWaitsForReplicaLeadership(t *testing.T) {
	log := &coordtest.Log{}
	log.Follow(2, otherLeaderBatches(5)...)
	withRig(t, log, func(r *rig) {
		first := r.setAsync("a", 1)
		time.Sleep(500 * time.Millisecond)
		if !r.pending(first) {
			t.Fatalf("got %v before the replica became leader", <-first)
		}
		time.Sleep(time.Second)
		if err := <-first; !errors.Is(err, protocol.ErrCoordinatorLoadInProgress) {
			t.Errorf("after the leadership wait: %v", err)
		}
		log.Lead(3)
		synctest.Wait()
		r.must(r.set("a", 1))
		if n := len(log.Batches()); n != 6 {
			t.Errorf("got %d batches: existing log was not preserved", n)
		}
	})
}

// TestRuntimeTracksLeadership moves leadership away and back and then bumps the epoch. There must be one shard for
// the current epoch, and none while another broker leads.
func TestRuntimeTracksLeadership(t *testing.T) {
	log := &coordtest.Log{}
	withRig(t, log, func(r *rig) {
		r.must(r.set("a", 1))
		old, machine := r.shard(), r.machine
		r.setLeader(2)
		log.Follow(4)
		synctest.Wait()
		if _, err := r.rt.Shard("any"); !errors.Is(err, protocol.ErrNotCoordinator) {
			t.Errorf("shard for another broker's partition: got %v, want NOT_COORDINATOR", err)
		}
		if machine.unloaded != 1 || len(r.rt.Shards()) != 0 {
			t.Errorf("got %d unloads and %d shards, want 1 and 0", machine.unloaded, len(r.rt.Shards()))
		}
		_, err := coordinator.Read(context.Background(), old, func() bool { return true })
		if !errors.Is(err, protocol.ErrNotCoordinator) {
			t.Errorf("stopped shard returned %v", err)
		}
		for epoch := int32(5); epoch < 8; epoch++ {
			r.setLeader(1)
			log.Lead(record.LeaderEpoch(epoch))
			synctest.Wait()
			if v := r.get("a"); v != int64(epoch-4) || int32(r.shard().Epoch) != epoch {
				t.Errorf("got epoch %d, want %d; a = %d, want the epoch minus 4", r.shard().Epoch, epoch, v)
			}
			r.must(r.set("a", int64(epoch-3)))
		}
	})
}

// TestShardsOfOnePartitionDoNotOverlap moves leadership away and back while the old shard is slow to stop. The new
// shard must wait for it.
func TestShardsOfOnePartitionDoNotOverlap(t *testing.T) {
	log := &coordtest.Log{}
	withRig(t, log, func(r *rig) {
		slow, resume := r.machine, make(chan struct{})
		go coordinator.Read(context.Background(), r.shard(), func() bool { <-resume; return true })
		synctest.Wait()
		r.setLeader(2)
		r.setLeader(1)
		log.Follow(4)
		log.Lead(5)
		synctest.Wait()
		if r.machine != slow {
			t.Error("second state machine started while the first was running")
		}
		close(resume)
		synctest.Wait()
		if r.machine == slow || slow.unloaded != 1 {
			t.Errorf("first state machine unloaded %d times, want it unloaded once and replaced", slow.unloaded)
		}
		r.must(r.set("a", 1))
	})
}
