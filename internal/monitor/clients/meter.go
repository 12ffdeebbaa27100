package clients

import "time"

// meterPeriod is the length of a meter's buckets. A rate covers between one and two of them.
const meterPeriod = 30 * time.Second

// A meter measures the recent rate of something. Its times are relative to Table.origin. The zero value has measured nothing.
type meter struct {
	first, last       time.Duration // of the first and the latest event; both are 0 without one
	current, previous int64         // the sums in the bucket of last, and in the bucket before that
}

// add counts an event of size n. Concurrent requests may report their times out of order.
func (m *meter) add(n int64, now time.Duration) {
	if now > m.last {
		if m.last == 0 {
			m.first = now
		}
		m.current, m.previous = m.sumBuckets(now)
		m.last = now
	}
	m.current += n
}

// sumBuckets returns the sums in the bucket of now, which must not precede m.last, and in the bucket before that.
func (m *meter) sumBuckets(now time.Duration) (current, previous int64) {
	switch now/meterPeriod - m.last/meterPeriod {
	case 0:
		return m.current, m.previous
	case 1:
		return 0, m.current
	}
	return 0, 0
}

// minRateSpan keeps the first request of a client from appearing as a burst.
const minRateSpan = time.Second

// measureRate returns the rate per second.
func (m *meter) measureRate(now time.Duration) float64 {
	now = max(now, m.last)
	current, previous := m.sumBuckets(now)
	span := min(meterPeriod+now%meterPeriod, now-m.first)
	return float64(current+previous) / max(span, minRateSpan).Seconds()
}

// isRecent reports whether the meter has had an event within Retention.
func (m *meter) isRecent(now time.Duration) bool { return m.last > 0 && now-m.last < Retention }

// measureIdleTime returns the time since the latest event, or Never if there is no recent one.
func (m *meter) measureIdleTime(now time.Duration) time.Duration {
	if !m.isRecent(now) {
		return Never
	}
	return max(now-m.last, 0)
}
