package replica

import (
	"errors"
	"fmt"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/remote/remotelog"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// ReadParams holds the fetch parameters for one partition.
type ReadParams struct {
	Offset        record.Offset
	MaxBytes      int
	MinOne        bool // return the first batch even if it is larger than MaxBytes
	ReadCommitted bool
	CurrentEpoch  record.LeaderEpoch // the client's leader epoch, -1 for none
	// LastFetchedEpoch is the leader epoch of the record before Offset, or -1. If the log diverges there, the result
	// has Diverging set (KIP-595).
	LastFetchedEpoch record.LeaderEpoch
	// AllowFollower reports that the client supports fetching from followers (KIP-392).
	AllowFollower bool
	// Client is the client's location, or nil. If there is a preferred read replica for it, the leader returns that
	// replica and no records.
	Client *ClientLocation
	// SkipCache reads from the files even if the tail ring has the batches, so that the result pins no memory.
	SkipCache bool
	// Downloads is shared by the partitions of one fetch, or is nil. It applies to an offset in tiered storage.
	Downloads *remotelog.Allowance
}

// ReadResult is the fetch result for one partition. Its records are pinned: the caller must send or unpin every
// range.
type ReadResult struct {
	Records             protocol.Records
	Bytes               int64
	HighWatermark       record.Offset
	LastStable          record.Offset
	LogStart            record.Offset
	Aborted             []commitlog.AbortedTxn // only for ReadCommitted, nil otherwise
	Diverging           *isr.EpochEnd
	HasPreferredReplica bool              // the client should fetch from PreferredReplica; nothing was read
	PreferredReplica    metadata.BrokerID // valid if HasPreferredReplica is set
	More                bool              // more records are available; they did not fit or are in the next segment
	// RemoteErr is why tiered storage has returned no records. Unlike an error of Read, it should not end a fetch's wait.
	RemoteErr     error
	IsDownloading bool          // tiered storage has returned no records yet
	next          record.Offset // offset after the returned records

	// Compaction is set by ReadForFollower for a follower that is catching up within the compacted range.
	Compaction commitlog.CompactionState
	// LogBytes is the size of the leader's log. It is set only for followers outside the ISR.
	LogBytes int64
	// Round is the leader's latest leadership check. It is set only for followers.
	Round isr.Round
}

// Read reads records from Offset up to the high watermark or the last stable offset, and appends the ranges to out.
// It holds no lock while accessing files. It does not wait for tiered storage: the result then has IsDownloading and More, and the
// partition's watches are marked when they have arrived.
//
// A follower's high watermark trails the leader's, so committed records may become readable there slightly later.
// OFFSET_OUT_OF_RANGE from a follower sends the client back to the leader.
func (p *Partition) Read(out protocol.Records, r ReadParams) (ReadResult, error) {
	if c := p.config.Load(); c.isRestoring || c.isDeleted {
		return ReadResult{}, c.copyErr
	}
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
		LastStable: p.lastStableLocked(), LogStart: p.visibleStart(log.Start()),
	}
	end := log.End()
	isLeaderless := p.state.Leader == metadata.NoLeader
	if res.PreferredReplica, res.HasPreferredReplica = p.preferredReadReplicaLocked(r); res.HasPreferredReplica {
		p.mu.Unlock()
		return res, nil
	}
	p.mu.Unlock()

	maxOffset := res.HighWatermark
	if r.ReadCommitted {
		maxOffset = res.LastStable
	}
	// Without a lease, a position beyond this log may come from a later leader, and without a leader from the last one. The
	// client must not reset it.
	beyond := r.Offset > end || r.LastFetchedEpoch >= 0 && r.LastFetchedEpoch > log.LatestEpoch()
	if isolated && r.Offset >= maxOffset || beyond && (isLeaderless || !p.replicas.Leased()) {
		return ReadResult{}, protocol.ErrNotLeaderOrFollower
	}
	if p.isEvicted(log, r.Offset) {
		return p.readRemote(res, log, r)
	}
	if r.LastFetchedEpoch >= 0 && r.Offset >= p.trimmedStart() {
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
	if r.Offset >= maxOffset {
		return res, nil
	}
	err = p.readRecords(&res, log, r, maxOffset)
	if err != nil && p.isEvicted(log, r.Offset) { // The offset was evicted during the read.
		return p.readRemote(res, log, r)
	}
	// The Java consumer treats CORRUPT_MESSAGE as fatal, so clients get a retriable error while a repair may succeed.
	if errors.Is(err, protocol.ErrCorruptMessage) && p.repairState(log) != RepairImpossible {
		err = fmt.Errorf("%w: %w", protocol.ErrKafkaStorageError, err)
	}
	return res, err
}

// readRecords reads records and, for ReadCommitted, the aborted transactions among them, both of
// the same generation of the log: compaction removes a transaction from the list together with its
// records.
func (p *Partition) readRecords(res *ReadResult, log *commitlog.Log, r ReadParams,
	maxOffset record.Offset,
) error {
	for {
		generation := log.Generation()
		prevLen := len(res.Records)
		err := p.readBatches(res, log, generation, r, maxOffset)
		if err != nil || !r.ReadCommitted || res.Bytes == 0 {
			return err
		}
		res.Aborted, err = log.AbortedTxnsOfRead(r.Offset, res.next)
		if err == nil && log.Generation() == generation {
			return nil
		}
		res.Records[prevLen:].Unpin()
		res.Records = res.Records[:prevLen]
		res.Bytes = 0
		if err != nil {
			return err
		}
	}
}

func (p *Partition) readBatches(res *ReadResult, log *commitlog.Log, generation int64, r ReadParams,
	maxOffset record.Offset,
) error {
	prevLen := len(res.Records)
	records := res.Records
	var next record.Offset
	cached := false
	if !r.SkipCache {
		records, next, cached = p.replicas.ring.read(records, &p.tail, generation, r.Offset, maxOffset, r.MaxBytes, r.MinOne)
	}
	if !cached {
		f, err := log.Read(records, r.Offset, r.MaxBytes, maxOffset, r.MinOne)
		if err != nil {
			return err
		}
		records = f.Records
		next = f.Next
	}
	res.Records = records
	res.next = next
	res.More = next < maxOffset
	res.Bytes = records[prevLen:].Size()
	return nil
}

// InOlderSegment reports whether offset is in an older log segment than other.
func (p *Partition) InOlderSegment(offset, other record.Offset) bool {
	log := p.Log()
	return log != nil && log.SegmentBase(offset) < log.SegmentBase(other)
}

// OffsetAt is the result of an offset lookup. The zero value means not found.
type OffsetAt struct {
	Found     bool
	Offset    record.Offset
	Timestamp int64 // record timestamp in ms, or -1 if the offset does not refer to a record
	Epoch     record.LeaderEpoch
}

// ListOffset returns the first offset at or after a timestamp. Negative timestamps are the ListOffsets sentinels;
// see broker.listOffsets. It returns OFFSET_NOT_AVAILABLE while a new leader's high watermark is below its epoch
// start offset, because the result could be lower than one returned earlier (KIP-207). A result that depends on the
// log end is current only after a successful CheckLeadership. If IsRemoteLookup, it waits for tiered storage, and returns
// KAFKA_STORAGE_ERROR if that fails.
func (p *Partition) ListOffset(timestamp int64, current record.LeaderEpoch, readCommitted bool) (
	OffsetAt, error,
) {
	return p.listOffset(timestamp, current, readCommitted, false)
}

// EstimateOffset is like ListOffset, but a lookup by time makes no request to the bucket. If its result may be an evicted record, the
// offset and the timestamp are estimated from the metadata.
func (p *Partition) EstimateOffset(timestamp int64, current record.LeaderEpoch, readCommitted bool) (OffsetAt, error) {
	return p.listOffset(timestamp, current, readCommitted, true)
}

func (p *Partition) listOffset(timestamp int64, current record.LeaderEpoch, readCommitted, estimatesEvicted bool) (OffsetAt, error) {
	if c := p.config.Load(); c.isRestoring || c.isDeleted {
		return OffsetAt{}, c.copyErr
	}
	if err := p.lockForRead(); err != nil {
		return OffsetAt{}, err
	}
	if _, err := p.readableLocked(ReadParams{CurrentEpoch: current}); err != nil {
		p.mu.Unlock()
		return OffsetAt{}, err
	}
	l := p.role.(*leader) // no other role is readable without AllowFollower
	log := p.log
	v := visibleRange{end: p.log.HighWatermark(), epoch: l.Epoch, estimatesEvicted: estimatesEvicted}
	v.highWatermarkLags = v.end < l.Start
	if readCommitted {
		v.end = p.lastStableLocked()
	}
	p.mu.Unlock()
	return p.findOffset(log, v, timestamp)
}

// ListOffsetUncommitted is like ListOffset, but also works on followers and includes uncommitted records. It serves
// tools that compare replicas. It returns NOT_LEADER_OR_FOLLOWER on a follower without a lease, and never
// OFFSET_NOT_AVAILABLE. It also fails if the replica is offline or in another epoch than current (see Partition), and
// with the errors of commitlog.Log.OffsetForTimestamp.
func (p *Partition) ListOffsetUncommitted(timestamp int64, current record.LeaderEpoch) (OffsetAt, error) {
	p.mu.Lock()
	_, err := p.readableLocked(ReadParams{CurrentEpoch: current, AllowFollower: true})
	log := p.log
	epoch := p.state.Epoch
	p.mu.Unlock()
	if err != nil {
		return OffsetAt{}, err
	}
	return p.findOffset(log, visibleRange{end: log.End(), epoch: epoch}, timestamp)
}

// find looks up a timestamp or a negative ListOffsets sentinel in the local log.
func (v visibleRange) find(log *commitlog.Log, timestamp int64) (OffsetAt, error) {
	switch timestamp {
	case protocol.LatestTimestamp:
		return v.latest()
	case protocol.EarliestTimestamp, protocol.EarliestLocalTimestamp:
		start := max(log.Start(), v.start)
		return OffsetAt{Found: true, Offset: start, Timestamp: -1, Epoch: log.EpochFor(start)}, nil
	case protocol.MaxTimestamp:
		return v.ifVisible(log.MaxTimestampFrom(v.start))
	case protocol.LatestTieredTimestamp, protocol.EarliestPendingUploadTimestamp:
		return OffsetAt{}, nil
	}
	return v.ifVisible(log.OffsetForTimestampFrom(timestamp, v.start))
}

// visibleRange is the part of a log that a client may see.
type visibleRange struct {
	start record.Offset // a trim hides the records below it
	end   record.Offset // the high watermark, or the last stable offset
	epoch record.LeaderEpoch
	// highWatermarkLags reports that the high watermark is still below the leader epoch start offset.
	highWatermarkLags bool
	// estimatesEvicted is set for Partition.EstimateOffset.
	estimatesEvicted bool
}

// latest returns the end of the visible range.
func (v visibleRange) latest() (OffsetAt, error) {
	if v.highWatermarkLags {
		return OffsetAt{}, protocol.ErrOffsetNotAvailable
	}
	return OffsetAt{Found: true, Offset: v.end, Timestamp: -1, Epoch: v.epoch}, nil
}

// ifVisible converts a log lookup to a result if the offset is visible to the client.
func (v visibleRange) ifVisible(at commitlog.TimestampOffset, ok bool, err error) (OffsetAt, error) {
	switch {
	case err != nil:
		return OffsetAt{}, err
	case ok && at.Offset < v.end:
		return OffsetAt{
			Found: true, Offset: at.Offset, Timestamp: at.Timestamp, Epoch: at.Epoch,
		}, nil
	case v.highWatermarkLags:
		return OffsetAt{}, protocol.ErrOffsetNotAvailable
	}
	return OffsetAt{}, nil
}

// EpochEnd returns the end offset of a leader epoch in this leader's log. It fails if this replica does not lead in the
// epoch current (see Partition). Without a lease, it also returns NOT_LEADER_OR_FOLLOWER for an epoch that is newer
// than its log.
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

// Producers returns the producer state of this replica, whether leader or follower. It fails if the replica is neither,
// with the errors listed at Partition.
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
