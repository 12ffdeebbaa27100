package sim

import (
	"bytes"
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/tier"
)

// stallTest is a cluster of three brokers whose metadata logs are on disks of their own.
type stallTest struct {
	*testing.T
	c       *Cluster
	client  *kgo.Client
	written map[string]int // acknowledged records by topic
}

func newStallTest(t *testing.T, configs config.Map) *stallTest {
	configs["metadata.log.dir"] = "/meta"
	c := New(t, 1, 3, configs)
	t.Cleanup(c.Close)
	return (&stallTest{T: t, c: c, written: make(map[string]int)}).start()
}

func (s *stallTest) start() *stallTest {
	s.c.startNumbered(s.T)
	s.client = s.newClient()
	return s
}

// newClient returns a client that does not time out by itself.
func (s *stallTest) newClient(opts ...kgo.Opt) *kgo.Client {
	client := s.c.Client(s.c.Machines, append(opts, kgo.RequestTimeoutOverhead(10*time.Minute))...)
	s.Cleanup(client.Close)
	return client
}

// create creates a topic with one partition and writes a record to it.
func (s *stallTest) create(topic string, replicas ...int32) {
	s.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = []kmsg.CreateTopicsRequestTopic{{
		Topic: topic, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}},
	}}
	// s.client may still be connected to a broker that has restarted, and franz-go does not retry a virtual reset.
	if resp, err := req.RequestWith(s.Context(), s.newClient()); err != nil || resp.Topics[0].ErrorCode != 0 {
		s.Fatal(resp, err)
	}
	s.await(topic, replicas[0], slices.Sorted(slices.Values(replicas))...)
	s.produce(topic)
}

func (s *stallTest) produce(topic string) {
	s.Helper()
	done := make(chan error, 1)
	s.client.Produce(context.Background(), &kgo.Record{Topic: topic, Value: fmt.Append(nil, s.written[topic])},
		func(_ *kgo.Record, err error) { done <- err })
	select {
	case err := <-done:
		if err != nil {
			s.Fatalf("producing to %s: %v\n%s", topic, err, s.c.Log())
		}
	case <-time.After(time.Minute):
		s.Fatalf("producing to %s timed out\n%s", topic, s.c.Log())
	}
	s.written[topic]++
}

// consume checks that a topic holds the acknowledged records.
func (s *stallTest) consume(topic string) {
	s.Helper()
	client := s.newClient(kgo.ConsumeTopics(topic))
	defer client.Close()
	ctx, cancel := context.WithTimeout(s.Context(), time.Minute)
	defer cancel()
	for n := 0; n < s.written[topic]; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			s.Fatalf("consuming record %d of %s: %v", n, topic, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if string(r.Value) != fmt.Sprint(n) {
				s.Fatalf("record %d of %s: unexpected value %q", n, topic, r.Value)
			}
			n++
		})
	}
}

func (s *stallTest) describe(topic string) kadm.PartitionDetail {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	resp, err := req.RequestWith(s.Context(), s.client.Broker(1))
	if err != nil || len(resp.Topics[0].Partitions) == 0 {
		return kadm.PartitionDetail{}
	}
	p := resp.Topics[0].Partitions[0]
	return kadm.PartitionDetail{Leader: p.Leader, LeaderEpoch: p.LeaderEpoch, ISR: slices.Sorted(slices.Values(p.ISR))}
}

// await waits until a topic has the given ISR and leader. Leader 0 matches any.
func (s *stallTest) await(topic string, leader int32, isr ...int32) {
	s.Helper()
	s.awaitCondition(func() bool {
		p := s.describe(topic)
		return (leader == 0 || p.Leader == leader) && slices.Equal(p.ISR, isr)
	}, fmt.Sprintf("leader %d and ISR %v of %s", leader, isr, topic))
}

func (s *stallTest) awaitCondition(met func() bool, what string) {
	s.Helper()
	for began := time.Now(); !met(); <-time.After(50 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			s.Fatalf("timed out waiting for %s\n%s", what, s.c.Log())
		}
	}
}

// hang blocks a broker's matching operations until resume is called. blocked receives their paths.
func (s *stallTest) hang(broker int, match func(vfs.Op) bool) (blocked <-chan string, resume func()) {
	resumed, paths := make(chan struct{}), make(chan string, 100)
	s.c.Machines[broker-1].setDiskHook(func(op vfs.Op) error {
		if match(op) {
			select {
			case paths <- op.Path:
			default:
			}
			<-resumed
		}
		return nil
	})
	resume = sync.OnceFunc(func() { close(resumed) })
	s.Cleanup(resume)
	return paths, resume
}

