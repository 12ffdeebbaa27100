package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/vfs"
	"github.com/travisjeffery/jocko/test/chaos"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestClusterPowerLossCampaign cuts power to brokers mid-operation while clients write. A disk may lose some or all
// of its unsynced data.
//
// If fewer than min.insync.replicas brokers lose power at once, every acknowledged record must survive. If all do,
// only records that are on no disk may be lost, and none from a topic that syncs each batch. All replicas must end
// up identical.
func TestClusterPowerLossCampaign(t *testing.T) {
	const each = 15
	for seed, left := *chaos.SeedFlag, max(*chaos.KillsFlag, tier.Size(2, 5)); left > 0 && !t.Failed(); seed, left = seed+1, left-each {
		synctest.Test(t, func(t *testing.T) { losePower(t, seed, min(left, each)) })
	}
}

func losePower(t *testing.T, seed uint64, losses int) {
	r := rand.New(rand.NewPCG(seed, 4))
	n := 3 + 2*r.IntN(2)
	atOnce := n / 2 // below min.insync.replicas
	c := New(t, seed, n, config.Map{"min.insync.replicas": fmt.Sprint(atOnce + 1)})
	defer c.Close()
	p := c.startAckTracker(t)
	defer p.end()
	single, all := 0, 0
	for range losses {
		p.awaitFullISR()
		time.Sleep(time.Duration(r.IntN(500)) * time.Millisecond)
		machines := slices.Clone(c.Machines)
		r.Shuffle(n, func(i, j int) { machines[i], machines[j] = machines[j], machines[i] })
		if r.IntN(7) == 0 {
			all++
		} else {
			machines = machines[:1+r.IntN(atOnce)]
			single += len(machines)
		}
		for _, m := range machines {
			m.killAtDiskOp(int64(1 + r.IntN(100)))
		}
		time.Sleep(200 * time.Millisecond)
		for _, m := range machines {
			policy := vfs.Policies()[r.IntN(len(vfs.Policies()))]
			c.Note("machine %d loses its power: %v", m.Number, policy)
			m.crash(policy, r.Uint64())
		}
		time.Sleep(time.Duration(100+r.IntN(2000)) * time.Millisecond)
		if len(machines) == n {
			p.forget(machines...)
		}
		for _, m := range machines {
			m.Start()
			time.Sleep(time.Duration(r.IntN(1000)) * time.Millisecond)
		}
	}
	p.check()
	t.Logf("seed %d: %d brokers, %d single-broker power losses, %d cluster-wide", seed, n, single, all)
}

// killAtDiskOp kills the process during its nth disk operation from now.
func (m *Machine) killAtDiskOp(n int64) {
	var left atomic.Int64
	left.Store(n)
	r := m.process
	m.setDiskHook(func(vfs.Op) error {
		if left.Add(-1) == 0 {
			r.kill()
		}
		return r.alive()
	})
}

// ackTracker produces to two topics and tracks the acknowledged records.
type ackTracker struct {
	t      *testing.T
	c      *Cluster
	client *kgo.Client
	stop   context.CancelFunc
	loop   sync.WaitGroup

	mu sync.Mutex
	at map[position]string // the record's value
}

type position struct {
	topic     string
	partition int32
	offset    int64
}

// The topics of an ackTracker. flushedTopic syncs each batch before acknowledging it.
const (
	flushedTopic      = "flushed"
	unflushedTopic    = "unflushed"
	trackedPartitions = 3
)

// startAckTracker starts the cluster and begins producing to both topics.
func (c *Cluster) startAckTracker(t *testing.T) *ackTracker {
	t.Helper()
	c.startNumbered(t)
	p := &ackTracker{t: t, c: c, at: make(map[position]string), client: c.Client(c.Machines,
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RecordDeliveryTimeout(time.Minute),
		// The client holds a lock during InitProducerId, which would stop virtual time.
		kgo.DisableIdempotentWrite(), kgo.UnknownTopicRetries(-1))}
	ctx, cancel := context.WithCancel(context.Background())
	p.stop = cancel
	one := "1"
	for name, configs := range map[string]map[string]*string{flushedTopic: {"flush.messages": &one}, unflushedTopic: nil} {
		resp, err := kadm.NewClient(p.client).CreateTopic(ctx, trackedPartitions, int16(len(c.Machines)), configs, name)
		if err != nil || resp.Err != nil {
			t.Fatal(err, resp.Err)
		}
	}
	p.loop.Go(func() { p.produce(ctx) })
	return p
}

