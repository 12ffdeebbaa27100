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
	// blockBudget bounds the memory of the blocks, in bytes. A download of blocks stays queued until they fit.
	blockBudget = 64 << 20
	// metadataBudget bounds the memory of the outlines, pages and indexes that are not in use, in bytes. Their downloads never wait
	// for it, because no block can be found without them.
	metadataBudget = 16 << 20
	// maxDownloads bounds the downloads that run at once.
	maxDownloads = 64

	// protectedTime is how long a wanted entry is safe from being dropped after its arrival or its last use. Otherwise a consumer of many
	// partitions would displace its own blocks before it has fetched them.
	protectedTime = 2 * time.Second
	// abandonTime is how long a download stays queued, and a stream is remembered, after the last read that needed it.
	abandonTime = 5 * time.Second
	// idleTime is how long an unused entry stays in the cache if nothing needs its memory.
	idleTime = 30 * time.Second
	// retryDelay is how long the cache keeps an error. It limits the requests that retrying clients cause.
	retryDelay = time.Second
	tidyPeriod = 500 * time.Millisecond
)

// An entryState is a step in the life of an entry, which passes through the states in this order.
type entryState int8

const (
	// entryPending means that the entry's download is queued or running. entry.finish ends this state.
	entryPending entryState = iota
	// entryWanted means that the entry has its value or its error, and that a consumer may be about to use it.
	entryWanted
	// entrySpent means that a consumer has read the block to its end. Spent blocks are dropped first. Only blocks reach this state,
	// through entry.markSpent.
	entrySpent
)

// An entry is an outline, a page, an index or a block in the cache. It is guarded by Reader.mu.
type entry struct {
	key    any
	state  entryState
	budget *budget
	// bytes is the entry's memory. A block is charged to its budget when its download starts, which reserves the memory.
	// The size of the other entries is unknown, and so 0, until they arrive.
	bytes int64

	// These fields are set only in entryPending. The wakers are notified when that state ends.
	download *download
	wakers   []Waker

	// These fields are set after entryPending. An entry has either a value or an error. The value of a block is a *protocol.Frame, to
	// which the entry holds one reference.
	value          any
	err            error
	doneAt, usedAt time.Time
	// element is the entry's place in the list that its budget has for its state.
	element *list.Element
}

// A budget limits the memory of entries. All sizes are in bytes.
type budget struct {
	limit, used int64
	// spentBytes is the part of used that belongs to spent entries.
	spentBytes int64
	// These lists have the entries in entrySpent and in entryWanted, least recently used first.
	spent, wanted list.List
}

// unlink removes an entry that is not pending from its list.
func (b *budget) unlink(e *entry) {
	if e.state == entrySpent {
		b.spent.Remove(e.element)
		b.spentBytes -= e.bytes
	} else {
		b.wanted.Remove(e.element)
	}
}

// A download is a request to the bucket that fills one entry, or several consecutive blocks.
type download struct {
	entries []*entry
	// fetch runs without Reader.mu. It calls deliver with the value and the memory of each entry, in order. If it fails, its error
	// becomes the error of the remaining entries.
	fetch func(ctx context.Context, store bucket.Store, deliver func(value any, bytes int64)) error
	// requestedAt is when an attempt last needed one of the entries.
	requestedAt time.Time
	// isRunning is set when the download leaves the queue. advancedAt is the time of that, or of the last delivery.
	isRunning  bool
	advancedAt time.Time
}

func (d *download) countBytes() (bytes int64) {
	for _, e := range d.entries {
		bytes += e.bytes
	}
	return bytes
}

// find returns the entry for a key, and records that the entry is still needed. It returns nil if the caller has to queue a download,
// because there is no entry or its error is old enough for a retry.
func (a *attempt) find(key any) *entry {
	e := a.reader.entries[key]
	switch {
	case e == nil:
		return nil
	case e.state == entryPending:
		e.download.requestedAt = a.now
	case e.err != nil && a.now.Sub(e.doneAt) > retryDelay:
		a.reader.removeLocked(e)
		return nil
	case e.state == entryWanted:
		e.usedAt = a.now
		e.budget.wanted.MoveToBack(e.element)
	}
	return e
}

