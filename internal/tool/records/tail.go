package records

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/tool/client"
)

// tailLookupRetries is low, because a tail is read again soon.
const tailLookupRetries = 1

// notStarted is the offset of a partition that has been unavailable since its tail started.
const notStarted = -1

var errDeposedLeader = errors.New("no longer the leader")

// TailPosition is where a tail continues. It can be stored as JSON, so a tail needs no state between two reads.
type TailPosition struct {
	TopicID [16]byte
	// Offsets holds the next offset of each partition, or notStarted. A partition that is absent was added later.
	Offsets map[int32]int64
	// Epochs holds the leader epoch in which each offset was at most the high watermark.
	Epochs map[int32]int32
}

// GapReason is why a tail has not returned some offsets, or must retract them.
type GapReason string

// The reasons for a Gap.
const (
	GapDeleted    GapReason = "deleted"    // by retention or DeleteRecords, before the tail reached them
	GapCompacted  GapReason = "compacted"  // likewise, by compaction
	GapUnreadable GapReason = "unreadable" // in batches that are corrupt or too large to decompress
	GapSkipped    GapReason = "skipped"    // by SkipTail
	// GapUnavailable covers the whole log of a partition that was unavailable when the tail started. It is not known which
	// of those records are newer than the tail.
	GapUnavailable GapReason = "unavailable"
	// GapTruncated covers offsets that the tail had passed and the log has lost, as after an unclean leader election. The
	// tail continues at From, where other records now are.
	GapTruncated GapReason = "truncated"
)

// Gap is Count offsets in the range [From, To) of a partition. Transaction markers also take offsets.
type Gap struct {
	Partition int32     `json:"partition"`
	Reason    GapReason `json:"reason"`
	From      int64     `json:"from"`
	To        int64     `json:"to"`
	Count     int64     `json:"count"`
}

func newGap(partition int32, reason GapReason, from, to int64) Gap {
	return Gap{Partition: partition, Reason: reason, From: from, To: to, Count: to - from}
}

// Tail is one step of following a topic. Between two positions, each offset is a record that was returned or did not
// match, a transaction marker, an aborted record that Committed excludes, or a part of a Gap.
type Tail struct {
	// Page holds the records, oldest first. Its Remaining is the backlog, which the next steps return.
	Page
	Position TailPosition
	Gaps     []Gap // at most one for each partition and reason
	// Markers end the transactions of records that earlier steps returned as open or unknown. A marker applies to those of
	// its partition and producer ID below its offset. It may be repeated.
	Markers []Marker
	// Recreated means that the topic was deleted and created again. The tail continues at the start of the new one.
	Recreated bool
}

// StartTail returns the newest records of a topic, and the position after them. It fails as ReadPage does.
func StartTail(ctx context.Context, adm client.Client, selection Selection) (*Tail, error) {
	topic, err := selection.newLookup(adm, pageLookupRetries).run(ctx)
	if err != nil {
		return nil, err
	}
	t := &Tail{Position: newTailPosition(topic)}
	s := newScanner(adm, selection, topic, true)
	for _, p := range topic.partitions {
		s.addRange(p, OffsetRange{p.start, p.end})
		t.Position.Offsets[p.id] = notStarted
		if p.err == nil {
			t.Position.set(p, p.end)
		}
	}
	page, err := s.run(ctx)
	if err != nil {
		return nil, err
	}
	t.Page = *page
	t.Remaining = nil // older records are no backlog
	t.LimitReached = false
	slices.Reverse(t.Records)
	return t, nil
}

// ReadTail returns the next records after a position, without waiting for any. An unavailable partition keeps its
// position. It fails as ReadPage does, and the caller can then repeat the call.
func ReadTail(ctx context.Context, adm client.Client, selection Selection, from TailPosition) (*Tail, error) {
	t, topic, err := resumeTail(ctx, adm, selection, from)
	if err != nil {
		return nil, err
	}
	s := newScanner(adm, selection, topic, false)
	for _, p := range topic.partitions {
		if p.err != nil {
			s.addRange(p, OffsetRange{})
		} else {
			s.addRange(p, OffsetRange{t.Position.Offsets[p.id], p.end})
		}
	}
	page, err := s.run(ctx)
	if err != nil {
		return nil, err
	}
	t.Page = *page
	for _, scan := range s.scans {
		t.Position.Offsets[scan.id] = min(scan.unread.From, scan.unread.To)
		t.Gaps = append(t.Gaps, scan.summarizeGaps()...)
		t.Markers = slices.AppendSeq(t.Markers, maps.Values(scan.markers))
	}
	return t, nil
}