func (p *ackTracker) produce(ctx context.Context) {
	for n := 0; wait(ctx, 40*time.Millisecond); n++ {
		for _, topic := range []string{flushedTopic, unflushedTopic} {
			r := &kgo.Record{Topic: topic, Partition: int32(n % trackedPartitions), Value: fmt.Appendf(nil, "%d of %s", n, topic)}
			p.client.Produce(context.Background(), r, func(r *kgo.Record, err error) {
				if err == nil {
					p.mu.Lock()
					defer p.mu.Unlock()
					p.at[position{r.Topic, r.Partition, r.Offset}] = string(r.Value)
				} else if !errors.Is(err, kgo.ErrClientClosed) {
					p.c.Note("record %s isn't written: %v", r.Value, err)
				}
			})
		}
	}
}

func (p *ackTracker) end() {
	p.stop()
	p.loop.Wait()
	p.client.Close()
}

// awaitFullISR waits until all replicas are in sync.
func (p *ackTracker) awaitFullISR() {
	p.t.Helper()
	missing := "no response"
	for end := time.Now().Add(2 * time.Minute); missing != ""; time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			p.t.Fatalf("not all replicas are in sync: %s\n%s", missing, p.c.Log())
		}
		topics, err := kadm.NewClient(p.client).ListTopics(context.Background(), flushedTopic, unflushedTopic)
		if err != nil {
			continue
		}
		missing = ""
		topics.EachPartition(func(d kadm.PartitionDetail) {
			if len(d.ISR) < len(p.c.Machines) || d.Leader < 0 {
				missing += fmt.Sprintf("%s-%d: %v, led by %d; ", d.Topic, d.Partition, d.ISR, d.Leader)
			}
		})
		if len(topics) < 2 {
			missing = "a topic isn't there"
		}
	}
}

// forget drops the acknowledged records that the remaining disks cannot be expected to hold. All machines must be
// down.
func (p *ackTracker) forget(left ...*Machine) {
	p.mu.Lock()
	defer p.mu.Unlock()
	ends := make(map[position]int64)
	for partition := range int32(trackedPartitions) {
		for _, topic := range []string{flushedTopic, unflushedTopic} {
			end := position{topic: topic, partition: partition}
			for _, m := range left {
				ends[end] = max(ends[end], int64(len(m.records(topic, partition))))
			}
		}
	}
	before := len(p.at)
	maps.DeleteFunc(p.at, func(at position, _ string) bool {
		return at.offset >= ends[position{topic: at.topic, partition: at.partition}] &&
			(at.topic == unflushedTopic || len(left) < len(p.c.Machines))
	})
	p.c.Note("%d of %d acknowledged records are on no disk", before-len(p.at), before)
}

// check stops the load and verifies the acknowledged records on all disks.
func (p *ackTracker) check() {
	p.t.Helper()
	p.stop()
	p.loop.Wait()
	if err := p.client.Flush(context.Background()); err != nil {
		p.t.Fatal(err)
	}
	p.awaitFullISR()
	time.Sleep(time.Second)
	for _, m := range p.c.Machines {
		m.Stop()
	}
	if len(p.at) == 0 {
		p.t.Error("no records were acknowledged")
	}
	for _, topic := range []string{flushedTopic, unflushedTopic} {
		for partition := range int32(trackedPartitions) {
			p.compare(topic, partition)
		}
	}
}

// compare verifies one partition on all machines.
func (p *ackTracker) compare(topic string, partition int32) {
	p.t.Helper()
	want := p.c.Machines[0].records(topic, partition)
	for _, m := range p.c.Machines[1:] {
		if got := m.records(topic, partition); !slices.Equal(got, want) {
			p.t.Errorf("%s-%d: replicas diverged: machine %d has %d records, the first machine has %d\n%s", topic, partition, m.Number, len(got),
				len(want), p.c.Log())
		}
	}
	lost := 0
	for at, value := range p.at {
		if at.topic == topic && at.partition == partition && (at.offset >= int64(len(want)) || want[at.offset] != value) {
			lost++
		}
	}
	if lost > 0 {
		p.t.Errorf("%s-%d: %d acknowledged records were lost\n%s", topic, partition, lost, p.c.Log())
	}
}

// records returns a partition's record values on a stopped machine, from offset 0 to the first corruption.
func (m *Machine) records(topic string, partition int32) (values []string) {
	dir := fmt.Sprintf("/data/%s-%d", topic, partition)
	entries, err := m.disk.ReadDir(dir)
	if err != nil {
		return nil
	}
	var names []string
	for _, e := range entries {
		if strings.HasSuffix(e.Name, ".log") {
			names = append(names, e.Name)
		}
	}
	slices.Sort(names)
	for _, name := range names {
		b, err := vfs.ReadFile(m.disk, dir+"/"+name)
		if err != nil {
			return values
		}
		for len(b) > 0 {
			batch, rest, err := record.Next(b)
			if err != nil || batch.CheckCRC() != nil || int64(batch.BaseOffset()) != int64(len(values)) {
				break
			}
			b = rest
			r := record.Read(batch, record.Limits{})
			for r.Next() {
				values = append(values, string(bytes.Clone(r.Record().Value)))
			}
			r.Close()
		}
	}
	return values
}
