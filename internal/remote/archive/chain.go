package archive

import (
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/protocol"
)

// A Chain describes a linked list of objects that holds one history of a partition, as the list was at one time. Comments call such
// a value a position in the chain: uploads raise End, and deletions raise Start, while Number stays the same. The zero value means
// that no chain has begun.
type Chain struct {
	// Number identifies the chain within its partition. It is higher than the number of the chain that this one replaces, and at
	// least the index of the metadata log at which this chain began. SelectGarbage relies on both properties.
	Number int64 `json:"number"`
	// Start is the partition's log start offset. The chain's first object may also have lower offsets, which readers skip.
	Start int64 `json:"start"`
	// End is the offset after the last one that the chain has. The next object begins there.
	End int64 `json:"end"`
	// LastEpoch is the leader epoch of the offset End-1, or -1 if that is unknown. A leader compares it with its own log to
	// detect divergence.
	LastEpoch int32 `json:"last_epoch"`
	// LastObject is the ID of the object that ends at End, or 0 if there is none. A reader follows Object.Previous from there.
	LastObject int64 `json:"last_object,string"`
	// Bytes is the size of the offsets from Start up to End. See IsEstimated.
	Bytes int64 `json:"bytes"`

	// Only tiered storage needs the remaining fields, so checkpoints omit them.

	// Open has the transactions whose records the chain has, but not their markers, in the order of their first offsets. A leader
	// that has lost its log learns from this list which transactions it must abort.
	Open List[Transaction] `json:"-"`
	// StableEnd is the offset below which the chain has the marker of every transaction. It is the first offset in Open, or else End.
	// Replicas evict only below StableEnd, so that the bucket alone can serve a read_committed consumer.
	StableEnd int64 `json:"-"`
	// MaxTimestamp is the largest timestamp that the chain has ever had, in Unix ms, or -1 if it had no record. A lookup of a
	// later time needs no request to the bucket.
	MaxTimestamp int64 `json:"-"`
	// FirstTimestamp is Block.MaxTimestamp of the block at Start, which says when retention.ms next has something to delete. It has
	// no meaning in an empty chain.
	FirstTimestamp int64 `json:"-"`
	// IsEstimated means that Start has moved since Bytes and FirstTimestamp were exact. MeasureTier corrects them.
	IsEstimated bool `json:"-"`
}

// ChainOf returns the Chain that a metadata record stores. The Chain structs of package protocol all convert to each other.
func ChainOf(c protocol.ArchiveRecordChain) Chain {
	return Chain{
		Number: c.Number, Start: c.Start, End: c.End, LastEpoch: c.LastEpoch, LastObject: c.LastObject, Bytes: c.Bytes,
		Open: List[Transaction](c.Open), StableEnd: c.StableEnd, MaxTimestamp: c.MaxTimestamp, FirstTimestamp: c.FirstTimestamp, IsEstimated: c.IsEstimated,
	}
}

// Record is the inverse of ChainOf.
func (c Chain) Record() protocol.ArchiveRecordChain {
	return protocol.ArchiveRecordChain{
		Number: c.Number, Start: c.Start, End: c.End, LastEpoch: c.LastEpoch, LastObject: c.LastObject, Bytes: c.Bytes,
		Open: []byte(c.Open), StableEnd: c.StableEnd, MaxTimestamp: c.MaxTimestamp, FirstTimestamp: c.FirstTimestamp, IsEstimated: c.IsEstimated,
	}
}

// NewChain returns an empty chain at an offset.
func NewChain(number, offset int64) Chain {
	return Chain{Number: number, Start: offset, End: offset, LastEpoch: -1, StableEnd: offset, MaxTimestamp: -1}
}

// IsEmpty reports whether the chain has no offsets, because nothing was uploaded or everything was deleted. That includes
// a copy whose Start a reader has raised beyond End, in order to skip the offsets that it already has.
func (c Chain) IsEmpty() bool { return c.Start >= c.End }

// A Link is what a Chain needs to know about an uploaded object.
type Link struct {
	ChainNumber int64
	// Object is the ID of the object, and Previous is the ID of the object before it.
	Object, Previous int64
	// The object has the offsets from First up to End, excluding End.
	First, End int64
	// Bytes is the size of the object.
	Bytes int64
	// LastEpoch, Open and MaxTimestamp become the chain's fields of the same names. So does FirstTimestamp, if the chain is empty.
	LastEpoch                    int32
	Open                         List[Transaction]
	MaxTimestamp, FirstTimestamp int64
}

// NewLink describes an object that has the given index.
func NewLink(o Object, index *Index) Link {
	l := Link{
		ChainNumber: o.Chain.Number, Object: o.ID, Previous: o.Previous, First: o.First, End: o.End, Bytes: o.Size,
		LastEpoch: index.LastEpoch, Open: NewList(index.listOpenAt(o.End)...), MaxTimestamp: index.ChainMaxTimestamp,
	}
	if len(index.Blocks) > 0 {
		l.FirstTimestamp = index.Blocks[0].MaxTimestamp
	}
	return l
}

// Follows reports whether the object belongs to c, begins at its end, and names its last object as the previous one.
func (l Link) Follows(c Chain) bool {
	return l.ChainNumber == c.Number && l.First == c.End && l.Previous == c.LastObject
}

// Extend returns c with one more object, for which Link.Follows must hold.
func (c Chain) Extend(l Link) Chain {
	if c.IsEmpty() {
		c.FirstTimestamp = l.FirstTimestamp
	}
	c.End = l.End
	c.LastEpoch = l.LastEpoch
	c.LastObject = l.Object
	c.Bytes += l.Bytes
	c.MaxTimestamp = l.MaxTimestamp
	c.Open = l.Open
	c.StableEnd = l.End
	if open := l.Open.Items(); len(open) > 0 {
		c.StableEnd = open[0].First
	}
	return c
}

// Trim returns c without the offsets below start. If start is beyond the chain's end, the result is an empty chain at start. Trim
// estimates the remaining bytes as if all offsets had the same size.
func (c Chain) Trim(start int64) Chain {
	if start <= c.Start {
		return c
	}
	if start > c.End {
		return NewChain(c.Number, start)
	}
	c.Bytes = int64(float64(c.Bytes) * float64(c.End-start) / float64(c.End-c.Start))
	c.Start = start
	c.IsEstimated = !c.IsEmpty()
	if c.IsEmpty() { // No record is left whose outcome would matter.
		c.Open = ""
		c.StableEnd = c.End
	}
	return c
}

// Supersedes reports whether c is a later position of the partition than other. Positions are ordered by Number, then by
// End, and then by Start.
func (c Chain) Supersedes(other Chain) bool {
	return slices.Compare([]int64{c.Number, c.End, c.Start}, []int64{other.Number, other.End, other.Start}) > 0
}

// A ChainID names the directory of a chain's objects.
type ChainID struct {
	Backup    string
	Topic     protocol.UUID
	Partition int32
	Number    int64
}

// RecordsDir returns the directory of all chains of a backup.
func RecordsDir(backup string) string { return "records/" + backup + "/" }

func (id ChainID) dir() string {
	return fmt.Sprintf("%s%s/%d/%d/", RecordsDir(id.Backup), id.Topic, id.Partition, id.Number)
}