func isDataSync(op vfs.Op) bool {
	return strings.HasPrefix(op.Path, "/data") && (op.Kind == vfs.OpSync || op.Kind == vfs.OpDatasync || op.Kind == vfs.OpSyncDir)
}

func TestStalledDiskFailsOver(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		caching string
		busy    bool
	}{"idle": {"true", false}, "durable": {"false", true}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStallTest(t, config.Map{"log.write.caching": test.caching})
				s.create("led", 3, 1, 2)
				s.create("followed", 1, 2, 3)
				s.create("sole", 3)
				_, resume := s.hang(3, isDataSync)
				began := time.Now()
				if test.busy {
					s.produce("followed")
					s.produce("led")
				}
				s.await("led", 1, 1, 2)
				s.await("followed", 1, 1, 2)
				if took := time.Since(began); took > 15*time.Second {
					t.Errorf("failover took %v", took)
				}
				t.Logf("failover took %v", time.Since(began))
				epochs := func() [2]int32 { return [2]int32{s.describe("led").LeaderEpoch, s.describe("followed").LeaderEpoch} }
				before := epochs()
				time.Sleep(time.Minute)
				if after := epochs(); after != before {
					t.Errorf("leader epochs changed from %v to %v during the stall", before, after)
				}
				s.await("sole", 3, 3)
				s.consume("sole")
				resume()
				for _, topic := range []string{"led", "followed"} {
					s.await(topic, 0, 1, 2, 3)
					s.produce(topic)
					s.consume(topic)
				}
				s.produce("sole")
			})
		})
	}
}

func TestSlowDiskKeepsLeadership(t *testing.T) {
	t.Parallel()
	for name, delay := range map[string]func(vfs.Op) time.Duration{
		"every fsync": func(vfs.Op) time.Duration { return 3 * time.Second },
		"segment fsync": func(op vfs.Op) time.Duration {
			if strings.HasSuffix(op.Path, ".log") {
				return 40 * time.Second
			}
			return 0
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newStallTest(t, config.Map{"log.write.caching": "true", "log.flush.interval.ms": "1000"})
				s.create("t", 3, 1, 2)
				s.c.Machines[2].setDiskHook(func(op vfs.Op) error {
					if isDataSync(op) {
						time.Sleep(delay(op))
					}
					return nil
				})
				for range 60 {
					s.produce("t")
					time.Sleep(time.Second)
				}
				if p := s.describe("t"); p.LeaderEpoch != 0 || len(p.ISR) != 3 {
					t.Errorf("partition changed: %+v\n%s", p, s.c.Log())
				}
			})
		})
	}
}

func TestAllDisksStall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStallTest(t, config.Map{"log.write.caching": "true"})
		s.create("t", 1, 2, 3)
		var resumes []func()
		for broker := 1; broker <= 3; broker++ {
			_, resume := s.hang(broker, isDataSync)
			resumes = append(resumes, resume)
			time.Sleep(2 * time.Second)
		}
		for range 40 { // appends do not wait for fsyncs
			s.produce("t")
			time.Sleep(time.Second)
		}
		for _, resume := range resumes {
			resume()
		}
		s.await("t", 0, 1, 2, 3)
		s.produce("t")
		s.consume("t")
	})
}

func TestStalledReadDoesNotBlockOtherDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStallTest(t, config.Map{"log.dirs": "/a,/b", "log.tail.cache.bytes": "0"})
		s.create("stalled", 3, 1, 2)
		s.create("healthy", 3, 1, 2)
		dir := s.dirOf("stalled", 3)
		blocked, resume := s.hang(3, func(op vfs.Op) bool { return op.Kind == vfs.OpReadAt && strings.HasPrefix(op.Path, dir) })
		s.newClient().Produce(context.Background(), &kgo.Record{Topic: "stalled", Value: []byte("1")}, nil)
		<-blocked
		began := time.Now()
		s.produce("healthy")
		if took := time.Since(began); took > time.Second {
			t.Errorf("producing to the healthy disk took %v, want at most 1s", took)
		}
		s.await("stalled", 1, 1, 2)
		s.await("healthy", 3, 1, 2, 3)
		resume()
		s.await("stalled", 0, 1, 2, 3)
	})
}

// TestSlowReadsAreReplicated makes every read take longer than replication waits for one disk.
func TestSlowReadsAreReplicated(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newStallTest(t, config.Map{"log.dirs": "/a,/b", "log.tail.cache.bytes": "0"})
		s.create("t", 3, 1, 2)
		s.c.Machines[2].setDiskHook(func(op vfs.Op) error {
			if op.Kind == vfs.OpReadAt && strings.HasSuffix(op.Path, ".log") {
				time.Sleep(300 * time.Millisecond)
			}
			return nil
		})
		for range 5 {
			s.produce("t")
		}
		if p := s.describe("t"); p.LeaderEpoch != 0 || len(p.ISR) != 3 {
			t.Errorf("partition changed: %+v", p)
		}
	})
}

