// Package archive defines what the online backup and tiered storage keep in a bucket, and the rules that need no cluster.
//
// An Object holds consecutive record batches of one partition. Each object names the previous one, so the objects form a
// Chain. A Checkpoint records a position in the chain of every partition, together with the cluster's settings. Progress is
// the state machine with which the controller commits those positions, and SelectGarbage decides which objects may be
// deleted.
//
// docs/internals/backup-and-tiering.md explains the design, and docs/internals/format/bucket.md specifies the bytes.
package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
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
		LastEpoch: index.LastEpoch, Open: NewList(index.Open...), MaxTimestamp: index.ChainMaxTimestamp,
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

// An Object describes an immutable object with the batches of the offsets from First up to End, excluding End. Its key encodes every
// field but Size, so a listing of the bucket yields Objects without downloading any.
type Object struct {
	Chain      ChainID
	First, End int64
	// ID is random and positive. A repeated upload or another leader chooses another ID, so no write ever replaces an object. Only the
	// replacement of a missing object reuses an ID; see Hole.
	ID int64
	// Previous is the ID of the object that ends at First, or 0 if the writer knew no such object. That is the case for the first
	// object of a chain, and for a replacement that begins inside a hole. Any object with the offset First-1 can precede the latter.
	Previous int64
	// Size is the length of the object in bytes, including its index.
	Size int64
	// IsUnfinished means that the object is an unfinished file in a directory (see bucket.PartialSuffix). It is never read, only deleted.
	IsUnfinished bool
}

// objectName formats End, First, ID and Previous. End comes first, so that a listing can begin at the object that has an
// offset.
const objectName = "%020d-%020d-%016x-%016x"

// Key returns the object's key in the bucket.
func (o Object) Key() string {
	key := o.Chain.dir() + fmt.Sprintf(objectName, o.End, o.First, o.ID, o.Previous)
	if o.IsUnfinished {
		return key + bucket.PartialSuffix
	}
	return key
}

// ParseObject returns the object that a listing shows, unless its key is not a result of Object.Key.
func ParseObject(e bucket.Entry) (o Object, ok bool) {
	var topic string
	_, err := fmt.Sscanf(strings.ReplaceAll(e.Key, "/", " "), "records %s %s %d %d "+objectName,
		&o.Chain.Backup, &topic, &o.Chain.Partition, &o.Chain.Number, &o.End, &o.First, &o.ID, &o.Previous)
	o.Chain.Topic, _ = protocol.ParseUUID(topic) // An invalid ID fails the comparison of the keys below.
	o.Size = e.Size
	o.IsUnfinished = strings.HasSuffix(e.Key, bucket.PartialSuffix)
	return o, err == nil && o.First < o.End && o.Key() == e.Key
}

// A CorruptError means that an object or a checkpoint is missing, or is not what was written.
type CorruptError struct {
	// Key is the key in the bucket. For an object that no listing shows, the unknown parts of the key are asterisks.
	Key string
	// End is the offset at which the next object begins, and so where a reader can continue. It is 0 for a checkpoint.
	End int64
	// Reason completes a sentence about the object, such as "is missing".
	Reason string
}

const reasonMissing = "is missing"

// IsMissing reports whether the bucket lacks the object, as opposed to having a corrupt one.
func (e *CorruptError) IsMissing() bool { return e.Reason == reasonMissing }

func (e *CorruptError) Error() string { return fmt.Sprintf("object %s %s", e.Key, e.Reason) }

// IsCorrupt reports whether an error is about a missing or corrupt object.
func IsCorrupt(err error) bool {
	_, ok := errors.AsType[*CorruptError](err)
	return ok
}

// NewMissingError returns the *CorruptError for an object that is not listed, given its end and its ID. If the ID is 0, the object is
// only known to have the offset end-1.
func NewMissingError(id ChainID, end, object int64) error {
	key := fmt.Sprintf("%s%020d-*-%016x-*", id.dir(), end, object)
	if object == 0 {
		key = fmt.Sprintf("%s* with offset %d", id.dir(), end-1)
	}
	return &CorruptError{Key: key, End: end, Reason: reasonMissing}
}

// ListObjects returns the objects that hold the offsets of c, in offset order. predecessors are the IDs of the earlier
// backups in which the older objects may be (see Checkpoint.Predecessors). If an object is missing, ListObjects returns the
// objects after it, and a *CorruptError. All other errors come from the store.
func ListObjects(ctx context.Context, store bucket.Store, id ChainID, c Chain, predecessors []string) ([]Object, error) {
	listed, err := ListCandidates(ctx, store, id, c, predecessors)
	if err != nil {
		return nil, err
	}
	return c.Resolve(id, listed)
}

