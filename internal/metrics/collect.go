package metrics

import "github.com/prometheus/client_golang/prometheus"

// Emit reports one series during a scrape. Label values must be in declaration order. Emitting two series with the
// same labels fails the scrape.
type Emit func(m *Metric, value float64, labels ...string)

// Collect registers a source that is called on every scrape. The source must not block, except on briefly held
// locks.
func (m *Metrics) Collect(source func(Emit)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sources = append(m.sources, source)
}

// Value registers a single series whose value is read on every scrape.
func (m *Metrics) Value(metric *Metric, value func() float64, labels ...string) {
	m.Collect(func(emit Emit) { emit(metric, value(), labels...) })
}

// collector is the prometheus.Collector for all declared metrics.
type collector Metrics

// Describe implements prometheus.Collector.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, m := range declared {
		ch <- m.desc
	}
}

// Collect implements prometheus.Collector. It calls the sources without the lock, because they take
// locks of their own.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	m := (*Metrics)(c)
	m.mu.Lock()
	histograms, sources, slow := m.histograms, m.sources, m.slow
	m.mu.Unlock()
	emit := func(m *Metric, value float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(m.desc, m.valueType(), value, labels...)
	}
	for _, h := range histograms {
		ch <- h.histogram.metric(h.metric.desc)
	}
	m.collectAPIs(emit, ch)
	m.collectTopics(emit)
	m.Server.collect(emit)
	m.Admission.collect(emit)
	m.RPC.collect(emit)
	for _, source := range sources {
		source(emit)
	}
	emit(StaleSources, float64(collectSlow(slow, emit)))
}
