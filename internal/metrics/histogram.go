package metrics

import (
	"math/bits"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// bounds are the upper bounds of the buckets. Longer durations go into a final, unbounded bucket. The bucket
// function requires each bound to be at least twice the previous one.
var bounds = [...]time.Duration{
	25 * time.Microsecond, 50 * time.Microsecond, 100 * time.Microsecond, 250 * time.Microsecond,
	500 * time.Microsecond,
	1 * time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond, 10 * time.Millisecond,
	25 * time.Millisecond, 50 * time.Millisecond, 100 * time.Millisecond, 250 * time.Millisecond,
	500 * time.Millisecond,
	1 * time.Second, 2500 * time.Millisecond, 5 * time.Second, 10 * time.Second, 25 * time.Second,
	60 * time.Second,
}

const buckets = len(bounds) + 1

// bucketByBitLen maps the bit length of a duration in nanoseconds to the bucket of the shortest duration with that
// bit length. The durations of one bit length span at most one bound.
var bucketByBitLen = func() (first [64]uint8) {
	for n := range first {
		shortest := time.Duration(0)
		if n > 0 {
			shortest = time.Duration(uint64(1) << (n - 1))
		}
		for int(first[n]) < len(bounds) && shortest > bounds[first[n]] {
			first[n]++
		}
	}
	return first
}()

// Histogram records durations. The zero value is ready to use. Observe costs two atomic additions.
type Histogram struct {
	counts [buckets]atomic.Uint64
	sum    atomic.Int64 // nanoseconds
}

// Observe records a duration. A negative duration, caused by a wall clock step, counts as zero.
func (h *Histogram) Observe(d time.Duration) {
	d = max(d, 0)
	h.counts[bucket(d)].Add(1)
	h.sum.Add(int64(d))
}

// Count returns how many durations were observed.
func (h *Histogram) Count() uint64 {
	var n uint64
	for i := range h.counts {
		n += h.counts[i].Load()
	}
	return n
}

// bucket returns the smallest bucket whose upper bound is not below d, without a search.
func bucket(d time.Duration) int {
	b := int(bucketByBitLen[bits.Len64(uint64(d))])
	if b < len(bounds) && d > bounds[b] {
		b++
	}
	return b
}

// metric returns a snapshot of the histogram.
func (h *Histogram) metric(d *prometheus.Desc, labels ...string) prometheus.Metric {
	cumulative := make(map[float64]uint64, len(bounds))
	var n uint64
	for i := range h.counts {
		n += h.counts[i].Load()
		if i < len(bounds) {
			cumulative[bounds[i].Seconds()] = n
		}
	}
	sum := time.Duration(h.sum.Load()).Seconds()
	return prometheus.MustNewConstHistogram(d, n, sum, cumulative, labels...)
}

// registeredHistogram pairs an unlabeled histogram with its declaration.
type registeredHistogram struct {
	metric    *Metric
	histogram *Histogram
}

// Histogram exposes a histogram without labels.
func (m *Metrics) Histogram(metric *Metric, h *Histogram) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.histograms = append(m.histograms, registeredHistogram{metric, h})
}
