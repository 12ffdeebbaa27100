package metrics

import (
	"cmp"
	"slices"
	"strconv"
)

// Offsets holds the counters for committed offsets.
type Offsets struct{ Committed, Expired, Deleted Counter }

// Lag is a group's lag in one partition at the time of a scrape.
type Lag struct {
	Group, Topic string
	Partition    int32
	Committed    int64 // offset
	// Lag is the number of records up to the high watermark, or -1 if this broker does not know the high watermark.
	Lag int64
}

// Offsets exposes the committed offset metrics and returns their counters. lags is called once per scrape and may
// block.
func (m *Metrics) Offsets(lags func(yield func(Lag) bool)) *Offsets {
	o := new(Offsets)
	m.Value(OffsetCommits, o.Committed.value)
	m.Value(OffsetExpirations, o.Expired.value)
	m.Value(OffsetDeletions, o.Deleted.value)
	m.CollectAsync(func(emit Emit) { m.collectLags(lags, emit) })
	return o
}

// groupTopic is a group's lag in a topic.
type groupTopic struct {
	group, topic string
	sum, maxLag  int64 // records
}

// collectLags sums lag by group and topic. It also emits per-partition series if their number is within the limit.
func (m *Metrics) collectLags(lags func(yield func(Lag) bool), emit Emit) {
	type pair struct{ group, topic string }
	index := make(map[pair]int)
	var sums []groupTopic
	var perPartition []Lag
	count := 0
	for l := range lags {
		count++
		if count <= m.opt.Limits.Partitions {
			perPartition = append(perPartition, l)
		}
		i, known := index[pair{l.Group, l.Topic}]
		if !known {
			i = len(sums)
			index[pair{l.Group, l.Topic}] = i
			sums = append(sums, groupTopic{group: l.Group, topic: l.Topic})
		}
		sums[i].sum += max(l.Lag, 0)
		sums[i].maxLag = max(sums[i].maxLag, l.Lag)
	}
	emit(OffsetCount, float64(count))
	m.emitSums(sums, emit)
	if count <= m.opt.Limits.Partitions {
		emitLags(perPartition, emit)
	}
}

// emitSums emits lag per group and topic. If the limit is exceeded, it keeps the pairs with the largest lag.
func (m *Metrics) emitSums(sums []groupTopic, emit Emit) {
	limit := m.opt.Limits.Groups
	if len(sums) > limit {
		slices.SortFunc(sums, func(a, b groupTopic) int {
			return cmp.Or(cmp.Compare(b.sum, a.sum),
				cmp.Compare(a.group, b.group), cmp.Compare(a.topic, b.topic))
		})
	}
	shown := sums[:min(len(sums), limit)]
	for _, s := range shown {
		emit(GroupLag, float64(s.sum), s.group, s.topic)
		emit(GroupLagMax, float64(s.maxLag), s.group, s.topic)
	}
	emit(GroupsWithoutSeries, float64(len(sums)-len(shown)))
}

func emitLags(lags []Lag, emit Emit) {
	for _, l := range lags {
		partition := strconv.Itoa(int(l.Partition))
		emit(PartitionCommitted, float64(l.Committed), l.Group, l.Topic, partition)
		if l.Lag >= 0 {
			emit(PartitionLag, float64(l.Lag), l.Group, l.Topic, partition)
		}
	}
}
