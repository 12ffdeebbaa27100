package remotelog

import (
	"context"
	"errors"
	"slices"
	"sort"
	"unsafe"

	"github.com/travisjeffery/jocko/internal/archive"
	"github.com/travisjeffery/jocko/internal/bucket"
)

// This file finds the object that has an offset, with the first three of a read's four downloads.
//
// A chain's directory also has the objects of failed uploads and deposed leaders. The only way to recognize the committed objects is
// to follow archive.Object.Previous back from a committed one, so the first listing must reach the chain's end. A quiet partition can
// have 100,000 objects, which are too many to cache. The cache therefore keeps only an outline, which names every 256th committed
// object. The objects between two of those form a page, which one more request can list and resolve.

const objectsPerPage = 256

// A span is the part of a chain from the offset start up to the offset end. lastObject is the ID of the committed object that ends there.
type span struct{ start, end, lastObject int64 }

// An outline has the spans of a chain's pages, in offset order. It covers only the ranges that consumers have needed.
type outline []span

// These are keys of Reader.entries.
type (
	// An outlineKey has a value of the type outline.
	outlineKey archive.ChainID
	// A pageKey has a value of the type []archive.Object.
	pageKey struct {
		id archive.ChainID
		span
	}
	// An indexKey has a value of the type *object.
	indexKey archive.Object
)

// listSpan lists the bucket, and returns the objects of a span in offset order. A missing object is not an error here. It
// leaves a hole in the result, so that the records on both sides stay readable.
func listSpan(ctx context.Context, store bucket.Store, p *Partition, s span) (objects []archive.Object, _ error) {
	rest := archive.Chain{Start: s.start, End: s.end, LastObject: s.lastObject}
	listed, err := archive.ListCandidates(ctx, store, p.ID, rest, p.Predecessors)
	if err != nil {
		return nil, err
	}
	for {
		found, err := rest.Resolve(p.ID, listed)
		objects = append(found, objects...)
		missing, ok := errors.AsType[*archive.CorruptError](err)
		if !ok {
			return objects, nil
		}
		// Only the key of the missing object had the ID of the object before it. The search continues with the listed object that ends
		// last before the missing one. That may be an orphan, but leaders upload only records below the high watermark, so an orphan
		// has the same records as the chain, unless an unclean election followed its upload.
		rest.End = rest.Start // If no object qualifies, this empty range ends the loop.
		for _, o := range listed {
			if !o.IsUnfinished && rest.End < o.End && o.End < missing.End {
				rest.End, rest.LastObject = o.End, o.ID
			}
		}
	}
}

// find returns the page that has an offset.
func (pages outline) find(offset int64) (_ span, isCovered bool) {
	i := sort.Search(len(pages), func(i int) bool { return pages[i].end > offset })
	if i == len(pages) || pages[i].start > offset {
		return span{}, false
	}
	return pages[i], true
}

