// Package archive defines what a backup keeps in a bucket: chains of objects with record batches, and checkpoints that name
// their ends. See docs/internals/format/bucket.md and decision 0079. It needs nothing but the bucket.
package archive

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/travisjeffery/jocko/internal/bucket"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// A Chain is a position in one history of a partition. It converts to and from the Chain structs of package protocol. The zero
// value means that nothing was uploaded.
type Chain struct {
	// Number is at least the metadata index at which the chain began, and exceeds that of the partition's earlier chains.
	Number     int64 `json:"number"`
	Start      int64 `json:"start"`              // the log start offset
	End        int64 `json:"end"`                // exclusive
	LastEpoch  int32 `json:"last_epoch"`         // the leader epoch of offset End-1
	LastObject int64 `json:"last_object,string"` // the ID of the object that ends at End, or 0
	Bytes      int64 `json:"bytes"`              // from Start to End, estimated

	// StableEnd is the first offset of the oldest transaction whose outcome no Index has, or else End.
	StableEnd    int64 `json:"-"`
	MaxTimestamp int64 `json:"-"` // of all blocks, including those below Start
}

// NewChain returns an empty chain at an offset.
func NewChain(number, offset int64) Chain {
	return Chain{Number: number, Start: offset, End: offset, LastEpoch: -1, StableEnd: offset, MaxTimestamp: -1}
}

// Extend returns c with an object that begins at its end.
func (c Chain) Extend(o Object, index *Index) Chain {
	c.End = o.End
	c.LastEpoch = index.LastEpoch
	c.LastObject = o.ID
	c.Bytes += o.Size
	c.StableEnd = o.End
	for _, t := range index.Open {
		c.StableEnd = min(c.StableEnd, t.First)
	}
	c.MaxTimestamp = index.ChainMaxTimestamp
	return c
}

// Trim returns c without the offsets below start, which may be beyond its end.
func (c Chain) Trim(start int64) Chain {
	switch {
	case start <= c.Start:
	case start > c.End:
		return NewChain(c.Number, start)
	default:
		c.Bytes = int64(float64(c.Bytes) * float64(c.End-start) / float64(c.End-c.Start))
		c.Start = start
	}
	return c
}

// Supersedes reports whether c is a later position of the partition than other.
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

// An Object holds the batches of the offsets from First up to End, excluding End.
type Object struct {
	Chain      ChainID
	First, End int64
	ID         int64 // random and positive
	Previous   int64 // the ID of the object that ends at First, or 0
	Size       int64 // in bytes
	IsPartial  bool  // see bucket.PartialSuffix
}

// The end comes first, so that a listing can begin at the object that has an offset.
const objectName = "%020d-%020d-%016x-%016x"

// Key returns the object's key in the bucket.
func (o Object) Key() string {
	key := o.Chain.dir() + fmt.Sprintf(objectName, o.End, o.First, o.ID, o.Previous)
	if o.IsPartial {
		return key + bucket.PartialSuffix
	}
	return key
}

// ParseObject returns the object that a listing shows, unless its key is not a result of Object.Key.
func ParseObject(e bucket.Entry) (o Object, ok bool) {
	var topic string
	_, err := fmt.Sscanf(strings.ReplaceAll(e.Key, "/", " "), "records %s %s %d %d "+objectName,
		&o.Chain.Backup, &topic, &o.Chain.Partition, &o.Chain.Number, &o.End, &o.First, &o.ID, &o.Previous)
	o.Chain.Topic, _ = protocol.ParseUUID(topic) // the keys then differ
	o.Size = e.Size
	o.IsPartial = strings.HasSuffix(e.Key, bucket.PartialSuffix)
	return o, err == nil && o.First < o.End && o.Key() == e.Key
}

// A CorruptError means that an object is missing, or is not what was written.
type CorruptError struct {
	Key    string // a pattern if the object is not listed
	End    int64  // the offset at which the next object begins; 0 for a checkpoint
	Reason string
}

func (e *CorruptError) Error() string { return fmt.Sprintf("object %s %s", e.Key, e.Reason) }

// NewMissingError returns the *CorruptError for an object that is not listed, given its end and its ID.
func NewMissingError(id ChainID, end, object int64) error {
	return &CorruptError{Key: fmt.Sprintf("%s%020d-*-%016x-*", id.dir(), end, object), End: end, Reason: "is missing"}
}

// ListObjects returns the objects that hold the offsets of c, in order. It searches the predecessors of the backup for those that
// this one lacks. If one is missing, it returns those that follow it, and a *CorruptError. Other errors are the store's.
func ListObjects(ctx context.Context, store bucket.Store, id ChainID, c Chain, predecessors []string) ([]Object, error) {
	listed, err := ListCandidates(ctx, store, id, c, predecessors)
	if err != nil {
		return nil, err
	}
	return c.Resolve(id, listed)
}

// ListCandidates returns the listing that ListObjects resolves. It fails like the store.
func ListCandidates(ctx context.Context, store bucket.Store, id ChainID, c Chain, predecessors []string) (listed []Object, _ error) {
	for _, backup := range append([]string{id.Backup}, predecessors...) {
		if _, err := c.Resolve(id, listed); err == nil {
			break
		}
		id.Backup = backup
		for e, err := range store.List(ctx, id.dir(), fmt.Sprintf("%s%020d", id.dir(), c.Start)) {
			if err != nil {
				return nil, err
			}
			o, ok := ParseObject(e)
			if ok && o.End > c.End {
				break
			}
			if ok {
				listed = append(listed, o)
			}
		}
	}
	return listed, nil
}

// Resolve is ListObjects for a listing, which may include the objects of failed uploads and deposed leaders. It fails only with
// a *CorruptError.
func (c Chain) Resolve(id ChainID, listed []Object) (objects []Object, err error) {
	byID := make(map[int64]Object, len(listed))
	for _, o := range listed {
		if !o.IsPartial {
			byID[o.ID] = o
		}
	}
	for next := (Object{First: c.End, Previous: c.LastObject}); next.First > c.Start; {
		o := byID[next.Previous]
		if o.End != next.First {
			err = NewMissingError(id, next.First, next.Previous)
			break
		}
		objects = append(objects, o)
		next = o
	}
	slices.Reverse(objects)
	return objects, err
}

// SelectGarbage returns those of a chain's listed objects that neither the oldest retained checkpoint nor any later one can need.
// oldest is the partition's position in that checkpoint, or nil if it lacks the partition, and index is its MetadataIndex.
func SelectGarbage(id ChainID, listed []Object, oldest *Chain, index int64) (garbage []Object) {
	switch {
	case oldest == nil && id.Number <= index, oldest != nil && id.Number < oldest.Number:
		return listed
	case oldest == nil, id.Number > oldest.Number:
		return nil
	}
	resolved, err := oldest.Resolve(id, listed)
	isNeeded := make(map[Object]bool, len(resolved))
	for _, o := range resolved {
		isNeeded[o] = true
	}
	for _, o := range listed {
		isOrphan := err == nil && o.First < oldest.End && !isNeeded[o] // a missing object hides its predecessors, and may be put back
		if o.End <= oldest.Start || isOrphan {
			garbage = append(garbage, o)
		}
	}
	return garbage
}
