package txn

import (
	"sync"
	"sync/atomic"

	"github.com/travisjeffery/jocko/internal/metrics"
)

// gauges holds the metrics shared by all state machines.
type gauges struct {
	states [numStates]atomic.Int64 // number of transactional IDs by state

	mu   sync.Mutex
	open map[*transaction]int64 // start time in ms of each incomplete transaction
}

// enter counts a transactional ID in its current state.
func (g *gauges) enter(t *transaction) {
	g.states[t.state].Add(1)
	if !t.state.idle() {
		g.mu.Lock()
		g.open[t] = t.startMs
		g.mu.Unlock()
	}
}

// leave undoes enter.
func (g *gauges) leave(t *transaction) {
	g.states[t.state].Add(-1)
	if !t.state.idle() {
		g.mu.Lock()
		delete(g.open, t)
		g.mu.Unlock()
	}
}

// oldest returns the start time in ms of the oldest open transaction.
func (g *gauges) oldest() (ms int64, found bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, start := range g.open {
		if !found || start < ms {
			ms, found = start, true
		}
	}
	return ms, found
}

// registerMetrics exports the gauges.
func (c *Coordinator) registerMetrics(m *metrics.Metrics) {
	m.Collect(func(emit metrics.Emit) {
		open := int64(0)
		for s := Empty; s <= CompleteAbort; s++ {
			n := c.gauges.states[s].Load()
			emit(metrics.TransactionalIDs, float64(n), s.String())
			if !s.idle() {
				open += n
			}
		}
		emit(metrics.TransactionsOpen, float64(open))
		emit(metrics.TransactionsOldest, c.oldestAge())
	})
}

// oldestAge returns the age in seconds of the oldest incomplete transaction, or 0 if there is none.
func (c *Coordinator) oldestAge() float64 {
	startMs, ok := c.gauges.oldest()
	if !ok {
		return 0
	}
	return max(float64(c.options.Now().UnixMilli()-startMs)/1000, 0)
}
