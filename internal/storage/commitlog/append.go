package commitlog

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// AppendOptions describes the origin of an append and how it is validated.
type AppendOptions struct {
	Origin Origin
	// TransactionVersion is the version of the transaction that a marker ends. In versions 0 and 1, markers have the
	// same producer epoch as the data.
	TransactionVersion int16
	// MarkerSequence orders the markers of one coordinator epoch, or is 0. A marker that does not follow the producer's
	// last one is rejected with CONCURRENT_TRANSACTIONS. The last sequence is not persistent.
	MarkerSequence int64
	// Verified is called with the log locked for a transactional batch whose producer has no open transaction in
	// this log. An error rejects the append. If nil, no verification is done.
	Verified func(record.ProducerID, record.ProducerEpoch) error
	// MayOvertake reports that the producer may have yet to retry an earlier batch. If the log has no state that
	// shows the producer's next sequence, it rejects the append with ErrOvertakes.
	MayOvertake bool
	// HasPredecessor reports that producers may have begun their sequences in the log of a topic that this one has replaced. A producer
	// of which this log has only a marker may then start at any sequence, like an unknown one.
	HasPredecessor bool
}

// ErrOvertakes rejects a batch for AppendOptions.MayOvertake. It is NOT_ENOUGH_REPLICAS, which every client retries.
// OUT_OF_ORDER_SEQUENCE_NUMBER would be fatal for librdkafka if there is no earlier batch after all.
var ErrOvertakes = protocol.Reject(protocol.ErrNotEnoughReplicas,
	"An earlier batch of this producer was rejected, and must be retried first.")

// Appended is the result of an append.
type Appended struct {
	First, Last  record.Offset // offsets of the first and last record
	LogStart     record.Offset // log start offset, for the Produce response
	MaxTimestamp int64         // largest record timestamp, in ms
	Bytes        int
	LeaderEpoch  record.LeaderEpoch
	Generation   int64 // log generation after the append; see Log.Generation
	// Throttle is how long the producer should wait before sending more because the disk is nearly full. It may also
	// be set when the append is rejected.
	Throttle time.Duration
	// Duplicate reports that the batch was a retry and nothing was written. First and Last are the offsets of the
	// original batch.
	Duplicate bool
}

// AppendLeader appends validated batches as the leader in the given epoch. It writes the offsets and the leader
// epoch into buf, stores buf otherwise unchanged, and does not retain it. A rejected or failed append leaves the log
// unchanged. Errors wrap a protocol.Error:
//   - OUT_OF_ORDER_SEQUENCE_NUMBER, INVALID_PRODUCER_EPOCH, INVALID_TXN_STATE or TRANSACTION_COORDINATOR_FENCED if
//     producer validation fails
//   - NOT_ENOUGH_REPLICAS as [ErrOvertakes]
//   - RECORD_LIST_TOO_LARGE if buf exceeds segment.bytes
//   - KAFKA_STORAGE_ERROR if the disk is full or the write fails
//   - NOT_LEADER_OR_FOLLOWER during a truncation
func (l *Log) AppendLeader(buf []byte, epoch record.LeaderEpoch,
	opt AppendOptions,
) (Appended, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.checkAppendLocked(); err != nil {
		return Appended{}, err
	}
	if opt.Origin == OriginClient { // offset commits and transaction markers may use the reserve
		if err := l.space.admitWriteLocked(); err != nil {
			return Appended{Throttle: rejectionThrottle}, err
		}
	}
	if int64(len(buf)) > l.cfg.SegmentBytes {
		return Appended{}, fmt.Errorf("%w: %d bytes exceed segment.bytes %d",
			protocol.ErrRecordListTooLarge, len(buf), l.cfg.SegmentBytes)
	}
	p := &l.appender
	defer p.reset()
	if err := p.parse(buf); err != nil {
		return Appended{}, err
	}
	if a, ok := p.findDuplicateLocked(l, &opt); ok {
		return a, nil
	}
	a, err := p.prepareLocked(l, buf, epoch, &opt)
	if err != nil {
		return Appended{}, err
	}
	a.Throttle = l.space.policy.Throttle
	l.isReplicating = false
	began := time.Now()
	err = p.writeLocked(l, buf, &a)
	l.env.pacer.RecordProduce(began)
	return a, err
}

// AppendedBytes returns the bytes appended since the log was opened, as leader or follower. It does not block.
func (l *Log) AppendedBytes() int64 { return l.appended.Load() }

// LastWriteTime returns when the active segment was last written to or, if it is empty, created.
func (l *Log) LastWriteTime() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.segments.active()
	return time.UnixMilli(max(s.modified, s.writtenAt.UnixMilli()))
}

// appender holds the parsed batches of the append in progress. A log runs one append at a time and reuses the slice.
// Log.mu must be held.
type appender struct{ batches []parsedBatch }

