package sim

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/storage/retention"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/test/chaos"
	"github.com/travisjeffery/jocko/test/tier"
)

// diskScenario is a cluster of three brokers on small disks, with a client.
type diskScenario struct {
	*Cluster
	admin client.Client
}

const usagePercent = "log.retention.disk.usage.percent"

// runDiskScenario runs f in virtual time on disks of the given sizes in MiB, with early deletion.
func runDiskScenario(t *testing.T, sizes [3]int64, f func(*diskScenario)) {
	runDiskScenarioWith(t, sizes, []int{1, 2, 3}, f)
}

// runDiskScenarioWith is runDiskScenario with early deletion on only the given brokers.
func runDiskScenarioWith(t *testing.T, sizes [3]int64, deleting []int, f func(*diskScenario)) {
	synctest.Test(t, func(t *testing.T) {
		c := New(t, 1, 3, config.Map{"offsets.topic.num.partitions": "3", "transaction.state.log.num.partitions": "3"})
		defer c.Close()
		for i, size := range sizes {
			c.Machines[i].disk.SetCapacity(size << 20)
		}
		for _, broker := range deleting {
			c.Machines[broker-1].Configs = config.Map{usagePercent: "85"}
		}
		c.startNumbered(t)
		wire := c.Client(c.Machines, kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.RecordDeliveryTimeout(15*time.Second))
		defer wire.Close()
		f(&diskScenario{c, client.Wrap(wire)})
	})
}

// create creates a topic with one partition, led by the first of the given brokers.
func (s *diskScenario) create(topic string, replicas ...int32) {
	_, err := s.admin.CreateTopic(s.t.Context(), 1, 1, nil, topic)
	chaos.Must(s.t, err)
	s.reassign(topic, replicas[0])
	s.reassign(topic, replicas...)
}

func (s *diskScenario) reassign(topic string, replicas ...int32) {
	resp, err := s.admin.AlterPartitionAssignments(s.t.Context(), kadm.AlterPartitionAssignmentsReq{topic: {0: replicas}})
	chaos.Must(s.t, err)
	chaos.Must(s.t, resp.Error())
	time.Sleep(5 * time.Second)
}

// produce writes records of 100 kB, and returns the longest latency.
func (s *diskScenario) produce(topic string, records int) (slowest time.Duration) {
	s.t.Helper()
	for range records {
		began := time.Now()
		if err := s.admin.Wire.ProduceSync(s.t.Context(), &kgo.Record{Topic: topic, Value: make([]byte, 100_000)}).FirstErr(); err != nil {
			s.t.Fatalf("produce: %v\n%s", err, s.Log())
		}
		slowest = max(slowest, time.Since(began))
		time.Sleep(20 * time.Millisecond)
	}
	return slowest
}

// awaitISR lets the cluster settle, checks a topic's ISR, and returns its log start offset.
func (s *diskScenario) awaitISR(topic string, want ...int32) (start int64) {
	s.t.Helper()
	time.Sleep(20 * time.Second)
	topics, err := s.admin.ListTopics(s.t.Context(), topic)
	chaos.Must(s.t, err)
	if got := slices.Sorted(slices.Values(topics[topic].Partitions[0].ISR)); !slices.Equal(got, want) {
		s.t.Fatalf("ISR of %s is %v, want %v\n%s", topic, got, want, s.Log())
	}
	starts, err := s.admin.ListStartOffsets(s.t.Context(), topic)
	chaos.Must(s.t, err)
	return starts[topic][0].Offset
}

func (s *diskScenario) expect(topic string, start int64, isr ...int32) {
	s.t.Helper()
	if got := s.awaitISR(topic, isr...); got != start {
		s.t.Fatalf("%s starts at %d, want %d\n%s", topic, got, start, s.Log())
	}
}

func (s *diskScenario) status(broker int32) retention.DiskStatus {
	found, err := client.Survey(s.t.Context(), s.admin)
	chaos.Must(s.t, err)
	return found.ForBroker(broker).Disks[0].Status
}

// start starts a stopped broker on a disk of the given size in MiB.
func (s *diskScenario) start(m *Machine, size int64) {
	m.disk.SetCapacity(size << 20)
	m.Start()
	<-m.Ready()
}

func TestFullFollowerLeavesISR(t *testing.T) {
	tier.Integration(t)
	runDiskScenario(t, [3]int64{64, 64, 64}, func(s *diskScenario) {
		s.create("orders", 1, 2, 3)
		s.produce("orders", 100)
		disk := s.Machines[2].disk
		chaos.FillDisk(s.t, disk, 512<<10)
		s.expect("orders", 0, 1, 2, 3)
		if slowest := s.produce("orders", 200); slowest > 3*time.Second {
			s.t.Errorf("write waited %v for the ISR to shrink, want at most 3s", slowest)
		}
		s.expect("orders", 0, 1, 2)
		// Some space is not enough: catching up would cost the history that the others have.
		chaos.Must(s.t, disk.Remove(chaos.ForeignFile))
		chaos.FillDisk(s.t, disk, 10<<20)
		s.expect("orders", 0, 1, 2)
		chaos.Must(s.t, disk.Remove(chaos.ForeignFile))
		s.expect("orders", 0, 1, 2, 3)
	})
}

