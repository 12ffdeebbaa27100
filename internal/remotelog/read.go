package remotelog

import (
	"context"
	"errors"
	"math"
	"math/bits"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/archive"
	"github.com/travisjeffery/jocko/internal/bucket"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
)

const (
	// minRangeBytes and maxRangeBytes bound one request for blocks, unless the object ends or a block is larger.
	minRangeBytes, maxRangeBytes = 1 << 20, 8 << 20
	// aheadBudget is how many bytes are read ahead for all consumers together. The rest of blockBudget stays free for the
	// blocks that a consumer is waiting for.
	aheadBudget = blockBudget * 3 / 4
	// maxAheadObjects bounds the objects that are read ahead for one consumer. A quiet partition has small objects, each of which
	// costs two requests.
	maxAheadObjects = 32
)

// A Query selects consecutive batches of a chain.
type Query struct {
	// The first batch is the one that has Offset, and no batch begins at or after Until. Both offsets must be within the chain.
	Offset, Until int64
	MaxBytes      int
	// MinOne returns the first batch even if it is larger than MaxBytes, so that a consumer always makes progress (KIP-74).
	MinOne bool
	// ReadCommitted fills Result.Aborted. Until must then not exceed the start of the leader's log, because the chain may lack the
	// outcomes of later transactions.
	ReadCommitted bool
}

// A Result has the batches that a Query has selected.
type Result struct {
	// Records refers to cached blocks, so the caller must unpin it.
	Records protocol.Records
	// Bytes is the size of the batches that this read has added to Records, and Next is the offset after those batches.
	Bytes, Next int64
	// Aborted has the aborted transactions that overlap the batches.
	Aborted []archive.Transaction
}

// Read appends the cached batches for a query to out, and queues the downloads for what follows. It never blocks.
//
// If the first batch is not cached yet, Read succeeds with Result.Bytes == 0, and notifies the waker when another call can
// get further. It fails with an *archive.CorruptError, with the error of the store, or if a download has made no progress
// for health.Patience. A failure adds no records, and the call can be repeated.
func (r *Reader) Read(out protocol.Records, p *Partition, q Query, waker Waker) (Result, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a := &attempt{reader: r, partition: p, waker: waker, now: time.Now()}
	res, err := a.read(out, q)
	a.recordFailure(q.Offset, err)
	r.startQueuedLocked()
	if errors.Is(err, errPending) {
		return res, nil
	}
	if res.Bytes > 0 {
		ahead := &attempt{reader: r, partition: p, now: a.now}
		ahead.readAhead(res.Next, q.Until, a.advanceStream(q.Offset, &res))
	}
	return res, err
}

// Await is like Read, but waits until the first batch is cached, and does not read ahead. It fails like Read, and if ctx
// ends first.
func (r *Reader) Await(ctx context.Context, p *Partition, q Query) (res Result, err error) {
	err = r.await(ctx, p, q.Offset, func(a *attempt) (err error) {
		res, err = a.read(nil, q)
		return err
	})
	return res, err
}

// read collects batches from one block after the other, until the result is full or a block is unavailable.
func (a *attempt) read(out protocol.Records, q Query) (res Result, err error) {
	res = Result{Records: out, Next: q.Offset}
	hasSpace := q.MinOne || q.MaxBytes > 0
	for hasSpace && err == nil && res.Next < q.Until {
		hasSpace, err = a.readBlock(&res, &q)
	}
	if res.Bytes > 0 { // The consumer gets the batches before an error now, and the error when its next read begins there.
		return res, nil
	}
	return res, err
}

