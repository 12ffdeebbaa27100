package commitlog

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/travisjeffery/jocko/internal/base/throttle"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// cleanJob is the compaction of one log.
type cleanJob struct {
	ctx context.Context
	c   *cleaner
	log *Log
	opt CleanerOptions
	cfg LogConfig
	now int64 // start time, in Unix ms
	// purgeTime is the time with which delete horizons are compared. It is before now while a jump of the clock is unconfirmed.
	purgeTime int64

	truncations int64 // Log.truncations at the start

	producers map[record.ProducerID]producerLastWrite
	buf       []byte // for reading
	out       []byte // for writing

	ioBytes     int64 // read and written
	unthrottled int64 // the part of ioBytes not yet reported to the throttle
	pace        *throttle.Job
	backlog     throttle.Backlog
}

// producerLastWrite is the last write of an active producer.
type producerLastWrite struct {
	offset record.Offset // its last record, or noOffset if it only has a marker
	epoch  record.ProducerEpoch
}

// minCleanBuffer is the minimum size of an I/O buffer, in bytes.
const minCleanBuffer = 64 << 10

func newCleanJob(ctx context.Context, c *cleaner, l *Log, opt CleanerOptions) *cleanJob {
	size := max(opt.IOBytes/int64(2*max(opt.Threads, 1)), minCleanBuffer)
	j := &cleanJob{
		ctx: ctx, c: c, log: l, opt: opt, cfg: l.Config(), now: l.env.nowMs(), truncations: l.truncations.Load(),
		purgeTime: l.env.expiryMs(l.Config().DeleteRetention),
		producers: make(map[record.ProducerID]producerLastWrite),
		buf:       make([]byte, size), out: make([]byte, 0, size), pace: l.env.pacer.NewJob(),
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if roll := l.space.policy.RollBytes; roll > 0 { // bounds the temporary space for one output segment
		j.cfg.SegmentBytes = min(j.cfg.SegmentBytes, roll)
	}
	for id, p := range l.producers.byID {
		j.producers[id] = producerLastWrite{p.lastOffset(), p.epoch}
	}
	return j
}

// run compacts the section that was dirty at the start. It needs several passes if the keys do not fit in the offset
// map.
func (j *cleanJob) run() error {
	p, err := j.log.findDirtyPart()
	if err == nil && p.trimUnsynced() {
		if err = j.log.Flush(); err == nil {
			p, err = j.cleanableRange()
		}
	}
	for until := p.to; err == nil && p.from < min(until, p.to); {
		if err = j.pass(&p); err == nil {
			p, err = j.cleanableRange()
		}
	}
	return err
}

// cleanableRange returns the log's cleanable range, limited to synced segments.
func (j *cleanJob) cleanableRange() (cleanableRange, error) {
	p, err := j.log.findDirtyPart()
	p.trimUnsynced()
	return p, err
}

// pass compacts the log up to the offset at which the offset map fills up, and records its progress.
func (j *cleanJob) pass(p *cleanableRange) error {
	if len(p.sources) == 0 {
		return errSegmentsChanged
	}
	aborted, err := j.log.AbortedTxns(p.sources[0].seg.base, p.to)
	if err != nil {
		return err
	}
	keys, err := j.mapKeys(p, newCleanTxns(aborted))
	if err != nil {
		return err
	}
	sources := p.sources
	for len(sources) > 0 && sources[len(sources)-1].seg.base > keys.latest {
		sources = sources[:len(sources)-1]
	}
	// The offset gaps that compaction leaves must be below the checkpointed recovery point. Above it, recovery would
	// mistake them for lost writes.
	if err := j.log.logDir().checkpointer.writeNow(recoveryPoints); err != nil {
		return err
	}
	s := &cleanFilter{cleanJob: j, keys: keys, txns: newCleanTxns(aborted), mayPurge: j.mayPurge()}
	s.keepRecord = s.keep
	for len(sources) > 0 {
		n := j.groupSize(sources)
		if err := j.cleanGroup(sources[:n], s); err != nil {
			return err
		}
		if dir := j.log.logDir(); dir.space.compact.Load() {
			dir.emptyTrash(j.ctx) // the next group needs the space of the replaced segments
		}
		sources = sources[n:]
	}
	j.c.counters.Passes.Add(1)
	return j.recordProgress(keys.latest + 1)
}

// recordProgress checkpoints how far the log is compacted. The recovery point caps the offset in case of a
// concurrent truncation.
func (j *cleanJob) recordProgress(to record.Offset) error {
	l := j.log
	l.flushMu.Lock()
	l.cleanedTo.Store(int64(min(to, l.RecoveryPoint())))
	err := l.Err()
	l.flushMu.Unlock()
	if err != nil {
		return err
	}
	return l.logDir().checkpointer.writeNow(cleanerOffsets)
}

// mapKeys maps each key in the dirty section to its latest offset, until the map is full.
func (j *cleanJob) mapKeys(p *cleanableRange, txns *cleanTxns) (*offsetMap, error) {
	m := newOffsetMap(j.opt.DedupeBytes/int64(max(j.opt.Threads, 1)), j.opt.LoadFactor,
		int64(p.to-p.from))
	for _, s := range p.sources {
		if s.next <= p.from {
			continue
		}
		full, err := j.mapSegment(m, s, p.from, txns)
		if err != nil || full {
			return m, err
		}
	}
	m.latest = p.to - 1
	return m, nil
}

func (j *cleanJob) mapSegment(m *offsetMap, s cleanSource, from record.Offset,
	txns *cleanTxns,
) (full bool, err error) {
	err = j.eachBatch(s, func(b record.Batch, _ int64, _ *handle) error {
		if b.LastOffset() < from {
			return nil
		}
		if b.IsControl() {
			_, _, err = txns.onControlBatch(b)
		} else if !txns.onDataBatch(b) {
			full, err = m.addBatch(b, from)
		}
		if err == nil && full {
			err = errMapFull
		}
		return err
	})
	if errors.Is(err, errMapFull) {
		return true, nil
	}
	return false, err
}

var errMapFull = errors.New("offset map is full")

// addBatch adds a batch's keys to the map.
func (m *offsetMap) addBatch(b record.Batch, from record.Offset) (full bool, err error) {
	r := record.Read(b, record.NoLimits)
	defer r.Close()
	for r.Next() {
		rec := r.Record()
		if rec.Key == nil || rec.Offset < from {
			continue
		}
		if !m.put(rec.Key, rec.Offset) {
			return true, nil
		}
		m.latest = rec.Offset
	}
	if err := r.Err(); err != nil {
		return false, err
	}
	m.latest = b.LastOffset()
	return false, nil
}

// eachBatch calls fn with each batch of a segment and its file position.
func (j *cleanJob) eachBatch(s cleanSource, fn func(b record.Batch, pos int64,
	h *handle) error,
) error {
	l := j.log
	l.mu.Lock()
	v := newViewLocked(l, s.seg)
	incomplete := s.seg.incomplete
	l.mu.Unlock()
	if incomplete { // if the loss is older than the manifest, only the index shows it, and compaction would replace that
		return fmt.Errorf("%w: %s: %w", protocol.ErrCorruptMessage, offsetFile(s.seg.base, logSuffix), errMissingBatches)
	}
	if s.size == 0 {
		return nil
	}
	h, err := l.env.fds.reader(l.env.fs, s.seg, v.logPath)
	if err != nil {
		return err
	}
	defer h.Unpin()
	r := batchReader{seg: s.seg, handle: h, limit: s.size, end: s.next, buf: j.buf}
	defer func() {
		if len(r.buf) <= maxKeptBuffer {
			j.buf = r.buf
		}
	}()
	for {
		b, pos, err := r.next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil {
			err = fn(b, pos, h)
		}
		if bad := (*record.Error)(nil); errors.As(err, &bad) {
			err = fmt.Errorf("%w: %s: batch at position %d: %w", protocol.ErrCorruptMessage,
				offsetFile(s.seg.base, logSuffix), pos, err)
		}
		if err != nil {
			v.recordCorruption(err)
			return err
		}
		j.c.counters.BytesRead.Add(int64(len(b)))
		if err := j.throttleIO(int64(len(b))); err != nil {
			return err
		}
	}
}

// maxKeptBuffer is the size of the largest read buffer that is reused.
const maxKeptBuffer = 16 << 20

// groupSize returns how many leading segments can be merged into one, assuming that no record is removed.
func (j *cleanJob) groupSize(sources []cleanSource) int {
	size := sources[0].size
	n := 1
	for ; n < len(sources); n++ {
		s := sources[n]
		size += s.size
		if size > j.cfg.SegmentBytes || s.next-1-sources[0].seg.base > math.MaxInt32 ||
			j.indexEntries(size) > j.maxIndexEntries() {
			break
		}
	}
	return n
}

// indexEntries returns the maximum number of index entries for size bytes of batches.
func (j *cleanJob) indexEntries(size int64) int64 {
	return size / int64(max(j.cfg.IndexInterval, record.HeaderSize))
}

func (j *cleanJob) maxIndexEntries() int64 {
	return int64(min(j.cfg.maxOffsetEntries(), j.cfg.maxTimeEntries()))
}
