package metrics

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Offsets holds the counters for committed offsets.
type Offsets struct{ Committed, Expired, Deleted Counter }

// Lags is one measurement of the groups that a broker coordinates.
type Lags struct {
	Partitions []Lag
	Offsets    int // committed offsets, including those of deleted topics
	// UnknownShards lists the partitions of __consumer_offsets whose groups are missing, because this broker could not
	// read them or because they have no leader.
	UnknownShards []int32
}

// Lag is a group's lag in one partition. Each number is -1 if it is unknown.
type Lag struct {
	Group, Topic string
	Partition    int32
	Committed    int64 // the committed offset, or a share group's start offset
	Records      int64 // unread offsets below the high watermark
	AgeMs        int64 // of the oldest unread record; 0 if there is none
}

// Offsets exposes the committed offset metrics and returns their counters. measure is called once per scrape and may
// block.
func (m *Metrics) Offsets(measure func() Lags) *Offsets {
	o := new(Offsets)
	m.Value(OffsetCommits, o.Committed.value)
	m.Value(OffsetExpirations, o.Expired.value)
	m.Value(OffsetDeletions, o.Deleted.value)
	m.addSlowSource(&slowSource{collect: func(emit Emit) { m.collectLags(measure(), emit) }, onlyCurrent: true})
	return o
}

// groupTopic is a group's lag in a topic. The sum and the maximums cover the partitions in which it is known.
type groupTopic struct {
	group, topic                string
	sum, maxRecords, maxAgeMs   int64
	partitions                  int
	unknownRecords, unknownAges int // partitions
}

func (s *groupTopic) add(l *Lag) {
	s.partitions++
	s.sum += max(l.Records, 0)
	s.maxRecords = max(s.maxRecords, l.Records)
	s.maxAgeMs = max(s.maxAgeMs, l.AgeMs)
	if l.Records < 0 {
		s.unknownRecords++
	}
	if l.AgeMs < 0 {
		s.unknownAges++
	}
}

// collectLags sums lag by group and topic. It also emits per-partition series if their number is within the limit.
func (m *Metrics) collectLags(lags Lags, emit Emit) {
	type pair struct{ group, topic string }
	index := make(map[pair]int)
	var sums []groupTopic
	labels := make(map[string]string) // by group ID
	lags.Partitions = slices.Clone(lags.Partitions)
	for p, l := range lags.Partitions {
		if _, known := labels[l.Group]; !known {
			labels[l.Group] = groupLabel(l.Group)
		}
		l.Group = labels[l.Group]
		lags.Partitions[p] = l
		i, known := index[pair{l.Group, l.Topic}]
		if !known {
			i = len(sums)
			index[pair{l.Group, l.Topic}] = i
			sums = append(sums, groupTopic{group: l.Group, topic: l.Topic})
		}
		sums[i].add(&l)
	}
	emit(OffsetCount, float64(lags.Offsets))
	emit(GroupLagUnknownShards, float64(len(lags.UnknownShards)))
	m.emitSums(sums, emit)
	if len(lags.Partitions) <= m.opt.Limits.Partitions {
		emitLags(lags.Partitions, emit)
	}
}

// maxGroupLabel is the length in bytes above which a group ID is shortened. Each of a group's series repeats it.
const maxGroupLabel = 256

// groupLabel returns a group ID or, if that is too long or not UTF-8, its start and a hash.
func groupLabel(id string) string {
	if len(id) <= maxGroupLabel && utf8.ValidString(id) {
		return id
	}
	hash := sha256.Sum256([]byte(id))
	return fmt.Sprintf("%s~%x", strings.ToValidUTF8(id[:min(len(id), maxGroupLabel)], "?"), hash[:12])
}

// emitSums emits lag per group and topic. If the limit is exceeded, it keeps the pairs with the largest lag, and prefers
// an unknown lag to none.
func (m *Metrics) emitSums(sums []groupTopic, emit Emit) {
	limit := m.opt.Limits.Groups
	if len(sums) > limit {
		slices.SortFunc(sums, func(a, b groupTopic) int {
			return cmp.Or(cmp.Compare(b.sum, a.sum), cmp.Compare(b.unknownRecords, a.unknownRecords),
				cmp.Compare(a.group, b.group), cmp.Compare(a.topic, b.topic))
		})
	}
	shown := sums[:min(len(sums), limit)]
	for _, s := range shown {
		if s.unknownRecords < s.partitions {
			emit(GroupLag, float64(s.sum), s.group, s.topic)
			emit(GroupLagMax, float64(s.maxRecords), s.group, s.topic)
		}
		if s.unknownAges < s.partitions {
			emit(GroupLagSeconds, float64(s.maxAgeMs)/1000, s.group, s.topic)
		}
		emit(GroupLagUnknown, float64(s.unknownRecords), s.group, s.topic, "records")
		emit(GroupLagUnknown, float64(s.unknownAges), s.group, s.topic, "seconds")
	}
	emit(GroupsWithoutSeries, float64(len(sums)-len(shown)))
}

func emitLags(lags []Lag, emit Emit) {
	for _, l := range lags {
		partition := strconv.Itoa(int(l.Partition))
		if l.Committed >= 0 {
			emit(PartitionCommitted, float64(l.Committed), l.Group, l.Topic, partition)
		}
		if l.Records >= 0 {
			emit(PartitionLag, float64(l.Records), l.Group, l.Topic, partition)
		}
		if l.AgeMs >= 0 {
			emit(PartitionLagSeconds, float64(l.AgeMs)/1000, l.Group, l.Topic, partition)
		}
	}
}