// readBlock adds the batches of the block at res.Next to the result, and reports whether the result has space for another
// block.
func (a *attempt) readBlock(res *Result, q *Query) (hasSpace bool, _ error) {
	o, err := a.openObject(res.Next)
	if err != nil {
		return false, err
	}
	i := o.findBlock(res.Next)
	e := a.requestBlock(o, i, minRangeBytes)
	value, err := a.result(e)
	if err != nil {
		return false, err
	}
	frame := value.(*protocol.Frame)

	end := min(o.Blocks[i].Next, q.Until)
	batches, next := selectBatches(frame.Bytes(), res.Next, end, q.MaxBytes-int(res.Bytes), q.MinOne && res.Bytes == 0)
	if len(batches) == 0 {
		return false, nil
	}
	if q.ReadCommitted {
		aborted, err := a.listAborted(o, res.Next, next)
		if err != nil {
			return false, err
		}
		// A transaction that began before this block may already be in the result.
		isListed := func(t archive.Transaction) bool { return t.First < res.Next && slices.Contains(res.Aborted, t) }
		res.Aborted = append(res.Aborted, slices.DeleteFunc(aborted, isListed)...)
	}

	a.recordSuccess(res.Next, next)
	frame.Retain()
	res.Records = append(res.Records, protocol.Range{Bytes: batches, Pin: frame})
	res.Bytes += int64(len(batches))
	res.Next = next
	hasReadBlock := next >= end
	if hasReadBlock {
		e.markSpent(a.now)
	}
	return hasReadBlock && res.Bytes < int64(q.MaxBytes), nil
}

// selectBatches returns those of a block's batches that have offsets from first up to end, as far as they fit in maxBytes, and the offset
// after the last one. With minOne, the first batch need not fit. next has no meaning if no batch is returned.
func selectBatches(block []byte, first, end int64, maxBytes int, minOne bool) (batches []byte, next int64) {
	fits := func(size int, isFirst bool) bool { return size <= maxBytes || (isFirst && minOne) }

	selectedBytes := 0 // The selected batches are at the start of block.
	for selectedBytes < len(block) {
		b, rest, err := record.Next(block[selectedBytes:])
		if err != nil { // This cannot happen: the upload has parsed the batches, and the download has verified the block's checksum.
			return nil, first
		}
		if int64(b.NextOffset()) <= first {
			block = rest
			continue
		}
		if int64(b.BaseOffset()) >= end {
			break
		}
		if !fits(selectedBytes+len(b), selectedBytes == 0) {
			return block[:selectedBytes], next
		}
		selectedBytes += len(b)
		next = int64(b.NextOffset())
	}
	if selectedBytes > 0 || !fits(record.HeaderSize, true) {
		return block[:selectedBytes], next
	}

	// The block has no records at these offsets, because they were compacted or lost before the upload. A consumer moves past offsets
	// only if it receives a batch, so it gets an empty one. A batch spans at most 2^31 offsets.
	next = min(end, first+math.MaxInt32)
	gap := record.GapBatch(record.Offset(first), record.Offset(next-1), 0)
	gap.SetLeaderEpoch(record.NoLeaderEpoch)
	return gap, next
}

// A blockKey is the key of a block in Reader.entries: the ID of the block's object, and the block's first offset.
type blockKey struct {
	object int64
	first  int64
}

// requestBlock returns the entry of an object's block, which may be pending. If the cache lacks the block, requestBlock
// queues the fourth download. That request also gets the following blocks, up to rangeBytes in all, and stops at a block
// that the cache has.
func (a *attempt) requestBlock(o *object, block int, rangeBytes int64) *entry {
	if e := a.find(blockKey{o.ID, o.firstOffset(block)}); e != nil {
		return e
	}
	r := a.reader
	d := new(download)
	end := block
	for ; end < len(o.Blocks); end++ {
		key := blockKey{o.ID, o.firstOffset(end)}
		isRangeFull := end > block && o.positions[end+1]-o.positions[block] > rangeBytes
		if isRangeFull || r.entries[key] != nil {
			break
		}
		// A pooled frame has a capacity of at least 1 KiB that is a power of two.
		frameBytes := int64(1) << bits.Len32(uint32(max(o.Blocks[end].Size, 1024)-1))
		d.entries = append(d.entries, &entry{key: key, budget: &r.blocks, bytes: frameBytes})
	}
	d.fetch = func(ctx context.Context, store bucket.Store, deliver func(any, int64)) error {
		return r.downloadBlocks(ctx, store, o, block, end, deliver)
	}
	a.enqueue(d)
	return d.entries[0]
}

