package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/tier"
)

const testLogDir = "/data/corrupt-0"

// TestCorruptReplicaIsRepaired corrupts a replica while its broker is down and then makes it the leader. Consumers
// must get exactly the records written within a minute, and all replicas must be identical after another minute.
func TestCorruptReplicaIsRepaired(t *testing.T) {
	tier.Integration(t)
	for _, tt := range []struct {
		name    string
		corrupt func(*testing.T, *vfs.Mem, []string)
	}{
		{"a changed byte", func(t *testing.T, disk *vfs.Mem, segments []string) {
			b, err := vfs.ReadFile(disk, segments[0])
			if err != nil {
				t.Fatal(err)
			}
			b[len(b)/2] ^= 1
			if err := vfs.WriteAtomic(disk, segments[0], b); err != nil {
				t.Fatal(err)
			}
		}},
		{"the first segment lost", func(t *testing.T, disk *vfs.Mem, segments []string) {
			if err := disk.Remove(segments[0]); err != nil {
				t.Fatal(err)
			}
		}},
		{"a lost segment", func(t *testing.T, disk *vfs.Mem, segments []string) {
			if err := disk.Remove(segments[1]); err != nil {
				t.Fatal(err)
			}
		}},
		{"a segment lost with its indexes", func(t *testing.T, disk *vfs.Mem, segments []string) {
			for _, suffix := range []string{".log", ".index", ".timeindex"} {
				if err := disk.Remove(strings.TrimSuffix(segments[1], ".log") + suffix); err != nil {
					t.Fatal(err)
				}
			}
		}},
		{"the end of a segment", func(t *testing.T, disk *vfs.Mem, segments []string) {
			b, err := vfs.ReadFile(disk, segments[1])
			if err == nil {
				err = vfs.WriteAtomic(disk, segments[1], b[:len(b)/2])
			}
			if err != nil {
				t.Fatal(err)
			}
		}},
	} {
		for _, otherDown := range []bool{false, true} { // whether another replica is down when the corruption is found
			t.Run(fmt.Sprintf("%s, away=%v", tt.name, otherDown), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) { repairCorruptReplica(t, otherDown, tt.corrupt) })
			})
		}
	}
}

func repairCorruptReplica(t *testing.T, otherDown bool, corrupt func(*testing.T, *vfs.Mem, []string)) {
	d, first := newPartitionFixture(t, 3, config.Map{}, 300)
	c := d.c
	first.Stop()
	corrupt(t, first.disk, slices.Sorted(maps.Keys(first.segments(t))))
	first.Start()
	d.awaitFullISR()
	d.elect(kadm.ElectPreferredReplica)
	var other *Machine
	if otherDown {
		other = c.Machines[d.partition().Replicas[2]-1]
		other.Stop()
	}
	d.fetch(first, 300)
	d.produce(300, 310)
	d.consume(310)
	if otherDown {
		other.Start()
	}
	d.checkLogsIdentical(c.Machines)
	d.checkNothingQuarantined()
}

// TestBrokerLeadsAfterOriginalDiskReturns runs a broker with an empty directory for a while, as if its disk were not
// mounted, so the metadata assigns its replicas to that directory. Once the original disk is back, Metadata must
// report the broker as leader again.
func TestBrokerLeadsAfterOriginalDiskReturns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, first := newPartitionFixture(t, 3, config.Map{}, 3)
		c := d.c
		first.Stop()
		disk := first.disk
		first.Wipe()
		first.Start()
		d.awaitFullISR()
		first.Stop()
		first.disk = disk
		first.Start()
		c.awaitServing(t)
		time.Sleep(10 * time.Second)
		d.awaitFullISR()
		d.elect(kadm.ElectPreferredReplica)
		time.Sleep(time.Second)
		for _, m := range c.Machines {
			client := c.Client([]*Machine{m})
			topics, err := kadm.NewClient(client).ListTopics(context.Background(), "corrupt")
			client.Close()
			if err != nil {
				t.Fatal(err)
			}
			if p := topics["corrupt"].Partitions[0]; p.Leader != int32(first.Number) || p.Err != nil {
				t.Errorf("machine %d reports unexpected leader %d or error %v\n%s", m.Number, p.Leader, p.Err, c.Log())
			}
		}
	})
}

