package sharepartition

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/base/pool"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

const (
	// minReadBytes and maxReadBytes bound one read of the log.
	minReadBytes, maxReadBytes = 4 << 10, 4 << 20
	// maxReads bounds the reads of one poll, for example in a long run of aborted transactions.
	maxReads = 64
)

// A reader acquires records from one partition for one poll of a fetch.
type reader struct {
	acquisition
	partition *partition
	fetch     *fetch
	result    *Fetched
	cursor    int64 // earlier offsets have been considered
	growth    int64 // factor on the estimated size of the next read
	batches   []batch
	buffer    [16 << 10]byte // for batch headers in files
}

var readers = pool.NewPool(nil, func(r *reader) { pool.PoisonBytes(r.buffer[:]) })

// batch locates a log batch in the result of a read.
type batch struct {
	first, last int64 // offsets, inclusive
	aborted     bool  // part of an aborted transaction; only with read_committed
	index       int   // of its range
	position    int64 // in that range
	size        int64 // bytes
}

// acquire acquires records for f, if it is first in the queue. Otherwise, or if there are none, f's watch is marked
// when it should try again.
func (p *partition) acquire(ctx context.Context, f *fetch, result *Fetched) error {
	p.mu.Lock()
	err := p.checkLocked()
	ready := err == nil && p.window != nil && p.verifying == 0 && p.queue[0] == result.watch
	p.mu.Unlock()
	if !ready {
		return err
	}
	// A deposed leader would deliver records that were accepted at its successor.
	if err := p.log.CheckLeadership(p.epoch).Await(ctx); err != nil {
		return err
	}
	// Watch before reading, so that an append after the read is not missed.
	if !result.watching {
		p.log.Watch(result.watch)
		result.watching = true
	}
	r := readers.Get()
	defer readers.Put(r)
	r.partition = p
	r.fetch = f
	r.result = result
	r.cursor = 0
	r.growth = 1
	r.acquisition = acquisition{
		member: f.session.key.member, strict: f.Strict, batchSize: f.BatchSize, remaining: f.MaxRecords - f.records,
	}
	more := true
	for i := 0; more && err == nil && r.remaining > 0 && i < maxReads; i++ {
		more, err = r.readNext()
	}
	// maxReads was reached. Poll again, after the other partitions have had their turn.
	if more && len(r.ranges) == 0 {
		result.watch.Mark()
	}
	var acquired int64
	for _, a := range r.ranges {
		acquired += a.LastOffset - a.FirstOffset + 1
	}
	if acquired > 0 {
		f.records += acquired
		p.manager.stats.acquired.Add(acquired)
		p.log.Traffic.BytesOut.Add(int(result.Records.Size()))
	}
	result.Acquired = r.ranges
	r.partition, r.fetch, r.result, r.ranges = nil, nil, nil, nil // the pool must not retain them
	return err
}

// planRead returns the next read. ok is false if nothing can be acquired. It first archives the offsets that retention
// has deleted, because they can no longer be read.
func (r *reader) planRead() (params replica.ReadParams, ok bool, err error) {
	p, f := r.partition, r.fetch
	logStart := p.log.Start()
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.checkLocked(); err != nil {
		return params, false, err
	}
	if int64(logStart) > p.window.start {
		lost := p.window.advanceToLogStart(int64(logStart))
		p.manager.stats.lost.Add(lost)
		p.commitLocked()
	}
	from, ok := p.window.nextAvailable(r.cursor, p.config)
	if !ok && len(r.ranges) == 0 && !r.result.limited {
		r.result.limited = true
		p.manager.stats.lockLimitWaits.Add(1)
	}
	// The limit is in records, but the log is read in bytes. Estimate from the previous batch, and add one batch
	// because the first offset may be inside one.
	estimate := min(r.remaining, p.config.maxLocks)*p.bytesPerOffset + p.batchBytes
	size := min(max(estimate, minReadBytes)*r.growth, maxReadBytes)
	size = max(size, f.MinBytes) // a smaller read could never satisfy the fetch
	size = min(size, f.MaxBytes-f.bytes)
	return replica.ReadParams{
		Offset: record.Offset(from), MaxBytes: int(max(size, 0)),
		MinOne: f.bytes == 0, ReadCommitted: p.config.readCommitted, CurrentEpoch: p.epoch, LastFetchedEpoch: -1,
	}, ok, nil
}

// readNext reads the log once and acquires from the result. more reports whether another read may acquire more.
func (r *reader) readNext() (more bool, err error) {
	params, ok, err := r.planRead()
	if !ok {
		return false, err
	}
	res, err := r.partition.log.Read(nil, params)
	if errors.Is(err, protocol.ErrOffsetOutOfRange) { // a start offset beyond the log end waits for the log to grow
		return params.Offset < res.LogStart, nil
	}
	if err = cmp.Or(err, res.RemoteErr); err != nil {
		return false, err
	}
	defer res.Records.Unpin() // those that appendRecords does not take
	if r.awaitsMinBytes(&res) {
		return false, nil
	}
	if err := r.scanBatches(&res); err != nil {
		return false, err
	}
	end := res.HighWatermark
	if params.ReadCommitted {
		end = res.LastStable
	}
	// Either the next batch did not fit, or the log has nothing new. Any other empty read means that compaction removed
	// the offsets up to end.
	if res.Bytes == 0 && (res.More || params.Offset >= end) {
		r.growth *= 4 // the next batch may be larger than estimated
		canGrow := int64(params.MaxBytes) < min(r.fetch.MaxBytes-r.fetch.bytes, maxReadBytes)
		return res.More && !params.MinOne && canGrow, nil
	}
	r.growth = min(2*r.growth, maxReadBytes/minReadBytes)
	acquired, err := r.acquireBatches(int64(params.Offset), int64(end))
	r.appendRecords(res.Records, acquired)
	return res.More, err
}

