package commitlog

import (
	"cmp"
	"fmt"
	"math"
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
)

// AppendOptions says who appends.
type AppendOptions struct {
	Origin Origin
	// of the transaction that a marker ends; 0 or 1: markers bear the epoch of the data
	TransactionVersion int16
	// Verified is called, with the log locked, for a transactional batch of a producer that has no
	// open transaction here: an error refuses the append. nil lets all pass.
	Verified func(record.ProducerID, record.ProducerEpoch) error
}

// Appended tells what an append did.
type Appended struct {
	First, Last  record.Offset // of the records
	LogStart     record.Offset // the log start offset, which Produce answers
	MaxTimestamp int64         // the largest, ms
	Bytes        int
	LeaderEpoch  record.LeaderEpoch
	Generation   int64 // of the log with the records, see Log.Generation
	// Throttle is how long the producer is to wait before it sends more: the disk is nearly full. A
	// refusal may have one too.
	Throttle time.Duration
	// nothing was written: the producer had sent the batch before, and First and Last are its
	// offsets
	Duplicate bool
}

// AppendLeader appends validated batches as the leader of an epoch. Offsets and the leader epoch
// are written into buf, which is otherwise stored as it is and isn't kept. A refused append changes
// nothing. Errors wrap a protocol.Error: OUT_OF_ORDER_SEQUENCE_NUMBER, INVALID_PRODUCER_EPOCH,
// INVALID_TXN_STATE, TRANSACTION_COORDINATOR_FENCED, RECORD_LIST_TOO_LARGE for more than a segment
// takes, KAFKA_STORAGE_ERROR for a full disk or a failed write, after which the log is as it was
// before; NOT_LEADER_OR_FOLLOWER while the log is truncated.
func (l *Log) AppendLeader(buf []byte, epoch record.LeaderEpoch,
	opt AppendOptions,
) (Appended, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.checkAppendLocked(); err != nil {
		return Appended{}, err
	}
	if opt.Origin == OriginClient { // groups commit and transactions end on the reserve
		l.space.writeAttempted = true
		if err := l.dir.checkSpace(); err != nil {
			return Appended{Throttle: rejectionThrottle}, err
		}
	}
	if int64(len(buf)) > l.cfg.SegmentBytes {
		return Appended{}, fmt.Errorf("%w: %d bytes are more than segment.bytes %d",
			protocol.ErrRecordListTooLarge, len(buf), l.cfg.SegmentBytes)
	}
	p := &l.appending
	defer p.forget()
	if err := p.parse(buf); err != nil {
		return Appended{}, err
	}
	if a, ok := p.duplicateLocked(l, &opt); ok {
		return a, nil
	}
	a, err := p.prepareLocked(l, buf, epoch, &opt)
	if err != nil {
		return Appended{}, err
	}
	a.Throttle = l.space.policy.Throttle
	return a, p.writeLocked(l, buf, &a)
}

// appending is the append under way: its batches, parsed once. A log makes one at a time and keeps
// the slice from one to the next. Log.mu is held.
type appending struct{ batches []parsedBatch }

// parsedBatch is a batch and, if it is a control batch, what it says.
type parsedBatch struct {
	record.Batch
	marker marker
}

func (p *appending) parse(buf []byte) error {
	for len(buf) > 0 {
		b, rest, err := record.Next(buf)
		if err != nil {
			return fmt.Errorf("%w: append of something that is no batch: %w",
				protocol.ErrCorruptMessage, err)
		}
		m, err := readMarker(b)
		if err != nil {
			return err
		}
		p.batches, buf = append(p.batches, parsedBatch{b, m}), rest
	}
	return nil
}

// forget lets go of the caller's bytes.
func (p *appending) forget() {
	clear(p.batches)
	p.batches = p.batches[:0]
}

// duplicateLocked looks for the offsets that a producer's batch got when it was sent before. Of
// several batches the first may be there and the others not, after a crash: they have no common
// answer.
func (p *appending) duplicateLocked(l *Log, opt *AppendOptions) (Appended, bool) {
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
	d := known.duplicate(b)
	if d == nil {
		return Appended{}, false
	}
	return Appended{
		First: d.firstOffset(), Last: d.lastOffset, LogStart: l.Start(), MaxTimestamp: d.timestamp,
		LeaderEpoch: l.epochs.At(d.lastOffset), Duplicate: true,
	}, true
}

