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
	// aheadBudget is how far the downloads of all consumers together run ahead.
	aheadBudget = blockBudget * 3 / 4
	// maxAheadObjects bounds the requests for the small objects of a quiet partition.
	maxAheadObjects = 32
)

// A Query selects the batches from the one that has Offset, as far as they begin below Until. Both must be within the chain.
type Query struct {
	Offset, Until int64
	MaxBytes      int
	MinOne        bool // return the first batch even if it is larger than MaxBytes
	ReadCommitted bool // list the aborted transactions; Until must not exceed the start of the leader's log
}

// A Result has whole batches. The caller must unpin them.
type Result struct {
	Records protocol.Records
	Bytes   int64
	Next    int64 // the offset after them
	Aborted []archive.Transaction
}

// A stream is a consumer that reads on where it has stopped.
type (
	streamKey struct {
		id   archive.ChainID
		next int64
	}
	stream struct {
		bytes  int64
		readAt time.Time
	}
)

// Read appends to out what the cache has for a query, and does not block. If that is nothing because a download is in progress, it
// succeeds, and later notifies the waker. It fails with an *archive.CorruptError or the error of the store, and if the download has
// stalled. A failure adds no records, and can be retried.
func (r *Reader) Read(out protocol.Records, p *Partition, q Query, waker Waker) (Result, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	c := &call{reader: r, partition: p, waker: waker, now: time.Now()}
	res, err := c.read(out, q)
	c.recordFailure(q.Offset, err)
	r.startQueuedLocked()
	if errors.Is(err, errPending) {
		return res, nil
	}
	if res.Bytes > 0 {
		c.waker = nil
		c.readAhead(res.Next, q.Until, c.advanceStream(q.Offset, &res))
	}
	return res, err
}

// Await is Read without a waker. It waits for the download, and fails as for a stalled one if ctx ends first.
func (r *Reader) Await(ctx context.Context, p *Partition, q Query) (res Result, err error) {
	err = r.await(ctx, p, q.Offset, func(c *call) (err error) {
		res, err = c.read(nil, q)
		return err
	})
	return res, err
}

func (c *call) read(out protocol.Records, q Query) (res Result, err error) {
	res = Result{Records: out, Next: q.Offset}
	for hasSpace := q.MinOne || q.MaxBytes > 0; hasSpace && err == nil && res.Next < q.Until; {
		hasSpace, err = c.readBlock(&res, &q)
	}
	if res.Bytes > 0 { // the next read reports the error
		return res, nil
	}
	return res, err
}

// readBlock adds the batches of the block at res.Next, and reports whether all of them fit.
func (c *call) readBlock(res *Result, q *Query) (hasSpace bool, _ error) {
	o, err := c.openObject(res.Next)
	if err != nil {
		return false, err
	}
	i := o.findBlock(res.Next)
	e := c.requestBlock(o, i, minRangeBytes)
	value, err := c.result(e)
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
		aborted, err := c.listAborted(o, res.Next, next)
		if err != nil {
			return false, err
		}
		isListed := func(t archive.Transaction) bool { return t.First < res.Next && slices.Contains(res.Aborted, t) }
		res.Aborted = append(res.Aborted, slices.DeleteFunc(aborted, isListed)...)
	}

	c.recordSuccess(res.Next, next)
	frame.Retain()
	res.Records = append(res.Records, protocol.Range{Bytes: batches, Pin: frame})
	res.Bytes += int64(len(batches))
	res.Next = next
	if next >= end {
		c.markSpent(e)
	}
	return next >= end && res.Bytes < int64(q.MaxBytes), nil
}

// selectBatches returns those of a block's batches that have offsets from first up to end, within a size, and the offset after them.
func selectBatches(block []byte, first, end int64, maxBytes int, minOne bool) (batches []byte, next int64) {
	from, to := 0, 0
	for to < len(block) {
		b, _, err := record.Next(block[to:])
		switch {
		case err != nil: // the upload has checked them
			return nil, first
		case int64(b.NextOffset()) <= first:
			from += len(b)
		case int64(b.BaseOffset()) >= end:
			block = block[:to]
			continue
		case to+len(b)-from > maxBytes && (to > from || !minOne):
			return block[from:to], next
		}
		to += len(b)
		next = int64(b.NextOffset())
	}
	if to > from || maxBytes < record.HeaderSize && !minOne {
		return block[from:to], next
	}
	// The offsets have no records. A consumer moves past them only with a batch.
	next = min(end, first+math.MaxInt32)
	gap := record.GapBatch(record.Offset(first), record.Offset(next-1), 0)
	gap.SetLeaderEpoch(record.NoLeaderEpoch)
	return gap, next
}

