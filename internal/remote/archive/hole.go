package archive

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

// A tiered chain is never replaced, so the loss of an object is repaired in place. The object after a hole names the missing object by
// its ID. A replacement that ends at the same offset takes over that ID, which makes the chain complete again for every reader and for
// every checkpoint, without a change to any other object.
//
// Three terms belong together. A hole is a range without objects, as one listing shows it. Progress.Missing has the holes that the
// controller knows. A gap is an object without records, with which an operator fills a hole that no replica can fill.

// A Range has the offsets from First up to End, excluding End.
type Range struct{ First, End int64 }

// Intersect returns the offsets that both ranges have. The result may be empty.
func (r Range) Intersect(other Range) Range {
	return Range{max(r.First, other.First), min(r.End, other.End)}
}

// IsEmpty reports whether the range has no offsets.
func (r Range) IsEmpty() bool { return r.First >= r.End }

// String returns the range for an operator, with its last offset instead of its end.
func (r Range) String() string { return fmt.Sprintf("offsets %d to %d", r.First, r.End-1) }

// subtractRanges returns the parts of the ranges that are in none of the removed ones.
func subtractRanges(ranges, removed []Range) []Range {
	for _, cutout := range removed {
		var rest []Range
		for _, r := range ranges {
			rest = append(rest, Range{r.First, min(r.End, cutout.First)}, Range{max(r.First, cutout.End), r.End})
		}
		ranges = slices.DeleteFunc(rest, Range.IsEmpty)
	}
	return ranges
}

// mergeRanges returns the offsets of the ranges that are within bounds, as ranges that are sorted and do not touch.
func mergeRanges(ranges []Range, bounds Range) (merged []Range) {
	for _, r := range slices.SortedFunc(slices.Values(ranges), func(a, b Range) int { return cmp.Compare(a.First, b.First) }) {
		r = r.Intersect(bounds)
		switch last := len(merged) - 1; {
		case r.IsEmpty():
		case last >= 0 && r.First <= merged[last].End:
			merged[last].End = max(merged[last].End, r.End)
		default:
			merged = append(merged, r)
		}
	}
	return merged
}

// A Hole is a range of a chain for which the bucket has no object.
type Hole struct {
	Range
	// LastObject is the ID of the missing object that ends at End, or 0 if any object with the offset End-1 would do.
	LastObject int64
	// Before is the object that ends at First, or nil if the hole begins at the chain's start. After is the object that begins at End,
	// or nil if the hole reaches the chain's end.
	Before, After *Object
}

// ListRanges returns the ranges of the holes.
func ListRanges(holes []Hole) (ranges []Range) {
	for _, h := range holes {
		ranges = append(ranges, h.Range)
	}
	return ranges
}

// Survey is like Resolve, but continues past missing objects. It returns the objects and the holes between them, both in offset order.
func (c Chain) Survey(id ChainID, listed []Object) (objects []Object, holes []Hole) {
	for rest := c; ; {
		found, err := rest.Resolve(id, listed)
		objects = append(found, objects...)
		missing, isMissing := errors.AsType[*CorruptError](err)
		if !isMissing {
			return objects, holes
		}
		hole := Hole{Range: Range{c.Start, missing.End}, LastObject: rest.LastObject}
		if len(found) > 0 {
			hole.LastObject, hole.After = found[0].Previous, new(found[0])
		}
		// Only the key of the missing object had the ID of the object before it. The search continues with the listed object that ends
		// last before the missing one. That may be an orphan, but leaders upload only records below the high watermark, so an orphan
		// has the same records as the chain, unless an unclean election followed its upload.
		for i, o := range listed {
			if !o.IsUnfinished && hole.First < o.End && o.End < hole.End {
				hole.First, hole.Before = o.End, &listed[i]
			}
		}
		holes = slices.Insert(holes, 0, hole)
		if hole.Before == nil {
			return objects, holes
		}
		rest.End, rest.LastObject = hole.Before.End, hole.Before.ID
	}
}

