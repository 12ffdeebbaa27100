package remotelog

import (
	"errors"
	"math"
	"time"

	"github.com/travisjeffery/jocko/internal/remote/archive"
)

// This file decides what is downloaded before a consumer reads it. There are two reasons to do so:
//
//   - A prefetch downloads what the consumer's next response can hold. It serves a slow consumer, whose fetch does not wait for the
//     bucket if another partition has records.
//   - Reading ahead downloads what a fast consumer will read within about a second, or more for a slow bucket, so that it never
//     waits for the bucket's latency.

const (
	// maxFetchBytes bounds what one fetch has downloaded for all of its partitions, so that several consumers fit in the cache.
	maxFetchBytes = minBlockBudget / 4
	// maxAheadBytes bounds what is read ahead in one partition, so that a single consumer needs no more than the smallest cache.
	maxAheadBytes = minBlockBudget * 3 / 4
	// minPartitionBytes is the least that a partition takes from an Allowance. It is the usual size of a block.
	minPartitionBytes = 256 << 10
	// minObjectBytes is the least that an object counts for. A quiet partition has tiny objects, each of which costs a request.
	minObjectBytes = 32 << 10
	// maxAheadObjects bounds the objects that one attempt requests.
	maxAheadObjects = 48
)

// An Allowance limits the downloads that one pass of a fetch over its partitions requests, to what its next response can hold. Without
// that limit, a consumer of many partitions would request more than the cache has space for. The partitions at the front of the fetch get
// their share first. Clients and fetch sessions move a partition to the back when it has returned records, so none starves.
type Allowance struct {
	remainingBytes int64
	hasSpaceForAll bool
	// isUrgentTaken is set once a partition has needed a download. Each fetch has only one urgent download.
	isUrgentTaken bool
}

// NewAllowance returns the Allowance for a response of up to maxBytes. hasSpaceForAll means that the response has space for all of the fetch's
// partitions at once. Otherwise a partition that returns records now does not get its next turn soon.
func NewAllowance(maxBytes int, hasSpaceForAll bool) Allowance {
	return Allowance{remainingBytes: int64(min(max(maxBytes, 1), maxFetchBytes)), hasSpaceForAll: hasSpaceForAll}
}

// choosePriority returns the priority of the next partition's read.
func (w *Allowance) choosePriority() priority {
	switch {
	case !w.isUrgentTaken:
		return urgent
	case w.remainingBytes > 0:
		return requested
	}
	return cacheOnly
}

// take returns how many bytes may be downloaded for a partition from which the consumer accepts maxBytes, and deducts them.
func (w *Allowance) take(p *Partition, maxBytes int) int64 {
	bytes := min(int64(maxBytes), w.remainingBytes)
	w.remainingBytes -= max(min(bytes, p.Chain.Bytes), minPartitionBytes)
	return max(bytes, 1)
}

// A prefetch makes the attempts of a read in the background, until the downloads of all of its blocks are queued. It is guarded by Reader.mu.
type prefetch struct {
	reader      *Reader
	partition   Partition
	query       Query
	bytes       int64
	priority    priority
	requestedAt time.Time
}

// Wake implements Waker. The Reader calls it with Reader.mu.
func (f *prefetch) Wake() { f.reader.resumable = append(f.reader.resumable, f) }

func (f *prefetch) key() streamKey { return streamKey{f.partition.ID, f.query.Offset} }

// prefetch requests that many bytes from the query's offset on, with the attempt's priority.
func (a *attempt) prefetch(q Query, bytes int64) {
	if a.priority == cacheOnly {
		return
	}
	f := a.reader.prefetches[streamKey{a.partition.ID, q.Offset}]
	if f == nil {
		f = new(prefetch)
	}
	q.Allowance = nil // It belongs to the fetch, which the prefetch outlasts.
	*f = prefetch{reader: a.reader, partition: *a.partition, query: q, bytes: bytes, priority: a.priority, requestedAt: a.now}
	f.advance(a.now)
}

// advance makes one attempt, and keeps the prefetch in Reader.prefetches if that attempt has to wait.
func (f *prefetch) advance(now time.Time) {
	a := &attempt{reader: f.reader, partition: &f.partition, priority: f.priority, waker: f, now: now}
	a.requestRange(&f.query, f.bytes)
	if a.isWaiting {
		f.reader.prefetches[f.key()] = f
	} else {
		delete(f.reader.prefetches, f.key())
	}
}

// resumePrefetchesLocked advances the prefetches that were woken.
func (r *Reader) resumePrefetchesLocked(now time.Time) {
	woken := r.resumable
	r.resumable = nil
	for _, f := range woken {
		switch {
		case r.prefetches[f.key()] != f: // The consumer has read on, or an earlier attempt has completed the prefetch.
		case now.Sub(f.requestedAt) > abandonTime:
			delete(r.prefetches, f.key())
		default:
			f.advance(now)
		}
	}
}

