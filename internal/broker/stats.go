package broker

import "github.com/travisjeffery/jocko/internal/metrics"

// collect emits the metrics of fetch sessions, waiting fetches and quotas.
func (b *Broker) collect(emit metrics.Emit) {
	sessions, partitions, evicted := b.sessions.stats()
	emit(metrics.FetchSessions, float64(sessions))
	emit(metrics.FetchSessionPartitions, float64(partitions))
	emit(metrics.FetchSessionEvictions, float64(evicted))
	emit(metrics.PurgatoryRequests, float64(b.waitingFetches.Load()), "Fetch")
	b.collectQuotas(emit)
}

// stats returns the number of sessions, of their partitions, and of evictions.
func (c *fetchSessions) stats() (sessions, partitions, evicted int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range c.byID {
		partitions += s.size
	}
	return len(c.byID), partitions, c.evicted
}
