package remotelog

import (
	"context"
	"errors"
	"math"

	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/archive"
)

// This file searches a chain by time and by size, for ListOffsets and for retention. Unlike Read, its functions wait for their downloads,
// and fail like Reader.Await. Timestamps are in Unix ms.
//
// A search by time narrows down in three steps. skipOlder bisects the objects, findBlockByTime scans their indexes, and searchBlocks
// downloads a block to scan its records.

// A Match is a record that was found by its timestamp.
type Match struct {
	Offset, Timestamp int64
	Epoch             record.LeaderEpoch
}

// awaitObject returns the object that has an offset, together with its index.
func (r *Reader) awaitObject(ctx context.Context, p *Partition, offset int64) (o *object, err error) {
	err = r.await(ctx, p, offset, func(a *attempt) (err error) {
		o, err = a.openObject(offset, forIndex)
		return err
	})
	return o, err
}

// awaitIntactObject is like awaitObject, but moves on from a missing or corrupt object to the next one that begins below the offset until.
// It returns an *archive.CorruptError only if no such object is intact.
func (r *Reader) awaitIntactObject(ctx context.Context, p *Partition, offset, until int64) (*object, error) {
	for {
		o, err := r.awaitObject(ctx, p, offset)
		corrupt, isCorrupt := errors.AsType[*archive.CorruptError](err)
		if !isCorrupt || corrupt.End >= until {
			return o, err
		}
		offset = corrupt.End
	}
}

// skipOlder returns an offset below which all records are older than a timestamp. That also holds for the offset that it returns
// together with an error.
//
// The timestamps of records are in no order, but archive.Summary.ChainMaxTimestamp never decreases, so skipOlder can bisect the objects.
// It passes a missing object if a later index shows that everything up to there is older. A lost object can therefore still expire.
func (r *Reader) skipOlder(ctx context.Context, p *Partition, timestamp int64) (int64, error) {
	if p.Chain.MaxTimestamp < timestamp {
		return p.Chain.End, nil
	}
	// All records below low are older, and the result is at most high. The first probe is at the start instead of in the middle,
	// because the first object is a likely result, and because its outline serves all later probes.
	low, high := p.Chain.Start, p.Chain.End
	for probe := low; low < high; probe = low + (high-low)/2 {
		switch o, err := r.awaitIntactObject(ctx, p, probe, high); {
		case isCorrupt(err): // No index from the probe on can be read, so those records may be newer.
			high = probe
		case err != nil:
			return low, err
		case o.ChainMaxTimestamp < timestamp:
			low = o.End
		default: // The first newer record is in this object or before it, possibly in a missing object at the probe.
			high = min(o.First, probe)
		}
	}
	return low, nil
}