// SurveyBucket lists the bucket like ListCandidates, and returns the result of Survey. It returns the errors of the store.
func SurveyBucket(ctx context.Context, store bucket.Store, id ChainID, c Chain, predecessors []string) ([]Object, []Hole, error) {
	listed, err := ListCandidates(ctx, store, id, c, predecessors)
	if err != nil {
		return nil, nil, err
	}
	objects, holes := c.Survey(id, listed)
	return objects, holes, nil
}

// ReadPosition returns the position at the hole's first offset, which a replacement continues. It fails like Object.ReadIndex.
func (h Hole) ReadPosition(ctx context.Context, store bucket.Store, chainNumber int64) (Chain, error) {
	position := NewChain(chainNumber, h.First)
	if h.Before == nil {
		return position, nil
	}
	index, err := h.Before.ReadIndex(ctx, store)
	if err != nil {
		return Chain{}, err
	}
	return position.Extend(NewLink(*h.Before, index)), nil
}

// ListUndecided returns the transactions whose markers may have been lost in the hole. position is the result of ReadPosition, and chain is
// the position that was surveyed. A transaction is known to have outlasted the hole if the object after the hole still has it as open.
// ListUndecided fails like Object.ReadIndex.
func (h Hole) ListUndecided(ctx context.Context, store bucket.Store, position, chain Chain) ([]Transaction, error) {
	open := position.Open.Items()
	after := &Index{Open: chain.Open.Items()}
	if h.After != nil && len(open) > 0 {
		var err error
		if after, err = h.After.ReadIndex(ctx, store); err != nil {
			return nil, err
		}
	}
	return slices.DeleteFunc(open, after.continues), nil
}

// WriteGap writes an object that stands for lost records, so that consumers can move past their offsets. The object continues the
// position after, ends at the offset end, and has the given ID. WriteGap fails like bucket.Store.Put.
//
// The object has an abort marker for each undecided transaction, whose own marker may have been lost. The producer's next marker would
// otherwise decide that transaction, and might commit aborted records. Each marker needs an offset. If the gap has too few, the
// remaining transactions stay open, and keep that risk.
func WriteGap(ctx context.Context, store bucket.Store, id ChainID, after Chain, undecided []Transaction, end, objectID int64) (Link, error) {
	o := Object{Chain: id, First: after.End, End: end, ID: objectID, Previous: after.LastObject}
	timestamp := max(after.MaxTimestamp, 0) // A later timestamp would delay retention, and attract lookups by time.
	data := make([]byte, BlockHeaderSize)
	for i, t := range undecided[:min(int64(len(undecided)), end-o.First)] {
		marker := record.Marker{
			Type: record.Abort, ProducerID: record.ProducerID(t.ProducerID), ProducerEpoch: record.ProducerEpoch(t.ProducerEpoch), Timestamp: timestamp,
		}.Batch()
		marker.SetBaseOffset(record.Offset(o.First) + record.Offset(i))
		marker.SetLeaderEpoch(record.NoLeaderEpoch)
		data = append(data, marker...)
	}
	o.SealBlock(data, o.First, end)

	index := &Index{
		Blocks:  []Block{{Next: end, Size: int32(len(data) - BlockHeaderSize), MaxTimestamp: timestamp}},
		Summary: Summary{ChainMaxTimestamp: timestamp, LastEpoch: int32(record.NoLeaderEpoch)},
	}
	tracker := NewTransactionTracker(after.Open.Items())
	if err := tracker.Track(data[BlockHeaderSize:]); err != nil {
		return Link{}, err
	}
	tracker.Fill(index)
	data = append(data, o.EncodeIndex(index)...)
	o.Size = int64(len(data))
	return NewLink(o, index), store.Put(ctx, o.Key(), o.Size, func() io.Reader { return bytes.NewReader(data) })
}
