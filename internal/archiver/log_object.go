package archiver

import (
	"context"
	"fmt"
	"hash"
	"io"

	"github.com/travisjeffery/jocko/internal/archive"
	"github.com/travisjeffery/jocko/internal/bucket"
	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/pool"
	"github.com/travisjeffery/jocko/internal/record"
)

// A logObject is an object whose blocks are read from a log as they are needed. It pins no file while it waits for the bucket.
type logObject struct {
	archive.Object
	index       archive.Index // its timestamps are set as the blocks are read
	log         *commitlog.Log
	until       record.Offset
	pace        func(bytes int)
	uploadMs    int64
	isGap       bool // the log lacks the offsets
	followsOpen bool // the previous object has open transactions
	buffer      *[]byte
}

func (o *logObject) newBlock(next record.Offset, size int) archive.Block {
	if size == 0 { // compaction has removed the rest
		next = o.until
	}
	return archive.Block{Next: int64(min(next, o.until)), Size: int32(size), MaxTimestamp: record.NoTimestamp}
}

func (o *logObject) addBlock(b archive.Block) {
	o.index.Blocks = append(o.index.Blocks, b)
	o.End = b.Next
	o.Size += int64(archive.BlockHeaderSize + b.Size)
}

// plan sets the index, End and Size.
func (o *logObject) plan() error {
	if o.isGap {
		o.addBlock(o.newBlock(o.until, 0))
	}
	for o.End < int64(o.until) && o.Size < objectBytes {
		f, err := o.log.Read(nil, record.Offset(o.End), blockBytes, o.until, true)
		if err != nil {
			return err
		}
		f.Records.Unpin()
		o.addBlock(o.newBlock(f.Next, f.Bytes))
		o.pace(f.Bytes / planDivisor)
	}
	if err := o.listTransactions(); err != nil {
		return err
	}
	o.index.LastEpoch = int32(o.log.EpochFor(record.Offset(o.End - 1)))
	o.Size += o.index.Size()
	return nil
}

// listTransactions reads the open transactions first, so that one that is aborted meanwhile does not seem committed.
func (o *logObject) listTransactions() error {
	if first, isOpen := o.log.FirstUnstable(); isOpen && int64(first) < o.End {
		for _, p := range o.log.Producers() {
			if p.TxnStart >= 0 && int64(p.TxnStart) < o.End {
				o.index.Open = append(o.index.Open, archive.Transaction{ProducerID: int64(p.ID), First: int64(p.TxnStart)})
			}
		}
	}
	if o.isGap {
		return nil
	}
	list := o.log.AbortedTxnsOfRead
	if o.followsOpen { // it decides them even if it has none of their records
		list = o.log.AbortedTxns
	}
	aborted, err := list(record.Offset(o.First), record.Offset(o.End))
	for _, t := range aborted {
		o.index.Aborted = append(o.index.Aborted, archive.Transaction{ProducerID: int64(t.ProducerID), First: int64(t.FirstOffset), Last: int64(t.LastOffset)})
	}
	return err
}

var blockBuffers = pool.NewPool(func() *[]byte { return new(make([]byte, archive.BlockHeaderSize)) }, func(b *[]byte) { clear(*b) })

func (o *logObject) put(ctx context.Context, store bucket.Store) error {
	o.buffer = blockBuffers.Get()
	defer blockBuffers.Put(o.buffer)
	return store.Put(ctx, o.Key(), o.Size, func() io.Reader { return &blockReader{object: o} })
}

// readPart returns a sealed block or, after the last one, the index. It is valid until the next call.
func (o *logObject) readPart(i, costDivisor int) ([]byte, error) {
	if i == len(o.index.Blocks) {
		return o.EncodeIndex(&o.index), nil
	}
	planned := &o.index.Blocks[i]
	first := o.First
	if i > 0 {
		first = o.index.Blocks[i-1].Next
	}
	o.pace(int(planned.Size) / costDivisor)

	data := (*o.buffer)[:archive.BlockHeaderSize]
	if !o.isGap {
		var err error
		if data, err = o.readBatches(data, record.Offset(first), planned); err != nil {
			return nil, err
		}
	}
	o.index.ChainMaxTimestamp = max(o.index.ChainMaxTimestamp, planned.MaxTimestamp)
	o.SealBlock(data, first, planned.Next)
	return data, nil
}

// readBatches appends the batches of a block to its header, and sets its timestamp.
func (o *logObject) readBatches(header []byte, first record.Offset, planned *archive.Block) ([]byte, error) {
	data, next, err := o.log.ReadBytes(header, first, blockBytes, o.until, true)
	*o.buffer = data
	if err != nil {
		return nil, err
	}
	found := o.newBlock(next, len(data)-len(header))
	if found.Next != planned.Next || found.Size != planned.Size {
		return nil, errLogChanged
	}

	// The log trusts a recent check, but the backup would keep a bad read forever.
	for rest := data[len(header):]; len(rest) > 0; {
		var b record.Batch
		if b, rest, err = record.Next(rest); err == nil {
			err = b.CheckCRC()
		}
		if err != nil {
			o.log.Reverify(first)
			return nil, fmt.Errorf("the local log is corrupt after offset %d: %w", first, err)
		}
		found.MaxTimestamp = max(found.MaxTimestamp, b.MaxTimestamp())
	}
	if found.MaxTimestamp < 0 && found.Size > 0 {
		found.MaxTimestamp = o.uploadMs
	}
	*planned = found
	return data, nil
}

// A blockReader is one pass over a logObject, with either Read or WriteTo.
type blockReader struct {
	object *logObject
	next   int // the part that follows unread
	unread []byte
}

func (r *blockReader) Read(b []byte) (n int, err error) {
	if len(r.unread) == 0 {
		if r.next > len(r.object.index.Blocks) {
			return 0, io.EOF
		}
		if r.unread, err = r.object.readPart(r.next, 1); err != nil {
			return 0, err
		}
		r.next++
	}
	n = copy(b, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

// WriteTo saves a copy.
func (r *blockReader) WriteTo(w io.Writer) (written int64, _ error) {
	costDivisor := 1
	if _, isChecksum := w.(hash.Hash); isChecksum {
		costDivisor = checksumDivisor
	}
	for i := range len(r.object.index.Blocks) + 1 {
		data, err := r.object.readPart(i, costDivisor)
		if err != nil {
			return written, err
		}
		n, err := w.Write(data)
		written += int64(n)
		if err != nil {
			return written, err
		}
	}
	return written, nil
}
