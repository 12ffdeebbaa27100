package main

import (
	"bufio"
	"fmt"
	"maps"
	"net/http"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/interop/brokers"
	"github.com/travisjeffery/jocko/interop/wire"
	"github.com/travisjeffery/jocko/test/tier"
)

// costs holds the brokers' counters since startup, or the limits per request.
type costs struct {
	syscalls float64 // reads and writes
	mallocs  float64 // heap objects
	bytes    float64 // heap bytes
	rpcs     float64 // requests to other nodes
}

// limitsByMode holds the limits for jockoCaching, and for jocko, which also writes to the journal.
type limitsByMode map[string]costs

// forEachMode runs test with write caching and with the default.
func forEachMode(t *testing.T, test func(t *testing.T, mode string, opt brokers.Options)) {
	for _, mode := range []string{jockoCaching, jocko} {
		t.Run(mode, func(t *testing.T) {
			config := map[string]string{"group.initial.rebalance.delay.ms": "0"}
			maps.Copy(config, brokerVariants[mode].config)
			test(t, mode, brokers.Options{Dir: t.TempDir(), Admin: true, Config: config})
		})
	}
}

// gates lists the requests whose cost is bounded. Timings on a shared machine cannot detect a small regression, but
// these counts can.
var gates = []struct {
	name   string
	open   func(t *testing.T, addr string) (request func() error)
	limits limitsByMode
}{
	// The frame counts as heap bytes until the tail ring is full and starts recycling frames.
	{"produce", gateProduce, limitsByMode{jockoCaching: {5, 6, 4096, 0}, jocko: {5, 6, 4096, 0}}},
	// Measured: 2.9 to 3.2 calls (read, append, write), 26.3 objects, 1.3 KB. A third of the objects are for the
	// round trip to the coordinator's goroutine. The rest are the request's strings and the response. The journal adds one
	// call, 5 objects and 0.3 KB.
	{"OffsetCommit", gateOffsetCommit, limitsByMode{jockoCaching: {4, 28, 1600, 0}, jocko: {5, 33, 2000, 0}}},
	// Measured: 1.9 to 2.1 calls (read, write), 13.3 objects, 0.55 KB. Resetting the member's session timer accounts
	// for four objects.
	{"Heartbeat", gateHeartbeat, limitsByMode{jockoCaching: {3, 15, 700, 0}, jocko: {3, 15, 700, 0}}},
}

// TestCostPerRequest counts system calls and allocations over requests, one at a time, on one
// connection.
func TestCostPerRequest(t *testing.T) { forEachMode(t, testCostPerRequest) }

func testCostPerRequest(t *testing.T, mode string, opt brokers.Options) {
	b, err := brokers.Start(t.Context(), brokers.Jocko, opt)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Kill()
	if err := wire.CreateTopic(t.Context(), b.Addr, "gate", 1, nil); err != nil {
		t.Fatal(err)
	}
	for _, g := range gates {
		t.Run(g.name, func(t *testing.T) { checkCosts(t, g.open(t, b.Addr), 20_000, g.limits[mode], b) })
	}
}

// TestCostPerReplicatedProduce counts the work of three brokers for records that are produced one at a time with
// acks=all. Each needs one Fetch per follower; the high watermark is sent with the next record.
func TestCostPerReplicatedProduce(t *testing.T) { forEachMode(t, testCostPerReplicatedProduce) }

func testCostPerReplicatedProduce(t *testing.T, mode string, opt brokers.Options) {
	all, err := brokers.StartCluster(t.Context(), brokers.Jocko, 3, opt)
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range all {
		defer b.Kill()
	}
	if err := wire.CreateReplicated(t.Context(), all[0].Addr, "gate", 1, 3, nil); err != nil {
		t.Fatal(err)
	}
	leaders, err := wire.Leaders(t.Context(), all[0].Addr, "gate", 1)
	if err != nil {
		t.Fatal(err)
	}
	// Measured: 17 calls, 66 objects, 7.3 KB. With the journal, a quick disk has 21 calls, 84 objects and 7.6 KB. On a slower one, each
	// follower reports its flush in a second request, which makes 34 calls, 142 objects and 11.5 KB.
	limits := limitsByMode{jockoCaching: {21, 75, 9000, 2.2}, jocko: {41, 160, 14_000, 4.4}}
	checkCosts(t, produceOne(t, leaders[0], -1), 10_000, limits[mode], all...)
}

