package replica

import (
	"sync"
	"time"

	"github.com/travisjeffery/jocko/internal/base/timing"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// tailRing caches the batches that this broker has just appended as leader, so that followers and consumers at the log
// end are served from memory. A batch stays in the request frame in which it arrived; a small batch that would pin a much larger frame
// is copied into a shared chunk.
//
// All partitions share one byte budget, and the oldest batch is evicted first. The ring is charged for the memory
// that it retains: the capacity of each frame or chunk, counted once however many batches it holds. A batch
// expires within twice expiryInterval, so an idle broker retains only one chunk.
//
// One mutex guards the ring and every partition's tail. It is held for tens of nanoseconds or a copy of at most
// tailCopyMax bytes, and never while blocking. Lock order: Partition.mu, then tailRing.mu.
type tailRing struct {
	budget         int64
	expiryInterval time.Duration // 0 if batches do not expire

	mu         sync.Mutex
	used       int64
	slots      []*tail // the owner of each batch, oldest first, starting at head
	head       int
	staleSlots int // slots of dropped batches; see tail.staleSlots

	chunk  *protocol.Frame // destination for copies of small batches, or nil
	filled int             // bytes used in chunk

	period   uint32 // number of expiry runs so far
	expiring bool   // an expiry run is scheduled or in progress
}

// tail is one partition's part of the ring: its newest batches, with contiguous offsets. Guarded by tailRing.mu.
//
// It is valid only for the log generation in which the batches were appended (commitlog.Log.Generation). Anything
// that rewrites the log changes the generation and so need not invalidate the ring.
type tail struct {
	generation int64
	batches    []tailBatch
	head       int
	staleSlots int // number of its oldest slots whose batches were dropped
}

type tailBatch struct {
	first, last record.Offset
	bytes       []byte
	frame       *protocol.Frame // the frame that bytes aliases, or nil
	period      uint32          // tailRing.period when it was added
}

const (
	// tailBatchOverhead is a fixed charge per batch, so that the bookkeeping for many tiny batches cannot exceed the
	// budget.
	tailBatchOverhead = 192

	// A batch is copied if it has at most tailCopyMax bytes and would otherwise retain more than tailCopyRatio times
	// its size. In BenchmarkRingPush, copying costs 0.3 us more than retaining the frame for 1 KiB and 2.5 us more
	// for 4 KiB; the preceding append takes 4 us and 8 us.
	tailCopyMax   = 1 << 10
	tailCopyRatio = 4

	// tailChunk is the chunk size unless the budget is small. Chunks smaller than tailChunkMin are not used.
	tailChunk    = 64 << 10
	tailChunkMin = 1 << 10

	tailExpiryInterval = 2 * time.Second
	// tailExpiryStep is the number of batches that expire under one acquisition of the lock.
	tailExpiryStep = 256
	// maxIdleTailCap is the largest array, in batches, that a partition without cached batches keeps.
	maxIdleTailCap = 4
)

// push adds a batch that was appended at offsets [first, last]. generation must not be lower than in the previous
// push. A batch that would retain more than a quarter of the budget is left to the page cache, because it would
// evict the other partitions' batches.
func (r *tailRing) push(t *tail, generation int64, first, last record.Offset, b []byte,
	frame *protocol.Frame,
) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n := len(t.batches); n > t.head && (t.batches[n-1].last+1 != first ||
		t.generation != generation) {
		r.dropLocked(t)
	}
	t.generation = generation
	batch := tailBatch{first, last, b, frame, r.period}
	if copied := r.copyLocked(&batch); !copied && batch.retainedBytes() > r.budget/4 {
		r.dropLocked(t)
		return
	}
	r.chargeLocked(&batch)
	t.batches = append(compact(t.batches, &t.head), batch)
	r.slots = append(compact(r.slots, &r.head), t)
	for r.used > r.budget {
		r.evictOldestLocked()
	}
	if !r.expiring && r.expiryInterval > 0 {
		r.expiring = true
		time.AfterFunc(timing.UntilNextTick(r.expiryInterval), r.expire)
	}
}

// expire evicts the batches that were added before its previous run, and schedules the next run if any remain.
func (r *tailRing) expire() {
	for r.expireStep() {
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.period++
	if r.expiring = r.oldestLocked() != nil; r.expiring {
		time.AfterFunc(timing.UntilNextTick(r.expiryInterval), r.expire)
	} else {
		r.slots, r.head = nil, 0
	}
}

// expireStep evicts up to tailExpiryStep expired batches and reports whether there may be more.
func (r *tailRing) expireStep() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	for range tailExpiryStep {
		if t := r.oldestLocked(); t == nil || t.batches[t.head].period == r.period {
			return false
		}
		r.evictOldestLocked()
	}
	return true
}

// retainedBytes returns the memory that the batch keeps alive on its own.
func (b *tailBatch) retainedBytes() int64 {
	if b.frame != nil {
		return int64(b.frame.Cap())
	}
	return int64(cap(b.bytes))
}

func (r *tailRing) chargeLocked(b *tailBatch) {
	r.used += tailBatchOverhead
	if b.frame == nil || b.frame.Cache() {
		r.used += b.retainedBytes()
	}
}

func (r *tailRing) refundLocked(b *tailBatch) {
	retainedBytes := b.retainedBytes()
	r.used -= tailBatchOverhead
	if b.frame == nil || b.frame.Uncache() {
		r.used -= retainedBytes
	}
}