// prepareLocked gives the batches their offsets and checks their producers.
func (p *appending) prepareLocked(l *Log, buf []byte, epoch record.LeaderEpoch,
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
		return a, fmt.Errorf("%w: append without a record", protocol.ErrCorruptMessage)
	}
	return a, nil
}

// AppendFollower appends batches as the leader stored them. buf must hold whole batches, in order,
// from the log's end on (a gap is allowed: compaction leaves them); their checksums are checked.
// The first batch of an empty log may begin below its end: the leader's log starts within that
// batch after a DeleteRecords. A refused append changes nothing; it is refused with
// NOT_LEADER_OR_FOLLOWER while the log is truncated. Batches may be larger than segment.bytes, and
// lie 2^31 offsets apart: where one segment can't hold all, a write that fails leaves those before.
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
		tail{l}.beginBelowLocked(a.First)
	}
	if a.First < l.End() {
		return Appended{}, fmt.Errorf("%w: append at offset %d below the log's end %d",
			protocol.ErrCorruptMessage, a.First, l.End())
	}
	a.LogStart = l.Start()
	for len(buf) > 0 {
		n := runLength(buf, a, l.space.policy.RollBytes)
		if err := l.appending.followLocked(l, buf[:n], &a); err != nil {
			return Appended{}, err
		}
		buf = buf[n:]
	}
	return a, nil
}

// followLocked appends a run of batches that one segment can hold.
func (p *appending) followLocked(l *Log, run []byte, a *Appended) error {
	defer p.forget()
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
		rest, n = tail, n+len(b)
	}
	return n
}

// checkReplicated checks what came from a leader without the log's lock.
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
			return a, fmt.Errorf("%w: a replicated batch: %w", protocol.ErrCorruptMessage, err)
		}
		if b.BaseOffset() <= a.Last || b.LastOffsetDelta() < 0 {
			return a, fmt.Errorf("%w: replicated offsets %d to %d after %d",
				protocol.ErrCorruptMessage, b.BaseOffset(), b.LastOffset(), a.Last)
		}
		if a.First == noOffset {
			a.First = b.BaseOffset()
		}
		a.Last, a.MaxTimestamp = b.LastOffset(), max(a.MaxTimestamp, b.MaxTimestamp())
		a.LeaderEpoch = b.LeaderEpoch()
		rest = tail
	}
	if a.First == noOffset {
		return a, fmt.Errorf("%w: append without a batch", protocol.ErrCorruptMessage)
	}
	return a, nil
}

// writeLocked puts checked batches on the file and takes them into account.
func (p *appending) writeLocked(l *Log, buf []byte, a *Appended) error {
	t, s := tail{l}, l.segments.active()
	now := int64(0)
	if s.firstTimestamp < 0 {
		if err := t.readFirstTimestampLocked(s); err != nil {
			return err
		}
		now = l.env.nowMs()
	}
	roll := l.space.policy.RollBytes
	if (roll > 0 && s.size > roll-int64(len(buf)) ||
		s.full(l.cfg, int64(len(buf)), a.Last, a.MaxTimestamp, now)) &&
		(s.size > 0 || !s.fits(a.Last)) {
		s = t.rollLocked(a.First)
	}
	if err := t.writeFileLocked(s, buf); err != nil {
		l.env.counters.FailedAppends.Add(1)
		return err
	}
	p.noteLocked(l, s)
	l.setEndLocked(a.Last + 1)
	a.Generation = l.Generation()
	l.dir.recordAppend(int64(len(buf)))
	l.dirty += int64(len(buf))
	t.requestSaveLocked()
	return nil
}

// noteLocked brings indexes, epochs and producers up to date with the batches, which were written.
func (p *appending) noteLocked(l *Log, s *segment) {
	for i := range p.batches {
		b := &p.batches[i]
		s.note(b.Batch, l.cfg.IndexInterval)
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

// Roll seals the active segment and begins a new one, unless it is empty.
func (l *Log) Roll() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.checkAppendLocked(); err != nil {
		return err
	}
	if l.segments.active().size == 0 {
		return nil
	}
	t := tail{l}
	if err := t.createFileLocked(t.rollLocked(l.End())); err != nil {
		return l.dir.ioError("roll "+l.tp.String(), err)
	}
	return nil
}