// segments are the contents of the partition's segments on a machine, by path.
func (m *Machine) segments(t *testing.T) map[string]string {
	t.Helper()
	entries, err := m.disk.ReadDir(testLogDir)
	if err != nil {
		t.Fatal(err)
	}
	out := make(map[string]string)
	for _, e := range entries {
		if path := testLogDir + "/" + e.Name; strings.HasSuffix(path, ".log") {
			b, err := vfs.ReadFile(m.disk, path)
			if err != nil {
				t.Fatal(err)
			}
			out[path] = string(b)
		}
	}
	return out
}

// log returns the concatenated segments of the partition. Segment boundaries may differ between machines.
func (m *Machine) log(t *testing.T) string {
	t.Helper()
	var all strings.Builder
	segments := m.segments(t)
	for _, name := range slices.Sorted(maps.Keys(segments)) {
		all.WriteString(segments[name])
	}
	return all.String()
}

// partitionFixture is a cluster with a single-partition topic named "corrupt".
type partitionFixture struct {
	t      *testing.T
	c      *Cluster
	client *kgo.Client
}

// newPartitionFixture starts n machines and writes records to a topic with three replicas. It also returns the
// partition's leader.
func newPartitionFixture(t *testing.T, n int, configs config.Map, records int) (partitionFixture, *Machine) {
	t.Helper()
	return newFixtureWithReplicas(t, n, 3, configs, records)
}

// newFixtureWithReplicas is newPartitionFixture with any replication factor.
func newFixtureWithReplicas(t *testing.T, n int, replicas int16, configs config.Map, records int) (partitionFixture, *Machine) {
	t.Helper()
	c := New(t, 1, n, configs)
	t.Cleanup(c.Close)
	c.startNumbered(t)
	d := partitionFixture{t, c, c.Client(c.Machines, kgo.RecordDeliveryTimeout(2*time.Minute),
		kgo.ProducerBatchCompression(kgo.NoCompression()))}
	t.Cleanup(d.client.Close)
	small := "1048576"
	resp, err := kadm.NewClient(d.client).CreateTopic(context.Background(), 1, replicas,
		map[string]*string{"segment.bytes": &small}, "corrupt")
	if err != nil || resp.Err != nil {
		t.Fatal(err, resp.Err)
	}
	first := c.Machines[d.partition().Replicas[0]-1]
	d.produce(0, records)
	return d, first
}

func (d partitionFixture) partition() kadm.PartitionDetail {
	d.t.Helper()
	return d.topic().Partitions[0]
}

func (d partitionFixture) topic() kadm.TopicDetail {
	d.t.Helper()
	for range 100 {
		topics, err := kadm.NewClient(d.client).ListTopics(context.Background(), "corrupt")
		if err == nil && len(topics["corrupt"].Partitions) == 1 {
			return topics["corrupt"]
		}
		time.Sleep(100 * time.Millisecond)
	}
	d.t.Fatalf("topic not found\n%s", d.c.Log())
	return kadm.TopicDetail{}
}

func (d partitionFixture) produce(from, to int) {
	d.t.Helper()
	for n := from; n < to; n++ {
		r := &kgo.Record{Topic: "corrupt", Value: fmt.Appendf(nil, "%06d%20000d", n, n)}
		if err := d.client.ProduceSync(context.Background(), r).FirstErr(); err != nil {
			d.t.Fatalf("record %d: %v\n%s", n, err, d.c.Log())
		}
	}
}