type blockKey struct {
	object int64
	first  int64
}

// requestBlock returns the entry of a block. If there is none, it requests the block, and the following ones up to about size bytes.
func (c *call) requestBlock(o *object, block int, size int64) *entry {
	if e := c.find(blockKey{o.ID, o.firstOffset(block)}); e != nil {
		return e
	}
	r := c.reader
	d := new(download)
	end := block
	for ; end < len(o.Blocks) && (end == block || o.positions[end+1]-o.positions[block] <= size); end++ {
		key := blockKey{o.ID, o.firstOffset(end)}
		if r.entries[key] != nil {
			break
		}
		frameBytes := int64(1) << bits.Len32(uint32(max(o.Blocks[end].Size, 1024)-1))
		d.entries = append(d.entries, &entry{key: key, budget: &r.blocks, bytes: frameBytes})
	}
	d.fetch = func(ctx context.Context, store bucket.Store, deliver func(any, int64)) error {
		return r.downloadBlocks(ctx, store, o, block, end, deliver)
	}
	c.enqueue(d)
	return d.entries[0]
}

func (r *Reader) downloadBlocks(ctx context.Context, store bucket.Store, o *object, from, to int, deliver func(any, int64)) error {
	body, err := o.OpenRange(ctx, store, o.positions[from], o.positions[to]-o.positions[from])
	if err != nil {
		return err
	}
	defer body.Close()
	for i := from; i < to; i++ {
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

// trimPlaceholder shortens the batch with which a salvage has replaced lost offsets, if earlier blocks still have some of them.
func trimPlaceholder(block []byte, first record.Offset) {
	if b, _, err := record.Next(block); err == nil && b.IsPlaceholder() && b.BaseOffset() < first {
		epoch := b.LeaderEpoch()
		copy(b, record.EmptyBatch(first, b.LastOffset()))
		b.SetLeaderEpoch(epoch)
	}
}

// advanceStream returns how many bytes to read ahead after a result. It grows with what the consumer has read in sequence, so that
// a single lookup downloads little.
func (c *call) advanceStream(offset int64, res *Result) int64 {
	streams := c.reader.streams
	key := streamKey{c.partition.ID, offset}
	s := stream{streams[key].bytes + res.Bytes, c.now}
	delete(streams, key)
	streams[streamKey{c.partition.ID, res.Next}] = s
	return min(max(4*s.bytes, minRangeBytes), aheadBudget/int64(len(streams)))
}

// readAhead requests about size bytes from an offset on, as far as that delays no other consumer.
func (c *call) readAhead(offset, until, size int64) {
	r := c.reader
	rangeBytes := min(max(size/4, minRangeBytes), maxRangeBytes)
	hasCapacity := func() bool {
		r.startQueuedLocked()
		return size > 0 && offset < until && len(r.queue) == 0 && r.blocks.used-r.blocks.spentBytes < aheadBudget
	}
	for n := 0; n < maxAheadObjects && hasCapacity(); n++ {
		listed, err := c.findObject(offset)
		if err != nil {
			break
		}
		if o, err := c.loadIndex(listed); err == nil {
			for i := o.findBlock(offset); i < len(o.Blocks) && hasCapacity(); i++ {
				c.requestBlock(o, i, rangeBytes)
				size -= int64(o.Blocks[i].Size)
				offset = o.Blocks[i].Next
			}
			if rangeBytes > minRangeBytes && o.End < until {
				c.requestIndex(o.End) // otherwise a fast consumer's downloads would pause for it
			}
			continue
		}
		size -= listed.Size
		offset = listed.End
	}
	r.startQueuedLocked()
}

// requestIndex requests the index of the object that has an offset.
func (c *call) requestIndex(offset int64) {
	if listed, err := c.findObject(offset); err == nil {
		_, _ = c.loadIndex(listed) // the read that needs it reports the error
	}
}
