package replication

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/controller"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// newCompacted starts three brokers with a compacted partition that only explicit calls clean.
func newCompacted(t *testing.T) (w *testCluster, leader *broker, followers []metadata.BrokerID) {
	w = newTestCluster(t, 1)
	leader = w.startThreeBrokers()
	var records []metadata.Record
	for _, c := range [][2]string{
		{"cleanup.policy", "compact"},
		{"delete.retention.ms", "1000"},
		{"min.cleanable.dirty.ratio", "1"},
		{"min.insync.replicas", "1"},
		{"unclean.leader.election.enable", "true"},
		{"leader.replication.throttled.replicas", "*"},
	} {
		records = append(records, &protocol.ConfigRecord{ResourceType: 2, ResourceName: "t", Name: c[0], Value: &c[1]})
	}
	if _, err := w.ProposeIn(t.Context(), 1, records); err != nil {
		t.Fatal(err)
	}
	time.Sleep(time.Second)
	return w, leader, without(w.partition(0).Replicas, leader.id)
}

// put commits each "key=value", or tombstone "key", in a segment of its own.
func (b *broker) put(entries ...string) {
	b.Helper()
	b.replica().Log().Space().SetPolicy(commitlog.LogPolicy{RollBytes: 1})
	for _, e := range entries {
		var value []byte
		key, text, ok := strings.Cut(e, "=")
		if ok {
			value = []byte(text)
		}
		builder := record.NewBuilder(0, 0)
		builder.Append(1000, []byte(key), value)
		b.commit(builder.Build())
	}
}

// compact runs the cleaner. A second call purges the tombstones that the first one saw.
func (b *broker) compact() {
	b.Helper()
	b.put("z=0", "z=0")
	if err := b.dirs.CleanNow(b.Context(), b.replica().Log()); err != nil {
		b.Fatal(err)
	}
	time.Sleep(2 * time.Second)
}

func (w *testCluster) awaitISR(n int) {
	w.Helper()
	w.waitFor(fmt.Sprint(n, " in the ISR"), func() bool { return len(w.partition(0).ISR) == n && w.partition(0).Leader >= 0 })
	time.Sleep(time.Second)
}

// expect checks the replica's latest values, and the broker's rebuilds and quarantined logs.
func (b *broker) expect(table string, rebuilds int64, quarantined int) {
	b.Helper()
	var got []string
	log := b.replica().Log()
	for at := log.Start(); at < log.End(); {
		buf, _, err := log.ReadBytes(nil, at, 1, log.End(), true)
		if err != nil {
			b.Fatal(err)
		}
		r := record.Read(buf, record.NoLimits)
		for r.Next() {
			prefix := string(r.Record().Key) + "="
			got = slices.DeleteFunc(got, func(s string) bool { return strings.HasPrefix(s, prefix) })
			if v := r.Record().Value; v != nil {
				got = append(got, prefix+string(v[:1]))
			}
		}
		r.Close()
		at = record.Batch(buf).NextOffset()
	}
	slices.Sort(got)
	n, stats := b.replicas.Rebuilds.Load(), b.dirs.Stats()[0]
	if strings.Join(got, " ") != table || n != rebuilds || stats.Quarantined != quarantined {
		b.Errorf("broker %d: %v, %d rebuilds, %d quarantined; want [%s], %d, %d", b.id, got, n, stats.Quarantined,
			table, rebuilds, quarantined)
	}
}

func TestReplicaThatMissedPurgeIsRebuilt(t *testing.T) {
	for _, purged := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w, leader, followers := newCompacted(t)
			leader.put("a=1", "b=1")
			disk := w.kill(followers[0], vfs.Written)
			w.isolate(followers[1])
			w.awaitISR(1)
			leader.put("a")
			leader.compact()
			rebuilds := int64(0)
			if purged {
				leader.compact()
				rebuilds = 1
			}
			w.start(leader.id, w.kill(leader.id, vfs.Written))
			time.Sleep(10 * time.Second)
			w.start(followers[0], disk)
			w.awaitISR(2)
			// The remaining follower learns of the purge from a replica that only inherited it.
			w.lead(followers[0])
			w.heal(followers[1])
			w.awaitISR(3)
			for _, id := range followers {
				w.brokers[id].expect("b=1 z=0", rebuilds, 0)
			}
		})
	}
}

func TestCompactedReplicaIsRebuiltAfterUncleanElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, leader, followers := newCompacted(t)
		leader.put("a=1")
		w.kill(followers[0], vfs.Written)
		w.isolate(followers[1])
		w.awaitISR(1)
		leader.put("a=2")
		leader.compact()
		disk := w.kill(leader.id, vfs.Written)
		w.heal(followers[1])
		w.waitFor("elected", func() bool { return w.partition(0).Leader == followers[1] })
		old := w.start(leader.id, disk)
		w.awaitISR(2)
		old.expect("a=1", 1, 1) // the quarantined log has the only copy of a=2
		if n := w.active.UncleanElections.Load(); n != 1 {
			t.Errorf("%d unclean elections, want 1", n)
		}
	})
}

// startPartialCopy starts an empty broker that stalls after its first fetch.
func (b *broker) startPartialCopy(id metadata.BrokerID) *broker {
	b.moves.Leader.Set(1)
	follower := b.start(id, vfs.NewMem())
	time.Sleep(2 * time.Second)
	assignment := []controller.Placement{{Topic: b.replica().TopicID, Dir: follower.dirs.List()[0].ID}}
	if err := follower.client.AssignReplicasToDirs(b.Context(), assignment); err != nil {
		b.Fatal(err)
	}
	time.Sleep(time.Second)
	if end := follower.replica().Log().End(); end == 0 || end == b.replica().Log().End() {
		b.Fatalf("copy ends at %d, want a partial copy", end)
	}
	return follower
}

var largeValue = strings.Repeat("1", 700_000)

func TestSlowCopyIsNotInvalidatedByPurge(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, leader, followers := newCompacted(t)
		w.kill(followers[0], vfs.Written)
		w.awaitISR(2)
		leader.put("a="+largeValue, "b="+largeValue, "c")
		leader.compact()
		leader.compact()
		follower := leader.startPartialCopy(followers[0])
		leader.put("a")
		leader.compact()
		leader.compact()
		leader.moves.Leader.Set(1 << 30)
		w.awaitISR(3)
		follower.expect("b=1 z=0", 0, 0)
		before := commitlog.Compaction(leader.replica().Log())
		leader.compact()
		if commitlog.Compaction(leader.replica().Log()).PurgedTo <= before.PurgedTo {
			t.Error("tombstone was not purged after the follower caught up")
		}
	})
}

// The partial copy is a prefix of the new leader's log by offsets and epochs, but lacks a=1.
func TestPartialCopyIsRebuiltAfterUncleanElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, leader, followers := newCompacted(t)
		leader.put("a=1", "b="+largeValue, "c="+largeValue)
		w.kill(followers[0], vfs.Written)
		w.isolate(followers[1])
		w.awaitISR(1)
		leader.put("a=2")
		leader.compact()
		leader.startPartialCopy(followers[0])
		disk := w.kill(followers[0], vfs.Written)
		time.Sleep(time.Second)
		w.kill(leader.id, vfs.Written)
		w.heal(followers[1])
		w.waitFor("elected", func() bool { return w.partition(0).Leader == followers[1] })
		follower := w.start(followers[0], disk)
		w.awaitISR(2)
		follower.expect("a=1 b=1 c=1", 1, 1)
	})
}
