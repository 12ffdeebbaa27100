package remotelog

import (
	"container/list"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/bucket"
	"github.com/travisjeffery/jocko/internal/health"
	"github.com/travisjeffery/jocko/internal/protocol"
)

const (
	blockBudget = 64 << 20
	// metadataBudget is exceeded while more is in use, because no block can be found without it.
	metadataBudget = 16 << 20
	maxDownloads   = 64

	// claimTime is how long an entry cannot be evicted after its arrival or use. Otherwise a consumer of many partitions would
	// displace its own blocks before it has fetched them.
	claimTime = 2 * time.Second
	// abandonTime is how long a download stays queued, and a stream is remembered, without a request.
	abandonTime = 5 * time.Second
	idleTime    = 30 * time.Second
	retryDelay  = time.Second
	tidyPeriod  = 500 * time.Millisecond
)

// An entry is a cached value, or one that is being downloaded. It is guarded by Reader.mu.
type entry struct {
	key    any
	budget *budget
	bytes  int64 // charged to the budget once the download has started

	download *download // nil once it is done
	wakers   []Waker
	value    any // a *protocol.Frame holds a reference
	err      error
	doneAt   time.Time

	usedAt  time.Time
	isSpent bool          // a consumer has read it to its end
	element *list.Element // in its budget, once it is done
}

// A budget limits the memory of entries.
type budget struct {
	limit, used int64
	spentBytes  int64
	// These have the entries that are done, least recently used first.
	spent, wanted list.List
}

func (b *budget) unlink(e *entry) {
	if e.isSpent {
		b.spent.Remove(e.element)
		b.spentBytes -= e.bytes
	} else {
		b.wanted.Remove(e.element)
	}
}

// A download fills entries, in order.
type download struct {
	entries []*entry
	// fetch calls deliver with the value and the size of each entry. An error applies to the remaining ones.
	fetch                   func(ctx context.Context, store bucket.Store, deliver func(value any, bytes int64)) error
	requestedAt, advancedAt time.Time // the latter is zero until it has started
}

func (d *download) countBytes() (bytes int64) {
	for _, e := range d.entries {
		bytes += e.bytes
	}
	return bytes
}

// find returns an entry, or nil if it has to be downloaded.
func (c *call) find(key any) *entry {
	e := c.reader.entries[key]
	switch {
	case e == nil:
	case e.download != nil:
		e.download.requestedAt = c.now
	case e.err != nil && c.now.Sub(e.doneAt) > retryDelay:
		c.reader.removeLocked(e)
		return nil
	case !e.isSpent:
		e.usedAt = c.now
		e.budget.wanted.MoveToBack(e.element)
	}
	return e
}

// result returns an entry's value or error.
func (c *call) result(e *entry) (any, error) {
	if e.download == nil {
		return e.value, e.err
	}
	if c.waker != nil && !slices.Contains(e.wakers, c.waker) {
		e.wakers = append(e.wakers, c.waker)
	}
	if at := e.download.advancedAt; !at.IsZero() && c.now.Sub(at) > health.Patience {
		return nil, errSlow
	}
	return nil, errPending
}

// markSpent lets an entry be evicted first.
func (c *call) markSpent(e *entry) {
	b := e.budget
	b.unlink(e)
	e.isSpent = true
	e.usedAt = c.now
	e.element = b.spent.PushBack(e)
	b.spentBytes += e.bytes
}

func (c *call) enqueue(d *download) {
	r := c.reader
	d.requestedAt = c.now
	for _, e := range d.entries {
		e.download = d
		r.entries[e.key] = e
	}
	r.queue = append(r.queue, d)
	if r.timer == nil {
		r.timer = time.AfterFunc(tidyPeriod, r.tidy)
	}
}

