package remotelog

import (
	"cmp"
	"container/list"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/monitor/health"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

const (
	// The block budget bounds the memory of the blocks. It is one blockBudgetDivisor-th of the broker's memory, within these bounds in
	// bytes. Only unread blocks take more than minBlockBudget, so the cache grows only while many consumers are waiting for the bucket.
	minBlockBudget, maxBlockBudget = 64 << 20, 1 << 30
	blockBudgetDivisor             = 32
	// metadataBudget bounds the memory of the outlines, pages and indexes that are not in use, in bytes. Their downloads never wait
	// for it, because no block can be found without them.
	metadataBudget = 32 << 20
	// The downloads that run at once are bounded by one for every budgetPerDownload bytes of the block budget, because a consumer with
	// small fetches requests only a block or two at a time. Each download needs a connection, so there are at most maxDownloads.
	budgetPerDownload = 512 << 10
	maxDownloads      = bucket.MaxIdleConnections

	// protectedTime is how long no download may displace an unread block, after the block's arrival or its last use.
	protectedTime = 2 * time.Second
	// abandonTime is how long the Reader expects a consumer to return for what it has requested. After that, its queued downloads are
	// canceled, and any download may displace its blocks.
	abandonTime = time.Minute
	// These are how long an unused entry stays in the cache if nothing needs its memory. The first exceeds max.poll.interval.ms.
	blockIdleTime, metadataIdleTime = 10 * time.Minute, time.Hour
	// retryDelay is how long the cache keeps an error. It limits the requests that retrying clients cause.
	retryDelay = time.Second
	// tidyPeriod is how often Reader.tidy runs.
	tidyPeriod = 500 * time.Millisecond
)

// A priority says how soon a consumer needs a download, and so how much of the block budget the download may take. Slow consumers can request
// far more than the cache holds. Most of their downloads are therefore omitted while the cache is full of unread blocks, because
// each would displace a block that has to be downloaded again.
type priority int8

const (
	// cacheOnly is the priority of an attempt that may not download anything.
	cacheOnly priority = iota
	// ahead is for what a fast consumer will probably read within a second. After protectedTime, any download may
	// displace its blocks.
	ahead
	// requested is for what the consumer's next response can hold. An urgent download may displace its blocks after
	// protectedTime, and other downloads only after abandonTime.
	requested
	// urgent is for the one download that a fetch or a lookup needs to make any progress. It is never omitted, but waits for memory.
	urgent
)

// unreadLimit returns the bytes of unread blocks up to which the downloads of a priority may start.
func (r *Reader) unreadLimit(p priority) int64 {
	return [...]int64{ahead: r.blockBudget * 3 / 4, requested: r.blockBudget * 7 / 8, urgent: r.blockBudget}[p]
}

// An entryState is a step in the life of an entry, which passes through the states in this order, and may skip some.
type entryState int8

const (
	// entryPending means that the entry's download is queued or running. entry.finish ends this state.
	entryPending entryState = iota
	// entryAhead means that a block has arrived, for which no consumer has sent a request yet.
	entryAhead
	// entryWanted means that the entry has its value or its error, and that a consumer may be about to use it.
	entryWanted
	// entrySpent means that a consumer has read the block to its end. Spent blocks are dropped first.
	entrySpent
)

// An entry is an outline, a page, an index, a block or a whole object in the cache. A whole object counts as a block. It is guarded by Reader.mu.
type entry struct {
	key    any
	state  entryState
	budget *budget
	// bytes is the entry's memory. A block is charged to its budget before its download starts, which reserves the memory.
	// The size of the other entries is unknown, and so 0, until they arrive.
	bytes int64

	// These fields are set only in entryPending. The wakers are notified when that state ends.
	download *download
	wakers   []Waker

	// These fields are set after entryPending. An entry has either a value or an error. The value of a block or of a whole
	// object has a *protocol.Frame, to which the entry holds one reference.
	value          any
	err            error
	doneAt, usedAt time.Time
	// element is the entry's place in the list that its budget has for its state.
	element *list.Element
}

// A budget limits the memory of entries. All sizes are in bytes.
type budget struct {
	// limit is the memory above which the entries that are no longer needed are dropped.
	limit, used int64
	// spentBytes is the part of used that belongs to spent entries.
	spentBytes int64
	// lists has the entries of each state but entryPending, least recently used first.
	lists [entrySpent + 1]list.List
}

// unlink removes an entry that is not pending from its list.
func (b *budget) unlink(e *entry) {
	b.lists[e.state].Remove(e.element)
	if e.state == entrySpent {
		b.spentBytes -= e.bytes
	}
}

// findOldest returns the least recently used entry in a state, if that has been unused for at least the given time. Otherwise it returns nil.
func (b *budget) findOldest(state entryState, unusedFor time.Duration, now time.Time) *entry {
	if front := b.lists[state].Front(); front != nil && now.Sub(front.Value.(*entry).usedAt) >= unusedFor {
		return front.Value.(*entry)
	}
	return nil
}

// moveTo sets the state of an entry that has arrived, and records a use of the entry.
func (e *entry) moveTo(state entryState, now time.Time) {
	b := e.budget
	if e.state != entryPending {
		b.unlink(e)
	}
	e.state = state
	e.usedAt = now
	e.element = b.lists[state].PushBack(e)
	if state == entrySpent {
		b.spentBytes += e.bytes
	}
}

// A download is a request to the bucket that fills one entry, or several consecutive blocks.
type download struct {
	entries []*entry
	// fetch runs without Reader.mu. It calls deliver with the value and the memory of each entry, in order. If it fails, its error
	// becomes the error of the remaining entries.
	fetch func(ctx context.Context, store bucket.Store, deliver func(value any, bytes int64)) error
	// priority is the highest one of the attempts that have needed one of the entries, and requestedAt is the time of the last attempt.
	priority    priority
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
		e.download.priority = max(e.download.priority, a.priority)
		e.download.requestedAt = a.now
	case e.err != nil && a.now.Sub(e.doneAt) > retryDelay:
		a.reader.removeLocked(e)
		return nil
	case e.state == entryWanted:
		e.usedAt = a.now
		e.budget.lists[entryWanted].MoveToBack(e.element)
	case e.state == entryAhead && a.priority != ahead:
		e.moveTo(entryWanted, a.now)
	}
	return e
}