// result returns an entry's value or error. For a pending entry, it registers the attempt's Waker and returns errPending, or
// errSlow if the download has stalled.
func (a *attempt) result(e *entry) (any, error) {
	if e.state != entryPending {
		return e.value, e.err
	}
	if !a.isReadingAhead() && !slices.Contains(e.wakers, a.waker) {
		e.wakers = append(e.wakers, a.waker)
	}
	if d := e.download; d.isRunning && a.now.Sub(d.advancedAt) > health.Patience {
		return nil, errSlow
	}
	return nil, errPending
}

// markSpent moves a block that is not pending to entrySpent.
func (e *entry) markSpent(now time.Time) {
	b := e.budget
	b.unlink(e)
	e.state = entrySpent
	e.usedAt = now
	e.element = b.spent.PushBack(e)
	b.spentBytes += e.bytes
}

// enqueue adds a download's entries to the cache as pending. The next call of startQueuedLocked may start the download.
func (a *attempt) enqueue(d *download) {
	r := a.reader
	d.requestedAt = a.now
	for _, e := range d.entries {
		e.download = d
		r.entries[e.key] = e
	}
	r.queue = append(r.queue, d)
	if r.timer == nil {
		r.timer = time.AfterFunc(tidyPeriod, r.tidy)
	}
}

// loadMetadata returns an outline, a page or an index from the cache, and fails like attempt.result. If the cache lacks the
// key, it queues a download that calls load. load returns the value and its memory in bytes, and runs without Reader.mu.
func loadMetadata[T any](a *attempt, key any, load func(context.Context, bucket.Store) (T, int64, error)) (T, error) {
	e := a.find(key)
	if e == nil {
		e = &entry{key: key, budget: &a.reader.metadata}
		a.enqueue(&download{entries: []*entry{e}, fetch: func(ctx context.Context, store bucket.Store, deliver func(any, int64)) error {
			value, bytes, err := load(ctx, store)
			if err == nil {
				deliver(value, bytes)
			}
			return err
		}})
	}
	value, err := a.result(e)
	typed, _ := value.(T)
	return typed, err
}

// startQueuedLocked starts as many downloads as maxDownloads and blockBudget allow. It keeps the order of their requests,
// even if a later download would fit, so that no partition starves.
func (r *Reader) startQueuedLocked() {
	now := time.Now()
	for len(r.queue) > 0 && r.running < maxDownloads {
		d := r.queue[0]
		switch bytes := d.countBytes(); {
		case now.Sub(d.requestedAt) > abandonTime: // The consumer has probably gone.
			for _, e := range d.entries {
				delete(r.entries, e.key)
				e.wake() // A fetch that is still waiting then requests the entry again.
			}
		case bytes > 0 && !r.freeLocked(&r.blocks, bytes, now):
			return
		default:
			r.blocks.used += bytes
			r.running++
			d.isRunning = true
			d.advancedAt = now
			go r.run(d)
		}
		r.queue[0] = nil
		r.queue = r.queue[1:]
	}
}

// freeLocked drops entries until a budget has space for that many more bytes, and reports whether it has succeeded. An empty
// budget accepts any size, so that a huge batch can still be read.
func (r *Reader) freeLocked(b *budget, bytes int64, now time.Time) bool {
	for b.used > 0 && b.used+bytes > b.limit {
		switch spent, wanted := b.spent.Front(), b.wanted.Front(); {
		case spent != nil:
			r.removeLocked(spent.Value.(*entry))
		case wanted != nil && now.Sub(wanted.Value.(*entry).usedAt) > protectedTime:
			r.removeLocked(wanted.Value.(*entry))
		default:
			return false
		}
	}
	return true
}

// removeLocked drops an entry that is not pending. A response that is still being sent has its own reference to the block.
func (r *Reader) removeLocked(e *entry) {
	delete(r.entries, e.key)
	e.budget.unlink(e)
	e.budget.used -= e.bytes
	if frame, ok := e.value.(*protocol.Frame); ok {
		frame.Release()
	}
}

// run performs a download on its own goroutine, and finishes all of its entries.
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
		if i > 0 && isCorrupt(err) { // Only the first remaining block is known to be corrupt, so the others must not keep the error.
			r.removeLocked(e)
		}
	}
	r.running--
	r.freeLocked(&r.metadata, 0, time.Now())
	r.startQueuedLocked()
}

// finish moves a pending entry to entryWanted with its value or its error, and wakes the reads that wait for the entry.
func (e *entry) finish(value any, bytes int64, err error) {
	e.state = entryWanted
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

// tidy runs periodically while the cache has entries. It drops idle entries and streams, and starts the downloads that were
// waiting for the protectedTime of other blocks to pass.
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
