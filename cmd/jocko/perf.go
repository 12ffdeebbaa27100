package main

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/tool/client"
	"github.com/travisjeffery/jocko/internal/tool/perf"
)

func newPerf() *cobra.Command {
	return commandGroup("perf", "Measure throughput and latency of a cluster", newPerfProduce(),
		newPerfConsume(), newPerfLatency())
}

func printPerfResult(w io.Writer, format outputFormat, r *perf.Result) error {
	if format.json() {
		return writeJSON(w, r)
	}
	_, err := fmt.Fprintf(w, "%s %s: %s, %s in %.3f s (%s/s, %.0f records/s)\n", r.Test, r.Topic,
		client.Plural(r.Records, "record"), config.HumanBytes(r.Bytes),
		r.Seconds, config.HumanBytes(int64(r.BytesPerSecond)), r.RecordsPerSecond)
	if r.Latency != nil && err == nil {
		_, err = fmt.Fprintf(w, "latency  %s\n", formatPercentiles(r.Latency))
	}
	if r.Late != nil && err == nil {
		_, err = fmt.Fprintf(w, "late     %s\n", formatPercentiles(r.Late))
	}
	return err
}

func formatPercentiles(l *perf.Percentiles) string {
	return fmt.Sprintf(
		"p50 %.3f  p90 %.3f  p99 %.3f  p99.9 %.3f  p99.99 %.3f  max %.3f  mean %.3f ms", l.P50,
		l.P90, l.P99, l.P999, l.P9999, l.Max, l.Mean)
}

// formatThroughput formats the totals and the rate of a test that started at began.
func formatThroughput(p perf.Progress, began time.Time) string {
	return fmt.Sprintf("%s, %s (%s)", client.Plural(p.Records, "record"), config.HumanBytes(p.Bytes),
		formatRate(p.Records, p.Bytes, time.Since(began)))
}
