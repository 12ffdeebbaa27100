package metrics

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// Offsets holds the counters for committed offsets.
type Offsets struct{ Committed, Expired, Deleted Counter }

// Lags is one measurement of the groups that a broker coordinates.
type Lags struct {
	// Partitions yields the lags of one group after another. It computes them as it goes, because a broker may have millions.
	Partitions iter.Seq[Lag]
	Count      int // of Partitions
	Offsets    int // committed offsets, including those of deleted topics
	// UnknownShards lists the partitions of __consumer_offsets whose groups are missing, because this broker could not
	// read them or because they have no leader.
	UnknownShards []int32
}

// ListedLags returns a measurement that has the given lags, in which those of a group must be adjacent.
func ListedLags(lags ...Lag) Lags {
	return Lags{Partitions: slices.Values(lags), Count: len(lags), Offsets: len(lags)}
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
	sums := largestSums{limit: m.opt.Limits.Groups}
	var ofGroup []groupTopic
	index := make(map[string]int) // in ofGroup, by topic
	for l := range lags.Partitions {
		if len(ofGroup) > 0 && ofGroup[0].group != l.Group {
			sums.add(ofGroup)
			for _, s := range ofGroup { // Unlike clear, this takes no longer after a large group.
				delete(index, s.topic)
			}
			ofGroup = ofGroup[:0]
		}
		i, isKnown := index[l.Topic]
		if !isKnown {
			i = len(ofGroup)
			index[l.Topic] = i
			ofGroup = append(ofGroup, groupTopic{group: l.Group, topic: l.Topic})
		}
		ofGroup[i].add(&l)
	}
	sums.add(ofGroup)
	emit(OffsetCount, float64(lags.Offsets))
	emit(GroupLagUnknownShards, float64(len(lags.UnknownShards)))
	sums.emit(emit)
	if lags.Count <= m.opt.Limits.Partitions {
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

// largestSums keeps the lag per group and topic. If the limit is exceeded, it keeps the pairs with the largest lag, and prefers
// an unknown lag to none.
type largestSums struct {
	limit int
	kept  []groupTopic
	total int // including those that were dropped
}

func (l *largestSums) add(sums []groupTopic) {
	const minSurplus = 1000 // keeps a low limit from causing a sort for each group
	l.total += len(sums)
	l.kept = append(l.kept, sums...)
	if len(l.kept)-l.limit > max(l.limit, minSurplus) {
		l.dropSurplus()
	}
}

func (l *largestSums) dropSurplus() {
	if len(l.kept) <= l.limit {
		return
	}
	slices.SortFunc(l.kept, func(a, b groupTopic) int {
		return cmp.Or(cmp.Compare(b.sum, a.sum), cmp.Compare(b.unknownRecords, a.unknownRecords),
			strings.Compare(a.group, b.group), strings.Compare(a.topic, b.topic))
	})
	l.kept = l.kept[:l.limit]
}

func (l *largestSums) emit(emit Emit) {
	l.dropSurplus()
	for _, s := range l.kept {
		s.group = groupLabel(s.group)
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
	emit(GroupsWithoutSeries, float64(l.total-len(l.kept)))
}

func emitLags(lags iter.Seq[Lag], emit Emit) {
	for l := range lags {
		l.Group = groupLabel(l.Group)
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