// Internal topics may use the whole reserve, so their followers notice a full disk only when a write fails.
func TestFullFollowerDoesNotDelayCommits(t *testing.T) {
	runDiskScenario(t, [3]int64{64, 64, 64}, func(s *diskScenario) {
		s.create("orders", 1, 2, 3)
		commit := func() error {
			offsets := kadm.OffsetsList{{Topic: "orders", Metadata: strings.Repeat("x", 4096)}}
			return s.admin.CommitAllOffsets(s.t.Context(), "billing", offsets.Offsets())
		}
		chaos.Must(s.t, commit())
		leader := int(s.admin.FindGroupCoordinators(s.t.Context(), "billing")["billing"].NodeID)
		first, second := s.Machines[leader%3].disk, s.Machines[(leader+1)%3].disk

		chaos.FillDisk(s.t, first, 0)
		began := time.Now()
		chaos.Must(s.t, commit())
		if took := time.Since(began); took > 3*time.Second {
			s.t.Errorf("the commit waited %v for the ISR to shrink, want at most 3s", took)
		}

		for range 3 { // a full broker frees what it can
			chaos.FillDisk(s.t, first, 0)
			chaos.FillDisk(s.t, second, 0)
			time.Sleep(10 * time.Second)
		}
		if commit() == nil {
			s.t.Error("a commit succeeded with one replica")
		}
		countChanges := func() int { return strings.Count(s.Log(), "ISR change proposed") }
		before := countChanges()
		time.Sleep(time.Minute)
		if changes := countChanges() - before; changes > 0 {
			s.t.Errorf("the ISR changed %d times while the disks stayed full\n%s", changes, s.Log())
		}
		chaos.Must(s.t, first.Remove(chaos.ForeignFile))
		time.Sleep(20 * time.Second)
		chaos.Must(s.t, commit())
	})
}

func TestAddedReplicaPausesUntilAccepted(t *testing.T) {
	tier.Integration(t)
	runDiskScenario(t, [3]int64{64, 64, 24}, func(s *diskScenario) {
		s.create("orders", 1, 2)
		s.create("local", 3)
		s.produce("orders", 250)
		s.produce("local", 30)
		s.reassign("orders", 1, 2, 3)
		s.Machines[2].Stop()
		s.start(s.Machines[2], 24)
		s.produce("orders", 10)
		s.produce("local", 50)
		s.expect("orders", 0, 1, 2)
		s.expect("local", 0, 3)
		if p := s.status(3).Paused; len(p) != 1 || p[0].Topic != "orders" || p[0].Needed < 25e6 {
			s.t.Errorf("paused replicas: %+v", p)
		}
		_, err := s.admin.AlterBrokerConfigs(s.t.Context(),
			[]kadm.AlterConfig{{Name: "log.retention.disk.shorten.for.catchup", Value: new("true")}})
		chaos.Must(s.t, err)
		if start := s.awaitISR("orders", 1, 2, 3); start < 100 || start > 200 {
			s.t.Errorf("log start offset of orders: got %d, want 100 to 200", start)
		}
	})
}

// TestRebuiltReplicaKeepsHistory replaces a volume in a cluster whose disks are all at the ceiling.
func TestRebuiltReplicaKeepsHistory(t *testing.T) {
	tier.Integration(t)
	runDiskScenario(t, [3]int64{32, 32, 32}, func(s *diskScenario) {
		s.create("orders", 1, 2, 3)
		s.produce("orders", 400)
		start, m := s.awaitISR("orders", 1, 2, 3), s.Machines[2]
		m.Stop()
		m.Wipe()
		s.start(m, 20)
		s.expect("orders", start, 1, 2)
		m.disk.SetCapacity(32 << 20)
		s.expect("orders", start, 1, 2, 3)
	})
}

// TestRetentionLimitingBrokerRejoins restarts the broker that bounds retention, while the others retain more.
// Its history names the groups that had not read the deleted records.
func TestRetentionLimitingBrokerRejoins(t *testing.T) {
	t.Parallel()
	runDiskScenario(t, [3]int64{64, 64, 20}, func(s *diskScenario) {
		s.create("orders", 1, 2, 3)
		s.produce("orders", 100)
		for group, offset := range map[string]int64{"slow": 10, "fast": 100} {
			chaos.Must(s.t, s.admin.CommitAllOffsets(s.t.Context(), group,
				kadm.Offsets{"orders": {0: {Topic: "orders", At: offset, LeaderEpoch: -1}}}))
		}
		s.produce("orders", 100)
		start := s.awaitISR("orders", 1, 2, 3)
		if d := s.status(3).Deletions; len(d) != 1 || d[0].Broker != 3 || len(d[0].Unread) != 1 || d[0].Unread["slow"] != start-10 {
			s.t.Errorf("got history %+v with log start offset %d", d, start)
		}
		s.Machines[2].Stop()
		s.produce("orders", 100)
		s.start(s.Machines[2], 20)
		if got := s.awaitISR("orders", 1, 2, 3); got > start+105 {
			s.t.Errorf("100 new records moved the log start offset from %d to %d", start, got)
		}
	})
}
