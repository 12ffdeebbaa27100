package archive

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"

	"github.com/travisjeffery/jocko/internal/bucket"
)

// An Index ends an object, and lets tiered storage read a part of it. Timestamps are in Unix ms.
type Index struct {
	Blocks []Block
	// Aborted has the transactions that overlap the object and were aborted before its upload. Open has those that began before its
	// end, and had no marker then.
	Aborted, Open []Transaction
	Summary
}

// A Summary is the part of an Index that has a fixed size.
type Summary struct {
	ChainMaxTimestamp int64 // of this object's blocks and all earlier ones
	LastEpoch         int32 // the leader epoch of the last offset
	// HasLostOutcomes means that the log no longer had the transactions that were open in the previous object. Otherwise those that
	// are neither aborted nor open were committed.
	HasLostOutcomes bool
}

// A Block describes a block of an object.
type Block struct {
	Next int64 // the first offset of the following block
	Size int32 // of its batches
	// MaxTimestamp is the largest of its batches or, if none has one, the time of the upload. It is -1 for an empty block.
	MaxTimestamp int64
}

// A Transaction is an entry of an Index.
type Transaction struct {
	ProducerID  int64
	First, Last int64 // offsets; the latter is the marker's, or 0 while there is none
}

// A trailer is the end of an Index.
type trailer struct {
	Summary
	Blocks, Aborted, Open uint32 // the lengths of the lists before it
}

const checksumSize = 8

func (t *trailer) indexSize() int64 {
	return int64(t.Blocks)*int64(binary.Size(Block{})) + (int64(t.Aborted)+int64(t.Open))*int64(binary.Size(Transaction{})) +
		int64(binary.Size(t)) + checksumSize
}

func (x *Index) trailer() *trailer {
	return &trailer{x.Summary, uint32(len(x.Blocks)), uint32(len(x.Aborted)), uint32(len(x.Open))}
}

// Size returns the bytes that the index takes in an object.
func (x *Index) Size() int64 { return x.trailer().indexSize() }

// EncodeIndex returns the bytes that follow the object's blocks.
func (o Object) EncodeIndex(x *Index) (encoded []byte) {
	for _, part := range []any{x.Blocks, x.Aborted, x.Open, x.trailer()} {
		encoded, _ = binary.Append(encoded, binary.BigEndian, part) // all have a fixed size
	}
	return binary.BigEndian.AppendUint64(encoded, o.indexChecksum(encoded))
}

// ReadIndex downloads the index of a listed object. It fails with a *CorruptError, or with the error of the store.
func (o Object) ReadIndex(ctx context.Context, store bucket.Store) (*Index, error) {
	const usualSize = 16 << 10
	errCorrupt := o.corruptf("is corrupt: its index has a wrong checksum")
	var t trailer
	if o.Size < t.indexSize() {
		return nil, errCorrupt
	}
	data, err := o.readTail(ctx, store, min(o.Size, usualSize))
	if err != nil {
		return nil, err
	}
	_, _ = binary.Decode(data[len(data)-int(t.indexSize()):], binary.BigEndian, &t) // the size is checked
	switch size := t.indexSize(); {
	case size > o.Size:
		return nil, errCorrupt
	case size > int64(len(data)):
		if data, err = o.readTail(ctx, store, size); err != nil {
			return nil, err
		}
	default:
		data = data[len(data)-int(size):]
	}
	at := len(data) - checksumSize
	if binary.BigEndian.Uint64(data[at:]) != o.indexChecksum(data[:at]) {
		return nil, errCorrupt
	}

	x := &Index{make([]Block, t.Blocks), make([]Transaction, t.Aborted), make([]Transaction, t.Open), t.Summary}
	r := bytes.NewReader(data)
	return x, cmp.Or(binary.Read(r, binary.BigEndian, x.Blocks), binary.Read(r, binary.BigEndian, x.Aborted), binary.Read(r, binary.BigEndian, x.Open))
}

func (o Object) readTail(ctx context.Context, store bucket.Store, size int64) ([]byte, error) {
	r, err := o.OpenRange(ctx, store, o.Size-size, size)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	data := make([]byte, size)
	return data, r.readFull(data)
}

// A RangeReader downloads a part of an object.
type RangeReader struct {
	object   Object
	body     io.ReadCloser
	position int64
}

// OpenRange requests size bytes of the object from a position. It fails like ReadIndex.
func (o Object) OpenRange(ctx context.Context, store bucket.Store, position, size int64) (*RangeReader, error) {
	body, err := store.GetRange(ctx, o.Key(), position, size)
	if errors.Is(err, bucket.ErrNotFound) {
		return nil, o.corruptf("is missing")
	}
	if err != nil {
		return nil, err
	}
	return &RangeReader{o, body, position}, nil
}

// ReadBlock fills batches with those of the next block, which begins at the offset first. It fails like Object.ReadIndex.
func (r *RangeReader) ReadBlock(batches []byte, first int64) error {
	position := r.position
	header := make([]byte, BlockHeaderSize)
	if err := r.readFull(header); err != nil {
		return err
	}
	if err := r.readFull(batches); err != nil {
		return err
	}
	return r.object.checkBlock(header, batches, first, position)
}

func (r *RangeReader) readFull(b []byte) error {
	n, err := io.ReadFull(r.body, b)
	r.position += int64(n)
	if err == io.EOF || err == io.ErrUnexpectedEOF { // a store explains a broken connection
		return r.object.corruptf("is corrupt: it ends at byte %d", r.position)
	}
	return err
}

// Close ends the request.
func (r *RangeReader) Close() { r.body.Close() }
