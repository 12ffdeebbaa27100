package remotelog

import (
	"context"
	"errors"
	"math"

	"github.com/travisjeffery/jocko/internal/archive"
	"github.com/travisjeffery/jocko/internal/record"
)

// The functions of this file wait for their downloads, and fail like Reader.Await. Timestamps are in Unix ms.

// A Match is a record that was found by its timestamp.
type Match struct {
	Offset, Timestamp int64
	Epoch             record.LeaderEpoch
}

func (r *Reader) awaitObject(ctx context.Context, p *Partition, offset int64) (o *object, err error) {
	err = r.await(ctx, p, offset, func(c *call) (err error) {
		o, err = c.openObject(offset)
		return err
	})
	return o, err
}

// skipOlder returns an offset below which all blocks are older than a timestamp. It bisects, and needs no object that a later one
// shows to be older.
func (r *Reader) skipOlder(ctx context.Context, p *Partition, timestamp int64) (int64, error) {
	low, high := p.Chain.Start, p.Chain.End
	if p.Chain.MaxTimestamp < timestamp {
		return high, nil
	}
	// The first object is a likely result, and its listing covers all others.
	for middle := low; low < high; middle = low + (high-low)/2 {
		o, err := r.awaitObject(ctx, p, middle)
		corrupt, isCorrupt := errors.AsType[*archive.CorruptError](err)
		for ; isCorrupt && corrupt.End < high; corrupt, isCorrupt = errors.AsType[*archive.CorruptError](err) {
			o, err = r.awaitObject(ctx, p, corrupt.End)
		}
		switch {
		case isCorrupt:
			high = middle
		case err != nil:
			return low, err
		case o.ChainMaxTimestamp < timestamp:
			low = o.End
		default:
			high = min(o.First, middle)
		}
	}
	return low, nil
}

// findBlock returns the first block from an offset up to until that is not older than a timestamp, and the offset at which it
// begins. Without one, or after an error, that offset is how far the search has come.
func (r *Reader) findBlock(ctx context.Context, p *Partition, offset, until, timestamp int64) (_ archive.Block, first int64, _ error) {
	for offset < until {
		o, err := r.awaitObject(ctx, p, offset)
		if err != nil {
			return archive.Block{}, offset, err
		}
		for _, b := range o.Blocks[o.findBlock(offset):] {
			if b.MaxTimestamp >= timestamp {
				return b, offset, nil
			}
			offset = b.Next
		}
	}
	return archive.Block{}, offset, nil
}

// searchBlocks returns the first record from an offset up to until whose timestamp is at least the given one.
func (r *Reader) searchBlocks(ctx context.Context, p *Partition, offset, until, timestamp int64) (m Match, isFound bool, _ error) {
	for offset < until {
		b, first, err := r.findBlock(ctx, p, offset, until, timestamp)
		if err != nil || first >= until {
			return m, false, err
		}
		offset = min(b.Next, until)
		res, err := r.Await(ctx, p, Query{Offset: first, Until: offset, MaxBytes: math.MaxInt})
		if err != nil {
			return m, false, err
		}
		for _, part := range res.Records {
			if !isFound && err == nil {
				m, isFound, err = searchBatches(part.Bytes, first, timestamp)
			}
		}
		res.Records.Unpin()
		if isFound || err != nil {
			return m, isFound, err
		}
	}
	return m, false, nil
}

func searchBatches(batches []byte, from, timestamp int64) (_ Match, isFound bool, err error) {
	for len(batches) > 0 && err == nil {
		var b record.Batch
		if b, batches, err = record.Next(batches); err != nil || b.MaxTimestamp() < timestamp {
			continue
		}
		records := record.Read(b, record.NoLimits)
		for records.Next() {
			if rec := records.Record(); rec.Timestamp >= timestamp && int64(rec.Offset) >= from {
				defer records.Close()
				return Match{int64(rec.Offset), rec.Timestamp, b.LeaderEpoch()}, true, nil
			}
		}
		err = records.Err()
		records.Close()
	}
	return Match{}, false, err
}

// FindTimestamp returns the first record below the offset until whose timestamp is at least the given one.
func (r *Reader) FindTimestamp(ctx context.Context, p *Partition, until, timestamp int64) (_ Match, isFound bool, _ error) {
	offset, err := r.skipOlder(ctx, p, timestamp)
	if err != nil {
		return Match{}, false, err
	}
	return r.searchBlocks(ctx, p, offset, until, timestamp)
}

// FindMaxTimestamp returns the first record below the offset until that has the largest timestamp, if that is at least atLeast.
func (r *Reader) FindMaxTimestamp(ctx context.Context, p *Partition, until, atLeast int64) (best Match, isFound bool, err error) {
	if p.Chain.MaxTimestamp < atLeast {
		return best, false, nil
	}
	if best, isFound, err = r.FindTimestamp(ctx, p, until, p.Chain.MaxTimestamp); isFound || err != nil {
		return best, isFound, err
	}

	// That record is deleted or local. Each step finds a newer one than the last, and the indexes exclude most blocks.
	offset, err := r.skipOlder(ctx, p, atLeast)
	for err == nil {
		var m Match
		var isNewer bool
		if m, isNewer, err = r.searchBlocks(ctx, p, offset, until, atLeast); !isNewer {
			break
		}
		best, isFound = m, true
		offset = m.Offset + 1
		atLeast = m.Timestamp + 1
	}
	return best, isFound, err
}

// FindUnexpired returns the first offset of the first block that is not older than a timestamp, and the largest timestamp in it.
// Without one, it returns the chain's end and 0. After an error, the records below the offset have expired all the same.
func (r *Reader) FindUnexpired(ctx context.Context, p *Partition, timestamp int64) (offset, newest int64, err error) {
	if offset, err = r.skipOlder(ctx, p, timestamp); err != nil {
		return offset, 0, err
	}
	b, offset, err := r.findBlock(ctx, p, offset, p.Chain.End, timestamp)
	return offset, b.MaxTimestamp, err
}

// FindSizeLimit returns the highest start of a block from which on the chain has at least limit bytes, or else its start. It also
// returns the bytes that it has from there.
func (r *Reader) FindSizeLimit(ctx context.Context, p *Partition, limit int64) (offset, bytes int64, _ error) {
	store, err := r.getStore()
	if err != nil {
		return 0, 0, err
	}
	objects, err := listSpan(ctx, store, p, span{p.Chain.Start, p.Chain.End, p.Chain.LastObject})
	if err != nil {
		return 0, 0, err
	}
	offset = p.Chain.End
	for i := len(objects) - 1; i >= 0 && bytes < limit; i-- {
		if listed := objects[i]; bytes+listed.Size <= limit && listed.First >= p.Chain.Start {
			offset = listed.First
			bytes += listed.Size
			continue
		}
		o, err := r.awaitObject(ctx, p, objects[i].End-1)
		if err != nil {
			return 0, 0, err
		}
		for j := len(o.Blocks) - 1; j >= 0 && bytes < limit && o.Blocks[j].Next > p.Chain.Start; j-- {
			offset = o.firstOffset(j)
			bytes += int64(o.Blocks[j].Size)
		}
	}
	if bytes < limit {
		return p.Chain.Start, bytes, nil
	}
	return max(offset, p.Chain.Start), bytes, nil
}
