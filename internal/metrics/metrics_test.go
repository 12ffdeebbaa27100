package metrics_test

import (
	"math"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/travisjeffery/jocko/internal/metrics"
)

func newMetrics() *metrics.Metrics {
	return metrics.New(metrics.Options{
		Build:   metrics.Build{Version: "v1", Commit: "c1", Date: "2026-01-02", Go: "go1"},
		Limits:  metrics.Limits{Topics: 3, Groups: 2, Partitions: 4},
		APIName: func(key int16) string { return map[int16]string{0: "Produce", 1: "Fetch"}[key] },
		ErrorName: func(code int16) string {
			return map[int16]string{-1: "UNKNOWN_SERVER_ERROR", 6: "NOT_LEADER_OR_FOLLOWER"}[code]
		},
	})
}

// scrape returns the body of a /metrics response.
func scrape(t *testing.T, m *metrics.Metrics) string {
	t.Helper()
	rsp := httptest.NewRecorder()
	m.Handler().ServeHTTP(rsp, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	if rsp.Code != http.StatusOK {
		t.Fatalf("scrape returned status %d: %s", rsp.Code, rsp.Body)
	}
	return rsp.Body.String()
}

// expect compares all series of the named metrics with the lines wanted.
func expect(t *testing.T, m *metrics.Metrics, want string, names ...string) {
	t.Helper()
	var got []string
	for line := range strings.Lines(scrape(t, m)) {
		name, _, _ := strings.Cut(line, "{")
		name, _, _ = strings.Cut(name, " ")
		if slices.Contains(names, name) {
			got = append(got, line)
		}
	}
	if strings.TrimSpace(strings.Join(got, "")) != strings.TrimSpace(want) {
		t.Errorf("got:\n%swant:%s", strings.Join(got, ""), want)
	}
}

func TestErrorsByCode(t *testing.T) {
	m := newMetrics()
	produce := m.API(0)
	m.API(1) // an API without requests has no series
	for _, code := range []int16{0, 6, 6, -1, math.MaxInt16, math.MinInt16} {
		produce.CountError(code)
	}
	expect(t, m, `
jocko_request_errors_total{api="Produce",error="NOT_LEADER_OR_FOLLOWER"} 2
jocko_request_errors_total{api="Produce",error="OTHER"} 2
jocko_request_errors_total{api="Produce",error="UNKNOWN_SERVER_ERROR"} 1
`, "jocko_request_errors_total", "jocko_request_duration_seconds")
}

func TestAPIReturnsSameHandle(t *testing.T) {
	m := newMetrics()
	if first, second := m.API(0), m.API(0); first != second {
		t.Error("got different handles for the same API key")
	}
}

func TestConnections(t *testing.T) {
	m := newMetrics()
	l := m.Server.Listener("PLAINTEXT")
	l.Accepted.Inc()
	l.Open.Add(1)
	for reason := metrics.ClosedByPeer; reason <= metrics.RejectedIP; reason++ {
		if reason.String() == "" {
			t.Errorf("reason %d has no name", reason)
		}
	}
	l.CountClose(metrics.ClosedIdle)
	body := scrape(t, m)
	for _, want := range []string{
		`jocko_connections{listener="PLAINTEXT"} 1`,
		`jocko_connections_closed_total{listener="PLAINTEXT",reason="idle"} 1`,
		`jocko_connections_closed_total{listener="PLAINTEXT",reason="panic"} 0`,
	} {
		if !strings.Contains(body, want+"\n") {
			t.Errorf("no line %s", want)
		}
	}
}

// TestConcurrentUse records, resolves handles and scrapes concurrently, for the race detector.
func TestConcurrentUse(t *testing.T) {
	m := newMetrics()
	var wg sync.WaitGroup
	for range 4 {
		wg.Go(func() {
			for range 100 {
				m.API(0).CountError(6)
				m.API(0).Observe(time.Microsecond)
				topic := m.Topic("t")
				topic.BytesIn.Inc()
				m.ReleaseTopic(topic)
				m.Server.Listener("A").CountClose(metrics.ClosedIdle)
			}
		})
	}
	wg.Go(func() {
		for range 10 {
			if _, err := m.Gatherer().Gather(); err != nil {
				t.Error(err)
			}
		}
	})
	wg.Wait()
	if got := m.Server.Listener("A").ClosedCount(metrics.ClosedIdle); got != 400 {
		t.Errorf("counted %d, want 400", got)
	}
}

func TestCountingDoesNotAllocate(t *testing.T) {
	m := newMetrics()
	a, topic, l := m.API(0), m.Topic("t"), m.Server.Listener("A")
	a.CountError(6) // the first allocates the slots
	n := testing.AllocsPerRun(100, func() {
		a.Observe(time.Millisecond)
		a.CountError(6)
		topic.BytesOut.Add(100)
		l.BytesOut.Add(100)
	})
	if n != 0 {
		t.Errorf("got %v allocations to count one request, want 0", n)
	}
}

func BenchmarkObserve(b *testing.B) {
	a := newMetrics().API(0)
	b.ReportAllocs()
	for i := range b.N {
		a.Observe(time.Duration(i))
	}
}

func TestTwoBrokersInOneProcess(t *testing.T) {
	for range 50 {
		m := newMetrics()
		m.Value(metrics.PurgatoryRequests, func() float64 { return 3 }, "Produce")
		m.Value(metrics.PurgatoryRequests, func() float64 { return 4 }, "Fetch")
		expect(t, m, `
jocko_purgatory_requests{api="Fetch"} 4
jocko_purgatory_requests{api="Produce"} 3
`, "jocko_purgatory_requests")
	}
}

func TestHandlerServesText(t *testing.T) {
	m := newMetrics()
	m.Flush.Observe(time.Millisecond)
	body := scrape(t, m)
	for _, want := range []string{
		`jocko_build_info{commit="c1",date="2026-01-02",go="go1",version="v1"} 1`,
		"jocko_log_flush_duration_seconds_count 1",
		"go_goroutines", "jocko_handler_panics_total 0",
	} {
		if !strings.Contains(body, want) {
			t.Errorf("no %q in\n%s", want, body)
		}
	}
}

// TestDuplicateSeriesFailsScrape checks that two sources for one series, which is a bug, cause an error.
func TestDuplicateSeriesFailsScrape(t *testing.T) {
	m := newMetrics()
	m.Value(metrics.Topics, func() float64 { return 1 })
	m.Value(metrics.Topics, func() float64 { return 2 })
	if _, err := m.Gatherer().Gather(); err == nil {
		t.Error("a duplicate series was accepted")
	}
}