// copyLocked copies a small batch into the current chunk and reports whether it did.
func (r *tailRing) copyLocked(b *tailBatch) bool {
	n := len(b.bytes)
	if n > tailCopyMax || int64(n)*tailCopyRatio >= b.retainedBytes() || !r.reserveChunkLocked(n) {
		return false
	}
	to := r.chunk.Bytes()[r.filled : r.filled+n : r.filled+n]
	copy(to, b.bytes)
	r.filled += n
	b.bytes = to
	b.frame = r.chunk
	return true
}

// reserveChunkLocked ensures that the current chunk has n free bytes and reports whether it does. The ring holds its
// own reference to the chunk until it is replaced.
func (r *tailRing) reserveChunkLocked(n int) bool {
	if r.chunk != nil && r.filled+n <= len(r.chunk.Bytes()) {
		return true
	}
	size := min(r.budget/16, tailChunk)
	if int64(n) > size || size < tailChunkMin {
		return false
	}
	if r.chunk != nil && r.chunk.Uncache() {
		r.used -= int64(r.chunk.Cap())
	}
	r.chunk = protocol.GetFrame(int(size))
	r.filled = 0
	r.chunk.Cache()
	r.chunk.Release()
	r.used += int64(r.chunk.Cap())
	return true
}

// compact moves the elements from head onward to the front once half of a full s is consumed, so that a long-lived
// queue stays in one array. A queue that has shrunk moves to a smaller array.
func compact[T any](s []T, head *int) []T {
	if live := s[*head:]; cap(s) > 64 && len(live) < cap(s)/8 && *head > 0 {
		*head = 0
		return append(make([]T, 0, 4*len(live)), live...)
	}
	if *head == 0 || *head < len(s)/2 || len(s) < cap(s) {
		return s
	}
	n := copy(s, s[*head:])
	clear(s[n:])
	*head = 0
	return s[:n]
}

// oldestLocked returns the owner of the oldest batch, whose slot is then at head, or nil if the ring is empty.
func (r *tailRing) oldestLocked() *tail {
	for ; r.head < len(r.slots); r.head++ {
		if t := r.slots[r.head]; !r.skipStaleSlotLocked(t) {
			return t
		}
		r.slots[r.head] = nil
	}
	return nil
}

func (r *tailRing) evictOldestLocked() {
	t := r.oldestLocked()
	r.slots[r.head] = nil
	r.head++
	r.dropHeadLocked(t)
}

// skipStaleSlotLocked reports whether the partition's oldest slot, which is being removed, belongs to a dropped
// batch.
func (r *tailRing) skipStaleSlotLocked(t *tail) bool {
	if t.staleSlots == 0 {
		return false
	}
	t.staleSlots--
	r.staleSlots--
	return true
}

func (r *tailRing) dropHeadLocked(t *tail) {
	b := &t.batches[t.head]
	r.refundLocked(b)
	*b = tailBatch{}
	if t.head++; t.head < len(t.batches) {
		return
	}
	if t.batches, t.head = t.batches[:0], 0; cap(t.batches) > maxIdleTailCap {
		t.batches = nil // otherwise every partition would keep the array of its busiest moment
	}
}

// drop removes all of t's batches from the ring, freeing the memory for other partitions.
func (r *tailRing) drop(t *tail) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.dropLocked(t)
}

func (r *tailRing) dropLocked(t *tail) {
	remaining := len(t.batches) - t.head
	if remaining == 0 {
		return
	}
	for t.head < len(t.batches) {
		r.dropHeadLocked(t)
	}
	// The slots are only counted here. Removing them takes a scan of the whole ring under the lock, which would be
	// repeated for thousands of partitions when their leader fails.
	t.staleSlots += remaining
	if r.staleSlots += remaining; r.staleSlots > (len(r.slots)-r.head)/2 {
		r.removeStaleSlotsLocked()
	}
}

// removeStaleSlotsLocked removes the slots of dropped batches.
func (r *tailRing) removeStaleSlotsLocked() {
	kept := r.slots[:0]
	for _, t := range r.slots[r.head:] {
		if !r.skipStaleSlotLocked(t) {
			kept = append(kept, t)
		}
	}
	clear(r.slots[len(kept):])
	r.slots, r.head = kept, 0
}

// read appends cached batches to out, starting with the one that contains from and stopping at maxOffset or
// maxBytes. The first batch may exceed maxBytes if minOne is set. ok is false if from is not cached for this log
// generation.
func (r *tailRing) read(out protocol.Records, t *tail, generation int64, from, maxOffset record.Offset,
	maxBytes int, minOne bool,
) (_ protocol.Records, next record.Offset, ok bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if t.generation != generation {
		return out, from, false
	}
	cached := t.batches[t.head:]
	if len(cached) == 0 || from < cached[0].first || from > cached[len(cached)-1].last {
		return out, from, false
	}
	lo, hi := 0, len(cached) // the last batch whose first offset is at or below from
	for hi-lo > 1 {
		if mid := (lo + hi) / 2; cached[mid].first <= from {
			lo = mid
		} else {
			hi = mid
		}
	}
	size, next := 0, from
	for i := range cached[lo:] {
		b := &cached[lo+i]
		if b.last >= maxOffset || (size+len(b.bytes) > maxBytes && !(minOne && size == 0)) {
			break
		}
		size += len(b.bytes)
		next = b.last + 1
		rg := protocol.Range{Bytes: b.bytes}
		if b.frame != nil {
			b.frame.Retain()
			rg.Pin = b.frame
		}
		out = append(out, rg)
	}
	return out, next, true
}