// parsedBatch is a batch and, for a control batch, its decoded marker.
type parsedBatch struct {
	record.Batch
	marker marker
}

func (p *appender) parse(buf []byte) error {
	for len(buf) > 0 {
		b, rest, err := record.Next(buf)
		if err != nil {
			return fmt.Errorf("%w: append of invalid batch: %w",
				protocol.ErrCorruptMessage, err)
		}
		m, err := readMarker(b)
		if err != nil {
			return err
		}
		p.batches = append(p.batches, parsedBatch{b, m})
		buf = rest
	}
	return nil
}

// reset drops the references to the caller's buffer.
func (p *appender) reset() {
	clear(p.batches)
	p.batches = p.batches[:0]
}

// findDuplicateLocked returns the original offsets of a retried batch. It handles only single-batch appends: after a
// crash, the log may hold only the first of several batches, and no single response would be correct for all of
// them.
func (p *appender) findDuplicateLocked(l *Log, opt *AppendOptions) (Appended, bool) {
	if len(p.batches) != 1 || opt.Origin != OriginClient {
		return Appended{}, false
	}
	b := p.batches[0].Batch
	if !b.HasProducerID() || b.IsControl() {
		return Appended{}, false
	}
	known := l.producers.find(b.ProducerID())
	if known == nil {
		return Appended{}, false
	}
	d := known.findDuplicate(b)
	if d == nil {
		return Appended{}, false
	}
	return Appended{
		First: d.firstOffset(), Last: d.lastOffset, LogStart: l.Start(), MaxTimestamp: d.timestamp,
		LeaderEpoch: l.epochs.At(d.lastOffset), Duplicate: true,
	}, true
}

// prepareLocked assigns offsets to the batches and validates their producer state.
func (p *appender) prepareLocked(l *Log, buf []byte, epoch record.LeaderEpoch,
	opt *AppendOptions,
) (Appended, error) {
	next := l.End()
	a := Appended{
		First: next, LogStart: l.Start(), MaxTimestamp: record.NoTimestamp,
		Bytes: len(buf), LeaderEpoch: epoch,
	}
	l.producers.pending = l.producers.pending[:0]
	for i := range p.batches {
		b := p.batches[i].Batch
		b.SetBaseOffset(next)
		b.SetLeaderEpoch(epoch)
		if b.HasProducerID() {
			if err := l.producers.checkAppend(&p.batches[i], opt); err != nil {
				return a, err
			}
		}
		a.MaxTimestamp = max(a.MaxTimestamp, b.MaxTimestamp())
		next = b.NextOffset()
	}
	a.Last = next - 1
	if a.Last < a.First {
		return a, fmt.Errorf("%w: append contains no records", protocol.ErrCorruptMessage)
	}
	return a, nil
}