// loadMetadata returns the cached value of a key. load returns it with its size.
func loadMetadata[T any](c *call, key any, load func(context.Context, bucket.Store) (T, int64, error)) (T, error) {
	e := c.find(key)
	if e == nil {
		e = &entry{key: key, budget: &c.reader.metadata}
		c.enqueue(&download{entries: []*entry{e}, fetch: func(ctx context.Context, store bucket.Store, deliver func(any, int64)) error {
			value, bytes, err := load(ctx, store)
			if err == nil {
				deliver(value, bytes)
			}
			return err
		}})
	}
	value, err := c.result(e)
	typed, _ := value.(T)
	return typed, err
}

// startQueuedLocked starts downloads in the order of their requests, so that no partition starves.
func (r *Reader) startQueuedLocked() {
	now := time.Now()
	for len(r.queue) > 0 && r.running < maxDownloads {
		d := r.queue[0]
		switch bytes := d.countBytes(); {
		case now.Sub(d.requestedAt) > abandonTime:
			for _, e := range d.entries {
				delete(r.entries, e.key)
				e.wake() // a fetch that is still waiting requests it again
			}
		case bytes > 0 && !r.evictLocked(&r.blocks, bytes, now):
			return
		default:
			r.blocks.used += bytes
			r.running++
			d.advancedAt = now
			go r.run(d)
		}
		r.queue[0] = nil
		r.queue = r.queue[1:]
	}
}

// evictLocked reports whether it could free enough of a budget for more bytes.
func (r *Reader) evictLocked(b *budget, bytes int64, now time.Time) bool {
	for b.used > 0 && b.used+bytes > b.limit {
		switch spent, wanted := b.spent.Front(), b.wanted.Front(); {
		case spent != nil:
			r.removeLocked(spent.Value.(*entry))
		case wanted != nil && now.Sub(wanted.Value.(*entry).usedAt) > claimTime:
			r.removeLocked(wanted.Value.(*entry))
		default:
			return false
		}
	}
	return true
}

// removeLocked removes an entry that is done. Responses keep their references to a block.
func (r *Reader) removeLocked(e *entry) {
	delete(r.entries, e.key)
	e.budget.unlink(e)
	e.budget.used -= e.bytes
	if frame, ok := e.value.(*protocol.Frame); ok {
		frame.Release()
	}
}

func (r *Reader) run(d *download) {
	remaining := d.entries
	store, err := r.getStore()
	if err == nil {
		err = d.fetch(r.ctx, store, func(value any, bytes int64) {
			r.mu.Lock()
			defer r.mu.Unlock()
			remaining[0].finish(value, bytes, nil)
			remaining = remaining[1:]
		})
	}
	if err != nil {
		r.FailedDownloads.Add(1)
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	for i, e := range remaining {
		e.finish(nil, 0, err)
		if i > 0 && isCorrupt(err) { // the later blocks may be intact
			r.removeLocked(e)
		}
	}
	r.running--
	r.evictLocked(&r.metadata, 0, time.Now())
	r.startQueuedLocked()
}

func (e *entry) finish(value any, bytes int64, err error) {
	e.doneAt = time.Now()
	e.usedAt = e.doneAt
	e.download.advancedAt = e.doneAt
	e.download = nil
	e.value, e.err = value, err
	e.budget.used += bytes - e.bytes
	e.bytes = bytes
	e.element = e.budget.wanted.PushBack(e)
	e.wake()
}

func (e *entry) wake() {
	for _, w := range e.wakers {
		w.Wake()
	}
	e.wakers = nil
}

// tidy frees what is no longer used, and starts the downloads that waited for it.
func (r *Reader) tidy() {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	for _, l := range []*list.List{&r.blocks.spent, &r.blocks.wanted, &r.metadata.wanted} {
		for l.Len() > 0 && now.Sub(l.Front().Value.(*entry).usedAt) > idleTime {
			r.removeLocked(l.Front().Value.(*entry))
		}
	}
	maps.DeleteFunc(r.streams, func(_ streamKey, s stream) bool { return now.Sub(s.readAt) > abandonTime })
	r.startQueuedLocked()
	if len(r.entries) == 0 || r.ctx.Err() != nil {
		r.timer = nil
		return
	}
	r.timer.Reset(tidyPeriod)
}
