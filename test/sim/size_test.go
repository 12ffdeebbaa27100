package sim

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/test/chaos"
	"github.com/travisjeffery/jocko/test/tier"
)

// sizeLeaders is the number of partitions per broker in TestClusterSize.
const sizeLeaders = 10

// TestClusterSize takes clusters of three sizes, with the same number of partitions per broker, through the same
// phases. In each, the messages, bytes and connections of the median broker and of the busiest, which is usually the
// controller, may grow at most linearly with the number of brokers for the same amount of new metadata.
func TestClusterSize(t *testing.T) {
	tier.Integration(t)
	largest := cmp.Or(*chaos.BrokersFlag, 24)
	sizes := []int{largest / 4, largest / 2, largest}
	var costs []map[string]float64
	for _, n := range sizes {
		synctest.Test(t, func(t *testing.T) { costs = append(costs, measureCluster(t, n)) })
	}
	t.Logf("%-36s %10d %10d %10d", "brokers", sizes[0], sizes[1], sizes[2])
	for _, name := range slices.Sorted(maps.Keys(costs[0])) {
		t.Logf("%-36s %10.0f %10.0f %10.0f", name, costs[0][name], costs[1][name], costs[2][name])
		// A broker has n-1 peers. The margin is for gossip, which is random. Quadratic growth would be 4 times linear.
		linear := float64(sizes[2]-1) / float64(sizes[0]-1)
		limit := 1.5 * linear
		if name == "1 form: bytes, busiest" || name == "2 create: bytes, busiest" {
			limit *= linear // these phases write metadata for each broker, and the controller sends it to each broker
		}
		if growth := costs[2][name] / costs[0][name]; growth > limit {
			t.Errorf("%s grew %.1f times from %d to %d brokers, want at most %.1f", name, growth, sizes[0], sizes[2], limit)
		}
	}
}

// measureCluster returns the costs of a cluster of n brokers by phase, unit and broker.
func measureCluster(t *testing.T, n int) map[string]float64 {
	c := New(t, 1, n, config.Map{"cluster.join": "10.0.0.1,10.0.0.2,10.0.0.3", "min.insync.replicas": "2"})
	defer c.Close()
	costs := make(map[string]float64)
	// measure runs a phase and lets it last for the given time, so that all sizes include the same idle time.
	measure := func(phase string, length time.Duration, run func()) {
		messages, bytes, connections := make([]int, n), make([]int, n), make([]int, n)
		for i, m := range c.Machines {
			before := c.Net.Traffic(m.IP)
			messages[i], bytes[i] = -before.Messages, -before.Bytes
		}
		began := time.Now()
		run()
		if took := time.Since(began); took > length {
			t.Fatalf("%d brokers: %s took %v, want at most %v", n, phase, took, length)
		}
		time.Sleep(length - time.Since(began))
		for i, m := range c.Machines {
			after := c.Net.Traffic(m.IP)
			messages[i], bytes[i], connections[i] = messages[i]+after.Messages, bytes[i]+after.Bytes, after.Connections
		}
		for unit, counts := range map[string][]int{"messages": messages, "bytes": bytes, "connections": connections} {
			slices.Sort(counts)
			costs[fmt.Sprintf("%s: %s, median", phase, unit)] = float64(counts[n/2])
			costs[fmt.Sprintf("%s: %s, busiest", phase, unit)] = float64(counts[n-1])
		}
	}
	client := c.Client(c.Machines[:1], kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DisableIdempotentWrite())
	defer client.Close()
	admin := kadm.NewClient(client)
	awaitISRs := func(want func(isr []int32) bool) {
		for began := time.Now(); time.Since(began) < time.Minute; time.Sleep(time.Second) {
			topics, err := admin.ListTopics(t.Context(), "t")
			done := err == nil && len(topics["t"].Partitions) > 0
			topics.EachPartition(func(p kadm.PartitionDetail) { done = done && p.Leader >= 0 && want(p.ISR) })
			if done {
				return
			}
		}
	}
	full := func(isr []int32) bool { return len(isr) == 3 }

	measure("1 form", 20*time.Second, func() { c.startNumbered(t) })
	measure("2 create", 5*time.Second, func() {
		_, err := admin.CreateTopic(t.Context(), int32(sizeLeaders*n), 3, nil, "t")
		chaos.Must(t, err)
		awaitISRs(full)
	})
	measure("3 idle", 10*time.Second, func() {})
	measure("4 produce", 2*time.Second, func() {
		var records []*kgo.Record
		for p := range int32(sizeLeaders * n) {
			records = append(records, &kgo.Record{Topic: "t", Partition: p, Value: []byte("value")})
		}
		chaos.Must(t, client.ProduceSync(t.Context(), records...).FirstErr())
	})
	victim := c.Machines[n-1]
	measure("5 kill", 10*time.Second, func() {
		victim.Kill()
		awaitISRs(func(isr []int32) bool { return !slices.Contains(isr, int32(victim.Number)) })
	})
	measure("6 rejoin", 10*time.Second, func() {
		victim.Start()
		awaitISRs(full)
	})
	return costs
}