// SkipTail moves a position to the end of each available partition, and reports the backlog as gaps. It returns no
// records, and fails as ReadPage does.
func SkipTail(ctx context.Context, adm client.Client, selection Selection, from TailPosition) (*Tail, error) {
	t, topic, err := resumeTail(ctx, adm, selection, from)
	if err != nil {
		return nil, err
	}
	t.Unavailable = map[int32]error{}
	for _, p := range topic.partitions {
		if p.err != nil {
			t.Unavailable[p.id] = p.err
			continue
		}
		t.addGap(newGap(p.id, GapSkipped, t.Position.Offsets[p.id], p.end))
		t.Position.set(p, p.end)
	}
	return t, nil
}

// HasTailMoved reports whether ReadTail would find a change, by listing the end offsets. It ignores the partitions that
// are unavailable, and fails as ReadPage does.
func HasTailMoved(ctx context.Context, adm client.Client, selection Selection, from TailPosition) (bool, error) {
	l := selection.newLookup(adm, 0)
	l.endsOnly = true
	topic, err := l.run(ctx)
	if err != nil {
		return false, err
	}
	hasMoved := func(p partitionState) bool { return p.err == nil && p.end != from.Offsets[p.id] }
	return topic.id != from.TopicID || slices.ContainsFunc(topic.partitions, hasMoved), nil
}

// resumeTail returns a step without records, whose position is within the log of each available partition.
func resumeTail(ctx context.Context, adm client.Client, selection Selection, from TailPosition) (*Tail, *topicState, error) {
	l := selection.newLookup(adm, tailLookupRetries)
	l.epochs = from.Epochs
	topic, err := l.run(ctx)
	if err != nil {
		return nil, nil, err
	}
	t := &Tail{Position: newTailPosition(topic), Recreated: topic.id != from.TopicID}
	if t.Recreated {
		from = TailPosition{}
	}
	maps.Copy(t.Position.Offsets, from.Offsets)
	maps.Copy(t.Position.Epochs, from.Epochs)
	for i, p := range topic.partitions {
		switch {
		case p.err != nil:
		case p.leaderEpoch >= 0 && p.leaderEpoch < from.Epochs[p.id]: // its shorter log would look like a truncation
			topic.partitions[i].err = wrapLeaderError(p.leader, errDeposedLeader)
		default:
			t.resumePartition(p)
		}
	}
	return t, topic, nil
}

// resumePartition moves a partition's position into its log, and reports the difference.
func (t *Tail) resumePartition(p partitionState) {
	offset := t.Position.Offsets[p.id]
	if offset < 0 {
		t.addGap(newGap(p.id, GapUnavailable, p.start, p.end))
		t.Position.set(p, p.end)
		return
	}
	intact := min(offset, p.end)
	if p.epochEnd >= 0 {
		intact = min(intact, p.epochEnd)
	}
	t.addGap(newGap(p.id, GapTruncated, intact, offset))
	t.addGap(newGap(p.id, GapDeleted, intact, p.start))
	t.Position.set(p, max(intact, p.start))
}

// addGap ignores a gap that is empty.
func (t *Tail) addGap(gap Gap) {
	if gap.Count > 0 {
		t.Gaps = append(t.Gaps, gap)
	}
}

func newTailPosition(topic *topicState) TailPosition {
	return TailPosition{TopicID: topic.id, Offsets: map[int32]int64{}, Epochs: map[int32]int32{}}
}

func (t TailPosition) set(p partitionState, offset int64) {
	t.Offsets[p.id] = offset
	t.Epochs[p.id] = p.leaderEpoch
}

// summarizeGaps merges the gaps of each reason. It omits those in the unread range, which the next step finds again.
func (s *partitionScan) summarizeGaps() []Gap {
	var merged []Gap
	for _, gap := range s.gaps {
		if gap.From >= s.unread.From {
			break
		}
		i := slices.IndexFunc(merged, func(earlier Gap) bool { return earlier.Reason == gap.Reason })
		if i < 0 {
			merged = append(merged, gap)
			continue
		}
		merged[i].To = gap.To
		merged[i].Count += gap.Count
	}
	return merged
}
