package health

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/protocol"
)

var (
	orders = PartitionID{"orders", 0} // on brokers 1, 2 and 3, led by 1
	logs   = PartitionID{"logs", 0}   // on broker 3 alone
)

// testCluster is a healthy cluster of three brokers.
type testCluster struct {
	State
	orders, logs Partition
}

func newTestCluster() *testCluster {
	return &testCluster{
		State: State{
			Controller: 1, ReportedBy: 1,
			Brokers: []Broker{{ID: 1}, {ID: 2}, {ID: 3}}, Voters: []Voter{{ID: 1}, {ID: 2}, {ID: 3}},
		},
		orders: Partition{PartitionID: orders, Leader: 1, Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2, 3}, MinISR: 2},
		logs:   Partition{PartitionID: logs, Leader: 3, Replicas: []int32{3}, ISR: []int32{3}, MinISR: 1},
	}
}

func (c *testCluster) report(kind Kind, broker int32, replicas ...PartitionID) {
	c.Faults = append(c.Faults, Fault{Kind: kind, Subject: Subject{Broker: broker}, Replicas: replicas})
}

func (c *testCluster) assess() *Report {
	c.Partitions = slices.Values([]Partition{c.orders, c.logs})
	return Assess(&c.State)
}

// summarize returns a line for each cause, with its symptoms.
func summarize(r *Report) string {
	var lines []string
	for _, c := range r.Causes {
		line := fmt.Sprintf("%s: %s", c.Status, c.Summary)
		for _, s := range c.Symptoms {
			line += "; " + s.String()
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}

func TestAssess(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*testCluster)
		want   string
	}{
		"nothing is wrong": {func(*testCluster) {}, ""},
		"a replica is being added": {func(c *testCluster) {
			c.logs.Replicas, c.logs.Adding = []int32{3, 2}, []int32{2}
		}, ""},
		"a decommissioned broker has stopped": {func(c *testCluster) {
			c.Brokers = append(c.Brokers, Broker{ID: 4, Fenced: true, Decommissioned: true})
		}, ""},
		"a decommissioned broker has stopped too early": {func(c *testCluster) {
			c.Brokers[1] = Broker{ID: 2, Fenced: true, Decommissioned: true}
			c.orders.ISR = []int32{1, 3}
		}, "degraded: broker 2 is down; 1 partition under-replicated (orders-0)"},
		"a broker with the only replica is down": {func(c *testCluster) {
			c.Brokers[2].Fenced = true
			c.orders.ISR = []int32{1, 2}
			c.logs.Leader = None
		}, "critical: broker 3 is down; 1 partition offline (logs-0); 1 partition under-replicated (orders-0)"},
		"the quorum is lost, so nobody is fenced": {func(c *testCluster) {
			c.Controller = None
			c.report(BrokerDown, 2)
			c.report(BrokerDown, 3)
		}, "critical: the cluster has no controller\n" +
			"critical: brokers 2 and 3 are down; 1 partition offline (logs-0); 1 partition not accepting writes (orders-0)"},
		"a broker is silent": {func(c *testCluster) {
			c.report(BrokerUnresponsive, 3)
		}, "unknown: broker 3 does not respond; 2 partitions in an unknown state (logs-0, orders-0)"},
		"a silent broker holds up writes": {func(c *testCluster) {
			c.report(BrokerUnresponsive, 2)
			c.report(ReplicaSlow, 2, orders)
		}, "critical: broker 2 does not respond; 1 partition not accepting writes (orders-0)\n" +
			"degraded: broker 2 is too slow to replicate writes"},
		"a follower's disk is full": {func(c *testCluster) {
			c.report(DiskFull, 2, orders)
		}, "critical: a disk of broker 2 is full"},
		"all disks are full": {func(c *testCluster) {
			c.report(DiskFull, 1, orders)
			c.report(DiskFull, 2, orders)
			c.report(DiskFull, 3, orders, logs)
		}, "critical: disks of brokers 1, 2 and 3 are full; 2 partitions not accepting writes (logs-0, orders-0)"},
		"a leader has lost its log": {func(c *testCluster) {
			c.report(ReplicaUnavailable, 3, logs)
		}, "critical: a replica on broker 3 has no usable log; 1 partition offline (logs-0)"},
		"a follower lags on a stalled disk, and another for no reason": {func(c *testCluster) {
			c.orders.ISR = []int32{1}
			c.report(DirStalled, 2, orders)
		}, "critical: a disk of broker 2 has stalled; 1 partition below min.insync.replicas (orders-0)\n" +
			"degraded: broker 3 has not caught up"},
		"no replica may be elected": {func(c *testCluster) {
			c.logs.Leader = None
		}, "critical: no live replica is known to have all committed records; 1 partition offline (logs-0)"},
		"a voter was replaced": {func(c *testCluster) {
			c.Voters[1].ID = None
		}, "degraded: the metadata quorum tolerates fewer failures than usual"},
		"a later version reports a new kind": {func(c *testCluster) {
			c.report("new", 3, logs)
		}, "unknown: a fault that this version does not know was reported by broker 3; 1 partition in an unknown state (logs-0)"},
	} {
		c := newTestCluster()
		test.change(c)
		r := c.assess()
		if got := summarize(r); got != test.want {
			t.Errorf("%s: got\n%s\nwant\n%s", name, got, test.want)
		}
		if want, _, _ := strings.Cut(test.want+":", ":"); string(r.Status) != want && (want != "" || r.Status != Healthy) {
			t.Errorf("%s: the status is %s", name, r.Status)
		}
	}
}

