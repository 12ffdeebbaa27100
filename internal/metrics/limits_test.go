package metrics_test

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"github.com/travisjeffery/jocko/internal/metrics"
)

func TestTopicHandles(t *testing.T) {
	m := newMetrics()
	a, b := m.Topic("orders"), m.Topic("orders")
	a.BytesIn.Add(10)
	b.BytesIn.Add(5)
	names := []string{
		"jocko_topic_produced_bytes_total",
		"jocko_topic_fetched_bytes_total",
		"jocko_produced_bytes_total",
	}
	const want = `
jocko_produced_bytes_total 15
jocko_topic_produced_bytes_total{topic="orders"} 15
`
	expect(t, m, want, names...)
	m.ReleaseTopic(a)
	expect(t, m, want, names...)
	m.ReleaseTopic(b)
	expect(t, m, "jocko_produced_bytes_total 15", names...) // totals never decrease

	recreated := m.Topic("orders") // deleted and created again: counts from zero
	recreated.BytesIn.Inc()
	b.BytesIn.Inc()
	expect(t, m, `
jocko_produced_bytes_total 16
jocko_topic_produced_bytes_total{topic="orders"} 1
`, names...)

	defer func() {
		if recover() == nil {
			t.Error("an extra ReleaseTopic did not panic")
		}
	}()
	m.ReleaseTopic(b)
}

// TestTopicsAboveTheLimit checks that a topic has series either for its whole lifetime or never, so that its
// counters do not jump.
func TestTopicsAboveTheLimit(t *testing.T) {
	m := newMetrics() // three topics
	var topics []*metrics.Topic
	for i := range 5 {
		topic := m.Topic(fmt.Sprint("t", i))
		topic.MessagesIn.Add(i + 1)
		topics = append(topics, topic)
	}
	names := []string{
		"jocko_topic_produced_records_total", "jocko_produced_records_total",
		"jocko_metrics_topics_without_series",
	}
	expect(t, m, `
jocko_metrics_topics_without_series 2
jocko_produced_records_total 15
jocko_topic_produced_records_total{topic="t0"} 1
jocko_topic_produced_records_total{topic="t1"} 2
jocko_topic_produced_records_total{topic="t2"} 3
`, names...)
	m.ReleaseTopic(topics[1])
	m.Topic("t5").MessagesIn.Add(7)
	expect(t, m, `
jocko_metrics_topics_without_series 2
jocko_produced_records_total 22
jocko_topic_produced_records_total{topic="t0"} 1
jocko_topic_produced_records_total{topic="t2"} 3
jocko_topic_produced_records_total{topic="t5"} 7
`, names...)
}

// lags yields groups g0, g1, ..., where group i has committed offsets in i+1 partitions and lags by 10 records in
// each.
func lags(groups int) func() metrics.Lags {
	var all []metrics.Lag
	for g := range groups {
		for p := range g + 1 {
			l := metrics.Lag{Group: fmt.Sprint("g", g), Topic: "t", Partition: int32(p), Committed: 5, Records: 10, AgeMs: 1500}
			if p == 1 { // the leader does not respond
				l.Records, l.AgeMs = -1, -1
			}
			all = append(all, l)
		}
	}
	return func() metrics.Lags { return metrics.ListedLags(all...) }
}

func TestLagSeriesWithinLimits(t *testing.T) {
	m := newMetrics() // two pairs, four partitions
	m.Offsets(lags(2))
	expectPrefix(t, m, `
jocko_group_lag_max_records{group="g0",topic="t"} 10
jocko_group_lag_max_records{group="g1",topic="t"} 10
jocko_group_lag_records{group="g0",topic="t"} 10
jocko_group_lag_records{group="g1",topic="t"} 10
jocko_group_lag_seconds{group="g0",topic="t"} 1.5
jocko_group_lag_seconds{group="g1",topic="t"} 1.5
jocko_group_lag_unknown_coordinator_partitions 0
jocko_group_lag_unknown_partitions{group="g0",topic="t",unit="records"} 0
jocko_group_lag_unknown_partitions{group="g0",topic="t",unit="seconds"} 0
jocko_group_lag_unknown_partitions{group="g1",topic="t",unit="records"} 1
jocko_group_lag_unknown_partitions{group="g1",topic="t",unit="seconds"} 1
jocko_group_offsets 3
jocko_group_partition_committed_offset{group="g0",partition="0",topic="t"} 5
jocko_group_partition_committed_offset{group="g1",partition="0",topic="t"} 5
jocko_group_partition_committed_offset{group="g1",partition="1",topic="t"} 5
jocko_group_partition_lag_records{group="g0",partition="0",topic="t"} 10
jocko_group_partition_lag_records{group="g1",partition="0",topic="t"} 10
jocko_group_partition_lag_seconds{group="g0",partition="0",topic="t"} 1.5
jocko_group_partition_lag_seconds{group="g1",partition="0",topic="t"} 1.5
`, "jocko_group_")
	expect(t, m, "jocko_metrics_groups_without_series 0", "jocko_metrics_groups_without_series")
}

// TestLagSeriesAboveLimits checks that the groups with the largest lag keep their series, and that per-partition
// series are dropped.
func TestLagSeriesAboveLimits(t *testing.T) {
	m := newMetrics()
	m.Offsets(lags(4))
	expectPrefix(t, m, `
jocko_group_lag_max_records{group="g2",topic="t"} 10
jocko_group_lag_max_records{group="g3",topic="t"} 10
jocko_group_lag_records{group="g2",topic="t"} 20
jocko_group_lag_records{group="g3",topic="t"} 30
jocko_group_lag_seconds{group="g2",topic="t"} 1.5
jocko_group_lag_seconds{group="g3",topic="t"} 1.5
jocko_group_lag_unknown_coordinator_partitions 0
jocko_group_lag_unknown_partitions{group="g2",topic="t",unit="records"} 1
jocko_group_lag_unknown_partitions{group="g2",topic="t",unit="seconds"} 1
jocko_group_lag_unknown_partitions{group="g3",topic="t",unit="records"} 1
jocko_group_lag_unknown_partitions{group="g3",topic="t",unit="seconds"} 1
jocko_group_offsets 10
`, "jocko_group_")
	expect(t, m, "jocko_metrics_groups_without_series 2", "jocko_metrics_groups_without_series")
}

// expectPrefix compares all series whose names begin with a prefix with the lines wanted.
func expectPrefix(t *testing.T, m *metrics.Metrics, want, prefix string) {
	t.Helper()
	var got strings.Builder
	for line := range strings.Lines(scrape(t, m)) {
		if strings.HasPrefix(line, prefix) {
			got.WriteString(line)
		}
	}
	if strings.TrimSpace(got.String()) != strings.TrimSpace(want) {
		t.Errorf("got:\n%swant:%s", got.String(), want)
	}
}

func TestLongGroupIDsAreShortened(t *testing.T) {
	m := newMetrics()
	long := strings.Repeat("g", 30_000)
	m.Offsets(func() metrics.Lags {
		return metrics.ListedLags(metrics.Lag{Group: long, Topic: "t", Records: 1}, metrics.Lag{Group: "a\xff", Topic: "t", Records: 2})
	})
	series := func(prefix, id string, lag int) string {
		hash := sha256.Sum256([]byte(id))
		return fmt.Sprintf("jocko_group_lag_records{group=\"%s~%x\",topic=\"t\"} %d\n", prefix, hash[:12], lag)
	}
	expect(t, m, series("a?", "a\xff", 2)+series(long[:256], long, 1), "jocko_group_lag_records")
}
