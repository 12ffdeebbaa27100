package metrics

// Topic holds the counters shared by a topic's partitions. Each partition keeps a reference to it.
type Topic struct {
	topicCounts

	name     string
	labelled bool    // whether the topic has its own series
	refs     int     // guarded by Metrics.mu
	sampled  Traffic // the counts at the last SampleTraffic; guarded by Metrics.mu
}

// topicCounts holds a topic's counters.
type topicCounts struct {
	BytesIn         Counter // record batches appended for producers, as stored
	BytesOut        Counter // record batches sent to consumers
	ReplicaBytesOut Counter // record batches sent to followers
	ReplicaBytesIn  Counter // record batches fetched from leaders
	MessagesIn      Counter // records appended for producers
	ProduceFailed   Counter // partition-level errors in Produce responses
	FetchFailed     Counter // partition-level errors in Fetch responses
}

// topicMetrics maps each topic counter to its per-topic metric, which may be nil, and to the total over all topics.
var topicMetrics = []struct {
	topic, total *Metric
	counter      func(*topicCounts) *Counter
}{
	{TopicProducedBytes, ProducedBytes, func(c *topicCounts) *Counter { return &c.BytesIn }},
	{TopicProducedRecords, ProducedRecords, func(c *topicCounts) *Counter { return &c.MessagesIn }},
	{TopicFetchedBytes, FetchedBytes, func(c *topicCounts) *Counter { return &c.BytesOut }},
	{
		TopicProduceFailures, ProduceFailures,
		func(c *topicCounts) *Counter { return &c.ProduceFailed },
	},
	{TopicFetchFailures, FetchFailures, func(c *topicCounts) *Counter { return &c.FetchFailed }},
	{nil, ReplicationReceived, func(c *topicCounts) *Counter { return &c.ReplicaBytesIn }},
	{nil, ReplicationSent, func(c *topicCounts) *Counter { return &c.ReplicaBytesOut }},
}

// Topic returns a topic's handle and acquires a reference to it. It takes a lock, so call it when opening a
// partition rather than per request. Topics beyond Limits.Topics have no series of their own and are included only
// in the totals.
func (m *Metrics) Topic(name string) *Topic {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.topics[name]
	if t == nil {
		t = &Topic{name: name, labelled: m.labelled < m.opt.Limits.Topics}
		m.topics[name] = t
		if t.labelled {
			m.labelled++
		}
	}
	t.refs++
	return t
}

// ReleaseTopic releases a reference. Releasing the last one removes the topic's series and keeps its counts in the
// totals. Later updates through the handle are not exposed.
func (m *Metrics) ReleaseTopic(t *Topic) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if t.refs--; t.refs < 0 {
		panic("BUG: topic metrics of " + t.name + " released more often than acquired")
	}
	if t.refs > 0 || m.topics[t.name] != t {
		return
	}
	delete(m.topics, t.name)
	if t.labelled {
		m.labelled--
	}
	for _, tm := range topicMetrics {
		tm.counter(&m.released).n.Add(tm.counter(&t.topicCounts).Load())
	}
}

// collectTopics emits the totals and the nonzero per-topic series.
func (m *Metrics) collectTopics(emit Emit) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, tm := range topicMetrics {
		total := tm.counter(&m.released).Load()
		for _, t := range m.topics {
			n := tm.counter(&t.topicCounts).Load()
			total += n
			if n > 0 && t.labelled && tm.topic != nil {
				emit(tm.topic, float64(n), t.name)
			}
		}
		emit(tm.total, float64(total))
	}
	emit(TopicsWithoutSeries, float64(len(m.topics)-m.labelled))
}
