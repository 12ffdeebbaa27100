package replica

import (
	"errors"
	"fmt"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/replica/isr"
)

// ReadParams is one partition's share of a fetch.
type ReadParams struct {
	Offset        record.Offset
	MaxBytes      int
	MinOne        bool // return the first batch even if it is larger than MaxBytes
	ReadCommitted bool
	CurrentEpoch  record.LeaderEpoch // the client's leader epoch, -1 for none
	// LastFetchedEpoch is the leader epoch of the record before Offset, -1 for none; a log that has
	// diverged there answers with Diverging (KIP-595).
	LastFetchedEpoch record.LeaderEpoch
	// Anywhere says that the client reads from followers too (KIP-392).
	Anywhere bool
	// Near is where the client is, nil where that doesn't matter. A leader that knows of a nearer
	// replica names it and reads nothing.
	Near *Near
}

// ReadResult is what a fetch learns of one partition. Its records are pinned: whoever takes it
// sends or drops every range.
type ReadResult struct {
	Records       protocol.Records
	Bytes         int64
	HighWatermark record.Offset
	LastStable    record.Offset
	LogStart      record.Offset
	Aborted       []commitlog.AbortedTxn // only for ReadCommitted, nil otherwise
	Diverging     *isr.EpochEnd
	Elsewhere     bool              // there is a nearer replica, and nothing was read
	Nearer        metadata.BrokerID // its broker, if Elsewhere is set
	More          bool              // there is more to read, which didn't fit or is in the next segment
	next          record.Offset     // behind the records

	// Compaction is set by Feed.Read for a follower that is catching up within the compacted range.
	Compaction commitlog.CompactionState
	// LogBytes is the size of the leader's log. It is set only for followers outside the ISR.
	LogBytes int64
	// Round is the leader's latest leadership check. It is set only for followers.
	Round isr.Round
}

// Read returns records from Offset on, up to the high watermark or the last stable offset. It
// appends its ranges to out. No lock is held while files are looked at.
//
// A follower knows of less than its leader: what is committed may lie above its high watermark, and
// comes soon. OFFSET_OUT_OF_RANGE from a follower sends the client back to the leader.
func (p *Partition) Read(out protocol.Records, r ReadParams) (ReadResult, error) {
	if err := p.lockForRead(); err != nil {
		return ReadResult{}, err
	}
	isolated, err := p.readableLocked(r)
	if err != nil {
		p.mu.Unlock()
		return ReadResult{}, err
	}
	log := p.log
	res := ReadResult{
		Records: out, HighWatermark: log.HighWatermark(),
		LastStable: p.lastStableLocked(), LogStart: log.Start(),
	}
	end := log.End()
	if res.Nearer, res.Elsewhere = p.nearerLocked(r); res.Elsewhere {
		p.mu.Unlock()
		return res, nil
	}
	p.mu.Unlock()

	until := res.HighWatermark
	if r.ReadCommitted {
		until = res.LastStable
	}
	// Without a lease, a position beyond this log may come from a later leader. The client must not reset it.
	beyond := r.Offset > end || r.LastFetchedEpoch >= 0 && r.LastFetchedEpoch > log.LatestEpoch()
	if isolated && r.Offset >= until || beyond && !p.replicas.Leased() {
		return ReadResult{}, protocol.ErrNotLeaderOrFollower
	}
	if r.LastFetchedEpoch >= 0 {
		epoch, endOffset := log.EpochEnd(r.LastFetchedEpoch)
		if endOffset < 0 {
			return ReadResult{}, protocol.ErrOffsetOutOfRange
		}
		if epoch < r.LastFetchedEpoch || endOffset < r.Offset {
			res.Diverging = &isr.EpochEnd{Epoch: epoch, End: endOffset}
			return res, nil
		}
	}
	if r.Offset < res.LogStart || r.Offset > end {
		return res, protocol.ErrOffsetOutOfRange
	}
	if r.Offset >= until {
		return res, nil
	}
	err = p.readRecords(&res, log, r, until)
	if errors.Is(err, protocol.ErrCorruptMessage) && p.replaceable() {
		err = fmt.Errorf("%w: %w", protocol.ErrKafkaStorageError, err)
	}
	return res, err
}

// replaceable tells whether another replica is in sync, which leads soon if this one is damaged. Clients are
// told so that they ask again: Java's consumer ends at CORRUPT_MESSAGE.
func (p *Partition) replaceable() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.state.InSync.Agreed) > 1
}

// readRecords reads records and, for ReadCommitted, the aborted transactions among them, both of
// the same generation of the log: compaction removes a transaction from the list together with its
// records.
func (p *Partition) readRecords(res *ReadResult, log *commitlog.Log, r ReadParams,
	until record.Offset,
) error {
	for {
		generation, held := log.Generation(), len(res.Records)
		err := p.readBatches(res, log, generation, r, until)
		if err != nil || !r.ReadCommitted || res.Bytes == 0 {
			return err
		}
		res.Aborted, err = log.AbortedTxns(r.Offset, res.next)
		if err == nil && log.Generation() == generation {
			return nil
		}
		res.Records[held:].Unpin()
		res.Records, res.Bytes = res.Records[:held], 0
		if err != nil {
			return err
		}
	}
}

