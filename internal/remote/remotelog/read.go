package remotelog

import (
	"cmp"
	"context"
	"errors"
	"math"
	"math/bits"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

// minRangeBytes and maxRangeBytes bound one request for the blocks of a consumer that reads on, unless the object ends or a block is larger.
const minRangeBytes, maxRangeBytes = 1 << 20, 8 << 20

// A Query selects consecutive batches of a chain.
type Query struct {
	// The first batch is the one that has Offset, and no batch begins at or after Until. Both offsets must be within the chain.
	Offset, Until int64
	MaxBytes      int
	// MinOne returns the first batch even if it is larger than MaxBytes, so that a consumer always makes progress (KIP-74).
	MinOne bool
	// ReadCommitted fills Result.Aborted. Until must then not exceed Chain.StableEnd.
	ReadCommitted bool
	// Allowance is shared by the reads of one fetch. It may be nil if the request reads no other partition.
	Allowance *Allowance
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
	defer r.startQueuedLocked()
	allowance := cmp.Or(q.Allowance, new(NewAllowance(math.MaxInt, true)))
	a := &attempt{reader: r, partition: p, priority: allowance.choosePriority(), waker: waker, now: time.Now()}
	res, err := a.read(out, q)
	a.recordFailure(q.Offset, err)
	switch {
	case errors.Is(err, errPending):
		a.prefetch(q, allowance.take(p, q.MaxBytes))
		allowance.isUrgentTaken = true
		return res, nil
	case err != nil:
		a.forgetListingsAfter(err)
	case res.Bytes > 0:
		a.readOn(q, &res, len(res.Records)-len(out), allowance)
	case q.MaxBytes > 0: // The first batch is cached, but does not fit. It will take the place of other downloads in the next response.
		allowance.take(p, q.MaxBytes)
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
		if res.Bytes > 0 { // The consumer need not wait for the further blocks.
			a.priority = cacheOnly
		}
	}
	if res.Bytes > 0 { // The consumer gets the batches before an error now, and the error when its next read begins there.
		return res, nil
	}
	return res, err
}

// readBlock adds the batches of the block at res.Next to the result, and reports whether the result has space for another
// block.
func (a *attempt) readBlock(res *Result, q *Query) (hasSpace bool, _ error) {
	o, err := a.openObject(res.Next, forRecords)
	if err != nil {
		return false, err
	}
	i := o.findBlock(res.Next)
	e, frame, block, err := a.loadBlock(o, i, q)
	if err != nil {
		return false, err
	}
	end := min(o.Blocks[i].Next, q.Until)
	batches, next := selectBatches(block, res.Next, end, q.MaxBytes-int(res.Bytes), q.MinOne && res.Bytes == 0)
	if len(batches) == 0 {
		return false, nil
	}

	frame.Retain() // listAborted may queue a download that displaces the entry.
	if q.ReadCommitted {
		aborted, err := a.listAborted(o, res.Next, next)
		if err != nil {
			frame.Release()
			return false, err
		}
		res.addAborted(aborted)
	}
	a.recordSuccess(res.Next, next)
	res.Records = append(res.Records, protocol.Range{Bytes: batches, Pin: frame})
	res.Bytes += int64(len(batches))
	res.Next = next
	hasReadBlock := next >= end
	hasReadEntry := hasReadBlock && (o.whole == nil || next >= min(o.End, q.Until))
	if hasReadEntry && a.reader.entries[e.key] == e {
		e.moveTo(entrySpent, a.now)
	}
	return hasReadBlock && res.Bytes < int64(q.MaxBytes), nil
}

// loadBlock returns the batches of an object's block, with the entry and the frame that hold them. It fails like attempt.result.
func (a *attempt) loadBlock(o *object, block int, q *Query) (_ *entry, _ *protocol.Frame, batches []byte, _ error) {
	if o.whole != nil {
		return a.reader.entries[wholeKey(o.Object)], o.whole, o.sliceBlock(block), nil
	}
	e := a.requestBlock(o, block, q.Until, min(int64(q.MaxBytes), minRangeBytes))
	value, err := a.result(e)
	if err != nil {
		return nil, nil, nil, err
	}
	frame := value.(*protocol.Frame)
	return e, frame, frame.Bytes(), nil
}

// addAborted adds the transactions of the next block to the result. Clients match each entry with one abort marker, so no marker may
// have two entries, and no two entries of a producer may overlap.
func (res *Result) addAborted(transactions []archive.Transaction) {
	if len(transactions) == 0 {
		return
	}
	earlier := res.Aborted
	var unfinished []archive.Transaction // Their markers are in this block or after it.
	for _, other := range earlier {
		if other.Last >= res.Next {
			unfinished = append(unfinished, other)
		}
	}
	for _, t := range transactions {
		// An object whose writer did not know the beginning of a transaction has the rest as a transaction of its own.
		overlapping := unfinished
		if t.First < res.Next {
			overlapping = earlier
		}
		// An entry that begins after the producer's last listed marker is new. Usually that marker is the transaction's own, and
		// nothing remains. But the marker in a gap (see archive.WriteGap) divides a transaction that a later index has as a whole.
		for _, other := range overlapping {
			if other.ProducerID == t.ProducerID {
				t.First = max(t.First, other.Last+1)
			}
		}
		if t.First <= t.Last {
			res.Aborted = append(res.Aborted, t)
		}
	}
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

// A blockKey is the key of a block in Reader.entries. The replacement of a missing object has the same ID, but may have other blocks.
type blockKey struct {
	object, first int64
	archive.Block
}

func (o *object) blockKey(block int) blockKey {
	return blockKey{o.ID, o.firstOffset(block), o.Blocks[block]}
}

// measureFrame returns the memory that the cache charges for a frame of the given size. A pooled frame has a capacity that is a power
// of two. The minimum bounds the number of entries, and so of queued downloads.
func measureFrame(size int64) int64 { return 1 << bits.Len64(uint64(max(size, 16<<10)-1)) }

// requestBlock returns the entry of an object's block, which may be pending, or nil if its download is omitted. If the cache lacks the
// block, requestBlock queues the fourth download. That request also gets the following blocks below the offset until, up to rangeBytes
// in all, and stops at a block that the cache has.
func (a *attempt) requestBlock(o *object, block int, until, rangeBytes int64) *entry {
	if e := a.find(o.blockKey(block)); e != nil || a.priority == cacheOnly {
		return e
	}
	r := a.reader
	d := new(download)
	end := block
	for bytes := int64(0); end < len(o.Blocks) && o.firstOffset(end) < until; end++ {
		size := int64(o.Blocks[end].Size)
		bytes += size
		isRangeFull := end > block && bytes > rangeBytes
		if isRangeFull || r.entries[o.blockKey(end)] != nil {
			break
		}
		d.entries = append(d.entries, &entry{key: o.blockKey(end), budget: &r.blocks, bytes: measureFrame(size)})
	}
	d.fetch = func(ctx context.Context, store bucket.Store, deliver func(any, int64)) error {
		return r.downloadBlocks(ctx, store, o, block, end, deliver)
	}
	return a.enqueue(d)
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
		r.acceptBlock(frame.Bytes(), o.firstOffset(i))
		deliver(frame, measureFrame(int64(o.Blocks[i].Size)))
	}
	return nil
}

// acceptBlock prepares the batches of a verified block, which begins at the offset first, for consumers.
func (r *Reader) acceptBlock(batches []byte, first int64) {
	trimPlaceholder(batches, record.Offset(first))
	r.DownloadedBytes.Add(int64(len(batches)))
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
