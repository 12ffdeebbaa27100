package remotelog

import (
	"context"
	"fmt"
	"slices"
	"sort"
	"time"
	"unsafe"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

// This file finds the object that has an offset, with the first three of a read's four downloads.
//
// A chain's directory also has the objects of failed uploads and deposed leaders. The only way to recognize the committed objects is
// to follow archive.Object.Previous back from a committed one, so the first listing must reach the chain's end. A quiet partition can
// have 100,000 objects, which are too many to cache. The cache therefore keeps only an outline, which names every 256th committed
// object. The objects between two of those form a page, which one more request can list and resolve.

const (
	objectsPerPage = 256
	// relistDelay is the shortest time between two listings of a chain that has a missing or corrupt object.
	relistDelay = 5 * time.Second
)

// A span is the part of a chain from the offset start up to the offset end. lastObject is the ID of the committed object that ends there.
type span struct{ start, end, lastObject int64 }

// An outline has the spans of a chain's pages, in offset order. It covers only the ranges that consumers have needed.
type outline struct {
	pages []span
	// generation is a part of the keys of the chain's pages and indexes. They are all forgotten together with the outline; see
	// forgetListingsAfter.
	generation int64
}

// These are keys of Reader.entries.
type (
	// An outlineKey has a value of the type outline.
	outlineKey archive.ChainID
	// A pageKey has a value of the type []archive.Object.
	pageKey struct {
		id archive.ChainID
		span
		generation int64
	}
	// An indexKey has a value of the type *object.
	indexKey struct {
		archive.Object
		generation int64
	}
	// A wholeKey has a value of the type *object, whose field whole is set.
	wholeKey archive.Object
)

// listSpan lists the bucket, and returns the objects of a span in offset order. A missing object is not an error here. It
// leaves a hole in the result, so that the records on both sides stay readable.
func listSpan(ctx context.Context, store bucket.Store, p *Partition, s span) ([]archive.Object, error) {
	objects, _, err := archive.SurveyBucket(ctx, store, p.ID, archive.Chain{Start: s.start, End: s.end, LastObject: s.lastObject}, p.Predecessors)
	return objects, err
}

// find returns the page that has an offset.
func (o outline) find(offset int64) (_ span, isCovered bool) {
	i := sort.Search(len(o.pages), func(i int) bool { return o.pages[i].end > offset })
	if i == len(o.pages) || o.pages[i].start > offset {
		return span{}, false
	}
	return o.pages[i], true
}

// listPages lists the chain from an offset to its committed end, and divides that range into pages.
func listPages(ctx context.Context, store bucket.Store, p *Partition, offset int64) (pages []span, _ error) {
	rest := span{start: offset, end: p.Chain.End, lastObject: p.Chain.LastObject}
	objects, err := listSpan(ctx, store, p, rest)
	if err != nil {
		return nil, err
	}
	if len(objects) > 0 {
		rest.start = min(offset, objects[0].First)
	}
	for i := objectsPerPage; i < len(objects); i += objectsPerPage {
		last := objects[i-1]
		pages = append(pages, span{start: rest.start, end: last.End, lastObject: last.ID})
		rest.start = last.End
	}
	return append(pages, rest), nil
}

// findPage returns the key of the page that has an offset. It needs the first download, the outline.
func (a *attempt) findPage(offset int64) (pageKey, error) {
	r := a.reader
	key := outlineKey(a.partition.ID)
	var next outline
	if e := a.find(key); e != nil && e.value != nil {
		cached := e.value.(outline)
		if page, isCovered := cached.find(offset); isCovered {
			return pageKey{a.partition.ID, page, cached.generation}, nil
		}
		// The chain has grown since the listing, or this consumer begins at a lower offset. All consumers of the partition wait
		// while the outline is replaced, which reading ahead does not justify.
		if a.priority < requested {
			return pageKey{}, errPending
		}
		next.generation = cached.generation
		for _, page := range cached.pages { // The new listing begins at the offset. The pages below it stay, unless they were deleted.
			if a.partition.Chain.Start < page.end && page.end <= offset {
				next.pages = append(next.pages, page)
			}
		}
		r.removeLocked(e)
	} else {
		r.generation++
		next.generation = r.generation
	}

	// The cache has no outline now, so the result is always an error: errPending, errSlow or that of a recent download.
	p := *a.partition // The download outlasts the attempt, so it needs a copy.
	_, err := loadMetadata(a, key, func(ctx context.Context, store bucket.Store) (outline, int64, error) {
		laterPages, err := listPages(ctx, store, &p, offset)
		next.pages = append(next.pages, laterPages...)
		return next, int64(len(next.pages)) * int64(unsafe.Sizeof(span{})), err
	})
	return pageKey{}, err
}

// forgetListingsAfter drops the partition's outline, pages and indexes if an attempt has failed at a missing or corrupt object, and
// reports whether it has done so. The object may have been put back or replaced, which only a new listing shows.
func (a *attempt) forgetListingsAfter(err error) (hasForgotten bool) {
	if !isCorrupt(err) {
		return false
	}
	e := a.reader.entries[outlineKey(a.partition.ID)]
	if e == nil || e.state == entryPending || a.now.Sub(e.doneAt) < relistDelay {
		return false
	}
	a.reader.removeLocked(e)
	return true
}

// findObject returns the object that has an offset. It needs the outline and the second download, the page. It returns an
// *archive.CorruptError if the bucket lacks the object.
func (a *attempt) findObject(offset int64) (indexKey, error) {
	key, err := a.findPage(offset)
	if err != nil {
		return indexKey{}, err
	}
	p := *a.partition
	page := key.span
	objects, err := loadMetadata(a, key, func(ctx context.Context, store bucket.Store) ([]archive.Object, int64, error) {
		objects, err := listSpan(ctx, store, &p, page)
		return objects, int64(len(objects)) * int64(unsafe.Sizeof(archive.Object{})), err
	})
	if err != nil {
		return indexKey{}, err
	}

	i := sort.Search(len(objects), func(i int) bool { return objects[i].End > offset })
	switch {
	case i == len(objects): // The page lacks its last object.
		return indexKey{}, archive.NewMissingError(p.ID, page.end, page.lastObject)
	case objects[i].First > offset: // The offset is in a hole, and the object after the hole names the missing one.
		return indexKey{}, archive.NewMissingError(p.ID, objects[i].First, objects[i].Previous)
	}
	return indexKey{objects[i], key.generation}, nil
}

// An object is a listed object with its index.
type object struct {
	archive.Object
	*archive.Index
	// positions has the byte position of each block in the object, followed by the end of the last block.
	positions []int64
	// whole has all bytes of the object if it is from loadWhole, and is nil otherwise.
	whole *protocol.Frame
}

func newObject(listed archive.Object, index *archive.Index) *object {
	o := &object{Object: listed, Index: index, positions: make([]int64, len(index.Blocks)+1)}
	for i, b := range index.Blocks {
		o.positions[i+1] = o.positions[i] + archive.BlockHeaderSize + int64(b.Size)
	}
	return o
}

// These arguments of openObject and loadObject say whether the object's records are about to be read.
const (
	forRecords = true
	forIndex   = false
)

// openObject returns the object that has an offset, together with its index. It needs the first three downloads.
func (a *attempt) openObject(offset int64, needsRecords bool) (*object, error) {
	listed, err := a.findObject(offset)
	if err != nil {
		return nil, err
	}
	return a.loadObject(listed, needsRecords)
}

// loadObject returns a listed object with its index, which is the third download.
func (a *attempt) loadObject(listed indexKey, needsRecords bool) (*object, error) {
	isSmall := listed.Size <= minRangeBytes
	if isSmall && (needsRecords || a.reader.entries[wholeKey(listed.Object)] != nil) {
		return a.loadWhole(listed.Object)
	}
	return loadMetadata(a, listed, func(ctx context.Context, store bucket.Store) (*object, int64, error) {
		index, err := listed.ReadIndex(ctx, store)
		if err != nil {
			return nil, 0, err
		}
		// The decoded index and the positions take about twice the encoded size. The overhead is that of the entry and its key.
		const overhead = 512
		return newObject(listed.Object, index), 2*index.Size() + overhead, nil
	})
}

// loadWhole returns a small object with its index and its blocks. A quiet partition consists of such objects, and separate requests for
// their indexes would double the cost of reading it.
func (a *attempt) loadWhole(listed archive.Object) (*object, error) {
	r := a.reader
	blank := entry{key: wholeKey(listed), budget: &r.blocks, bytes: measureFrame(listed.Size)}
	return loadEntry(a, blank, func(ctx context.Context, store bucket.Store) (*object, int64, error) {
		frame := protocol.GetFrame(int(listed.Size))
		index, err := listed.ReadWhole(ctx, store, frame.Bytes())
		if err != nil {
			frame.Release()
			return nil, 0, err
		}
		o := newObject(listed, index)
		o.whole = frame
		for i := range o.Blocks {
			r.acceptBlock(o.sliceBlock(i), o.firstOffset(i))
		}
		return o, measureFrame(listed.Size), nil
	})
}

// sliceBlock returns the batches of a block of a whole object.
func (o *object) sliceBlock(block int) []byte {
	return o.whole.Bytes()[o.positions[block]+archive.BlockHeaderSize : o.positions[block+1]]
}

// findBlock returns the number of the block that has one of the object's offsets.
func (o *object) findBlock(offset int64) int {
	return sort.Search(len(o.Blocks), func(i int) bool { return o.Blocks[i].Next > offset })
}

func (o *object) firstOffset(block int) int64 {
	if block == 0 {
		return o.First
	}
	return o.Blocks[block-1].Next
}

// listAborted returns the aborted transactions that overlap an object's offsets from first up to next, which must not exceed
// Chain.StableEnd. For a transaction that is open at the object's end, it also needs the following indexes, up to the one with the marker.
func (a *attempt) listAborted(o *object, first, next int64) (aborted []archive.Transaction, _ error) {
	for _, t := range o.Aborted {
		if t.Last >= first && t.First < next {
			aborted = append(aborted, t)
		}
	}

	undecided := slices.DeleteFunc(slices.Clone(o.Open), func(t archive.Transaction) bool { return t.First >= next })
	for searchedTo := o.End; len(undecided) > 0; {
		if searchedTo >= a.partition.Chain.End {
			return nil, fmt.Errorf("the bucket has no marker for the transaction of producer %d at offset %d", undecided[0].ProducerID, undecided[0].First)
		}
		isReadNext := searchedTo == o.End
		later, err := a.openObject(searchedTo, isReadNext)
		if err != nil {
			return nil, err
		}
		var stillOpen []archive.Transaction
		for _, t := range undecided {
			switch outcome, marker := later.Decide(t, later.First); outcome {
			case archive.StillOpen:
				stillOpen = append(stillOpen, t)
			case archive.Aborted:
				t.Last = marker
				aborted = append(aborted, t)
			}
		}
		undecided = stillOpen
		searchedTo = later.End
	}
	return aborted, nil
}