// result returns an entry's value or error. For a pending entry, it registers the attempt's Waker and returns errPending, or
// errSlow if the download has stalled. It also returns errPending for nil, which stands for a download that was omitted.
func (a *attempt) result(e *entry) (any, error) {
	if e == nil {
		return nil, errPending
	}
	if e.state != entryPending {
		return e.value, e.err
	}
	a.isWaiting = true
	if a.waker != nil && !slices.Contains(e.wakers, a.waker) {
		e.wakers = append(e.wakers, a.waker)
	}
	if d := e.download; d.isRunning && a.now.Sub(d.advancedAt) > health.Patience {
		return nil, errSlow
	}
	return nil, errPending
}

// enqueue adds a download's entries to the cache as pending, and returns the first one. The next call of startQueuedLocked may start
// the download. enqueue returns nil if the attempt's priority is too low for the free memory.
func (a *attempt) enqueue(d *download) *entry {
	r := a.reader
	switch {
	case a.priority == urgent:
		r.urgentQueue = append(r.urgentQueue, d)
	case a.priority != cacheOnly && r.reserveLocked(d.countBytes(), a.priority, a.now):
		r.backgroundQueue = append(r.backgroundQueue, d)
	default:
		return nil
	}
	d.priority = a.priority
	d.requestedAt = a.now
	for _, e := range d.entries {
		e.download = d
		r.entries[e.key] = e
	}
	if r.timer == nil {
		r.timer = time.AfterFunc(tidyPeriod, r.tidy)
	}
	return d.entries[0]
}

