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
)

// TestClusterPowerLossCampaign takes the power from brokers in the midst of their work, while clients write (R4, R18). What wasn't
// synced may be lost on a disk, wholly or in part.
//
// As long as fewer than min.insync.replicas lose it at once, everything that was acknowledged is there. If all do, what
// no disk has any more is lost, and nothing of a topic that syncs each batch. In the end all replicas are alike.
func TestClusterPowerLossCampaign(t *testing.T) {
	const each = 15
	for seed, left := *chaos.SeedFlag, max(*chaos.KillsFlag, 5); left > 0 && !t.Failed(); seed, left = seed+1, left-each {
		synctest.Test(t, func(t *testing.T) { losePower(t, seed, min(left, each)) })
	}
}

func losePower(t *testing.T, seed uint64, losses int) {
	r := rand.New(rand.NewPCG(seed, 4))
	n := 3 + 2*r.IntN(2)
	atOnce := n / 2 // below min.insync.replicas
	c := New(t, seed, n, config.Map{"min.insync.replicas": fmt.Sprint(atOnce + 1)})
	defer c.Close()
	p := c.promise(t)
	defer p.end()
	single, all := 0, 0
	for range losses {
		p.inSync()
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
			m.dieWithin(int64(1 + r.IntN(100)))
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
	t.Logf("seed %d: %d brokers, %d lost their power, and %d times all", seed, n, single, all)
}

// dieWithin ends the process in the midst of an operation on its disk, the nth from now on.
func (m *Machine) dieWithin(n int64) {
	var left atomic.Int64
	left.Store(n)
	r := m.run
	m.disturb(func(vfs.Op) error {
		if left.Add(-1) == 0 {
			r.die()
		}
		return r.alive()
	})
}

// promises are what producers were told about records of two topics.
type promises struct {
	t      *testing.T
	c      *Cluster
	client *kgo.Client
	stop   context.CancelFunc
	loop   sync.WaitGroup

	mu sync.Mutex
	at map[place]string // the record's value
}

type place struct {
	topic     string
	partition int32
	offset    int64
}

// The topics of promises: one syncs each batch before it is acknowledged.
const (
	flushedTopic      = "flushed"
	unflushedTopic    = "unflushed"
	promisePartitions = 3
)

// promise starts the cluster and begins to write to both topics.
func (c *Cluster) promise(t *testing.T) *promises {
	t.Helper()
	c.startNumbered(t)
	p := &promises{t: t, c: c, at: make(map[place]string), client: c.Client(c.Machines,
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RecordDeliveryTimeout(time.Minute),
		// The client holds a lock while it asks for a producer id, so virtual time would stop.
		kgo.DisableIdempotentWrite(), kgo.UnknownTopicRetries(-1))}
	ctx, cancel := context.WithCancel(context.Background())
	p.stop = cancel
	one := "1"
	for name, configs := range map[string]map[string]*string{flushedTopic: {"flush.messages": &one}, unflushedTopic: nil} {
		resp, err := kadm.NewClient(p.client).CreateTopic(ctx, promisePartitions, int16(len(c.Machines)), configs, name)
		if err != nil || resp.Err != nil {
			t.Fatal(err, resp.Err)
		}
	}
	p.loop.Go(func() { p.produce(ctx) })
	return p
}

func (p *promises) produce(ctx context.Context) {
	for n := 0; wait(ctx, 40*time.Millisecond); n++ {
		for _, topic := range []string{flushedTopic, unflushedTopic} {
			r := &kgo.Record{Topic: topic, Partition: int32(n % promisePartitions), Value: fmt.Appendf(nil, "%d of %s", n, topic)}
			p.client.Produce(context.Background(), r, func(r *kgo.Record, err error) {
				if err == nil {
					p.mu.Lock()
					defer p.mu.Unlock()
					p.at[place{r.Topic, r.Partition, r.Offset}] = string(r.Value)
				} else if !errors.Is(err, kgo.ErrClientClosed) {
					p.c.Note("record %s isn't written: %v", r.Value, err)
				}
			})
		}
	}
}

func (p *promises) end() {
	p.stop()
	p.loop.Wait()
	p.client.Close()
}

// inSync waits until all replicas are.
func (p *promises) inSync() {
	p.t.Helper()
	missing := "no answer"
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

// forget takes back the promises that the disks which are left can't keep. All machines are down.
func (p *promises) forget(left ...*Machine) {
	p.mu.Lock()
	defer p.mu.Unlock()
	ends := make(map[place]int64)
	for partition := range int32(promisePartitions) {
		for _, topic := range []string{flushedTopic, unflushedTopic} {
			end := place{topic: topic, partition: partition}
			for _, m := range left {
				ends[end] = max(ends[end], int64(len(m.records(topic, partition))))
			}
		}
	}
	before := len(p.at)
	maps.DeleteFunc(p.at, func(at place, _ string) bool {
		return at.offset >= ends[place{topic: at.topic, partition: at.partition}] &&
			(at.topic == unflushedTopic || len(left) < len(p.c.Machines))
	})
	p.c.Note("%d of %d acknowledged records are on no disk", before-len(p.at), before)
}

// check ends the load, and looks on all disks for what was promised.
func (p *promises) check() {
	p.t.Helper()
	p.stop()
	p.loop.Wait()
	if err := p.client.Flush(context.Background()); err != nil {
		p.t.Fatal(err)
	}
	p.inSync()
	time.Sleep(time.Second)
	for _, m := range p.c.Machines {
		m.Stop()
	}
	if len(p.at) == 0 {
		p.t.Error("nothing was acknowledged")
	}
	for _, topic := range []string{flushedTopic, unflushedTopic} {
		for partition := range int32(promisePartitions) {
			p.compare(topic, partition)
		}
	}
}

// compare looks at one partition on all machines.
func (p *promises) compare(topic string, partition int32) {
	p.t.Helper()
	want := p.c.Machines[0].records(topic, partition)
	for _, m := range p.c.Machines[1:] {
		if got := m.records(topic, partition); !slices.Equal(got, want) {
			p.t.Errorf("%s-%d: machine %d has %d records, and the first one %d others\n%s", topic, partition, m.Number, len(got),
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
		p.t.Errorf("%s-%d: %d acknowledged records are lost\n%s", topic, partition, lost, p.c.Log())
	}
}

// records are the values of a partition's records on a machine that is down, up to the first damage. They begin at offset 0.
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
