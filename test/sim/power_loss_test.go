package sim

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/test/chaos"
	"github.com/travisjeffery/jocko/test/tier"
)

// TestClusterPowerLossCampaign cuts power to brokers mid-operation while clients write. A disk may lose some or all
// of its unsynced data. Every second time, all brokers lose power at once, inside each of outageActivities in turn.
//
// With the default settings, every acknowledged record must survive. With write.caching=true, that holds only if fewer than
// min.insync.replicas brokers lose power at once, and otherwise for the records that are on a majority of the disks. All replicas
// must end up identical.
func TestClusterPowerLossCampaign(t *testing.T) {
	each := 2 * len(outageActivities)
	for seed, left := *chaos.SeedFlag, cmp.Or(*chaos.KillsFlag, tier.Size(2, 3*each)); left > 0; seed, left = seed+1, left-each {
		runSeed(t, seed, func(t *testing.T, seed uint64, trace io.Writer) { losePower(t, seed, trace, min(left, each)) })
	}
}

var outageActivities = []activity{moving, reusingJournal, truncating, repairing, replaying}

func losePower(t *testing.T, seed uint64, trace io.Writer, losses int) {
	r := rand.New(rand.NewPCG(seed, 4))
	n := 3 + 2*r.IntN(2)
	c := New(t, seed, n, config.Map{"min.insync.replicas": fmt.Sprint(n/2 + 1), "log.dirs": "/data,/more"})
	defer c.traced(trace)()
	p := c.startAckTracker(t)
	defer p.end()
	for i := range losses {
		if i%2 == 0 {
			p.loseMinority(r)
			continue
		}
		a := outageActivities[(seed+uint64(i/2))%uint64(len(outageActivities))]
		c.interrupt(r, a, func(change int) bool { return p.loseAll(r, a, change) })
	}
	p.check()
}

// loseMinority cuts the power of fewer machines than min.insync.replicas, and restarts them.
func (p *ackTracker) loseMinority(r *rand.Rand) {
	p.awaitFullISR()
	time.Sleep(upTo(r, 500*time.Millisecond))
	machines := p.c.shuffled(r)[:1+r.IntN(len(p.c.Machines)/2)]
	for _, m := range machines {
		m.killAtDiskOp(int64(1 + r.IntN(100)))
	}
	time.Sleep(200 * time.Millisecond)
	for _, m := range machines {
		policy := vfs.Policies()[r.IntN(len(vfs.Policies()))]
		p.c.Note("machine %d loses its power: %v", m.Number, policy)
		m.crash(policy, r.Uint64())
	}
	time.Sleep(100*time.Millisecond + upTo(r, 2*time.Second))
	startOneByOne(r, machines)
}

// loseAll cuts the power of all machines at a change of the activity, and restarts them. It reports whether the activity had as many changes.
func (p *ackTracker) loseAll(r *rand.Rand, a activity, change int) (hasInterrupted bool) {
	c := p.c
	p.awaitFullISR()
	c.awaitServing(p.t)
	time.Sleep(2*time.Second + upTo(r, 2*time.Second)) // The journal is reused meanwhile.
	tp := chaos.TP([]string{defaultTopic, rolledTopic}[r.IntN(2)], r.Int32N(trackedPartitions))
	if a == repairing {
		m := c.Machines[r.IntN(len(c.Machines))]
		m.Stop()
		m.corruptFirstBatch(tp)
		var reader sync.WaitGroup
		defer reader.Wait()
		hasInterrupted = c.cutPower(r, powerCut{during: a, change: change, timeout: 40 * time.Second, trigger: func() {
			m.Start()
			reader.Go(func() { m.readUntilRepaired(tp) })
		}})
	} else {
		hasInterrupted = c.provokeAndCutPower(r, a, change, tp)
	}
	time.Sleep(100*time.Millisecond + upTo(r, 2*time.Second))
	p.forgetCached()
	startOneByOne(r, c.shuffled(r))
	return hasInterrupted
}

func (c *Cluster) shuffled(r *rand.Rand) []*Machine {
	machines := slices.Clone(c.Machines)
	r.Shuffle(len(machines), func(i, j int) { machines[i], machines[j] = machines[j], machines[i] })
	return machines
}

func startOneByOne(r *rand.Rand, machines []*Machine) {
	for _, m := range machines {
		m.Start()
		time.Sleep(upTo(r, time.Second))
	}
}

// corruptFirstBatch flips a bit in the first batch of tp on a stopped machine.
func (m *Machine) corruptFirstBatch(tp chaos.Partition) {
	name := m.listSegments(tp.Topic, tp.Index)[0]
	m.c.Note("machine %d has a flipped bit in %s", m.Number, name)
	b, err := vfs.ReadFile(m.disk, name)
	chaos.Must(m.c.t, err)
	first, _, err := record.Next(b)
	chaos.Must(m.c.t, err)
	first[len(first)-1] ^= 1
	chaos.Must(m.c.t, vfs.WriteAtomic(m.disk, name, b))
}