// loadEntry returns the value of the entry that has the key of blank, and fails like attempt.result. If the cache lacks that key,
// loadEntry adds blank, with a download that calls load. load returns the value and its memory in bytes, and runs without Reader.mu.
func loadEntry[T any](a *attempt, blank entry, load func(context.Context, bucket.Store) (T, int64, error)) (T, error) {
	e := a.find(blank.key)
	if e == nil {
		e = a.enqueue(&download{entries: []*entry{new(blank)}, fetch: func(ctx context.Context, store bucket.Store, deliver func(any, int64)) error {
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

// loadMetadata is loadEntry for an outline, a page or an index.
func loadMetadata[T any](a *attempt, key any, load func(context.Context, bucket.Store) (T, int64, error)) (T, error) {
	return loadEntry(a, entry{key: key, budget: &a.reader.metadata}, load)
}

// startQueuedLocked resumes the prefetches that can get further, and starts as many downloads as the Reader's limits allow.
// Each queue keeps its order, even if a later download would fit, so that no partition starves.
func (r *Reader) startQueuedLocked() {
	now := time.Now()
	r.resumePrefetchesLocked(now)
	for len(r.urgentQueue) > 0 && r.running < r.downloadLimit {
		d := r.urgentQueue[0]
		if !r.reserveLocked(d.countBytes(), urgent, now) {
			break
		}
		r.urgentQueue = slices.Delete(r.urgentQueue, 0, 1)
		r.startLocked(d, now)
	}
	for len(r.backgroundQueue) > 0 && r.running < r.downloadLimit { // These downloads have reserved their memory already.
		d := r.backgroundQueue[0]
		r.backgroundQueue = slices.Delete(r.backgroundQueue, 0, 1)
		r.startLocked(d, now)
	}
}

// startLocked starts a download that has reserved its memory, or cancels the download if its consumer has probably gone.
func (r *Reader) startLocked(d *download, now time.Time) {
	if now.Sub(d.requestedAt) > abandonTime {
		r.blocks.used -= d.countBytes()
		for _, e := range d.entries {
			delete(r.entries, e.key)
			e.wake() // A fetch that is still waiting then requests the entry again.
		}
		return
	}
	r.running++
	d.isRunning = true
	d.advancedAt = now
	go r.run(d)
}

// reserveLocked charges bytes to the budget of the blocks, and reports whether it has succeeded. It drops the blocks that a download
// of the priority may displace. A cache without unread blocks accepts any size, so that a huge batch can still be read.
func (r *Reader) reserveLocked(bytes int64, p priority, now time.Time) bool {
	b := &r.blocks
	wantedFor := abandonTime
	if p == urgent {
		wantedFor = protectedTime
	}
	for bytes > 0 && b.used > b.spentBytes && b.used-b.spentBytes+bytes > r.unreadLimit(p) {
		e := cmp.Or(b.findOldest(entryAhead, protectedTime, now), b.findOldest(entryWanted, wantedFor, now))
		if e == nil {
			return false
		}
		r.removeLocked(e)
	}
	b.used += bytes
	r.dropOldestLocked(b, entrySpent, 0, now)
	return true
}

// dropOldestLocked drops the entries in a state that have been unused for at least the given time, while the budget is exceeded.
func (r *Reader) dropOldestLocked(b *budget, state entryState, unusedFor time.Duration, now time.Time) {
	for b.used > b.limit {
		e := b.findOldest(state, unusedFor, now)
		if e == nil {
			return
		}
		r.removeLocked(e)
	}
}

// removeLocked drops an entry that is not pending. A response that is still being sent has its own reference to the block.
func (r *Reader) removeLocked(e *entry) {
	delete(r.entries, e.key)
	e.budget.unlink(e)
	e.budget.used -= e.bytes
	switch value := e.value.(type) {
	case *protocol.Frame:
		value.Release()
	case *object:
		if value.whole != nil {
			value.whole.Release()
		}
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
			if isFirst := len(remaining) == len(d.entries); isFirst {
				r.latency += (time.Since(d.advancedAt) - r.latency) / 8
			}
			remaining[0].finish(value, bytes, nil)
			remaining = remaining[1:]
			r.startQueuedLocked()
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
	r.dropOldestLocked(&r.metadata, entryWanted, protectedTime, time.Now())
	r.startQueuedLocked()
}

// finish gives a pending entry its value or its error, and wakes the reads that wait for the entry.
func (e *entry) finish(value any, bytes int64, err error) {
	state := entryWanted
	isBlock := e.bytes > 0
	if isBlock && e.download.priority == ahead {
		state = entryAhead
	}
	e.doneAt = time.Now()
	e.download.advancedAt = e.doneAt
	e.download = nil
	e.value, e.err = value, err
	e.budget.used += bytes - e.bytes
	e.bytes = bytes
	e.moveTo(state, e.doneAt)
	e.wake()
}

func (e *entry) wake() {
	for _, w := range e.wakers {
		w.Wake()
	}
	e.wakers = nil
}

// tidy runs periodically while the cache has entries. It drops idle entries and streams and the spent blocks beyond
// minBlockBudget, and starts the downloads that were waiting for the protectedTime of other blocks to pass.
func (r *Reader) tidy() {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := time.Now()
	for b, idleTime := range map[*budget]time.Duration{&r.blocks: blockIdleTime, &r.metadata: metadataIdleTime} {
		for state := entryAhead; state <= entrySpent; state++ {
			for e := b.findOldest(state, idleTime, now); e != nil; e = b.findOldest(state, idleTime, now) {
				r.removeLocked(e)
			}
		}
	}
	r.dropOldestLocked(&r.blocks, entrySpent, 0, now)
	maps.DeleteFunc(r.streams, func(_ streamKey, s stream) bool { return now.Sub(s.readAt) > protectedTime })
	r.startQueuedLocked()
	if len(r.entries) == 0 || r.ctx.Err() != nil {
		r.timer = nil
		return
	}
	r.timer.Reset(tidyPeriod)
}