// awaitsMinBytes reports whether the fetch should wait for more data before it acquires any.
func (r *reader) awaitsMinBytes(res *replica.ReadResult) bool {
	f := r.fetch
	f.available -= r.result.available // this read replaces the previous one of the partition
	r.result.available = 0
	if res.Bytes == 0 || res.More || len(r.ranges) > 0 || f.available+res.Bytes >= f.MinBytes {
		return false
	}
	f.available += res.Bytes
	r.result.available = res.Bytes
	return true
}

// scanBatches lists the batches of a read. It reads only their headers, so that record data in files can be sent
// without a copy. It fails with KAFKA_STORAGE_ERROR or CORRUPT_MESSAGE.
func (r *reader) scanBatches(res *replica.ReadResult) error {
	r.batches = r.batches[:0]
	for i := range res.Records {
		rg := &res.Records[i]
		buffered := rg.Bytes
		bufferedAt := int64(0) // position of buffered in the range
		// batchBytes needs no lock, because only the first fetch in the queue uses it.
		size := r.partition.batchBytes
		for at := int64(0); at < rg.Size(); at += size {
			if rg.File != nil && at+record.HeaderSize > bufferedAt+int64(len(buffered)) {
				n := int64(len(r.buffer))
				if size > n/8 { // too few headers per buffer to pay for the copy
					n = record.HeaderSize
				}
				buffered = r.buffer[:min(n, rg.Len-at)]
				bufferedAt = at
				if n, err := rg.File.ReadAt(buffered, rg.Pos+at); n < len(buffered) {
					return fmt.Errorf("%w: read batch header: %w", protocol.ErrKafkaStorageError, err)
				}
			}
			header := record.Batch(buffered[at-bufferedAt:])
			var err error
			size, err = record.PeekSize(header)
			if err != nil || len(header) < record.HeaderSize || at+size > rg.Size() {
				return fmt.Errorf("%w: invalid batch header", protocol.ErrCorruptMessage)
			}
			r.batches = append(r.batches, batch{
				first: int64(header.BaseOffset()), last: int64(header.LastOffset()),
				aborted: isAborted(header, res.Aborted), index: i, position: at, size: size,
			})
		}
	}
	return nil
}

// isAborted reports whether a batch has records of one of the aborted transactions. The client cannot filter them,
// because ShareFetch has no list of aborted transactions.
func isAborted(b record.Batch, aborted []commitlog.AbortedTxn) bool {
	return b.IsTransactional() && !b.IsControl() && slices.ContainsFunc(aborted, func(t commitlog.AbortedTxn) bool {
		return t.ProducerID == b.ProducerID() && t.FirstOffset <= b.BaseOffset() && b.BaseOffset() < t.LastOffset
	})
}

// acquireBatches acquires from the batches that were read at offset from, and returns the shortest run of them that
// contains all acquired records. Offsets without a batch, up to end if there is no batch at all, were removed by
// compaction and are archived. The window may have changed during the read, which holds no lock, so it decides again
// what is available.
func (r *reader) acquireBatches(from, end int64) (run []batch, err error) {
	p := r.partition
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed != nil {
		return nil, p.closed
	}
	defer p.commitLocked()
	if len(r.batches) == 0 {
		p.window.archiveAvailable(from, end-1)
		return nil, nil
	}
	r.deadline = time.Now().Add(p.config.lockDuration)
	first := -1
	for i, b := range r.batches {
		// The window has no holes. If the limit on record locks stopped it within an earlier batch, later ones must
		// wait.
		if r.remaining <= 0 || from > p.window.end {
			break
		}
		if from < b.first {
			p.window.archiveAvailable(from, b.first-1)
		}
		if b.aborted {
			p.window.archiveAvailable(b.first, b.last)
		} else if p.window.acquire(&r.acquisition, b.first, b.last, p.config) {
			if first < 0 {
				first = i
			}
			run = r.batches[first : i+1]
		}
		from = b.last + 1
		r.cursor = b.last + 1
		p.bytesPerOffset = b.size/(b.last-b.first+1) + 1
		p.batchBytes = b.size
	}
	if len(run) > 0 {
		p.armExpiryLocked(r.deadline)
	}
	return run, nil
}

// appendRecords moves the parts of ranges that hold the run of batches to the result, without copying records.
func (r *reader) appendRecords(ranges protocol.Records, run []batch) {
	for len(run) > 0 {
		n := 1
		for n < len(run) && run[n].index == run[0].index {
			n++
		}
		rg := ranges[run[0].index]
		ranges[run[0].index].Pin = nil // the result now owns the pin
		from := run[0].position
		to := run[n-1].position + run[n-1].size
		if rg.File != nil {
			rg.Pos, rg.Len = rg.Pos+from, to-from
		} else {
			rg.Bytes = rg.Bytes[from:to]
		}
		r.result.Records = append(r.result.Records, rg)
		r.fetch.bytes += to - from
		run = run[n:]
	}
}
