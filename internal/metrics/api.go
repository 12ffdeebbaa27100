package metrics

import (
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// errorSlots covers Kafka's error codes from -1, with spare capacity. Codes out of range are counted in the last
// slot.
const errorSlots = 192

// API holds the request durations and response error counts of one Kafka API.
type API struct {
	name      string
	durations Histogram
	errors    atomic.Pointer[[errorSlots]atomic.Uint64] // allocated by the first error
}

// API returns the handle for an API key. It acquires a lock, so callers should keep the result.
func (m *Metrics) API(key int16) *API {
	m.mu.Lock()
	defer m.mu.Unlock()
	a := m.apis[key]
	if a == nil {
		a = &API{name: nameOf(m.opt.APIName, key)}
		m.apis[key] = a
	}
	return a
}

// Observe records a completed request and the time since it was read.
func (a *API) Observe(d time.Duration) { a.durations.Observe(d) }

// CountError counts one error code in a response. It ignores code 0.
func (a *API) CountError(code int16) {
	if code == 0 {
		return
	}
	slots := a.errors.Load()
	if slots == nil {
		a.errors.CompareAndSwap(nil, new([errorSlots]atomic.Uint64))
		slots = a.errors.Load()
	}
	slots[slotOf(code)].Add(1)
}

func slotOf(code int16) int {
	if code < -1 {
		return errorSlots - 1
	}
	return min(int(code)+1, errorSlots-1)
}

func nameOf(name func(int16) string, n int16) string {
	if name == nil {
		return strconv.Itoa(int(n))
	}
	return name(n)
}

// collectAPIs emits the durations and errors of the APIs that have received requests.
func (m *Metrics) collectAPIs(emit Emit, ch chan<- prometheus.Metric) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, a := range m.apis {
		if a.durations.Count() > 0 {
			ch <- a.durations.metric(RequestDuration.desc, a.name)
		}
		m.collectErrors(emit, a)
	}
}

func (m *Metrics) collectErrors(emit Emit, a *API) {
	slots := a.errors.Load()
	if slots == nil {
		return
	}
	for i := range slots {
		n := slots[i].Load()
		if n == 0 {
			continue
		}
		name := "OTHER"
		if i < errorSlots-1 {
			name = nameOf(m.opt.ErrorName, int16(i-1))
		}
		emit(RequestErrors, float64(n), a.name, name)
	}
}
