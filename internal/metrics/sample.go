package metrics

import "time"

// Traffic is what clients have produced and fetched in an interval.
type Traffic struct{ BytesIn, BytesOut, RecordsIn int64 }

// SampleTraffic calls visit for each topic that has had traffic since the previous call, so it must have only one
// caller. visit must not use m.
func (m *Metrics) SampleTraffic(visit func(topic string, t Traffic)) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, t := range m.topics {
		now := Traffic{BytesIn: int64(t.BytesIn.Load()), BytesOut: int64(t.BytesOut.Load()), RecordsIn: int64(t.MessagesIn.Load())}
		if now == t.sampled {
			continue
		}
		visit(t.name, Traffic{
			BytesIn: now.BytesIn - t.sampled.BytesIn, BytesOut: now.BytesOut - t.sampled.BytesOut,
			RecordsIn: now.RecordsIn - t.sampled.RecordsIn,
		})
		t.sampled = now
	}
}

// Durations returns the histogram of the API's request durations.
func (a *API) Durations() *Histogram { return &a.durations }

// A Distribution holds the number of durations in each bucket of a Histogram.
type Distribution [buckets]uint64

// Since returns the durations that were observed after the counts in *previous, and stores the current counts there.
func (h *Histogram) Since(previous *Distribution) (added Distribution) {
	for i := range h.counts {
		n := h.counts[i].Load()
		added[i] = n - previous[i]
		previous[i] = n
	}
	return added
}

// Quantile estimates the quantile q, which must be in (0, 1], by linear interpolation within its bucket, as Prometheus
// does. It returns 0 for an empty distribution, and at most the largest bound, which is a minute.
func (d *Distribution) Quantile(q float64) time.Duration {
	var total uint64
	for _, n := range d {
		total += n
	}
	if total == 0 {
		return 0
	}
	rank := q * float64(total)
	var lower time.Duration
	for i, upper := range bounds {
		n := float64(d[i])
		if rank <= n {
			return lower + time.Duration(float64(upper-lower)*rank/n)
		}
		rank -= n
		lower = upper
	}
	return lower
}