// downloadOutline lists the chain from an offset to its committed end, and divides that range into pages.
func downloadOutline(ctx context.Context, store bucket.Store, p *Partition, offset int64) (pages outline, _ error) {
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

// findPage returns the page that has an offset. It needs the first download, the outline.
func (a *attempt) findPage(offset int64) (span, error) {
	p := *a.partition // The download outlasts the attempt, so it needs a copy.
	key := outlineKey(p.ID)
	var earlierPages outline
	if e := a.find(key); e != nil && e.value != nil {
		cached := e.value.(outline)
		if page, isCovered := cached.find(offset); isCovered {
			return page, nil
		}
		// The chain has grown since the listing, or this consumer begins at a lower offset. All consumers of the partition wait
		// while the outline is replaced, which reading ahead does not justify.
		if a.isReadingAhead() {
			return span{}, errPending
		}
		for _, page := range cached { // The new listing begins at the offset. The pages below it stay, unless they were deleted.
			if p.Chain.Start < page.end && page.end <= offset {
				earlierPages = append(earlierPages, page)
			}
		}
		a.reader.removeLocked(e)
	}

	// The cache has no outline now, so the result is always an error: errPending, errSlow or that of a recent download.
	_, err := loadMetadata(a, key, func(ctx context.Context, store bucket.Store) (outline, int64, error) {
		laterPages, err := downloadOutline(ctx, store, &p, offset)
		pages := slices.Concat(earlierPages, laterPages)
		return pages, int64(len(pages)) * int64(unsafe.Sizeof(span{})), err
	})
	return span{}, err
}

// findObject returns the object that has an offset. It needs the outline and the second download, the page. It returns an
// *archive.CorruptError if the bucket lacks the object.
func (a *attempt) findObject(offset int64) (archive.Object, error) {
	page, err := a.findPage(offset)
	if err != nil {
		return archive.Object{}, err
	}
	p := *a.partition
	key := pageKey{p.ID, page}
	objects, err := loadMetadata(a, key, func(ctx context.Context, store bucket.Store) ([]archive.Object, int64, error) {
		objects, err := listSpan(ctx, store, &p, page)
		return objects, int64(len(objects)) * int64(unsafe.Sizeof(archive.Object{})), err
	})
	if err != nil {
		return archive.Object{}, err
	}

	i := sort.Search(len(objects), func(i int) bool { return objects[i].End > offset })
	switch {
	case i == len(objects): // The page lacks its last object.
		return archive.Object{}, archive.NewMissingError(p.ID, page.end, page.lastObject)
	case objects[i].First > offset: // The offset is in a hole, and the object after the hole names the missing one.
		return archive.Object{}, archive.NewMissingError(p.ID, objects[i].First, objects[i].Previous)
	}
	return objects[i], nil
}

// An object is a listed object with its index.
type object struct {
	archive.Object
	*archive.Index
	// positions has the byte position of each block in the object, followed by the end of the last block.
	positions []int64
}

// openObject returns the object that has an offset, together with its index. It needs the first three downloads.
func (a *attempt) openObject(offset int64) (o *object, _ error) {
	listed, err := a.findObject(offset)
	if err == nil {
		o, err = a.loadIndex(listed)
	}
	if !isCorrupt(err) {
		return o, err
	}

	// An operator may have put the object back, which only a new listing shows. The page is therefore dropped after retryDelay. The
	// failure is recorded first, because the recursive call only queues that listing and returns errPending.
	page, _ := a.findPage(offset) // findObject has just found the outline in the cache.
	if e := a.find(pageKey{a.partition.ID, page}); e != nil && a.now.Sub(e.doneAt) > retryDelay {
		a.recordFailure(offset, err)
		a.reader.removeLocked(e)
		return a.openObject(offset)
	}
	return nil, err
}

// loadIndex returns a listed object with its index, which is the third download.
func (a *attempt) loadIndex(listed archive.Object) (*object, error) {
	return loadMetadata(a, indexKey(listed), func(ctx context.Context, store bucket.Store) (*object, int64, error) {
		index, err := listed.ReadIndex(ctx, store)
		if err != nil {
			return nil, 0, err
		}
		o := &object{listed, index, make([]int64, len(index.Blocks)+1)}
		for i, b := range index.Blocks {
			o.positions[i+1] = o.positions[i] + archive.BlockHeaderSize + int64(b.Size)
		}
		// The decoded index and the positions take about twice the encoded size. The overhead is that of the entry and its key.
		const overhead = 512
		return o, 2*index.Size() + overhead, nil
	})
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

// listAborted returns the aborted transactions that overlap an object's offsets from first up to next. If a transaction was still open
// when the object was uploaded, listAborted also needs the indexes of the following objects, up to the one with the outcome.
func (a *attempt) listAborted(o *object, first, next int64) (aborted []archive.Transaction, _ error) {
	for _, t := range o.Aborted {
		if t.Last >= first && t.First < next {
			aborted = append(aborted, t)
		}
	}

	undecided := slices.DeleteFunc(slices.Clone(o.Open), func(t archive.Transaction) bool { return t.First >= next })
	searchedTo := o.End
	for len(undecided) > 0 && searchedTo < a.partition.Chain.End {
		later, err := a.openObject(searchedTo)
		if err != nil {
			return nil, err
		}
		if later.HasLostOutcomes {
			break
		}
		var newlyAborted []archive.Transaction
		newlyAborted, undecided = later.decide(undecided, searchedTo)
		aborted = append(aborted, newlyAborted...)
		searchedTo = later.End
	}

	// A log evicts a transaction only after the chain has its outcome. So the remaining transactions were lost with their log, and
	// count as aborted.
	for _, t := range undecided {
		t.Last = searchedTo
		aborted = append(aborted, t)
	}
	return aborted, nil
}

// decide looks up transactions that were open in the previous object, which ends at previousEnd. A transaction that is in neither
// result was committed.
func (o *object) decide(open []archive.Transaction, previousEnd int64) (aborted, stillOpen []archive.Transaction) {
	for _, t := range open {
		// A producer has one transaction at a time, so only one of its transactions can span the boundary between the objects.
		isSame := func(other archive.Transaction) bool {
			return other.ProducerID == t.ProducerID && other.First < previousEnd
		}
		if i := slices.IndexFunc(o.Aborted, isSame); i >= 0 {
			t.Last = o.Aborted[i].Last
			aborted = append(aborted, t)
		} else if slices.ContainsFunc(o.Open, isSame) {
			stillOpen = append(stillOpen, t)
		}
	}
	return aborted, stillOpen
}