// readUntilRepaired fetches the first batch of tp from the machine, which makes it notice the corruption, until it serves that batch.
func (m *Machine) readUntilRepaired(tp chaos.Partition) {
	for began := time.Now(); time.Since(began) < 3*time.Minute; time.Sleep(500 * time.Millisecond) {
		conn, err := m.connect()
		if err != nil {
			continue
		}
		fetched, err := conn.Fetch(tp, 0, 1<<20)
		conn.Close()
		if first, _, parseErr := record.Next(fetched.Records); err == nil && parseErr == nil && first.CheckCRC() == nil {
			return
		}
	}
	m.c.t.Errorf("machine %d has not repaired %v", m.Number, tp)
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

// ackTracker produces to trackedTopics and tracks the acknowledged records.
type ackTracker struct {
	t      *testing.T
	c      *Cluster
	client *kgo.Client
	stop   context.CancelFunc
	loop   sync.WaitGroup

	mu sync.Mutex
	at map[position]string // the record's value
	// overwritten holds the lost records whose offsets were acknowledged again for other records.
	overwritten []string
}

type position struct {
	topic     string
	partition int32
	offset    int64
}

// The topics of an ackTracker.
const (
	defaultTopic      = "default"
	rolledTopic       = "rolled" // Its segments hold only a few batches.
	cachedTopic       = "cached" // It acknowledges records that are not on disk.
	trackedPartitions = 3
)

var trackedTopics = []string{defaultTopic, rolledTopic, cachedTopic}

// startAckTracker starts the cluster and begins producing to trackedTopics.
func (c *Cluster) startAckTracker(t *testing.T) *ackTracker {
	t.Helper()
	c.startNumbered(t)
	p := &ackTracker{t: t, c: c, at: make(map[position]string), client: c.Client(c.Machines,
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RecordDeliveryTimeout(time.Minute),
		// The client holds a lock during InitProducerId, which would stop virtual time.
		kgo.DisableIdempotentWrite(), kgo.UnknownTopicRetries(-1))}
	ctx, cancel := context.WithCancel(context.Background())
	p.stop = cancel
	configs := map[string]map[string]*string{rolledTopic: {"internal.segment.bytes": new("1000")}, cachedTopic: {"write.caching": new("true")}}
	for _, name := range trackedTopics {
		resp, err := kadm.NewClient(p.client).CreateTopic(ctx, trackedPartitions, int16(len(c.Machines)), configs[name], name)
		if err != nil || resp.Err != nil {
			t.Fatal(err, resp.Err)
		}
	}
	p.loop.Go(func() { p.produce(ctx) })
	return p
}

func (p *ackTracker) produce(ctx context.Context) {
	for n := 0; wait(ctx, 40*time.Millisecond); n++ {
		for _, topic := range trackedTopics {
			r := &kgo.Record{Topic: topic, Partition: int32(n % trackedPartitions), Value: fmt.Appendf(nil, "%d of %s", n, topic)}
			p.client.Produce(context.Background(), r, func(r *kgo.Record, err error) {
				if err == nil {
					p.mu.Lock()
					defer p.mu.Unlock()
					at := position{r.Topic, r.Partition, r.Offset}
					if earlier, isTaken := p.at[at]; isTaken {
						p.overwritten = append(p.overwritten, earlier)
					}
					p.at[at] = string(r.Value)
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
		topics, err := kadm.NewClient(p.client).ListTopics(context.Background(), trackedTopics...)
		if err != nil {
			continue
		}
		missing = ""
		topics.EachPartition(func(d kadm.PartitionDetail) {
			if len(d.ISR) < len(p.c.Machines) || d.Leader < 0 {
				missing += fmt.Sprintf("%s-%d: %v, led by %d; ", d.Topic, d.Partition, d.ISR, d.Leader)
			}
		})
		if len(topics) < len(trackedTopics) {
			missing = "a topic isn't there"
		}
	}
}

// forget drops the acknowledged records beyond the end of the logs of the only machine that is left, which must be down.
func (p *ackTracker) forget(survivor *Machine) {
	for _, topic := range trackedTopics {
		for partition := range int32(trackedPartitions) {
			end := int64(len(survivor.records(topic, partition)))
			p.forgetIf(topic, partition, func(offset int64, _ string) bool { return offset >= end })
		}
	}
}

// forgetCached drops the acknowledged records of cachedTopic that the next leader election may not find. All machines must be down.
// The election waits for as few as min.insync.replicas brokers, which here are a majority, and not for those that return later (decision
// 0022). So it is sure to find only the records that are on the disks of a majority.
func (p *ackTracker) forgetCached() {
	for partition := range int32(trackedPartitions) {
		var logs [][]string
		for _, m := range p.c.Machines {
			logs = append(logs, m.records(cachedTopic, partition))
		}
		p.forgetIf(cachedTopic, partition, func(offset int64, value string) bool {
			copies := 0
			for _, log := range logs {
				if offset < int64(len(log)) && log[offset] == value {
					copies++
				}
			}
			return copies <= len(logs)/2
		})
	}
}

func (p *ackTracker) forgetIf(topic string, partition int32, isGone func(offset int64, value string) bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	before := len(p.at)
	maps.DeleteFunc(p.at, func(at position, value string) bool {
		return at.topic == topic && at.partition == partition && isGone(at.offset, value)
	})
	p.c.Note("%d acknowledged records of %s-%d may be lost", before-len(p.at), topic, partition)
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
	if len(p.overwritten) > 0 {
		p.t.Errorf("%d acknowledged records were lost and their offsets reused, the first of which is %q", len(p.overwritten), p.overwritten[0])
	}
	for _, topic := range trackedTopics {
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

// listSegments returns the paths of a partition's .log files on a stopped machine, in the order of their offsets.
func (m *Machine) listSegments(topic string, partition int32) (names []string) {
	for _, logDir := range m.logDirs() {
		dir := fmt.Sprintf("%s/%s-%d", logDir, topic, partition)
		entries, _ := m.disk.ReadDir(dir) // Only one log directory has the partition.
		for _, e := range entries {
			if strings.HasSuffix(e.Name, ".log") {
				names = append(names, dir+"/"+e.Name)
			}
		}
	}
	slices.Sort(names)
	return names
}

// records returns a partition's record values on a stopped machine, from offset 0 to the first corruption.
func (m *Machine) records(topic string, partition int32) (values []string) {
	for _, name := range m.listSegments(topic, partition) {
		b, err := vfs.ReadFile(m.disk, name)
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
