package sim

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/travisjeffery/jocko/internal/base/vfs"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/tool/client"
)

// newHealthTest returns a healthy cluster whose controller is neither of the two other machines. Topic "sole" is on the
// first of them, and topic "pair" on both, led by the first.
func newHealthTest(t *testing.T, configs config.Map) (s *stallTest, first, second *Machine) {
	configs["admin.listener"] = "0.0.0.0:9680"
	s = newStallTest(t, configs)
	controller := s.c.Controller().Number
	first, second = s.c.Machines[controller%3], s.c.Machines[(controller+1)%3]
	s.create("sole", int32(first.Number))
	s.create("pair", int32(first.Number), int32(second.Number))
	s.c.awaitHealthy(t)
	return s, first, second
}

// checkHealth returns the report of a client that knows only the given machine.
func (s *stallTest) checkHealth(m *Machine) *client.Health {
	s.Helper()
	wire := s.c.Client([]*Machine{m}, kgo.RequestTimeoutOverhead(15*time.Second))
	defer wire.Close()
	h, err := client.CheckHealth(s.Context(), client.Wrap(wire))
	if err != nil {
		s.Fatal(err)
	}
	return h
}

// expectHealth checks that the first partition of a topic is in a condition because of one kind of fault, according to
// the report and the metrics of each of the machines.
func (s *stallTest) expectHealth(topic string, condition health.Condition, kind health.Kind, machines ...*Machine) {
	s.Helper()
	for _, m := range machines {
		h := s.checkHealth(m)
		cause := h.Find(kind)
		if cause == nil {
			s.Fatalf("machine %d reports %q, want %s", m.Number, h.Problems, kind)
		}
		only := health.Report{Causes: []health.Cause{*cause}}
		if got := only.ConditionOf(health.PartitionID{Topic: topic}); got != condition || h.Healthy {
			s.Errorf("machine %d reports %q, want %s %s because of %s", m.Number, h.Problems, topic, condition, kind)
		}
		for series, want := range map[string]int{
			fmt.Sprintf("jocko_health_status{status=%q}", h.Status):         1,
			fmt.Sprintf("jocko_health_status{status=%q}", health.Healthy):   0,
			fmt.Sprintf("jocko_health_faults{kind=%q}", kind):               cause.Faults,
			fmt.Sprintf("jocko_health_partitions{condition=%q}", condition): h.Count(condition),
		} {
			if got := m.metric(s.T, regexp.QuoteMeta(series)); got != float64(want) {
				s.Errorf("machine %d has %s %v, want %d", m.Number, series, got, want)
			}
		}
	}
}

func TestHealthOfStalledDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, first, _ := newHealthTest(t, config.Map{})
		_, resume := s.hang(first.Number, isDataSync)
		time.Sleep(20 * time.Second)
		s.expectHealth("sole", health.Unwritable, health.DirStalled, s.c.Machines...)
		resume()
		s.c.awaitHealthy(t)
	})
}

func TestHealthWithoutDescriptors(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, first, _ := newHealthTest(t, config.Map{})
		first.setDiskHook(func(op vfs.Op) error {
			if op.Kind == vfs.OpOpenWrite {
				return syscall.EMFILE
			}
			return nil
		})
		time.Sleep(health.Patience)
		s.expectHealth("sole", health.Unwritable, health.OutOfDescriptors, s.c.Machines...)
		first.setDiskHook(func(vfs.Op) error { return nil })
		time.Sleep(health.Patience + time.Second)
		if h := s.checkHealth(first); !h.Healthy {
			t.Errorf("got %q after the shortage", h.Problems)
		}
	})
}

func TestHealthOfBrokerFencedByItsDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, first, second := newHealthTest(t, config.Map{})
		first.setDiskHook(func(op vfs.Op) error {
			if op.Kind == vfs.OpWriteAt && strings.Contains(op.Path, "/pair-0/") {
				return syscall.EIO
			}
			return nil
		})
		s.client.Produce(context.Background(), &kgo.Record{Topic: "pair"}, nil)
		time.Sleep(20 * time.Second)
		if h := s.checkHealth(second); h.Find(health.DirOffline) == nil {
			t.Errorf("got %q, want the offline directory", h.Problems)
		}
	})
}

func TestHealthOfPausedController(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, first, _ := newHealthTest(t, config.Map{})
		controller := s.c.Controller()
		s.c.Net.Stall(controller.IP, true)
		defer s.c.Net.Stall(controller.IP, false)
		wire := s.c.Client([]*Machine{first})
		defer wire.Close()
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second) // the default of --timeout
		defer cancel()
		h, err := client.CheckHealth(ctx, client.Wrap(wire))
		if err != nil || h.CauseOn(int32(controller.Number)) == nil {
			t.Errorf("got %+v and %v, want a report that names broker %d", h, err, controller.Number)
		}
	})
}