// ListCandidates returns all objects in the chain's directory that end between c.Start and c.End, including those of failed
// uploads and deposed leaders. It lists the same directory in one predecessor after the other, until it has every object of
// c. It returns the errors of the store.
func ListCandidates(ctx context.Context, store bucket.Store, id ChainID, c Chain, predecessors []string) ([]Object, error) {
	backups := append([]string{id.Backup}, predecessors...)
	listed, hasStoppedEarly, err := listCandidates(ctx, store, id, c, backups, stopAfterChain)
	if err != nil || !hasStoppedEarly {
		return listed, err
	}
	// Before an object counts as missing, the store must get the chance to notice that the server lists out of order.
	if _, missingErr := c.Resolve(id, listed); missingErr != nil {
		listed, _, err = listCandidates(ctx, store, id, c, backups, listToEnd)
	}
	return listed, err
}

// These arguments of listCandidates say whether a listing stops at the first object that ends after the chain.
const (
	stopAfterChain = true
	listToEnd      = false
)

func listCandidates(ctx context.Context, store bucket.Store, id ChainID, c Chain, backups []string, mayStop bool,
) (listed []Object, hasStoppedEarly bool, _ error) {
	for _, backup := range backups {
		if _, err := c.Resolve(id, listed); err == nil {
			break
		}
		id.Backup = backup
		for e, err := range store.List(ctx, id.dir(), fmt.Sprintf("%s%020d", id.dir(), c.Start)) {
			if err != nil {
				return nil, false, err
			}
			o, isObject := ParseObject(e)
			if isObject && o.End <= c.End {
				listed = append(listed, o)
			} else if isObject && mayStop {
				hasStoppedEarly = true
				break
			}
		}
	}
	return listed, hasStoppedEarly, nil
}

// Resolve picks the objects of c from a listing, and returns them in offset order. It begins at c.LastObject and follows
// Object.Previous, which leaves out the objects of failed uploads and deposed leaders. If an object is missing, Resolve returns the
// objects after it, and a *CorruptError. It has no other error.
//
// After a repair, an object of the result may begin before the end of the previous one. Both then have the same records there.
func (c Chain) Resolve(id ChainID, listed []Object) (objects []Object, err error) {
	if c.IsEmpty() {
		return nil, nil
	}
	b := c.findBranches(listed)[objectRef{c.LastObject, c.End}]
	if b == nil {
		return nil, NewMissingError(id, c.End, c.LastObject)
	}
	for ; b != nil; b = b.previous {
		for len(objects) > 1 && objects[len(objects)-1].End <= b.End { // An original that has returned covers these replacements.
			objects = objects[:len(objects)-1]
		}
		objects = append(objects, b.Object)
	}
	slices.Reverse(objects)
	if first := objects[0]; first.First > c.Start {
		err = NewMissingError(id, first.First, first.Previous)
	}
	return objects, err
}

// An objectRef is how a position or an object names another object.
type objectRef struct{ id, end int64 }

// A branch is an object together with the earlier objects that can be reached from it.
type branch struct {
	Object
	previous *branch
	// reach is the lowest offset of the branch, but at least the chain's start. bytes is the size of its objects.
	reach, bytes int64
}

// isBetter reports whether b should be chosen over another branch for the same place, which may be nil. There is a choice only if a
// missing object was replaced, and has then been put back or replaced a second time. Records that have returned outweigh a gap.
func (b *branch) isBetter(other *branch) bool {
	return other == nil || b.reach < other.reach || b.reach == other.reach && b.bytes > other.bytes
}

// findBranches returns the best branch for each name of a listed object. The branches end at the chain's start.
func (c Chain) findBranches(listed []Object) map[objectRef]*branch {
	branches := make([]branch, 0, len(listed))
	for _, o := range listed {
		if !o.IsUnfinished && o.End <= c.End {
			branches = append(branches, branch{Object: o, reach: max(o.First, c.Start), bytes: o.Size})
		}
	}
	// An object begins after its previous one, so in this order each branch is complete before a later one needs it.
	slices.SortStableFunc(branches, func(a, b branch) int { return cmp.Compare(a.First, b.First) })
	best := make(map[objectRef]*branch, len(branches))
	for i := range branches {
		b := &branches[i]
		switch {
		case b.First <= c.Start:
		case b.Previous != 0:
			b.previous = best[objectRef{b.Previous, b.First}]
		default:
			for j := range branches[:i] {
				earlier := &branches[j]
				hasPrecedingOffset := earlier.First < b.First && b.First <= earlier.End && earlier.End < c.End
				if hasPrecedingOffset && earlier.isBetter(b.previous) {
					b.previous = earlier
				}
			}
		}
		if b.previous != nil {
			b.reach = b.previous.reach
			b.bytes += b.previous.bytes
		}
		if ref := (objectRef{b.ID, b.End}); b.isBetter(best[ref]) {
			best[ref] = b
		}
	}
	return best
}