// TestEveryKind checks that no fault leaves a cluster healthy, that it survives both encodings, and that it is documented.
func TestEveryKind(t *testing.T) {
	page, err := os.ReadFile("../../../docs/reference/health.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, kind := range Kinds() {
		faults := []Fault{
			{Kind: kind, Subject: Subject{Broker: 1, Dir: "/data", Detail: "why"}, Replicas: []PartitionID{orders}},
			{Kind: kind, Subject: Subject{Broker: 3, Partition: &logs}},
		}
		c := newTestCluster()
		c.Faults = DecodeFaults(roundTrip(t, EncodeFaults(faults)))
		if !reflect.DeepEqual(c.Faults, faults) {
			t.Errorf("decoded %+v, want %+v", c.Faults, faults)
		}
		r := c.assess()
		isNotice := slices.Contains([]Kind{RecordsLost, MirrorPaused, MirrorSkipped, DeclaredDiffers, ClockUnconfirmed, FlushesDominate}, kind)
		if (r.Status == Healthy) != isNotice || strings.Contains(summarize(r), "%") {
			t.Errorf("%s: got %s: %s", kind, r.Status, summarize(r))
		}
		if got := DecodeReport(&roundTrip(t, &protocol.DescribeHealthResponse{Report: r.Encode()}).Report); !reflect.DeepEqual(got, r) {
			t.Errorf("decoded %+v, want %+v", got, r)
		}
		if !strings.Contains(string(page), "| `"+string(kind)+"` |") {
			t.Errorf("health.md does not explain %s", kind)
		}
	}
}

func roundTrip[T any, M interface {
	*T
	protocol.Message
}](t *testing.T, m M) M {
	e := protocol.NewEncoder()
	m.Encode(e, 0)
	decoded := M(new(T))
	if err := decoded.Decode(protocol.NewDecoder(e.Bytes()), 0); err != nil {
		t.Fatal(err)
	}
	return decoded
}

func TestSubjectsAreBounded(t *testing.T) {
	c := newTestCluster()
	for i := range int32(3 * MaxSubjects) {
		c.Faults = append(c.Faults, Fault{Kind: ReplicaUnavailable, Subject: Subject{Broker: 2, Partition: &PartitionID{"gone", i}}})
	}
	cause := c.assess().Find(ReplicaUnavailable)
	if len(cause.Subjects) != MaxSubjects || cause.Faults != 3*MaxSubjects {
		t.Errorf("got %d subjects of %d faults", len(cause.Subjects), cause.Faults)
	}
}

func TestNameIDs(t *testing.T) {
	for want, ids := range map[string][]int32{
		"no broker": nil, "broker 2": {2}, "brokers 2 and 3": {2, 3}, "brokers 1, 2 and 3": {1, 2, 3},
	} {
		if got := NameIDs("broker", ids...); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestImpairment(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*testCluster)
		want   Kind // of the replica of orders on broker 2
	}{
		"nothing is wrong":        {func(*testCluster) {}, ""},
		"its disk is full":        {func(c *testCluster) { c.report(DiskFull, 2, orders) }, DiskFull},
		"its disk is nearly full": {func(c *testCluster) { c.report(DiskThrottled, 2, orders) }, ""},
		"its disk has stalled":    {func(c *testCluster) { c.report(DirStalled, 2, orders) }, DirStalled},
		"another disk is offline": {func(c *testCluster) { c.report(DirOffline, 2) }, ""},
		"its broker is silent":    {func(c *testCluster) { c.report(BrokerUnresponsive, 2) }, BrokerUnresponsive},
		"it is corrupt":           {func(c *testCluster) { c.reportCorrupt(2, orders) }, ReplicaCorrupt},
		"another copy is corrupt": {func(c *testCluster) { c.reportCorrupt(3, orders) }, ""},
		"another log is corrupt":  {func(c *testCluster) { c.reportCorrupt(2, logs) }, ""},
		"it is beyond the listed subjects": {func(c *testCluster) {
			for i := range int32(MaxSubjects) {
				c.reportCorrupt(1, PartitionID{"other", i})
			}
			c.reportCorrupt(2, logs)
			c.reportCorrupt(2, orders)
		}, ReplicaCorrupt},
	} {
		c := newTestCluster()
		test.change(c)
		if got := c.assess().Impairment(orders, 2); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
	}
}

func (c *testCluster) reportCorrupt(broker int32, p PartitionID) {
	c.Faults = append(c.Faults, Fault{Kind: ReplicaCorrupt, Subject: Subject{Broker: broker, Partition: &p}})
}
