package replication

import (
	"fmt"
	"io"
	"maps"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/sim/replay"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestUncleanHistories runs histories with unclean elections and record deletions. An unclean election may lose
// earlier records, but those acknowledged after the last one must stay on all replicas, whatever they had committed
// or deleted at the same offsets.
func TestUncleanHistories(t *testing.T) {
	for seed := *first; seed < *first+uint64(max(*seeds, tier.Size(40, 200))); seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			replay.Test(t, seed, func(t *testing.T, _ io.Writer) {
				h := &uncleanHistory{testCluster: newTestCluster(t, seed), downDisks: map[metadata.BrokerID]*vfs.Mem{}, acknowledged: map[int64]string{}}
				h.run()
			})
		})
	}
}

// uncleanHistory applies a sequence of operations to one partition.
type uncleanHistory struct {
	*testCluster
	downDisks    map[metadata.BrokerID]*vfs.Mem // the disks of brokers that are down
	acknowledged map[int64]string               // values by offset
}

func (h *uncleanHistory) run() {
	leader := h.startThreeBrokers()
	h.configure(leader, "min.insync.replicas", "1")

	for range 3 {
		for range 2 + h.n(3) {
			h.work()
			h.down(h.other(), h.n(2) == 0)
			if h.n(3) == 0 {
				h.up(h.other())
			}
		}
		h.work()
		h.electUnclean(h.other())
		h.write(h.n(2) * 20) // the new log may end beyond the old ones
		h.work()
		for id := range metadata.BrokerID(3) {
			h.up(id + 1)
		}
		h.compare()
	}
}

// other is one of the brokers that don't lead.
func (h *uncleanHistory) other() metadata.BrokerID {
	return without(h.partition(0).Replicas, h.partition(0).Leader)[h.n(2)]
}

// down kills a broker, before or after its next checkpoint.
func (h *uncleanHistory) down(id metadata.BrokerID, checkpoint bool) {
	if h.downDisks[id] != nil {
		return
	}
	if checkpoint {
		time.Sleep(2 * time.Second)
	}
	h.Logf("killed broker %d", id)
	h.downDisks[id] = h.kill(id, vfs.Written)
	h.waitFor("fenced", func() bool { return h.store.Image().Broker(id).Fenced })
}

func (h *uncleanHistory) up(id metadata.BrokerID) {
	if disk := h.downDisks[id]; disk != nil {
		h.Logf("broker %d starts", id)
		delete(h.downDisks, id)
		h.waitFor("serving", h.start(id, disk).session.Serving)
	}
}

// electUnclean makes a broker the leader while the others are down.
func (h *uncleanHistory) electUnclean(id metadata.BrokerID) {
	for _, other := range without(h.partition(0).Replicas, id) {
		h.down(other, h.n(2) == 0)
	}
	h.up(id)
	if h.partition(0).Leader != id {
		h.Logf("unclean election of broker %d", id)
		clear(h.acknowledged)
	}
	h.waitFor("elected", func() bool {
		h.alive()[0].client.ElectLeaders(h.Context(), &protocol.ElectLeadersRequest{ElectionType: 1, TimeoutMs: 10_000})
		return h.alive()[0].replica().Stats().Leading
	})
}

func (h *uncleanHistory) write(batches int) {
	leader := h.leader()
	for range batches {
		value, build := fmt.Sprint(h.n(1e9)), record.NewBuilder(record.None, 0)
		for range 1 + h.n(4) {
			build.Append(1000, nil, []byte(value))
		}
		a := leader.commit(build.Build())
		h.Logf("broker %d wrote offsets %d to %d", leader.id, a.First, a.Last)
		for o := a.First; o <= a.Last; o++ {
			h.acknowledged[int64(o)] = value
		}
	}
}

// work writes some batches, and may delete some records or all.
func (h *uncleanHistory) work() {
	h.write(h.n(5))
	if h.n(2) == 0 {
		return
	}
	p := h.leader().replica()
	below := max(p.HighWatermark()-record.Offset(h.n(2)*h.n(10)), 0)
	h.Logf("deleting records below offset %d", below)
	if _, err := p.DeleteRecords(below); err != nil {
		h.Fatal(err)
	}
	maps.DeleteFunc(h.acknowledged, func(o int64, _ string) bool { return o < int64(below) })
}

// compare waits for a full ISR and checks that each replica exposes the acknowledged records, even after an
// immediate kill.
func (h *uncleanHistory) compare() {
	h.waitFor("whole", func() bool { return h.fullyReplicated(1) })
	id := h.other()
	h.down(id, false)
	h.up(id)
	h.waitFor("whole again", func() bool { return h.fullyReplicated(1) })
	for _, b := range h.alive() {
		log := b.replica().Log()
		has, err := contents(log)
		if err != nil {
			h.Fatal(err)
		}
		for o, value := range h.acknowledged {
			if has[o] != value || o < int64(log.Start()) {
				h.Fatalf("broker %d, whose log starts at %d, has %q at offset %d, want %q", b.id, log.Start(), has[o], o, value)
			}
		}
	}
}
