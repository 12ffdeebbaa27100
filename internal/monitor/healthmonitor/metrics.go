package healthmonitor

import (
	"context"
	"time"

	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/monitor/health"
)

// scrapeTimeout ends a scrape's check before the scrape would fall back to the previous samples, which may say healthy.
const scrapeTimeout = pollTimeout + 300*time.Millisecond

// Collect emits the cluster's health. It blocks for up to scrapeTimeout, and then emits only that it is unknown.
func (m *Monitor) Collect(emit metrics.Emit) {
	ctx, cancel := context.WithTimeout(context.Background(), scrapeTimeout)
	defer cancel()
	if !m.Serving() {
		emitStatus(emit, health.Unknown)
		return
	}
	report, err := m.Check(ctx)
	if err != nil {
		emitStatus(emit, health.Unknown)
		return
	}
	emitStatus(emit, report.Status)
	for _, kind := range health.Kinds() {
		var faults int
		if c := report.Find(kind); c != nil {
			faults = c.Faults
		}
		emit(metrics.HealthFaults, float64(faults), string(kind))
	}
	for _, condition := range health.Conditions {
		emit(metrics.HealthPartitions, float64(report.Count(condition)), string(condition))
	}
}

func emitStatus(emit metrics.Emit, current health.Status) {
	for _, status := range health.Statuses {
		emit(metrics.HealthStatus, metrics.Bool(status == current), string(status))
	}
}
