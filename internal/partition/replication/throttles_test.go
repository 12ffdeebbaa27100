package replication

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// TestThrottles checks that a listed replica that is catching up is delayed by the leader and follower throttles,
// and that ISR members are not.
func TestThrottles(t *testing.T) {
	for _, key := range []string{
		"leader.replication.throttled.replicas", "follower.replication.throttled.replicas",
	} {
		for _, listed := range []bool{true, false} {
			t.Run(fmt.Sprint(key, listed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { testThrottle(t, key, listed) })
			})
		}
	}
}

func testThrottle(t *testing.T, key string, listed bool) {
	w := newTestCluster(t, 1)
	leader := w.startThreeBrokers()
	behind := w.alive()[0]
	if behind == leader {
		behind = w.alive()[1]
	}
	by, rate := leader, &leader.moves.Leader
	if key[0] == 'f' {
		by, rate = behind, &behind.moves.Follower
	}
	partition := 0
	if !listed {
		partition = 7
	}
	w.configure(leader, key, fmt.Sprintf("%d:%d", partition, by.id))

	w.isolate(behind.id)
	w.waitFor("without it", func() bool { return len(w.partition(0).ISR) == 2 })
	leader.write(10)
	rate.Set(1000)
	rate.Record(20_000)
	w.heal(behind.id)
	began := time.Now()
	leader.write(10)
	if took := time.Since(began); took > time.Second {
		t.Errorf("write to in-sync replicas took %v, want at most 1s", took)
	}
	w.waitFor("caught up", func() bool { return behind.replica().Log().End() == record.Offset(20) })
	if took := time.Since(began); listed != (took > 19*time.Second) || took > 30*time.Second {
		t.Errorf("follower caught up after %v, want 19s to 30s if throttled and less otherwise", took)
	}
	w.waitFor("in sync", func() bool { return len(w.partition(0).ISR) == 3 })
}

// TestThrottleCapsDebtFromISRTraffic has ISR members use an hour's quota before one of them must catch up.
func TestThrottleCapsDebtFromISRTraffic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t, 1)
		leader := w.startThreeBrokers()
		w.configure(leader, "leader.replication.throttled.replicas", "*")
		w.configure(leader, "follower.replication.throttled.replicas", "*")
		for _, b := range w.alive() {
			b.moves.Leader.Set(10)
			b.moves.Follower.Set(10)
		}
		leader.write(500)
		w.fallBehind(leader)
		w.waitFor("in sync", func() bool { return w.fullyReplicated(1) })
	})
}

// TestThrottledFollowerReceivesOffsets checks that a throttled follower still learns its lag and the leader's log
// start offset.
func TestThrottledFollowerReceivesOffsets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t, 1)
		leader := w.startThreeBrokers()
		w.configure(leader, "leader.replication.throttled.replicas", "*")
		leader.write(10)
		leader.moves.Leader.Set(0)
		behind := w.fallBehind(leader).replica()
		if _, err := leader.replica().DeleteRecords(5); err != nil {
			t.Fatal(err)
		}
		w.waitFor("follower has the leader's offsets", func() bool { return behind.Log().Start() == 5 && behind.Stats().Lag == 1 })
	})
}

// fallBehind has a follower leave the ISR and miss one record, and returns it.
func (w *testCluster) fallBehind(leader *broker) *broker {
	w.Helper()
	behind := w.alive()[leader.id%3]
	w.isolate(behind.id)
	w.waitFor("without it", func() bool { return len(w.partition(0).ISR) == 2 })
	leader.write(1)
	time.Sleep(time.Second) // the response to its last fetch is lost too
	w.heal(behind.id)
	return behind
}

// configure sets a config of the topic that the tests write to.
func (w *testCluster) configure(b *broker, key, value string) {
	w.Helper()
	resp := b.client.IncrementalAlterConfigs(w.Context(), &protocol.IncrementalAlterConfigsRequest{
		Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
			ResourceType: int8(metadata.TopicResource), ResourceName: "t",
			Configs: []protocol.IncrementalAlterConfigsRequestAlterableConfig{{Name: key, Value: &value}},
		}},
	})
	if code := resp.Responses[0].ErrorCode; code != 0 {
		w.Fatal(protocol.Error(code))
	}
	time.Sleep(time.Second) // let the metadata propagate
}
