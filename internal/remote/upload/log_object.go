package upload

import (
	"context"
	"fmt"
	"hash"
	"io"

	"github.com/travisjeffery/jocko/internal/base/pool"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/archive"
	"github.com/travisjeffery/jocko/internal/remote/bucket"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// An upload passes over its records three times; see logObject. Each pass is charged its bytes divided by one of these numbers, which
// reflect the CPU time of the pass.
const (
	planDivisor     = 16
	checksumDivisor = 4
	sendDivisor     = 1
)

// A logObject is an object that is being uploaded. It holds only one block in memory, and reads the log again for each pass:
//
//  1. plan chooses the blocks, because the store needs the object's key and size before the first byte.
//  2. An S3 store reads the whole object to compute the request's checksum.
//  3. The store reads the object to send it, and once more for each retry.
//
// No file stays pinned between two blocks, so a slow bucket does not keep retention from freeing disk space. If compaction changes a
// block between the passes, the upload fails with errLogChanged.
type logObject struct {
	archive.Object
	// index is complete after plan, except for its timestamps, which are set as the blocks are read.
	index archive.Index
	log   *commitlog.Log
	// until is the offset at which the object ends at the latest.
	until record.Offset
	// pace waits until the upload may process that many more bytes.
	pace func(bytes int)
	// uploadMs is the timestamp of the blocks whose batches have none, in Unix ms.
	uploadMs int64
	// openBefore has the transactions that are open at the object's first offset.
	openBefore []archive.Transaction
	// buffer holds the current block during plan and put.
	buffer *[]byte
}

// atLeastOneBatch makes a read of the log return its first batch even if that is larger than a block.
const atLeastOneBatch = true

// link describes the object, once it is uploaded.
func (o *logObject) link() archive.Link { return archive.NewLink(o.Object, &o.index) }

func newLogReadError(err error) error {
	return fmt.Errorf("cannot read the local log for its upload: %w", err)
}

// newBlock describes a block with size bytes of batches, after which the log continues at the offset next.
func (o *logObject) newBlock(next record.Offset, size int) archive.Block {
	if size == 0 { // Compaction has removed all remaining records, so an empty block covers their offsets.
		next = o.until
	}
	return archive.Block{Next: int64(min(next, o.until)), Size: int32(size), MaxTimestamp: record.NoTimestamp}
}

func (o *logObject) addBlock(b archive.Block) {
	o.index.Blocks = append(o.index.Blocks, b)
	o.End = b.Next
	o.Size += int64(archive.BlockHeaderSize + b.Size)
}

// plan divides the log into blocks until the object is full or has reached o.until. It sets the index, End and Size.
func (o *logObject) plan() error {
	o.buffer = blockBuffers.Get()
	defer blockBuffers.Put(o.buffer)
	transactions := archive.NewTransactionTracker(o.openBefore)
	for o.End < int64(o.until) && o.Size < objectBytes {
		if err := o.planBlock(transactions); err != nil {
			return newLogReadError(err)
		}
	}
	transactions.Fill(&o.index)
	o.index.LastEpoch = int32(o.log.EpochFor(record.Offset(o.End - 1)))
	o.Size += o.index.Size()
	return nil
}

// planBlock adds the next block. It copies the block's batches only if they may belong to transactions.
func (o *logObject) planBlock(transactions *archive.TransactionTracker) error {
	first := record.Offset(o.End)
	f, err := o.log.Read(nil, first, blockBytes, o.until, atLeastOneBatch)
	if err != nil {
		return err
	}
	f.Records.Unpin()
	block := o.newBlock(f.Next, f.Bytes)
	if o.log.MayHaveTransactions(first, f.Next) {
		data, next, err := o.log.ReadBytes((*o.buffer)[:archive.BlockHeaderSize], first, blockBytes, o.until, atLeastOneBatch)
		*o.buffer = data
		if err != nil {
			return err
		}
		batches := data[archive.BlockHeaderSize:]
		if err := transactions.Track(batches); err != nil {
			return err
		}
		block = o.newBlock(next, len(batches))
	}
	o.addBlock(block)
	o.pace(int(block.Size) / planDivisor)
	return nil
}

var blockBuffers = pool.NewPool(func() *[]byte { return new(make([]byte, archive.BlockHeaderSize)) }, func(b *[]byte) { clear(*b) })

func (o *logObject) put(ctx context.Context, store bucket.Store) error {
	o.buffer = blockBuffers.Get()
	defer blockBuffers.Put(o.buffer)
	return store.Put(ctx, o.Key(), o.Size, func() io.Reader { return &blockReader{object: o} })
}

// readPart returns the bytes of block i or, if i is the number of blocks, of the index. The result is valid until the next
// call. The pacer is charged the block's size divided by costDivisor.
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

	data, err := o.readBatches((*o.buffer)[:archive.BlockHeaderSize], record.Offset(first), planned)
	if err != nil {
		return nil, err
	}
	o.index.ChainMaxTimestamp = max(o.index.ChainMaxTimestamp, planned.MaxTimestamp)
	o.SealBlock(data, first, planned.Next)
	return data, nil
}

// readBatches appends the batches of a planned block to the block's header, and sets the block's timestamp.
func (o *logObject) readBatches(header []byte, first record.Offset, planned *archive.Block) ([]byte, error) {
	data, next, err := o.log.ReadBytes(header, first, blockBytes, o.until, atLeastOneBatch)
	*o.buffer = data
	if err != nil {
		return nil, newLogReadError(err)
	}
	found := o.newBlock(next, len(data)-len(header))
	if found.Next != planned.Next || found.Size != planned.Size {
		return nil, errLogChanged
	}

	// The log does not verify a range again that it has verified recently. The upload does, because the bucket would keep a corrupt
	// batch forever.
	for rest := data[len(header):]; len(rest) > 0; {
		var b record.Batch
		if b, rest, err = record.Next(rest); err == nil {
			err = b.CheckCRC()
		}
		if err != nil {
			o.log.Reverify(first)
			return nil, fmt.Errorf("the local log is corrupt after offset %d, and the upload waits for its repair (see `jocko cluster health`): %w", first, err)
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
	// unread is the rest of the current part, and next is the number of the part after it. See logObject.readPart.
	next   int
	unread []byte
}

func (r *blockReader) Read(b []byte) (n int, err error) {
	if len(r.unread) == 0 {
		if r.next > len(r.object.index.Blocks) {
			return 0, io.EOF
		}
		if r.unread, err = r.object.readPart(r.next, sendDivisor); err != nil {
			return 0, err
		}
		r.next++
	}
	n = copy(b, r.unread)
	r.unread = r.unread[n:]
	return n, nil
}

// WriteTo implements io.WriterTo. It passes each block to w directly, which saves the copy that Read makes.
func (r *blockReader) WriteTo(w io.Writer) (written int64, _ error) {
	costDivisor := sendDivisor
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
