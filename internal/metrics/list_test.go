package metrics

import (
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil/promlint"
)

// everySeries emits one series of each declared metric.
func everySeries() *Metrics {
	m := New(Options{Limits: Limits{Topics: 1, Groups: 1, Partitions: 1}})
	m.API(0).Observe(0)
	m.API(0).CountError(1)
	topic := m.Topic("t")
	for _, tm := range topicMetrics {
		tm.counter(&topic.topicCounts).Inc()
	}
	m.Server.Listener("A").CountClose(ClosedIdle)
	m.GroupCoordinator(new(Groups), GroupKind{"classic", "Stable"})
	m.Histogram(MetadataPropose, new(Histogram))
	m.Histogram(MetadataApply, new(Histogram))
	have := make(map[string]bool)
	families, _ := m.Gatherer().Gather()
	for _, f := range families {
		have[f.GetName()] = true
	}
	for _, d := range All() {
		if !have[d.Name] {
			m.Value(d, func() float64 { return 1 }, make([]string, len(d.Labels))...)
		}
	}
	return m
}

// TestNamesFollowPrometheusConventions lints all metrics: base units, _total only on counters, no misplaced unit or
// type, and help text.
func TestNamesFollowPrometheusConventions(t *testing.T) {
	families, err := everySeries().Gatherer().Gather()
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for _, f := range families {
		if strings.HasPrefix(f.GetName(), "jocko_") {
			found++
		}
	}
	if found != len(All()) {
		t.Errorf("got %d exposed metrics, want the %d declared", found, len(All()))
	}
	problems, err := promlint.NewWithMetricFamilies(families).Lint()
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		t.Errorf("%s: %s", p.Metric, p.Text)
	}
}

var bean = regexp.MustCompile(`^kafka\.[a-z.]+:type=[A-Za-z-]+,?`)

// TestDeclarations checks that names are unique, help texts are sentences and JMX beans are well formed.
func TestDeclarations(t *testing.T) {
	seen := make(map[string]bool)
	for _, m := range All() {
		if seen[m.Name] {
			t.Errorf("%s is declared twice", m.Name)
		}
		seen[m.Name] = true
		if !strings.HasPrefix(m.Name, "jocko_") {
			t.Errorf("%s lacks the jocko_ prefix", m.Name)
		}
		if !strings.HasSuffix(m.Help, ".") || strings.ContainsAny(m.Help, "|\n`") {
			t.Errorf("%s: help %q is not a plain sentence", m.Name, m.Help)
		}
		if m.Kafka != "" && !bean.MatchString(m.Kafka) {
			t.Errorf("%s: %q is not a JMX bean", m.Name, m.Kafka)
		}
		for _, l := range m.Labels {
			if strings.Contains(l, "client") {
				t.Errorf("%s: label %s has client-controlled values", m.Name, l)
			}
		}
	}
}