// downloadBlocks requests the object's blocks from firstBlock up to endBlock, and delivers each block as soon as it is
// verified.
func (r *Reader) downloadBlocks(ctx context.Context, store bucket.Store, o *object, firstBlock, endBlock int, deliver func(any, int64)) error {
	body, err := o.OpenRange(ctx, store, o.positions[firstBlock], o.positions[endBlock]-o.positions[firstBlock])
	if err != nil {
		return err
	}
	defer body.Close()
	for i := firstBlock; i < endBlock; i++ {
		frame := protocol.GetFrame(int(o.Blocks[i].Size))
		if err := body.ReadBlock(frame.Bytes(), o.firstOffset(i)); err != nil {
			frame.Release()
			return err
		}
		trimPlaceholder(frame.Bytes(), record.Offset(o.firstOffset(i)))
		r.DownloadedBytes.Add(int64(o.Blocks[i].Size))
		deliver(frame, int64(frame.Cap()))
	}
	return nil
}

// trimPlaceholder makes a block's first batch begin at the block's first offset, if that batch is the placeholder with which
// a salvage (decision 0041) has replaced lost records. Some of those records may have been uploaded before their loss, and then take
// precedence.
func trimPlaceholder(block []byte, first record.Offset) {
	if b, _, err := record.Next(block); err == nil && b.IsPlaceholder() && b.BaseOffset() < first {
		epoch := b.LeaderEpoch()
		copy(b, record.EmptyBatch(first, b.LastOffset()))
		b.SetLeaderEpoch(epoch)
	}
}

// A stream is a consumer that reads a partition in sequence. The Reader does not know who is calling, so it recognizes a stream by a
// read that begins where an earlier read has ended.
type stream struct {
	// bytes is how much the consumer has read in sequence.
	bytes  int64
	readAt time.Time
}

// A streamKey is a partition and the offset at which a stream is expected to continue.
type streamKey struct {
	id   archive.ChainID
	next int64
}

// advanceStream records the result of a read at an offset, and returns how many bytes to read ahead. That amount grows with what the
// consumer has read in sequence, so that a single lookup downloads little. It is at most an equal share of aheadBudget.
func (a *attempt) advanceStream(offset int64, res *Result) int64 {
	streams := a.reader.streams
	key := streamKey{a.partition.ID, offset}
	s := stream{bytes: streams[key].bytes + res.Bytes, readAt: a.now}
	delete(streams, key)
	streams[streamKey{a.partition.ID, res.Next}] = s
	return min(max(4*s.bytes, minRangeBytes), aheadBudget/int64(len(streams)))
}

// readAhead queues the downloads for about remainingBytes from an offset on, but not beyond the offset until. It uses only spare capacity,
// so it delays no other consumer. It ignores errors, which the read that reaches them reports.
func (a *attempt) readAhead(offset, until, remainingBytes int64) {
	r := a.reader
	defer r.startQueuedLocked()
	rangeBytes := min(max(remainingBytes/4, minRangeBytes), maxRangeBytes) // About four requests then run at once.
	isFastConsumer := rangeBytes > minRangeBytes
	mayContinue := func() bool {
		r.startQueuedLocked() // Whatever stays in the queue after this call is waiting for capacity.
		hasSpareCapacity := len(r.queue) == 0 && r.blocks.used-r.blocks.spentBytes < aheadBudget
		return hasSpareCapacity && remainingBytes > 0 && offset < until
	}

	for n := 0; n < maxAheadObjects && mayContinue(); n++ {
		listed, err := a.findObject(offset)
		if err != nil {
			return
		}
		o, err := a.loadIndex(listed)
		if err != nil { // The index is usually pending. A later call requests the blocks, and this one goes on to the next index.
			remainingBytes -= listed.Size
			offset = listed.End
			continue
		}
		for i := o.findBlock(offset); i < len(o.Blocks) && mayContinue(); i++ {
			a.requestBlock(o, i, rangeBytes)
			remainingBytes -= int64(o.Blocks[i].Size)
			offset = o.Blocks[i].Next
		}
		if isFastConsumer && o.End < until {
			a.requestIndex(o.End) // Otherwise the downloads of blocks would pause at the end of this object.
		}
	}
}

// requestIndex requests the index of the object that has an offset.
func (a *attempt) requestIndex(offset int64) {
	if listed, err := a.findObject(offset); err == nil {
		_, _ = a.loadIndex(listed) // The read that needs the index reports any error.
	}
}