// awaitFullISR waits until all replicas are in sync.
func (d partitionFixture) awaitFullISR() {
	d.t.Helper()
	for end := time.Now().Add(time.Minute); len(d.partition().ISR) < 3; time.Sleep(time.Second) {
		if time.Now().After(end) {
			d.t.Fatalf("timed out waiting for the ISR, got %v\n%s", d.partition().ISR, d.c.Log())
		}
	}
}

func (d partitionFixture) elect(how kadm.ElectLeadersHow) {
	d.t.Helper()
	var s kadm.TopicsSet
	s.Add("corrupt", 0)
	if _, err := kadm.NewClient(d.client).ElectLeaders(context.Background(), how, s); err != nil {
		d.t.Fatal(err)
	}
}

// fetch reads the first n records from a machine until it hits an error, as it does at a corruption. The error must
// be retriable.
func (d partitionFixture) fetch(m *Machine, n int64) {
	d.t.Helper()
	rejected := false
	for offset := int64(0); offset < n && !rejected; offset += 10 {
		req := kmsg.NewPtrFetchRequest()
		req.MaxBytes = 1 << 20
		topic, part := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
		topic.TopicID = d.topic().ID
		part.FetchOffset, part.PartitionMaxBytes = offset, 1<<20
		topic.Partitions = append(topic.Partitions, part)
		req.Topics = append(req.Topics, topic)
		resp, err := d.client.Broker(m.Number).Request(context.Background(), req)
		if err != nil {
			d.t.Fatalf("fetch from machine %d: %v\n%s", m.Number, err, d.c.Log())
		}
		code := resp.(*kmsg.FetchResponse).Topics[0].Partitions[0].ErrorCode
		rejected = code != 0
		if rejected && code != kerr.KafkaStorageError.Code && code != kerr.NotLeaderForPartition.Code {
			d.t.Errorf("fetch at offset %d returned %v", offset, kerr.ErrorForCode(code))
		}
	}
}

// consume reads all records once, in order.
func (d partitionFixture) consume(n int) {
	d.t.Helper()
	client := d.c.Client(d.c.Machines, kgo.ConsumeTopics("corrupt"), kgo.FetchMaxWait(time.Second),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for next := 0; next < n; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err0(); err != nil {
			d.t.Fatalf("consumer stuck at record %d: %v\n%s", next, err, d.c.Log())
		}
		for _, err := range fetches.Errors() {
			d.t.Fatalf("consumer error at record %d: %v\n%s", next, err.Err, d.c.Log())
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if want := fmt.Sprintf("%06d%20000d", next, next); string(r.Value) != want {
				d.t.Fatalf("record %d: unexpected value %.20q at offset %d\n%s", next, r.Value, r.Offset, d.c.Log())
			}
			next++
		})
	}
}

// TestScrubberRepairsReplica corrupts a running leader or follower. No client reads the records, so only the
// scrubber can find it. With two corrupt replicas, the good copy of each record must survive.
func TestScrubberRepairsReplica(t *testing.T) {
	tier.Integration(t)
	for name, replicas := range map[string][]int{"leader": {0}, "follower": {1}, "both": {0, 1}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d, first := newPartitionFixture(t, 3, config.Map{"log.scrub.interval.ms": "20000"}, 100)
				want := first.log(t)
				for _, i := range replicas {
					f, err := d.c.Machines[d.partition().Replicas[i]-1].disk.OpenWrite(testLogDir + "/00000000000000000000.log")
					if err == nil {
						_, err = f.WriteAt([]byte{'!'}, int64(1000+i*100_000))
					}
					if err != nil || f.Close() != nil {
						t.Fatal(err)
					}
				}
				time.Sleep(time.Minute)
				d.awaitFullISR()
				for _, m := range d.c.Machines {
					if m.log(t) != want {
						t.Fatalf("the replica on machine %d was not repaired\n%s", m.Number, d.c.Log())
					}
				}
				d.produce(100, 110)
				d.consume(110)
			})
		})
	}
}
