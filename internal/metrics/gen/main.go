// Command gen generates the metrics reference from the declarations in package metrics. Its tables list exactly the
// declared metrics, each with its type, labels, unit and meaning.
package main

import (
	_ "embed"
	"fmt"
	"os"
	"strings"

	"github.com/travisjeffery/jocko/internal/metrics"
)

func main() {
	if len(os.Args) != 2 {
		fmt.Fprintln(os.Stderr, "usage: gen FILE")
		os.Exit(2)
	}
	if err := os.WriteFile(os.Args[1], []byte(page()), 0o644); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

//go:embed intro.txt
var intro string

var sectionIntros = map[string]string{
	"kafka_exporter": "These metrics describe the whole cluster, and are served only at " +
		"[`/metrics/kafka-exporter`](health.md#kafka_exporters-metrics).\n\n",
}

// page returns the whole document.
func page() string {
	var b strings.Builder
	b.WriteString(intro)
	section := ""
	for _, m := range append(metrics.All(), metrics.ExporterMetrics()...) {
		if m.Section != section {
			section = m.Section
			fmt.Fprintf(&b, "\n## %s\n\n", section)
			b.WriteString(sectionIntros[section])
			b.WriteString("| metric | type | labels | unit | meaning | Kafka |\n")
			b.WriteString("|---|---|---|---|---|---|\n")
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s | %s |\n",
			m.Name, m.Kind, list(m.Labels), unit(m), m.Help, code(m.Kafka))
	}
	return b.String()
}

// units maps name suffixes, without _total, to units.
var units = []struct{ suffix, unit string }{
	{"_timestamp_seconds", "Unix time, seconds"},
	{"_seconds", "seconds"},
	{"_bytes", "bytes"},
	{"_ratio", "0 to 1"},
	{"_info", ""},
	{"_records", "records"},
	{"_offset", "offset"},
	{"_high_watermark", "offset"},
	{"_index", "index"},
	{"_id", "node id"},
	{"_leader", "node id"},
	{"_term", "term"},
}

// unit derives a metric's unit from its name. Metrics without a unit suffix are counts or booleans.
func unit(m *metrics.Metric) string {
	name := strings.TrimSuffix(m.Name, "_total")
	for _, u := range units {
		if strings.HasSuffix(name, u.suffix) {
			return u.unit
		}
	}
	if strings.HasPrefix(m.Help, "1 if ") || strings.HasPrefix(m.Help, "1 while ") {
		return "0 or 1"
	}
	return "count"
}

func list(labels []string) string {
	out := make([]string, len(labels))
	for i, l := range labels {
		out[i] = code(l)
	}
	return strings.Join(out, ", ")
}

func code(s string) string {
	if s == "" {
		return ""
	}
	return "`" + s + "`"
}
