// Package metrics implements a broker's Prometheus metrics.
//
// The main type is Metrics. Each broker has its own registry rather than the global one, so that several brokers can
// run in one process. The invariants are:
//
//   - Recording on the hot path costs one or two atomic additions on a handle that was resolved in advance (an API,
//     a topic or a listener). Labels are assembled only during a scrape.
//   - Every metric is declared once, in list_*.go, together with its documentation.
//   - Cardinality is bounded. Labels are either small sets (APIs, error codes, listeners, log directories, states)
//     or are capped by Limits (topics, groups, partitions). No label is taken directly from a client.
//     ExporterHandler is the exception: it has series for every partition and group.
package metrics

//go:generate go run ./gen ../../docs/reference/metrics.md

import (
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
)

// maxScrapes bounds concurrent scrapes. Each one visits every partition, and more than a few indicate a
// misconfiguration.
const maxScrapes = 4

// Options configures Metrics. The name functions keep this package independent of the protocol. If one is nil,
// numbers are used as labels.
type Options struct {
	Build     Build
	APIName   func(key int16) string  // "Produce"
	ErrorName func(code int16) string // "NOT_LEADER_OR_FOLLOWER"
	Limits    Limits
}

// Build holds the labels of jocko_build_info.
type Build struct{ Version, Commit, Date, Go string }

// Limits bounds the series whose number grows with the cluster's contents. A limit of 0 disables them.
type Limits struct {
	Topics     int // metrics.topics.max: topics with their own series
	Groups     int // metrics.groups.max: group and topic pairs with their own series
	Partitions int // metrics.partitions.max: partition count above which per-partition series are omitted
}

// Metrics is one broker's registry and the handles into it. All methods are safe for concurrent
// use.
type Metrics struct {
	opt      Options
	registry *prometheus.Registry

	// Server holds the client connection metrics.
	Server Server

	// Admission counts the connections that any listener has rejected.
	Admission Admission

	// RPC holds the inter-node RPC metrics.
	RPC RPC

	// Flush records the duration of log fsyncs.
	Flush Histogram

	// FetchWork records the durations of clients' fetches without their wait for records, for package history.
	FetchWork Histogram

	mu         sync.Mutex
	apis       map[int16]*API
	topics     map[string]*Topic
	labelled   int // number of topics with their own series
	released   topicCounts
	histograms []registeredHistogram
	sources    []func(Emit)
	slow       []*slowSource
}

// New returns a registry with the build, Go runtime and process metrics and its own counters. Other metrics are
// added by registering sources.
func New(opt Options) *Metrics {
	m := &Metrics{
		opt:      opt,
		registry: prometheus.NewRegistry(),
		apis:     make(map[int16]*API),
		topics:   make(map[string]*Topic),
	}
	m.Server.listeners = make(map[string]*Listener)
	m.Histogram(LogFlushDuration, &m.Flush)
	b := opt.Build
	m.Value(BuildInfo, func() float64 { return 1 }, b.Version, b.Commit, b.Date, b.Go)
	m.registry.MustRegister(
		collectors.NewGoCollector(),
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		(*collector)(m),
	)
	return m
}

// Limits returns the cardinality limits that sources must respect.
func (m *Metrics) Limits() Limits { return m.opt.Limits }

// Handler returns an HTTP handler that serves the registry in Prometheus exposition formats.
func (m *Metrics) Handler() http.Handler {
	return promhttp.HandlerFor(m.registry, promhttp.HandlerOpts{
		MaxRequestsInFlight: maxScrapes,
		ErrorHandling:       promhttp.ContinueOnError,
	})
}

// Gatherer returns the registry, for tests and for exporting metrics by other means.
func (m *Metrics) Gatherer() prometheus.Gatherer { return m.registry }

// Counter is a monotonically increasing counter. The zero value is ready to use.
type Counter struct{ n atomic.Uint64 }

// Inc adds one.
func (c *Counter) Inc() { c.n.Add(1) }

// Add adds n, which must not be negative.
func (c *Counter) Add(n int) { c.n.Add(uint64(n)) }

// Load returns the count.
func (c *Counter) Load() uint64 { return c.n.Load() }

func (c *Counter) value() float64 { return float64(c.Load()) }

// Bool returns 1 if b is true and 0 otherwise.
func Bool(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