// dirOf returns the log directory, /a or /b, that holds a topic on a broker.
func (s *stallTest) dirOf(topic string, broker int) (found string) {
	s.awaitCondition(func() bool {
		for _, found = range []string{"/a", "/b"} {
			if _, err := s.c.Machines[broker-1].disk.Stat(found + "/" + topic + "-0"); err == nil {
				return true
			}
		}
		return false
	}, "the log of "+topic)
	return found
}

// newRealTimeStallTest is for stalled writes. They hold a mutex, and waiting for one stops a synctest clock.
// The test must not be parallel, because its cleanup inspects all goroutines of the process.
func newRealTimeStallTest(t *testing.T, configs config.Map) *stallTest {
	configs["metadata.log.dir"] = "/meta"
	c := New(t, 1, 3, configs)
	s := &stallTest{T: t, c: c, written: make(map[string]int)}
	t.Cleanup(func() {
		for _, m := range c.Machines {
			m.Kill()
		}
		c.runs.Wait()
		stacks := make([]byte, 4<<20)
		s.awaitCondition(func() bool { // memberlist does not wait for its probes
			return !bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("probeNode"))
		}, "the end of gossip")
	})
	return s.start()
}

func isWriteTo(dir string) func(vfs.Op) bool {
	return func(op vfs.Op) bool { return op.Kind == vfs.OpWriteAt && strings.HasPrefix(op.Path, dir+"/") }
}

// fetchCounter is a client hook that counts Fetch responses.
type fetchCounter struct{ atomic.Int32 }

func (c *fetchCounter) OnBrokerE2E(_ kgo.BrokerMetadata, key int16, _ kgo.BrokerE2E) {
	if key == kmsg.Fetch.Int16() {
		c.Add(1)
	}
}

// TestStalledWriteFailsOver checks that a producer whose request is stuck in the write, and a consumer
// at the log end, follow the new leader.
func TestStalledWriteFailsOver(t *testing.T) {
	tier.Integration(t)
	s := newRealTimeStallTest(t, config.Map{"log.dir.stall.timeout.ms": "1000"})
	s.create("t", 3, 1, 2)
	var fetches fetchCounter
	consumer := s.newClient(kgo.WithHooks(&fetches), kgo.ConsumeTopics("t"), kgo.FetchMaxWait(20*time.Millisecond))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	poll := func() {
		t.Helper()
		if err := consumer.PollFetches(ctx).Err(); err != nil {
			t.Fatal(err)
		}
	}
	poll()
	s.awaitCondition(func() bool { return fetches.Load() >= 3 }, "the consumer to wait at the log end")
	_, resume := s.hang(3, isWriteTo("/data"))
	s.produce("t")
	s.await("t", 1, 1, 2)
	poll()
	resume()
	s.await("t", 0, 1, 2, 3)
	s.produce("t")
	s.consume("t")
}

// TestStalledDiskDoesNotBlockOthers disables stall detection: the other disk must not depend on it.
func TestStalledDiskDoesNotBlockOthers(t *testing.T) {
	tier.Integration(t)
	s := newRealTimeStallTest(t, config.Map{
		"log.dirs": "/a,/b", "log.dir.stall.timeout.ms": "3600000", "replica.lag.time.max.ms": "3600000",
	})
	for _, replicas := range [][]int32{{3, 1, 2}, {1, 2, 3}} { // broker 3 leads, then follows
		leader := replicas[0]
		stalled, healthy := fmt.Sprint("stalled", leader), fmt.Sprint("healthy", leader)
		s.create(stalled, replicas...)
		s.create(healthy, replicas...)
		blocked, resume := s.hang(3, isWriteTo(s.dirOf(stalled, 3)+"/"+stalled+"-0"))
		s.newClient().Produce(context.Background(), &kgo.Record{Topic: stalled, Value: []byte("1")}, nil)
		<-blocked
		// The restarted broker reports all its partitions, and needs an ISR change to rejoin.
		s.c.Machines[1].Stop()
		s.await(healthy, leader, 1, 3)
		s.c.Machines[1].Start()
		s.await(healthy, leader, 1, 2, 3)
		for range 10 {
			s.produce(healthy)
		}
		resume()
		s.await(stalled, leader, 1, 2, 3)
		s.written[stalled]++
		s.consume(stalled)
	}
}
