package archive

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"

	"github.com/travisjeffery/jocko/internal/remote/bucket"
)

// An Index is the last part of an object. With the index, tiered storage can download single blocks, search by time, and tell a
// read_committed consumer which transactions to skip. A restore reads whole objects, and needs no index. Timestamps are in Unix ms.
type Index struct {
	// Blocks describes the object's blocks, in order.
	Blocks []Block
	// Aborted has the transactions whose abort marker is in the object. A converted index may also have those with a later marker.
	Aborted []Transaction
	// Open has the transactions that began before the object's end, and whose marker is in a later object.
	Open []Transaction
	// FirstMarkers has an entry for each producer that has a marker in the object, in offset order.
	FirstMarkers []FirstMarker
	Summary

	// unlisted is the outcome of a transaction from an earlier object that none of the lists has. It is StillOpen, unless the index was
	// converted from a format that lists only some of the markers. See decodeEarlierIndex.
	unlisted Outcome
}

// A Summary is the part of an Index that has a fixed size.
type Summary struct {
	// ChainMaxTimestamp is the largest timestamp in this object and all earlier objects of the chain. It never decreases along a
	// chain, so a lookup by time can bisect the objects.
	ChainMaxTimestamp int64
	// LastEpoch is the leader epoch of the object's last offset.
	LastEpoch int32
}

// A Block describes a block of an object: consecutive batches that are downloaded, verified and cached together.
type Block struct {
	// Next is the first offset of the following block, or the object's end.
	Next int64
	// Size is the length of the batches in bytes, without the block's header.
	Size int32
	// MaxTimestamp is the largest timestamp of the batches. If no batch has a timestamp, it is the time of the upload, so that
	// retention.ms still applies. It is -1 for a block without batches.
	MaxTimestamp int64
}

// A trailer follows the lists of an encoded Index, and precedes its checksum. It has a fixed size, so a reader finds it from the end
// of the object.
type trailer struct {
	Summary
	// These are the lengths of the four lists.
	Blocks, Aborted, Open, FirstMarkers uint32
}

const checksumSize = 8

func (t *trailer) indexSize() int64 {
	return int64(t.Blocks)*int64(binary.Size(Block{})) + (int64(t.Aborted)+int64(t.Open))*int64(binary.Size(Transaction{})) +
		int64(t.FirstMarkers)*int64(binary.Size(FirstMarker{})) + int64(binary.Size(t)) + checksumSize
}

func (x *Index) trailer() *trailer {
	return &trailer{x.Summary, uint32(len(x.Blocks)), uint32(len(x.Aborted)), uint32(len(x.Open)), uint32(len(x.FirstMarkers))}
}

// Size returns the bytes that the index takes in an object.
func (x *Index) Size() int64 { return x.trailer().indexSize() }

// EncodeIndex returns the bytes that follow the object's blocks.
func (o Object) EncodeIndex(x *Index) (encoded []byte) {
	for _, part := range []any{x.Blocks, x.Aborted, x.Open, x.FirstMarkers, x.trailer()} {
		encoded, _ = binary.Append(encoded, binary.BigEndian, part) // Append fails only for a type without a fixed size.
	}
	return binary.BigEndian.AppendUint64(encoded, o.indexChecksum(encoded))
}

// ReadIndex downloads the index of a listed object. It fails with a *CorruptError, or with the error of the store.
func (o Object) ReadIndex(ctx context.Context, store bucket.Store) (*Index, error) {
	// The size of the index is known only from its trailer. One request of this size usually returns both.
	const usualSize = 16 << 10
	return o.decodeIndex(usualSize, func(size int64) ([]byte, error) {
		data := make([]byte, size)
		return data, o.readTail(ctx, store, data)
	})
}

// ReadWhole downloads a listed object with a single request into data, which must have the length Object.Size. It verifies all
// blocks, and returns the index. It fails like ReadIndex.
func (o Object) ReadWhole(ctx context.Context, store bucket.Store, data []byte) (*Index, error) {
	if len(data) > 0 { // A store cannot return an empty range.
		if err := o.readTail(ctx, store, data); err != nil {
			return nil, err
		}
	}
	index, err := o.decodeIndex(o.Size, func(size int64) ([]byte, error) { return data[o.Size-size:], nil })
	if err != nil {
		return nil, err
	}
	first, position := o.First, int64(0)
	for _, b := range index.Blocks {
		batchesAt := position + BlockHeaderSize
		end := batchesAt + int64(b.Size)
		if end > o.Size {
			return nil, o.corruptf("is corrupt: the block at byte %d is truncated", position)
		}
		if err := o.checkBlock(data[position:batchesAt], data[batchesAt:end], first, position); err != nil {
			return nil, err
		}
		first, position = b.Next, end
	}
	return index, nil
}

