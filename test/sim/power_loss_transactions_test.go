package sim

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/chaos"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestTransactionsSurvivePowerLoss fails the power of all brokers at each operation on a segment or the journal during a
// series of transactions, with the default settings.
// Acknowledged commits must survive, records and offsets must agree, and no transaction may hang or be committed by the next.
func TestTransactionsSurvivePowerLoss(t *testing.T) {
	for _, tc := range []struct {
		name             string
		brokers, version int
		topic            config.Map
	}{
		{name: "default topic", brokers: 1, version: 2},
		{name: "imported flush interval", brokers: 1, version: 1, topic: config.Map{"flush.messages": "10000"}},
		{name: "default cluster", brokers: 3, version: 2},
	} {
		t.Run(tc.name, func(t *testing.T) {
			policies := vfs.Policies()
			stride := tier.Size(4, 1)
			if tc.brokers > 1 {
				tier.Integration(t)
				stride = 6*len(policies) + 1
			}
			configs := config.Map{"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1"}
			if tc.brokers == 1 {
				configs["cluster.join"] = ""
			}
			withShareGroup(t, 1, tc.brokers, configs, func(t *testing.T, f shareFixture) {
				f.createTopic("jobs", 1, int16(tc.brokers), tc.topic)
				h := &txnHistory{producer: &delayedProducer{delayedFixture: delayedFixture{shareFixture: f}, version: tc.version}}
				h.run()
				for i := 0; i < len(h.points)*len(policies); i += stride {
					point := h.points[i/len(policies)]
					policy := policies[i%len(policies)]
					crashed := New(t, 2, tc.brokers, configs)
					for j, m := range crashed.Machines {
						m.disk = h.disks[j].CrashAt(point.ops[j], policy, uint64(i))
					}
					if err := h.check(crashed, point); err != nil {
						t.Fatalf("power loss (%v) at %+v: %v", policy, point, err)
					}
				}
			})
		})
	}
}

// txnHistory is a series of transactions with the disk states that it passed through. Each transaction writes one record,
// and sets its group's offset to the number of commits that there will then have been.
type txnHistory struct {
	producer  *delayedProducer
	committed []int64 // offsets of the records whose commit was requested
	disks     []*vfs.Mem
	points    []crashPoint
}

type crashPoint struct {
	ops                     []int // completed by each disk
	acknowledged, requested int   // commits
}

func (h *txnHistory) run() {
	p := h.producer
	p.createCoordinator(0)
	p.createCoordinator(1)
	for _, m := range p.Machines {
		h.disks = append(h.disks, m.disk)
	}
	var mu sync.Mutex
	var acknowledged, requested atomic.Int32
	for _, m := range p.Machines {
		m.setDiskHook(func(op vfs.Op) error {
			mu.Lock() // holds up all disks, so that their states are simultaneous
			defer mu.Unlock()
			if strings.HasSuffix(op.Path, ".log") || strings.Contains(op.Path, "journal") {
				point := crashPoint{acknowledged: int(acknowledged.Load()), requested: int(requested.Load())}
				for _, disk := range h.disks {
					point.ops = append(point.ops, disk.Ops())
				}
				h.points = append(h.points, point)
			}
			return nil
		})
	}
	p.init()
	for _, commit := range []bool{true, false, true, false} {
		offset := p.write(int64(len(h.committed) + 1))
		if commit {
			h.committed = append(h.committed, offset)
			requested.Add(1)
		}
		p.requestEnd(commit)
		acknowledged.Store(requested.Load())
	}
	time.Sleep(time.Second)
	for _, m := range p.Machines {
		m.Kill()
	}
	mu.Lock()
	defer mu.Unlock()
	if len(h.points) == 0 {
		p.t.Fatal("no segment was written")
	}
}

// check starts a cluster on the disks of a crash, and a producer that commits one more transaction.
func (h *txnHistory) check(c *Cluster, point crashPoint) error {
	defer c.Close()
	c.startNumbered(c.t)
	time.Sleep(5 * time.Second) // for the elections
	p := &delayedProducer{version: h.producer.version}
	p.Cluster = c
	p.init()
	offsets, err := p.connect(p.leader(offsetsLog.Topic)).Committed(delayedProducerName, "jobs", 1)
	if err != nil {
		return err
	}
	commits := max(int(offsets[0]), 0)
	if commits < point.acknowledged || commits > point.requested {
		return fmt.Errorf("the group has the offset of commit %d", commits)
	}
	want := append(slices.Clone(h.committed[:commits]), p.write(0))
	p.end(true)
	fetched, err := p.connect(p.leader("jobs")).FetchCommitted(chaos.TP("jobs", 0), 0, 1<<20)
	if err != nil {
		return err
	}
	var got []int64
	for b, rest, err := record.Next(fetched.Records); err == nil; b, rest, err = record.Next(rest) {
		offset := int64(b.BaseOffset())
		isAborted := slices.ContainsFunc(fetched.Aborted, func(a protocol.FetchResponseAbortedTransaction) bool {
			return a.FirstOffset == offset
		})
		if !b.IsControl() && !isAborted {
			got = append(got, offset)
		}
	}
	if !slices.Equal(got, want) {
		return fmt.Errorf("the committed records are at %v, want %v", got, want)
	}
	return nil
}