// checkCosts calls request n times and fails if the brokers' mean cost per call exceeds limit.
func checkCosts(t *testing.T, request func() error, n int, limit costs, all ...*brokers.Broker) {
	t.Helper()
	var before costs
	for i := -1000; i < n; i++ { // the first calls warm up pools and create files
		if i == 0 {
			before = countCosts(t, all)
		}
		if err := request(); err != nil {
			t.Fatal(err)
		}
	}
	compareCosts(t, float64(n), before, countCosts(t, all), limit)
}

func gateProduce(t *testing.T, addr string) func() error { return produceOne(t, addr, 1) }

// produceOne returns a function that produces one record of 1 KiB and waits for its acknowledgement.
func produceOne(t *testing.T, addr string, acks int16) func() error {
	s, err := newSingleProducer(addr, "gate", 0, acks, 1024, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.close)
	return func() error {
		if err := s.send(); err != nil {
			return err
		}
		return s.ack()
	}
}

func gateOffsetCommit(t *testing.T, addr string) func() error {
	cs, err := newCommitters(t.Context(), addr, "gate", 1, 1)
	t.Cleanup(cs.close)
	if err != nil {
		t.Fatal(err)
	}
	return cs[0].next
}

// gateHeartbeat returns a function that sends a heartbeat for a group's only member.
func gateHeartbeat(t *testing.T, addr string) func() error {
	if err := findCoordinator(t.Context(), addr, "gate"); err != nil {
		t.Fatal(err)
	}
	c, err := wire.Dial(addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	m := &classicMember{
		c: c, group: "gate", topics: map[string]int32{"gate": 1}, balancer: kgo.RangeBalancer(),
		generation: -1,
	}
	if _, err := m.rejoin(t.Context()); err != nil {
		t.Fatal(err)
	}
	return m.sendHeartbeat
}

func compareCosts(t *testing.T, n float64, before, after, limit costs) {
	t.Helper()
	for _, c := range []struct {
		name            string
		from, to, limit float64
	}{
		{"system calls", before.syscalls, after.syscalls, limit.syscalls},
		{"heap objects", before.mallocs, after.mallocs, limit.mallocs},
		{"heap bytes", before.bytes, after.bytes, limit.bytes},
		{"inter-node requests", before.rpcs, after.rpcs, limit.rpcs},
	} {
		per := (c.to - c.from) / n
		t.Logf("%s per request: %.2f", c.name, per)
		if per > c.limit {
			t.Errorf("got %.2f %s per request, want at most %g", per, c.name, c.limit)
		}
		if per <= 0 && c.limit > 0 {
			t.Errorf("%s did not change: the count is wrong", c.name)
		}
	}
}

func countCosts(t *testing.T, all []*brokers.Broker) (sum costs) {
	t.Helper()
	for _, b := range all {
		c := countBrokerCosts(t, b)
		sum = costs{sum.syscalls + c.syscalls, sum.mallocs + c.mallocs, sum.bytes + c.bytes, sum.rpcs + c.rpcs}
	}
	return sum
}

func countBrokerCosts(t *testing.T, b *brokers.Broker) costs {
	t.Helper()
	io, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", b.PID()))
	if err != nil {
		tier.Missing(t, "system call counts are unavailable on this kernel: %v", err)
	}
	resp, err := http.Get("http://" + b.AdminAddr + "/metrics")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	metrics := map[string]float64{}
	for s := bufio.NewScanner(resp.Body); s.Scan(); {
		name, value, ok := strings.Cut(s.Text(), " ")
		if x, err := strconv.ParseFloat(value, 64); ok && err == nil {
			metrics[name] = x
		}
	}
	calls := 0.0
	for line := range strings.SplitSeq(string(io), "\n") {
		name, value, _ := strings.Cut(line, ": ")
		if x, err := strconv.ParseFloat(value, 64); err == nil && (name == "syscr" ||
			name == "syscw") {
			calls += x
		}
	}
	return costs{
		syscalls: calls, mallocs: metrics["go_memstats_mallocs_total"],
		bytes: metrics["go_memstats_alloc_bytes_total"], rpcs: metrics["jocko_cluster_calls_total"],
	}
}