// decodeIndex verifies and decodes the object's index. readTail returns the last size bytes of the object. It is first called with at most
// guessedSize, and again if the index is larger. An object does not name its format, but only the right one has a valid checksum.
func (o Object) decodeIndex(guessedSize int64, readTail func(size int64) ([]byte, error)) (*Index, error) {
	var tail []byte
	readOnce := func(size int64) ([]byte, error) {
		if int64(len(tail)) < size {
			longer, err := readTail(size)
			if err != nil {
				return nil, err
			}
			tail = longer
		}
		return tail[int64(len(tail))-size:], nil
	}
	x, err := o.decodeCurrentIndex(guessedSize, readOnce)
	if corrupt, ok := errors.AsType[*CorruptError](err); !ok || corrupt.IsMissing() {
		return x, err
	}
	x, earlierErr := o.decodeEarlierIndex(guessedSize, readOnce)
	if IsCorrupt(earlierErr) {
		return nil, err
	}
	return x, earlierErr
}

// decodeCurrentIndex is decodeIndex for the format that EncodeIndex writes.
func (o Object) decodeCurrentIndex(guessedSize int64, readTail func(size int64) ([]byte, error)) (*Index, error) {
	var t trailer
	data, err := o.readVerifiedIndex(&t, guessedSize, readTail)
	if err != nil {
		return nil, err
	}
	x := &Index{
		Blocks: make([]Block, t.Blocks), Aborted: make([]Transaction, t.Aborted), Open: make([]Transaction, t.Open),
		FirstMarkers: make([]FirstMarker, t.FirstMarkers), Summary: t.Summary,
	}
	r := bytes.NewReader(data)
	for _, list := range []any{x.Blocks, x.Aborted, x.Open, x.FirstMarkers} {
		if err := binary.Read(r, binary.BigEndian, list); err != nil {
			return nil, err
		}
	}
	return x, nil
}

// readVerifiedIndex decodes the object's trailer into t, which must point to a zero value, and returns the bytes of the whole index.
func (o Object) readVerifiedIndex(t interface{ indexSize() int64 }, guessedSize int64, readTail func(size int64) ([]byte, error)) ([]byte, error) {
	fixedSize := t.indexSize() // An index with empty lists consists of the trailer and the checksum.
	if o.Size < fixedSize {
		return nil, o.corruptf("is corrupt: its %d bytes are too few for an index", o.Size)
	}
	data, err := readTail(min(o.Size, guessedSize))
	if err != nil {
		return nil, err
	}
	_, _ = binary.Decode(data[len(data)-int(fixedSize):], binary.BigEndian, t) // Decode fails only if the data is too short.
	if t.indexSize() > o.Size {
		return nil, o.corruptf("is corrupt: its index has a wrong size, which exceeds that of the object")
	}
	if data, err = readTail(t.indexSize()); err != nil {
		return nil, err
	}
	at := len(data) - checksumSize
	if binary.BigEndian.Uint64(data[at:]) != o.indexChecksum(data[:at]) {
		return nil, o.corruptf("is corrupt: its index has a wrong checksum")
	}
	return data, nil
}

// readTail fills data with the last bytes of the object.
func (o Object) readTail(ctx context.Context, store bucket.Store, data []byte) error {
	r, err := o.OpenRange(ctx, store, o.Size-int64(len(data)), int64(len(data)))
	if err != nil {
		return err
	}
	defer r.Close()
	return r.readFull(data)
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
		return nil, o.corruptf(reasonMissing)
	}
	if err != nil {
		return nil, err
	}
	return &RangeReader{o, body, position}, nil
}

// ReadBlock reads and verifies the next block, which begins at the offset first, and stores its batches in the given slice.
// The slice must have the length Block.Size. ReadBlock fails like Object.ReadIndex.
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
	if err == io.EOF || err == io.ErrUnexpectedEOF { // A store wraps the error of a broken connection, so this is the true end.
		return r.object.corruptf("is corrupt: it ends at byte %d", r.position)
	}
	return err
}

// Close ends the request.
func (r *RangeReader) Close() { r.body.Close() }
