package replica

import (
	"errors"
	"fmt"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// follower is the role of a replica whose partition has another leader, or none. A fetcher drives it: it calls
// NextFetch for the fetch position and passes in the leader's response together with the epoch of the request.
// Responses from an older epoch are rejected. Guarded by Partition.mu.
type follower struct {
	epoch  record.LeaderEpoch
	leader metadata.BrokerID // -1 if there is no leader
	// truncating is closed when the truncation in progress completes, and is nil if there is none. The role cannot
	// end before that, so a leadership never begins on a log that is being truncated.
	truncating chan struct{}
	// leaderHighWatermark is the high watermark in the leader's last response.
	leaderHighWatermark record.Offset
	// flushingSince is when this replica appended uncommitted records in durable mode that it has not flushed yet, or zero.
	flushingSince time.Time
	// keptBelow is the leader's log start offset if this log keeps lower offsets because tiered storage lacks them, and otherwise 0.
	keptBelow record.Offset
	// stale is the reason why the log must be rebuilt, or nil.
	stale error
}

func (*follower) clientError() error { return protocol.ErrNotLeaderOrFollower }

// followerLocked returns the follower role for the given epoch. FENCED_LEADER_EPOCH means that the epoch has ended
// and data fetched in it must be discarded (KAFKA-18991).
func (p *Partition) followerLocked(epoch record.LeaderEpoch) (*follower, error) {
	if err := p.state.CheckEpoch(epoch); err != nil {
		return nil, err
	}
	f, ok := p.role.(*follower)
	switch {
	case ok && f.truncating != nil:
		return nil, fmt.Errorf("%w: truncation in progress", protocol.ErrNotLeaderOrFollower)
	case ok && f.stale != nil:
		return nil, errStale
	case ok:
		return f, nil
	}
	if err := p.role.clientError(); err != nil {
		return nil, err
	}
	return nil, protocol.ErrNotLeaderOrFollower // this replica is the leader
}

// maxCatchUpUnflushed is the number of bytes by which a follower that is catching up may fetch ahead of its flushes. It keeps such a
// follower from filling the disk's queue, behind which the producers of other partitions would wait.
const maxCatchUpUnflushed = 8 << 20

// NextFetch returns the follower's next fetch position in the given epoch. In durable mode, ready is false until the
// fetched records are flushed, because a fetch acknowledges everything below its offset. A position below the leader's high watermark
// commits nothing and admits no replica to the ISR, so a follower that is catching up need not wait. The partition's watches are
// marked when a flush completes. It fails only if the replica cannot follow in that epoch; see Partition.
func (p *Partition) NextFetch(epoch record.LeaderEpoch) (at isr.FetchPosition, ready bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f, err := p.followerLocked(epoch)
	if err != nil {
		return isr.FetchPosition{}, false, err
	}
	at = isr.PositionOf(p.log)
	if s := commitlog.Compaction(p.log); s.CompactedTo > at.Offset && !isEmpty(p.log) {
		at.CompactedTo, at.CompactedEpoch = s.CompactedTo, s.Epoch
	}
	// The leader acknowledges DeleteRecords based on this offset, so report only the flushed value. The leader keeps
	// responding until it catches up.
	// Records that are kept for tiered storage were not deleted, so they must not keep this replica out of the ISR.
	at.LogStart = max(p.log.FlushedStart(), min(f.keptBelow, at.Offset))
	if p.acknowledgedEndLocked() >= at.Offset {
		return at, true, nil
	}
	return at, at.Offset < f.leaderHighWatermark && p.log.UnsyncedBytes() <= maxCatchUpUnflushed, nil
}

// FetchedData is the partition data in a leader's response to a follower fetch.
type FetchedData struct {
	// Records holds zero or more whole batches, as stored by the leader, starting at the follower's log end offset.
	// It is not retained.
	Records       []byte
	HighWatermark record.Offset // the leader's
	LogStart      record.Offset // the leader's log start offset
	// Compaction is the leader's state if it extends beyond the fetch offset, and zero otherwise.
	Compaction commitlog.CompactionState
}

// ErrLogDiverged means that the follower's log ends inside the leader's first batch. The logs then diverge among
// records that the leader has deleted, where leader epochs cannot detect it. The follower must call
// TruncateFullyAndStartAt.
var ErrLogDiverged = errors.New("log diverges below the leader's log start offset")

// AppendAsFollower applies the leader's response to a fetch sent in the given epoch. It appends the records, then
// advances the high watermark (capped at the log end offset), and finally the log start offset (capped at the high
// watermark). A rejected response changes nothing.
//
// It fails if the replica cannot follow in that epoch (see Partition), and with the errors of
// commitlog.Log.AppendFollower. After ErrCompactionChanged the caller must call InheritCompaction, and after
// ErrLogDiverged TruncateFullyAndStartAt, before the records can be appended.
func (p *Partition) AppendAsFollower(epoch record.LeaderEpoch, data FetchedData) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	f, err := p.followerLocked(epoch)
	if err != nil {
		return err
	}
	f.leaderHighWatermark = data.HighWatermark
	if err := checkCompactionLocked(p, f, data.Compaction); err != nil {
		return err
	}
	if len(data.Records) >= record.HeaderSize && p.log.End() == data.LogStart &&
		record.Batch(data.Records).BaseOffset() < data.LogStart && p.log.Size() > 0 {
		return ErrLogDiverged
	}
	if trimmed := trimSalvagedRange(data.Records, p.log.End()); trimmed != nil {
		data.Records = trimmed
	}
	if len(data.Records) > 0 {
		if _, err := p.log.AppendFollower(data.Records); err != nil {
			p.checkLogFailureLocked()
			return err
		}
		if p.log.End() > data.HighWatermark && p.config.Load().log.Durable() {
			f.flushingSince = time.Now()
		}
	}
	moved := isr.UpdateFollowerHighWatermark(p.log, data.HighWatermark)
	if start := min(data.LogStart, p.log.HighWatermark()); start > p.log.Start() {
		if err := p.log.SetStart(p.limitEviction(start)); err != nil {
			return err
		}
		if p.log.Start() < start {
			f.keptBelow = start
		}
		moved = true
	}
	if moved {
		p.markWatchesLocked()
	}
	return nil
}

