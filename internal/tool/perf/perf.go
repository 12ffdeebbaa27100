// Package perf generates load on a Kafka cluster and measures its throughput and latency.
//
// Producer, Consumer and LatencyTest each run once. Their Progress methods may be called while they run.
package perf

import "time"

// Result is the outcome of a test, and the JSON output of a perf command. Fields that do not apply are omitted.
type Result struct {
	Test             string       `json:"test"` // produce, consume or latency
	Topic            string       `json:"topic"`
	Records          int64        `json:"records"`
	Bytes            int64        `json:"bytes"` // of values (and keys)
	Seconds          float64      `json:"seconds"`
	RecordsPerSecond float64      `json:"records_per_second"`
	BytesPerSecond   float64      `json:"bytes_per_second"`
	Failed           int64        `json:"failed,omitempty"`
	Latency          *Percentiles `json:"latency_ms,omitempty"`
	// Late is the delay between a record's scheduled time and its submission to the client.
	Late *Percentiles `json:"late_ms,omitempty"`
}

// Percentiles summarizes durations, in milliseconds.
type Percentiles struct {
	Mean  float64 `json:"mean"`
	P50   float64 `json:"p50"`
	P90   float64 `json:"p90"`
	P99   float64 `json:"p99"`
	P999  float64 `json:"p99_9"`
	P9999 float64 `json:"p99_99"`
	Max   float64 `json:"max"`
}

func newResult(test, topic string, records, bytes int64, took time.Duration) *Result {
	seconds := max(took.Seconds(), 1e-9)
	return &Result{
		Test: test, Topic: topic, Records: records, Bytes: bytes, Seconds: seconds,
		RecordsPerSecond: float64(records) / seconds, BytesPerSecond: float64(bytes) / seconds,
	}
}

func newPercentiles(h *histogram) *Percentiles {
	ms := func(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
	return &Percentiles{
		Mean: ms(h.mean()), P50: ms(h.quantile(0.5)), P90: ms(h.quantile(0.9)),
		P99:  ms(h.quantile(0.99)),
		P999: ms(h.quantile(0.999)), P9999: ms(h.quantile(0.9999)), Max: ms(h.max),
	}
}

// Progress is the state of a running test.
type Progress struct {
	Records, Bytes int64
	P50, P99       time.Duration // of the latency; 0 if the test does not measure it
}
