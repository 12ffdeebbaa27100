package replication

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// startThreeBrokers starts three brokers with one fully replicated partition and returns its leader.
func (w *testCluster) startThreeBrokers() *broker {
	w.Helper()
	w.lossless.Store(true)
	for id := 1; id <= 3; id++ {
		w.start(metadata.BrokerID(id), vfs.NewMem())
	}
	w.waitFor("unfenced", func() bool {
		n := 0
		for b := range w.store.Image().Brokers() {
			if !b.Fenced {
				n++
			}
		}
		return n == 3
	})
	w.create(w.alive()[0], 1, false)
	w.waitFor("whole", func() bool { return w.fullyReplicated(1) })
	time.Sleep(time.Second) // let the metadata propagate
	return w.leader()
}

// bumpLeaderEpoch starts a new leader epoch with the same leader.
func (w *testCluster) bumpLeaderEpoch() {
	w.Helper()
	w.lead(w.partition(0).Leader)
}

// lead makes a broker the leader in a new epoch.
func (w *testCluster) lead(id metadata.BrokerID) {
	w.Helper()
	c := protocol.NewPartitionChangeRecord()
	c.PartitionId = 0
	c.TopicId, c.Leader = w.store.Image().Topic("t").ID, int32(id)
	if _, err := w.ProposeIn(w.Context(), 1, []metadata.Record{c}); err != nil {
		w.Fatal(err)
	}
	time.Sleep(time.Second)
}

func (w *testCluster) leader() *broker {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.brokers[w.partition(0).Leader]
}

func (b *broker) replica() *replica.Partition {
	b.Helper()
	p, err := b.replicas.ByName("t", 0)
	if err != nil {
		b.Fatal(err)
	}
	return p
}

// write appends records one by one, each acknowledged by all replicas in sync.
func (b *broker) write(n int) {
	b.Helper()
	for range n {
		b.commit(batch(1, 0, 0))
	}
}

// commit appends a batch, and waits until all replicas in sync have it.
func (b *broker) commit(records []byte) replica.Appended {
	b.Helper()
	a, err := b.replica().Append(records, nil, replica.AppendOptions{
		Version: 12, AllISR: true, Now: time.UnixMilli(1000), Verified: commitlog.NotOngoing,
	})
	if err == nil {
		err = b.replica().AwaitCommitted(b.Context(), a, time.Now().Add(time.Minute))
	}
	if err != nil {
		b.Fatal(err)
	}
	return a
}

// TestDeletedRecordsStayDeleted checks that an acknowledged deletion survives any leader change. An unreachable
// replica is awaited until it is fenced, and rejoins the ISR only after deleting the records too.
func TestDeletedRecordsStayDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t, 1)
		leader := w.startThreeBrokers()
		leader.write(10)
		remove := func(to record.Offset, timeout time.Duration) (record.Offset, error) {
			t.Helper()
			p := leader.replica()
			if _, err := p.DeleteRecords(to); err != nil {
				t.Fatal(err)
			}
			return p.AwaitDeleted(t.Context(), to, time.Now().Add(timeout))
		}
		starts := func(want record.Offset, of ...*broker) {
			t.Helper()
			for _, b := range of {
				if start := b.replica().Log().Start(); start != want {
					t.Errorf("the log of broker %d starts at %d, want %d", b.id, start, want)
				}
			}
		}
		began := time.Now()
		if low, err := remove(4, time.Second); low != 4 || err != nil {
			t.Fatalf("low watermark %d, %v", low, err)
		}
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("waited %v for responsive replicas", took)
		}
		starts(4, w.alive()...)

		var away, here *broker
		for _, b := range w.alive() {
			if b != leader {
				away, here = here, b
			}
		}
		w.isolate(away.id)
		low, err := remove(6, time.Second)
		if low != 4 || !errors.Is(err, protocol.ErrRequestTimedOut) {
			t.Errorf("low watermark %d, %v, while a live replica is unreachable", low, err)
		}
		began = time.Now()
		if low, err := remove(7, time.Minute); low != 7 || err != nil {
			t.Errorf("low watermark %d, %v", low, err)
		}
		if took := time.Since(began); took < time.Second || took > 2*testSession {
			t.Errorf("waited %v for a dead replica, want between 1s and two session timeouts", took)
		}
		starts(7, leader, here)
		starts(4, away)
		w.heal(away.id)
		for len(w.partition(0).ISR) < 3 {
			time.Sleep(time.Millisecond)
		}
		starts(7, away)
	})
}

// TestFollowersPersistLogStartOffset checks that a follower killed right after the response has the new log start
// offset on disk. The second of two consecutive deletions waits for its checkpoint.
func TestFollowersPersistLogStartOffset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t, 1)
		leader := w.startThreeBrokers()
		leader.write(10)
		for _, to := range []record.Offset{4, 6} {
			if _, err := leader.replica().DeleteRecords(to); err != nil {
				t.Fatal(err)
			}
			if _, err := leader.replica().AwaitDeleted(t.Context(), to, time.Now().Add(time.Second)); err != nil {
				t.Fatal(err)
			}
		}
		id := leader.id%3 + 1
		back := w.start(id, w.kill(id, vfs.Written))
		if start := back.dirs.Get(commitlog.TP{Topic: "t"}).Start(); start != 6 {
			t.Errorf("the follower's log starts at %d, want 6", start)
		}
	})
}

// TestDivergenceAmongDeletedRecords gives a former leader uncommitted records. The next leader deletes everything up
// to their end, which is inside one of its batches.
func TestDivergenceAmongDeletedRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t, 1)
		former := w.startThreeBrokers()
		former.write(5)
		w.isolate(former.id)
		appendTo := func(b *broker, records int) {
			t.Helper()
			_, err := b.replica().Append(batch(records, 0, 0), nil, replica.AppendOptions{
				Version: 12, Now: time.UnixMilli(1000), Verified: commitlog.NotOngoing,
			})
			if err != nil {
				t.Fatal(err)
			}
			time.Sleep(2 * testSession)
		}
		appendTo(former, 2)
		appendTo(w.leader(), 3)
		if _, err := w.leader().replica().DeleteRecords(7); err != nil {
			t.Fatal(err)
		}
		w.heal(former.id)
		w.waitFor("whole", func() bool { return w.fullyReplicated(1) })
	})
}

// TestISRRecoversAfterRetentionEmptiesLog empties the log by retention on each broker and briefly removes the
// followers from the ISR. They must rejoin without new writes, which an ISR of one would reject.
func TestISRRecoversAfterRetentionEmptiesLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newTestCluster(t, 1)
		leader := w.startThreeBrokers()
		leader.write(10)
		time.Sleep(time.Second) // the followers know that all is committed
		for _, b := range w.alive() {
			log := b.replica().Log()
			cfg := log.Config()
			cfg.Delete, cfg.RetentionAge = true, time.Millisecond
			log.SetConfig(cfg)
			if n, err := log.EnforceRetention(); n != 1 || err != nil || log.Start() != 10 {
				t.Fatalf("broker %d: got %d segments removed, log start offset %d, error %v; want 1, 10, nil", b.id, n, log.Start(), err)
			}
		}
		c := protocol.NewPartitionChangeRecord()
		c.PartitionId = 0
		c.TopicId, c.Isr = w.store.Image().Topic("t").ID, []int32{int32(leader.id)}
		if _, err := w.ProposeIn(t.Context(), 1, []metadata.Record{c}); err != nil {
			t.Fatal(err)
		}
		w.waitFor("whole", func() bool { return w.fullyReplicated(1) })
	})
}
