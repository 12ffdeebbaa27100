package metrics

import (
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/travisjeffery/jocko/internal/base/preview"
)

// Kind is a Prometheus metric type.
type Kind string

// The kinds of metrics.
const (
	CounterKind   Kind = "counter"
	GaugeKind     Kind = "gauge"
	HistogramKind Kind = "histogram"
)

// Metric is the declaration of a metric. Both the exposition and the metrics reference are generated from it, so
// they cannot disagree.
type Metric struct {
	Name   string
	Help   string // what is counted and in which unit
	Kind   Kind
	Labels []string
	Kafka  string // equivalent JMX bean, or "" if Kafka has none
	// Section is the heading under which the metrics reference lists the metric.
	Section string

	desc *prometheus.Desc
}

// declared holds all metrics in declaration order.
var declared []*Metric

// All returns the declared metrics, excluding those of the Go runtime and the process.
func All() []*Metric { return slices.Clone(declared) }

// A section declares metrics under one heading of the metrics reference.
type section string

func (s section) counter(name, kafka, help string, labels ...string) *Metric {
	return s.declare(CounterKind, name, kafka, help, labels)
}

func (s section) gauge(name, kafka, help string, labels ...string) *Metric {
	return s.declare(GaugeKind, name, kafka, help, labels)
}

func (s section) histogram(name, kafka, help string, labels ...string) *Metric {
	return s.declare(HistogramKind, name, kafka, help, labels)
}

func (s section) declare(kind Kind, name, kafka, help string, labels []string) *Metric {
	m := &Metric{
		Name: name, Help: help, Kind: kind, Labels: labels, Kafka: kafka, Section: string(s),
		desc: prometheus.NewDesc(name, help, labels, nil),
	}
	declared = append(declared, m)
	return m
}

// inPreview marks a metric that is being declared as a part of a preview, in its help text and so in the metrics reference.
func (m *Metric) inPreview(f preview.Feature) *Metric {
	m.Help += " " + f.Notice()
	m.desc = prometheus.NewDesc(m.Name, m.Help, m.Labels, nil)
	return m
}

// valueType converts the metric's kind to the client library's type.
func (m *Metric) valueType() prometheus.ValueType {
	if m.Kind == CounterKind {
		return prometheus.CounterValue
	}
	return prometheus.GaugeValue
}