// AppendFollower appends batches exactly as the leader stored them, after verifying their checksums. buf must hold
// complete batches in offset order, starting at or above the log end offset (compaction leaves gaps). The first
// batch of an empty log may start below the log end offset, because DeleteRecords can move the leader's log start
// offset into the middle of a batch.
//
// A rejected append leaves the log unchanged: the error is CORRUPT_MESSAGE for an invalid batch or offset, and
// NOT_LEADER_OR_FOLLOWER during a truncation. Batches may exceed segment.bytes or be more than 2^31 offsets apart. If
// they span several segments, a failed write keeps the batches written before it. It returns a storage error.
func (l *Log) AppendFollower(buf []byte) (Appended, error) {
	a, err := checkReplicated(buf)
	if err != nil {
		return Appended{}, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.checkAppendLocked(); err != nil {
		return Appended{}, err
	}
	if a.First < l.End() && l.End() <= a.Last && len(l.segments) == 1 && l.segments[0].size == 0 {
		l.rebaseEmptyLocked(a.First)
	}
	if a.First < l.End() {
		return Appended{}, fmt.Errorf("%w: append at offset %d is below the log end offset %d",
			protocol.ErrCorruptMessage, a.First, l.End())
	}
	a.LogStart = l.Start()
	l.isReplicating = true
	for len(buf) > 0 {
		n := runLength(buf, a, l.space.policy.RollBytes)
		if err := l.appender.appendReplicatedLocked(l, buf[:n], &a); err != nil {
			return Appended{}, err
		}
		buf = buf[n:]
	}
	return a, nil
}

// appendReplicatedLocked appends a run of batches that fits in one segment.
func (p *appender) appendReplicatedLocked(l *Log, run []byte, a *Appended) error {
	defer p.reset()
	if err := p.parse(run); err != nil {
		return err
	}
	part := *a
	part.First = p.batches[0].BaseOffset()
	part.Last = p.batches[len(p.batches)-1].LastOffset()
	err := p.writeLocked(l, run, &part)
	a.Generation = part.Generation
	return err
}

// runLength returns how many bytes of the checked batches belong in one segment: at least one batch,
// within 2^31 offsets and, if rollBytes is not 0, within that size.
func runLength(buf []byte, a Appended, rollBytes int64) (n int) {
	limit := cmp.Or(rollBytes, math.MaxInt64)
	if a.Last-a.First <= math.MaxInt32 && int64(len(buf)) <= limit {
		return len(buf)
	}
	first := record.Batch(buf).BaseOffset()
	for rest := buf; len(rest) > 0; {
		b, tail, err := record.Next(rest)
		if err != nil || b.LastOffset()-first > math.MaxInt32 || n > 0 && int64(n+len(b)) > limit {
			break
		}
		rest = tail
		n += len(b)
	}
	return n
}

// checkReplicated validates batches fetched from a leader. It does not need Log.mu.
func checkReplicated(buf []byte) (Appended, error) {
	a := Appended{
		First: noOffset, Last: noOffset, MaxTimestamp: record.NoTimestamp,
		Bytes: len(buf), LeaderEpoch: record.NoLeaderEpoch,
	}
	for rest := buf; len(rest) > 0; {
		b, tail, err := record.Next(rest)
		if err == nil {
			err = b.CheckCRC()
		}
		if err != nil {
			return a, fmt.Errorf("%w: invalid replicated batch: %w", protocol.ErrCorruptMessage, err)
		}
		if b.BaseOffset() <= a.Last || b.LastOffsetDelta() < 0 {
			return a, fmt.Errorf("%w: replicated offsets %d to %d after %d",
				protocol.ErrCorruptMessage, b.BaseOffset(), b.LastOffset(), a.Last)
		}
		if a.First == noOffset {
			a.First = b.BaseOffset()
		}
		a.Last = b.LastOffset()
		a.MaxTimestamp = max(a.MaxTimestamp, b.MaxTimestamp())
		a.LeaderEpoch = b.LeaderEpoch()
		rest = tail
	}
	if a.First == noOffset {
		return a, fmt.Errorf("%w: append contains no batches", protocol.ErrCorruptMessage)
	}
	return a, nil
}

// writeLocked writes validated batches to the active segment, rolling it first if necessary, and updates the log's
// state.
func (p *appender) writeLocked(l *Log, buf []byte, a *Appended) error {
	s := l.segments.active()
	now := int64(0)
	if s.firstTimestamp < 0 {
		if err := l.readFirstTimestampLocked(s); err != nil {
			return err
		}
		now = l.env.nowMs()
	}
	n, roll := int64(len(buf)), l.space.policy.RollBytes
	due := roll > 0 && s.size > roll-n || s.shouldRoll(l.cfg, n, a.Last, a.MaxTimestamp, now)
	if due && (s.size > 0 || !s.fits(a.Last)) {
		s = l.rollLocked(a.First)
	}
	if err := l.writeFileLocked(s, buf); err != nil {
		l.env.counters.FailedAppends.Add(1)
		return err
	}
	p.updateStateLocked(l, s)
	l.setEndLocked(a.Last + 1)
	a.Generation = l.Generation()
	l.dir.recordAppend(int64(len(buf)))
	l.appended.Add(int64(len(buf)))
	if l.cfg.Compact {
		l.env.compactableBytes.Add(int64(len(buf)))
	}
	l.dirty += int64(len(buf))
	l.offerToJournalLocked(s, buf)
	l.scheduleFlushesLocked()
	return nil
}

// updateStateLocked applies the written batches to the indexes, leader epochs and producer state.
func (p *appender) updateStateLocked(l *Log, s *segment) {
	for i := range p.batches {
		b := &p.batches[i]
		s.addBatch(b.Batch, l.cfg.IndexInterval)
		if e := b.LeaderEpoch(); e != l.epochs.Latest() {
			l.epochs.Assign(e, b.BaseOffset())
		}
		if !b.HasProducerID() {
			l.producers.end = b.NextOffset()
			continue
		}
		done, stable, ok := l.producers.update(b.Batch, b.marker)
		if ok && done.aborted {
			s.txns.entries = append(s.txns.entries,
				AbortedTxn{done.id, done.first, done.last, stable})
		}
	}
	s.checked.to = s.size
}

// Roll seals the active segment and starts a new one. It does nothing if the active segment is empty. It returns
// NOT_LEADER_OR_FOLLOWER during a truncation, and a storage error if the new segment's file cannot be created.
func (l *Log) Roll() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.checkAppendLocked(); err != nil {
		return err
	}
	if l.segments.active().size == 0 {
		return nil
	}
	if err := l.createFileLocked(l.rollLocked(l.End())); err != nil {
		return l.dir.ioError("roll "+l.tp.String(), err)
	}
	return nil
}