// TruncateDiverging truncates the log according to the diverging epoch in the leader's fetch response, and blocks
// until the truncation is durable. The next fetch may diverge again if an epoch is known to only one side (KIP-279).
// A replica that diverges within its compacted range is scheduled for a rebuild instead.
//
// Committed records diverge only if the leader has lost them, so this log may be their only copy. They are quarantined
// first. If they are the whole log, or the copy fails, as on a full disk, the whole log is scheduled to be quarantined
// and rebuilt. So is a log whose truncation point is hidden by corruption that cannot be repaired.
//
// It fails without a change if the replica cannot follow in that epoch (see Partition), and otherwise like
// commitlog.Log.Truncate.
func (p *Partition) TruncateDiverging(epoch record.LeaderEpoch, diverging isr.EpochEnd) error {
	if markIfCompactionDiverged(p, epoch, diverging) {
		return nil
	}
	err := p.truncate(epoch, func(log *commitlog.Log) error {
		to := isr.TruncationOffset(log, diverging)
		if err := p.quarantineCommitted(log, to); err != nil {
			return err
		}
		return log.Truncate(to)
	})
	if errors.Is(err, errCommittedDiverged) {
		markStale(p, epoch, err)
	}
	if errors.Is(err, protocol.ErrCorruptMessage) {
		markIfUnrepairable(p, epoch)
	}
	return err
}

// quarantineCommitted copies the records from an offset on if any of them may be committed.
func (p *Partition) quarantineCommitted(log *commitlog.Log, from record.Offset) error {
	from = max(from, log.Start())
	committed := max(log.HighWatermark(), record.Offset(p.displacedEnd.Load()))
	if predatesUncleanElection(log, from, p.applied.Load()) {
		committed = log.End() // the high watermark lags by a fetch, and after a crash by a checkpoint interval
	}
	if from >= committed {
		return nil
	}
	// Renaming a whole log needs no space, but quarantineIfStale does not rename that of an electable replica.
	if from == log.Start() && !isEmpty(log) && !isElectable(p.applied.Load(), p.replicas.store.Self()) {
		return errCommittedDiverged
	}
	path, err := log.QuarantineSuffix(from)
	if err != nil {
		return fmt.Errorf("%w, and copying them failed: %w", errCommittedDiverged, err)
	}
	p.displacedEnd.Store(min(p.displacedEnd.Load(), int64(from)))
	if path != "" {
		p.replicas.logger.Error("leader lacks records that may be committed; quarantined them before truncation",
			"topic", p.Topic, "partition", p.Index, "from", from, "end", log.End(), "dir", path)
	}
	return nil
}

// predatesUncleanElection reports whether a leader that was elected after an offset was written may have lacked
// committed records.
func predatesUncleanElection(log *commitlog.Log, o record.Offset, mp *metadata.Partition) bool {
	return mp.UncleanEpoch > max(log.EpochFor(o), 0)
}

// TruncateFullyAndStartAt deletes all records and restarts the log at the given offset, the leader's log start
// offset. It blocks until the change is durable. It fails like TruncateDiverging.
//
// It also fails while the log has records that tiered storage lacks, so that the replica can upload them first. If that upload fails, and
// producers need this replica in the ISR, the log is scheduled to be quarantined and rebuilt instead.
func (p *Partition) TruncateFullyAndStartAt(epoch record.LeaderEpoch, at record.Offset) error {
	if lacking := p.FindLackingInTier(); !lacking.IsEmpty() {
		if p.IsRepairFailing.Load() && p.IsBelowMinISR() {
			markStale(p, epoch, errNotUploaded)
		}
		return fmt.Errorf("tiered storage lacks %s, so this replica keeps its log until it has uploaded them again", lacking)
	}
	return p.truncate(epoch, func(log *commitlog.Log) error { return log.TruncateFully(at) })
}

// truncate runs truncateLog without holding the partition lock, because it blocks on disk I/O. Until it completes,
// appends are rejected and the role cannot end.
func (p *Partition) truncate(epoch record.LeaderEpoch, truncateLog func(*commitlog.Log) error) error {
	p.mu.Lock()
	f, err := p.followerLocked(epoch)
	if err != nil {
		p.mu.Unlock()
		return err
	}
	f.truncating = make(chan struct{})
	log := p.log
	p.mu.Unlock()
	err = truncateLog(log)
	p.mu.Lock()
	defer p.mu.Unlock()
	close(f.truncating)
	f.truncating = nil
	p.checkLogFailureLocked()
	p.markWatchesLocked()
	return err
}

// lockAfterTruncation waits until no truncation is in progress and returns with p.mu held. It may block on disk I/O.
func (p *Partition) lockAfterTruncation() {
	p.mu.Lock()
	for {
		f, ok := p.role.(*follower)
		if !ok || f.truncating == nil {
			return
		}
		done := f.truncating
		p.mu.Unlock()
		<-done
		p.mu.Lock()
	}
}
