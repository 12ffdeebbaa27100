package sim

import (
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/travisjeffery/jocko/internal/config"
)

// TestMinISRIsClusterWide checks that all brokers use and report the same min.insync.replicas, regardless of their
// static config.
func TestMinISRIsClusterWide(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, _ := newPartitionFixture(t, 3, config.Map{}, 0)
		for i, step := range []struct{ static, want string }{{"", "2"}, {"3", "3"}, {"1", "3"}} {
			if step.static != "" {
				m := d.c.Machines[i]
				m.Stop()
				m.Configs["min.insync.replicas"] = step.static
				m.Start()
				d.c.awaitServing(t)
			}
			time.Sleep(time.Second)
			for _, m := range d.c.Machines {
				conn, err := m.connect()
				if err != nil {
					t.Fatal(err)
				}
				got, err := conn.Config("corrupt", "min.insync.replicas")
				conn.Close()
				if got != step.want {
					t.Errorf("after a start with %q, broker %d has %q, want %s: %v", step.static, m.Number, got, step.want, err)
				}
			}
		}
		if !strings.Contains(d.c.Log(), "static min.insync.replicas ignored; cluster-wide default takes precedence node=1 cluster=3") {
			t.Error("the ignored value was not logged")
		}
	})
}

// TestFailoverTimeAndLagAreReported checks the controller's failover metric and, once the broker is back, its lag in
// DescribeLogDirs.
func TestFailoverTimeAndLagAreReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		d, _ := newPartitionFixture(t, 3, config.Map{"admin.listener": "0.0.0.0:9680", "replica.fetch.max.bytes": "1"}, 1)
		controller := d.c.Controller()
		lost := d.c.Machines[controller.Number%3]
		d.c.Net.Isolate(lost.IP)
		d.produce(1, 100)
		if took := controller.metric(t, "jocko_failover_duration_seconds_sum"); took < 3 || took > 4 {
			t.Errorf("the fail-over took %v s, want a session", took)
		}
		for _, m := range d.c.Machines {
			d.c.Net.Delay(m.IP, lost.IP, 200*time.Millisecond) // five records a second
		}
		d.c.Net.Rejoin(lost.IP)
		time.Sleep(10 * time.Second)
		dirs, err := kadm.NewClient(d.client).DescribeBrokerLogDirs(t.Context(), int32(lost.Number), nil)
		if p, _ := dirs.LookupPartition("corrupt", 0); err != nil || p.OffsetLag < 40 || p.OffsetLag > 99 {
			t.Errorf("follower lag: got %d records, %v, want 40 to 99", p.OffsetLag, err)
		}
	})
}

// metric returns the value of a series without labels.
func (m *Machine) metric(t *testing.T, name string) float64 {
	t.Helper()
	client := http.Client{Transport: &http.Transport{DialContext: m.c.dial, DisableKeepAlives: true}}
	resp, err := client.Get("http://" + m.IP + ":9680/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	line := regexp.MustCompile(`(?m)^` + name + ` (.+)$`).FindSubmatch(page)
	if line == nil {
		t.Fatalf("%s not found: %v", name, err)
	}
	value, err := strconv.ParseFloat(string(line[1]), 64)
	if err != nil {
		t.Fatal(err)
	}
	return value
}

// TestFirstTopicIsFullyReplicated checks that a topic created before the slowest bootstrap node is ready gets three
// in-sync replicas.
func TestFirstTopicIsFullyReplicated(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := New(t, 1, 3, config.Map{})
		defer c.Close()
		for _, m := range c.Machines {
			c.Net.Delay(c.Machines[1].IP, m.IP, 30*time.Millisecond)
			m.Start()
		}
		first := c.Machines[0]
		<-first.Ready()
		conn, err := first.connect()
		if err == nil {
			defer conn.Close()
			err = conn.CreateTopic("first", 1, nil)
		}
		if err != nil {
			t.Fatal(err)
		}
		if p := first.process.node.Image().Topic("first").Partitions[0]; len(p.ISR) != 3 {
			t.Error(describe(p))
		}
	})
}