func (p *Partition) readBatches(res *ReadResult, log *commitlog.Log, generation int64, r ReadParams,
	until record.Offset,
) error {
	held := len(res.Records)
	records, next, ok := p.replicas.ring.read(res.Records, &p.tail, generation, r.Offset, until,
		r.MaxBytes, r.MinOne)
	if !ok {
		f, err := log.Read(records, r.Offset, r.MaxBytes, until, r.MinOne)
		if err != nil {
			return err
		}
		records, next = f.Records, f.Next
	}
	res.Records, res.next, res.More = records, next, next < until
	res.Bytes = records[held:].Size()
	return nil
}

// BelowSegmentOf tells whether an offset lies in an older segment of the log than another.
func (p *Partition) BelowSegmentOf(offset, other record.Offset) bool {
	log := p.Log()
	return log != nil && log.SegmentBase(offset) < log.SegmentBase(other)
}

// OffsetAt is a place in a log. Its zero value, with Found unset, is no place.
type OffsetAt struct {
	Found     bool
	Offset    record.Offset
	Timestamp int64 // of the record there, ms; -1 where the place is no record's
	Epoch     record.LeaderEpoch
}

// ListOffset finds the first record at or after a timestamp, or the place that a negative one
// names; broker.listOffsets says which. OFFSET_NOT_AVAILABLE: this leader is new and doesn't know
// yet how much of what earlier leaders wrote is committed, so what it would answer might lie below
// what a consumer was told before (KIP-207). A result that depends on the log end is current only after
// a successful CheckLeadership.
func (p *Partition) ListOffset(timestamp int64, current record.LeaderEpoch, readCommitted bool) (
	OffsetAt, error,
) {
	if err := p.lockForRead(); err != nil {
		return OffsetAt{}, err
	}
	l, err := p.localLeaderLocked(current)
	if err != nil {
		p.mu.Unlock()
		return OffsetAt{}, err
	}
	log, v := p.log, visible{end: p.log.HighWatermark(), epoch: l.Epoch}
	v.unsettled = v.end < l.Start
	if readCommitted {
		v.end = p.lastStableLocked()
	}
	p.mu.Unlock()
	return v.find(log, timestamp)
}

// ListOffset is Partition.ListOffset for tools that compare replicas: a follower answers too, and records count
// that aren't committed.
func (f Feed) ListOffset(timestamp int64, current record.LeaderEpoch) (OffsetAt, error) {
	p := f.Partition
	p.mu.Lock()
	_, err := p.readableLocked(ReadParams{CurrentEpoch: current, Anywhere: true})
	log, epoch := p.log, p.state.Epoch
	p.mu.Unlock()
	if err != nil {
		return OffsetAt{}, err
	}
	return visible{end: log.End(), epoch: epoch}.find(log, timestamp)
}

// find looks up a timestamp, or the place that a negative one names.
func (v visible) find(log *commitlog.Log, timestamp int64) (OffsetAt, error) {
	switch timestamp {
	case -1:
		return v.latest()
	case -2, -4:
		start := log.Start()
		return OffsetAt{Found: true, Offset: start, Timestamp: -1, Epoch: log.EpochFor(start)}, nil
	case -3:
		return v.below(log.MaxTimestamp())
	case -5, -6:
		return OffsetAt{}, nil
	}
	return v.below(log.OffsetForTimestamp(timestamp))
}

// visible is what a client may see of a leader's log.
type visible struct {
	end   record.Offset // the high watermark, or the last stable offset
	epoch record.LeaderEpoch
	// unsettled: the high watermark is below the leader epoch start offset, and will move.
	unsettled bool
}

// latest is the end of what is visible.
func (v visible) latest() (OffsetAt, error) {
	if v.unsettled {
		return OffsetAt{}, protocol.ErrOffsetNotAvailable
	}
	return OffsetAt{Found: true, Offset: v.end, Timestamp: -1, Epoch: v.epoch}, nil
}

// below makes an answer of what the log found, if the client may see it yet.
func (v visible) below(at commitlog.TimestampOffset, ok bool, err error) (OffsetAt, error) {
	switch {
	case err != nil:
		return OffsetAt{}, err
	case ok && at.Offset < v.end:
		return OffsetAt{
			Found: true, Offset: at.Offset, Timestamp: at.Timestamp, Epoch: at.Epoch,
		}, nil
	case v.unsettled:
		return OffsetAt{}, protocol.ErrOffsetNotAvailable
	}
	return OffsetAt{}, nil
}

// EpochEnd says where a leader epoch ends in this leader's log.
func (p *Partition) EpochEnd(current, epoch record.LeaderEpoch) (isr.EpochEnd, error) {
	log, err := p.leaderLog(current)
	if err != nil {
		return isr.EpochEnd{}, err
	}
	if epoch > log.LatestEpoch() && !p.replicas.Leased() { // the client may have read from a later leader
		return isr.EpochEnd{}, protocol.ErrNotLeaderOrFollower
	}
	e, end := log.EpochEnd(epoch)
	return isr.EpochEnd{Epoch: e, End: end}, nil
}

// Producers lists the producers that this replica's log remembers, a follower's too.
func (p *Partition) Producers() ([]commitlog.ProducerState, error) {
	p.mu.Lock()
	_, follows := p.role.(*follower)
	log := p.log
	p.mu.Unlock()
	if !follows {
		var err error
		if log, err = p.leaderLog(-1); err != nil {
			return nil, err
		}
	}
	return log.Producers(), nil
}