// findBlockByTime returns the first block from an offset on that has a record of at least the given timestamp. It also
// returns olderEnd, the offset up to which it has found only older records, which is where a search of that block should
// begin. If there is no such block below the offset until, olderEnd is at least until. olderEnd is valid even after an
// error.
func (r *Reader) findBlockByTime(ctx context.Context, p *Partition, offset, until, timestamp int64) (_ archive.Block, olderEnd int64, _ error) {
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
func (r *Reader) searchBlocks(ctx context.Context, p *Partition, offset, until, timestamp int64) (_ Match, isFound bool, _ error) {
	// The first block may have no match, if its newer records are below the offset, or if its timestamp is only the time of its upload.
	for offset < until {
		block, first, err := r.findBlockByTime(ctx, p, offset, until, timestamp)
		if err != nil || first >= until {
			return Match{}, false, err
		}
		end := min(block.Next, until)
		if m, isFound, err := r.searchBlock(ctx, p, first, end, timestamp); isFound || err != nil {
			return m, isFound, err
		}
		offset = end
	}
	return Match{}, false, nil
}

// searchBlock is searchBlocks for the offsets from first up to end, which are in one block. It downloads that block.
func (r *Reader) searchBlock(ctx context.Context, p *Partition, first, end, timestamp int64) (_ Match, isFound bool, _ error) {
	res, err := r.Await(ctx, p, Query{Offset: first, Until: end, MaxBytes: math.MaxInt})
	if err != nil {
		return Match{}, false, err
	}
	defer res.Records.Unpin()
	for _, part := range res.Records {
		for rest := part.Bytes; len(rest) > 0; {
			var b record.Batch
			if b, rest, err = record.Next(rest); err != nil {
				return Match{}, false, err
			}
			if m, isFound, err := searchBatch(b, first, timestamp); isFound || err != nil {
				return m, isFound, err
			}
		}
	}
	return Match{}, false, nil
}

// searchBatch returns the batch's first record from the offset first on whose timestamp is at least the given one.
func searchBatch(b record.Batch, first, timestamp int64) (_ Match, isFound bool, _ error) {
	if b.MaxTimestamp() < timestamp {
		return Match{}, false, nil
	}
	records := record.Read(b, record.NoLimits)
	defer records.Close()
	for records.Next() {
		if rec := records.Record(); rec.Timestamp >= timestamp && int64(rec.Offset) >= first {
			return Match{Offset: int64(rec.Offset), Timestamp: rec.Timestamp, Epoch: b.LeaderEpoch()}, true, nil
		}
	}
	return Match{}, false, records.Err()
}

// FindTimestamp returns the first record below the offset until whose timestamp is at least the given one.
func (r *Reader) FindTimestamp(ctx context.Context, p *Partition, until, timestamp int64) (_ Match, isFound bool, _ error) {
	offset, err := r.skipOlder(ctx, p, timestamp)
	if err != nil {
		return Match{}, false, err
	}
	return r.searchBlocks(ctx, p, offset, until, timestamp)
}

// FindMaxTimestamp returns the record below the offset until that has the largest timestamp, or the first of several. It
// finds nothing if that timestamp is lower than atLeast, for which the caller passes the largest timestamp in the local log.
func (r *Reader) FindMaxTimestamp(ctx context.Context, p *Partition, until, atLeast int64) (best Match, isFound bool, err error) {
	if p.Chain.MaxTimestamp < atLeast {
		return best, false, nil
	}
	if best, isFound, err = r.FindTimestamp(ctx, p, until, p.Chain.MaxTimestamp); isFound || err != nil {
		return best, isFound, err
	}

	// The record with the chain's largest timestamp was deleted, or is not below until. The search therefore moves forward, from each
	// match to the next newer record. The indexes exclude most blocks without a download.
	offset, err := r.skipOlder(ctx, p, atLeast)
	if err != nil {
		return Match{}, false, err
	}
	for {
		newer, hasNewer, err := r.searchBlocks(ctx, p, offset, until, atLeast)
		if !hasNewer {
			return best, isFound, err
		}
		best, isFound = newer, true
		offset = newer.Offset + 1
		atLeast = newer.Timestamp + 1
	}
}

// FindUnexpired returns the start that retention.ms gives the chain, which is the first block with a record of at least the
// given timestamp. If all blocks are older, it returns the chain's end. After an error, the records below the returned offset are
// still known to be older.
func (r *Reader) FindUnexpired(ctx context.Context, p *Partition, timestamp int64) (offset int64, err error) {
	if offset, err = r.skipOlder(ctx, p, timestamp); err != nil {
		return offset, err
	}
	_, offset, err = r.findBlockByTime(ctx, p, offset, p.Chain.End, timestamp)
	return offset, err
}

// FindBlockTimestamp returns the largest timestamp in the block that has an offset.
func (r *Reader) FindBlockTimestamp(ctx context.Context, p *Partition, offset int64) (int64, error) {
	o, err := r.awaitObject(ctx, p, offset)
	if err != nil {
		return 0, err
	}
	return o.Blocks[o.findBlock(offset)].MaxTimestamp, nil
}

// FindSizeLimit returns the start that retention.bytes gives the chain, and the size of the chain from there. As with a
// local log, at least limit bytes remain, so the start is the last block boundary that keeps that many. A chain with fewer
// bytes keeps its start.
func (r *Reader) FindSizeLimit(ctx context.Context, p *Partition, limit int64) (offset, bytes int64, _ error) {
	store, err := r.getStore()
	if err != nil {
		return 0, 0, err
	}
	objects, err := listSpan(ctx, store, p, span{p.Chain.Start, p.Chain.End, p.Chain.LastObject})
	if err != nil {
		return 0, 0, err
	}

	// The sizes are added up from the newest object back. Only an object that is kept in part needs its index.
	offset = p.Chain.End
	for i := len(objects) - 1; i >= 0 && bytes < limit; i-- {
		listed := objects[i]
		isKeptWhole := bytes+listed.Size <= limit && listed.First >= p.Chain.Start
		if isKeptWhole {
			offset = listed.First
			bytes += listed.Size
			continue
		}
		o, err := r.awaitObject(ctx, p, listed.End-1)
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
