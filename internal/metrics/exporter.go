package metrics

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"strconv"
	"strings"
)

// Cluster is the state of a whole cluster, from which kafka_exporter's metrics are derived.
type Cluster struct {
	Brokers []ClusterBroker // those that are not fenced
	Topics  []*ClusterTopic
	Groups  []ClusterGroup
	// UnknownShards counts the partitions of __consumer_offsets whose groups are missing.
	UnknownShards int
}

// ClusterBroker is a broker and the host:port of one of its listeners.
type ClusterBroker struct {
	ID      int32
	Address string
}

// ClusterTopic is a topic with its partitions, by index.
type ClusterTopic struct {
	Name       string
	Partitions []ClusterPartition
}

// ClusterPartition is the state of a partition.
type ClusterPartition struct {
	Leader           int32 // -1 for none
	IsPreferred      bool  // the leader is the first replica
	Replicas, InSync int
	Start, End       int64 // the log start offset and the high watermark; -1 if unknown
}

// ClusterGroup is a group with the topics in which it has committed an offset.
type ClusterGroup struct {
	ID      string
	Members int
	// Committed has an offset for each of a topic's partitions, or -1.
	Committed map[*ClusterTopic][]int64
}

// emitSeries reports one series of the metric that is being written.
type emitSeries func(value int64, labels ...string)

// An exporterMetric is a gauge that is derived from a Cluster.
type exporterMetric struct {
	Metric
	collect func(*Cluster, emitSeries)
}

// ExporterMetrics returns the declarations of the metrics that ExporterHandler serves.
func ExporterMetrics() (all []*Metric) {
	for i := range exporterMetrics {
		all = append(all, &exporterMetrics[i].Metric)
	}
	return all
}

// ExporterHandler returns an HTTP handler that serves kafka_exporter's metrics in the Prometheus text format. It calls
// describe for each request, and responds with 503 if that fails.
//
// Limits do not apply, because an alert on a missing series never fires. The series are written as they are computed,
// since a registry would hold all of them in memory. A limit of 0 hides the names of topics or groups, and so disables
// the handler.
func (m *Metrics) ExporterHandler(describe func(context.Context) (*Cluster, error)) http.Handler {
	scrapes := make(chan struct{}, maxScrapes)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if m.opt.Limits.Topics == 0 || m.opt.Limits.Groups == 0 {
			http.Error(w, "disabled, because metrics.topics.max or metrics.groups.max is 0", http.StatusNotFound)
			return
		}
		select {
		case scrapes <- struct{}{}:
			defer func() { <-scrapes }()
		default:
			http.Error(w, "too many concurrent scrapes", http.StatusServiceUnavailable)
			return
		}
		cluster, err := describe(r.Context())
		if err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		writeExporterMetrics(w, cluster)
	})
}

var labelEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// writeExporterMetrics ignores write errors, which occur only if the scraper has disconnected.
func writeExporterMetrics(to io.Writer, c *Cluster) {
	w := bufio.NewWriterSize(to, 32<<10)
	for _, m := range exporterMetrics {
		_, _ = w.WriteString("# HELP " + m.Name + " " + m.Help + "\n# TYPE " + m.Name + " gauge\n")
		m.collect(c, func(value int64, labels ...string) {
			_, _ = w.Write(appendSeries(w.AvailableBuffer(), &m.Metric, value, labels))
		})
	}
	_ = w.Flush()
}

func appendSeries(b []byte, m *Metric, value int64, labels []string) []byte {
	b = append(b, m.Name...)
	separator := "{"
	for i, label := range labels {
		b = append(b, separator+m.Labels[i]+`="`...)
		b = append(b, labelEscaper.Replace(label)...)
		separator = `",`
	}
	if len(labels) > 0 {
		b = append(b, `"}`...)
	}
	b = append(b, ' ')
	b = strconv.AppendInt(b, value, 10)
	return append(b, '\n')
}
