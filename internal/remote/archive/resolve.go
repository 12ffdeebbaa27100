package archive

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

// This file finds the objects of a position in a listing of the bucket, which also shows orphans and replacements.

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