// A stream is a consumer that reads a partition in sequence. The Reader does not know who is calling, so it recognizes a stream by a
// read that begins where an earlier read has ended.
type stream struct {
	// recentBytes is the sum of what the consumer has read, in which each read loses weight with the time constant Reader.streamMemory.
	recentBytes float64
	readAt      time.Time
}

// A stream reads ahead aheadFactor times its recentBytes. At a steady rate, that is what it reads in aheadFactor times
// Reader.streamMemory, which is one second unless the bucket is slow.
const (
	minStreamMemory, maxStreamMemory = 250 * time.Millisecond, time.Second
	aheadFactor                      = 4
)

// streamMemory follows the bucket's latency. A stream that forgot its reads while it waited for a download would never read far
// enough ahead to stop waiting.
func (r *Reader) streamMemory() time.Duration {
	return min(max(r.latency, minStreamMemory), maxStreamMemory)
}

// A streamKey is a partition and the offset at which a consumer is expected to continue.
type streamKey struct {
	id   archive.ChainID
	next int64
}

// readOn requests what follows the result of a query, which consists of that many blocks.
func (a *attempt) readOn(q Query, res *Result, blockCount int, allowance *Allowance) {
	r := a.reader
	key := streamKey{a.partition.ID, q.Offset}
	earlier := r.streams[key]
	delete(r.streams, key)
	delete(r.prefetches, key)
	recentBytes := earlier.recentBytes * math.Exp(-float64(a.now.Sub(earlier.readAt))/float64(r.streamMemory()))
	readBytes := max(res.Bytes, int64(blockCount)*minObjectBytes)
	r.streams[streamKey{a.partition.ID, res.Next}] = stream{recentBytes: recentBytes + float64(readBytes), readAt: a.now}

	// Only the earlier reads count, because a single read does not show how fast the consumer is.
	q.Offset = res.Next
	aheadBytes := min(int64(aheadFactor*recentBytes), maxAheadBytes, r.unreadLimit(ahead)/int64(len(r.streams)))
	if aheadBytes >= minPartitionBytes {
		readAhead := &attempt{reader: r, partition: a.partition, priority: ahead, now: a.now}
		readAhead.requestRange(&q, aheadBytes)
	}
	if allowance.hasSpaceForAll && allowance.remainingBytes > 0 && q.Offset < q.Until {
		a.priority = requested
		a.prefetch(q, allowance.take(a.partition, q.MaxBytes))
	}
}

// requestRange queues the downloads for about that many bytes from the query's offset on, as far as the cache has what they depend on. It
// stops at an error, which the read that reaches the error reports.
func (a *attempt) requestRange(q *Query, bytes int64) {
	rangeBytes := min(max(bytes/4, minRangeBytes), maxRangeBytes) // About four requests then run at once.
	offset := q.Offset
	for n := 0; n < maxAheadObjects && bytes > 0 && offset < q.Until; n++ {
		listed, err := a.findObject(offset)
		if err != nil {
			return
		}
		first := offset
		o, err := a.loadObject(listed, forRecords)
		switch {
		case err == nil && o.whole == nil:
			if offset, bytes = a.requestBlocks(o, offset, q.Until, bytes, rangeBytes); offset == first {
				return
			}
		case err == nil, errors.Is(err, errPending): // A later attempt requests the blocks of a pending index.
			offset = listed.End
			bytes -= max(listed.Size, minObjectBytes)
		default:
			return
		}
		if err == nil && q.ReadCommitted {
			_, _ = a.listAborted(o, first, min(offset, q.Until))
		}
		isFastConsumer := rangeBytes > minRangeBytes
		if isFastConsumer && listed.End < q.Until { // Without the next index, the downloads of blocks would pause at the end of this object.
			_, _ = a.openObject(listed.End, forRecords)
		}
		a.endUrgency()
	}
}

// endUrgency lowers the priority of an urgent attempt after its first download, which suffices for the consumer to make progress.
func (a *attempt) endUrgency() { a.priority = min(a.priority, requested) }

// requestBlocks requests an object's blocks from an offset on, until they have that many bytes. It returns the offset after those blocks,
// and the bytes that remain to be requested, which are 0 if the cache is full.
func (a *attempt) requestBlocks(o *object, offset, until, bytes, rangeBytes int64) (next, remainingBytes int64) {
	firstBlock := o.findBlock(offset)
	for i := firstBlock; i < len(o.Blocks) && offset < until; i++ {
		size := int64(o.Blocks[i].Size)
		maxBytes := rangeBytes
		if a.priority != ahead { // The response must have space for the whole range.
			maxBytes = min(rangeBytes, bytes)
		}
		// A consumer that has most of its next response in the cache gets no further download yet. Otherwise each of its reads would
		// cause a request for a single block.
		isWorthRequest := maxBytes >= rangeBytes*3/4 || a.reader.entries[o.blockKey(i)] != nil
		isComplete := i > firstBlock && (size > bytes || !isWorthRequest)
		if isComplete || a.requestBlock(o, i, until, maxBytes) == nil {
			return offset, 0
		}
		a.endUrgency()
		bytes -= size
		offset = o.Blocks[i].Next
	}
	return offset, bytes
}