func TestHealthWithoutInternalTopic(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, first, second := newHealthTest(t, config.Map{})
		adm := kadm.NewClient(s.client)
		cordon := func(dirs string) {
			change := []kadm.AlterConfig{{Name: "cordoned.log.dirs", Value: &dirs}}
			if _, err := adm.AlterBrokerConfigs(t.Context(), change, int32(second.Number)); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Second)
		}
		find := &kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{"billing"}}
		for _, dirs := range []string{"*", ""} {
			cordon(dirs)
			if _, err := s.client.Broker(first.Number).Request(t.Context(), find); err != nil {
				t.Fatal(err)
			}
			if h := s.checkHealth(first); (h.Find(health.InternalTopicMissing) != nil) != (dirs != "") {
				t.Errorf("with cordoned.log.dirs=%s, got %q", dirs, h.Problems)
			}
		}
	})
}

func TestHealthAtConnectionLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, first, second := newHealthTest(t, config.Map{"max.connections": "30"})
		var clients []*kgo.Client
		for range 32 {
			c := s.c.Client([]*Machine{first})
			clients = append(clients, c)
			go c.SeedBrokers()[0].Request(t.Context(), kmsg.NewPtrMetadataRequest()) //nolint:errcheck // the last ones are not accepted
			time.Sleep(100 * time.Millisecond)
		}
		time.Sleep(health.Patience + time.Second)
		if h := s.checkHealth(second); h.Find(health.ConnectionLimit) == nil {
			t.Errorf("got %q at the limit", h.Problems)
		}
		for _, c := range clients {
			c.Close()
		}
		time.Sleep(2 * time.Second)
		if h := s.checkHealth(second); !h.Healthy {
			t.Errorf("got %q after the clients have left", h.Problems)
		}
	})
}

func TestHealthOfSlowFollower(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, first, second := newHealthTest(t, config.Map{})
		s.c.Net.Cut(first.IP, second.IP)
		s.client.Produce(context.Background(), &kgo.Record{Topic: "pair"}, nil)
		time.Sleep(health.Patience + time.Second)
		s.expectHealth("pair", health.Unwritable, health.ReplicaSlow, s.c.Machines...)
		s.c.Net.Heal(first.IP, second.IP)
		s.c.awaitHealthy(t)
	})
}

func TestHealthOfSilentBroker(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, first, second := newHealthTest(t, config.Map{"broker.session.timeout.ms": "60000"})
		s.c.Net.Stall(first.IP, true)
		defer s.c.Net.Stall(first.IP, false)
		time.Sleep(time.Second)
		if h := s.checkHealth(second); h.Status != health.Unknown || h.ConditionOf(health.PartitionID{Topic: "sole"}) != health.Unexamined {
			t.Errorf("got %s: %q", h.Status, h.Problems)
		}
	})
}

func TestHealthOfBrokerCutOffFromController(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, first, _ := newHealthTest(t, config.Map{})
		s.c.Net.Cut(first.IP, s.c.Controller().IP)
		s.c.Net.Cut(s.c.Controller().IP, first.IP)
		time.Sleep(20 * time.Second)
		h := s.checkHealth(first)
		if h.Find(health.NoController) != nil || h.ConditionOf(health.PartitionID{Topic: "sole"}) != health.Offline {
			t.Errorf("got %q, want the controller's report", h.Problems)
		}
	})
}

func TestHealthWithoutQuorum(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, first, second := newHealthTest(t, config.Map{})
		s.c.Controller().Kill()
		second.Kill()
		time.Sleep(time.Minute)
		s.expectHealth("pair", health.Unwritable, health.BrokerDown, first)
		h := s.checkHealth(first)
		age := time.Duration(h.MetadataAgeMs) * time.Millisecond
		if h.Causes[0].Kind != health.NoController || age < time.Minute || age > time.Minute+5*time.Second {
			t.Errorf("got %q as of %v ago, want the lost quorum first, as of a minute ago", h.Problems, age)
		}
		if c := h.ConditionOf(health.PartitionID{Topic: "sole"}); c != "" {
			t.Errorf("the partition that still works is %s", c)
		}
	})
}

func TestHealthOfCoordinatorThatCannotLoad(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, _, _ := newHealthTest(t, config.Map{"offsets.topic.num.partitions": "1"})
		var offsets kadm.Offsets
		offsets.AddOffset("sole", 0, 1, -1)
		if err := kadm.NewClient(s.client).CommitAllOffsets(t.Context(), "billing", offsets); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		const segment = "/data/__consumer_offsets-0/00000000000000000000.log"
		for _, m := range s.c.Machines {
			m.Stop()
		}
		for _, m := range s.c.Machines {
			data, err := vfs.ReadFile(m.disk, segment)
			if err != nil {
				t.Fatal(err)
			}
			f, err := m.disk.OpenWrite(segment)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := f.WriteAt([]byte("B"), int64(strings.Index(string(data), "billing"))); err != nil {
				t.Fatal(err)
			}
			f.Close()
			m.Start()
		}
		time.Sleep(30 * time.Second)
		s.expectHealth("__consumer_offsets", health.Offline, health.CoordinatorFailed, s.c.Machines...)
	})
}
