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

// Only a listing that reaches a committed object tells a chain's objects from those of failed uploads. It can be long, so its
// result is kept as an outline: the committed ends of pages, each of which one request lists again.

const objectsPerPage = 256

// A span is a part of a chain that ends with a known object.
type span struct{ start, end, lastObject int64 }

type (
	outlineKey archive.ChainID
	pageKey    struct {
		id archive.ChainID
		span
	}
	indexKey archive.Object
)

// listSpan returns the objects of a span that exist, in order.
func listSpan(ctx context.Context, store bucket.Store, p *Partition, s span) (objects []archive.Object, _ error) {
	c := archive.Chain{Start: s.start, End: s.end, LastObject: s.lastObject}
	listed, err := archive.ListCandidates(ctx, store, p.ID, c, p.Predecessors)
	if err != nil {
		return nil, err
	}
	for {
		found, err := c.Resolve(p.ID, listed)
		objects = append(found, objects...)
		missing, ok := errors.AsType[*archive.CorruptError](err)
		if !ok {
			return objects, nil
		}
		// Only the missing object names its predecessor. Any other that ends before it was also uploaded from committed records.
		c.End = c.Start
		for _, o := range listed {
			if !o.IsPartial && c.End < o.End && o.End < missing.End {
				c.End, c.LastObject = o.End, o.ID
			}
		}
	}
}

func findSpan(spans []span, offset int64) (span, bool) {
	i := sort.Search(len(spans), func(i int) bool { return spans[i].end > offset })
	if i == len(spans) || spans[i].start > offset {
		return span{}, false
	}
	return spans[i], true
}

// findPage returns the page of an offset in the chain.
func (c *call) findPage(offset int64) (span, error) {
	p := *c.partition
	key := outlineKey(p.ID)
	var earlier []span
	if e := c.find(key); e != nil && e.value != nil {
		pages := e.value.([]span)
		if page, ok := findSpan(pages, offset); ok {
			return page, nil
		}
		if c.waker == nil { // reading ahead must not interrupt other consumers
			return span{}, errPending
		}
		earlier = slices.DeleteFunc(slices.Clone(pages), func(s span) bool { return s.end > offset || s.end <= p.Chain.Start })
		c.reader.removeLocked(e)
	}
	_, err := loadMetadata(c, key, func(ctx context.Context, store bucket.Store) ([]span, int64, error) {
		whole := span{offset, p.Chain.End, p.Chain.LastObject}
		objects, err := listSpan(ctx, store, &p, whole)
		if len(objects) > 0 {
			whole.start = min(offset, objects[0].First)
		}
		pages := earlier
		for i := objectsPerPage; i < len(objects); i += objectsPerPage {
			last := objects[i-1]
			pages = append(pages, span{whole.start, last.End, last.ID})
			whole.start = last.End
		}
		pages = append(pages, whole)
		return pages, int64(len(pages)) * int64(unsafe.Sizeof(whole)), err
	})
	return span{}, err
}

// findObject returns the object that has an offset in the chain.
func (c *call) findObject(offset int64) (archive.Object, error) {
	page, err := c.findPage(offset)
	if err != nil {
		return archive.Object{}, err
	}
	p := *c.partition
	key := pageKey{p.ID, page}
	objects, err := loadMetadata(c, key, func(ctx context.Context, store bucket.Store) ([]archive.Object, int64, error) {
		objects, err := listSpan(ctx, store, &p, page)
		return objects, int64(len(objects)) * int64(unsafe.Sizeof(archive.Object{})), err
	})
	if err != nil {
		return archive.Object{}, err
	}

	i := sort.Search(len(objects), func(i int) bool { return objects[i].End > offset })
	next := archive.Object{First: page.end, Previous: page.lastObject}
	if i < len(objects) {
		next = objects[i]
	}
	if next.First <= offset {
		return next, nil
	}
	return archive.Object{}, archive.NewMissingError(p.ID, next.First, next.Previous)
}

// An object is a listed object with its index.
type object struct {
	archive.Object
	*archive.Index
	positions []int64 // of its blocks, and of their end
}

// openObject is findObject with the index.
func (c *call) openObject(offset int64) (o *object, _ error) {
	listed, err := c.findObject(offset)
	if err == nil {
		o, err = c.loadIndex(listed)
	}
	if !isCorrupt(err) {
		return o, err
	}
	page, _ := c.findPage(offset)                                                                 // it is cached
	if e := c.find(pageKey{c.partition.ID, page}); e != nil && c.now.Sub(e.doneAt) > retryDelay { // an operator may have put it back
		c.recordFailure(offset, err)
		c.reader.removeLocked(e)
		return c.openObject(offset)
	}
	return nil, err
}

func (c *call) loadIndex(listed archive.Object) (*object, error) {
	return loadMetadata(c, indexKey(listed), func(ctx context.Context, store bucket.Store) (*object, int64, error) {
		index, err := listed.ReadIndex(ctx, store)
		if err != nil {
			return nil, 0, err
		}
		o := &object{listed, index, make([]int64, len(index.Blocks)+1)}
		for i, b := range index.Blocks {
			o.positions[i+1] = o.positions[i] + archive.BlockHeaderSize + int64(b.Size)
		}
		const overhead = 512 // of the entry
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

// listAborted returns the aborted transactions that overlap the offsets of an object from first up to next. The outcome of those
// that were open during its upload is in later objects. If it was lost with the log, they count as aborted.
func (c *call) listAborted(o *object, first, next int64) (aborted []archive.Transaction, err error) {
	isIrrelevant := func(t archive.Transaction) bool { return t.First >= next }
	for _, t := range o.Aborted {
		if t.Last >= first && t.First < next {
			aborted = append(aborted, t)
		}
	}
	for open := slices.DeleteFunc(slices.Clone(o.Open), isIrrelevant); len(open) > 0; {
		end := o.End
		isLost := end >= c.partition.Chain.End
		if !isLost {
			if o, err = c.openObject(end); err != nil {
				return nil, err
			}
			isLost = o.HasLostOutcomes
		}
		open = slices.DeleteFunc(open, func(t archive.Transaction) (isDecided bool) {
			// An earlier marker would be in an earlier object, so a transaction of the producer that began before this one is t.
			isSame := func(other archive.Transaction) bool { return other.ProducerID == t.ProducerID && other.First < end }
			switch i := slices.IndexFunc(o.Aborted, isSame); {
			case isLost:
				t.Last = end
			case i >= 0:
				t.Last = o.Aborted[i].Last
			default:
				return !slices.ContainsFunc(o.Open, isSame)
			}
			aborted = append(aborted, t)
			return true
		})
	}
	return aborted, nil
}
