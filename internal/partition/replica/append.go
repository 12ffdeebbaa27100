package replica

import (
	"time"

	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// Appended is the result of an append.
type Appended struct {
	First, Last record.Offset
	LogStart    record.Offset
	// AppendTime is the broker time in ms if message.timestamp.type=LogAppendTime, and -1 otherwise. For a duplicate
	// it is the largest timestamp of the stored batch.
	AppendTime int64
	// Duplicate reports that the batch is a producer retry. Nothing was written, and the offsets are the original
	// ones.
	Duplicate bool
	// Committed reports that the high watermark has already passed the records.
	Committed bool
	// Unflushed reports that the topic has flush.messages=1 and the records are not on disk yet, so even acks=1 must
	// wait.
	Unflushed bool
	// Unconfirmed reports that the broker has no lease, so acks=1 must wait until the followers confirm its
	// leadership.
	Unconfirmed bool
	// Throttle is how long the producer should wait before sending more. It is also set for a rejected append.
	Throttle time.Duration

	epoch record.LeaderEpoch // leader epoch of the append
	wait  *wait              // for the commit (acks=all) or the leadership check (acks=1)
}

// AppendOptions holds the parameters of a Produce request.
type AppendOptions struct {
	Version int16 // of the Produce request
	// AllISR is acks=all: the ISR must satisfy min.insync.replicas, and the caller will call AwaitCommitted.
	AllISR bool
	// LeaderAck is acks=1: the caller calls AwaitLeaderAck if the append is Unflushed or Unconfirmed.
	LeaderAck bool
	Now       time.Time // wall clock
	// Verified is the result of BeginVerification for a transactional batch. commitlog.NotOngoing rejects the batch
	// unless the producer has an open transaction on this partition; nil skips the check.
	Verified commitlog.Verified
	// MayOvertake is as in commitlog.AppendOptions.
	MayOvertake bool
	// Validated, if not nil, is called when the records have been decompressed and checked, whatever the outcome.
	Validated func()
}

// Append validates the records of one Produce request for this partition and appends them as leader. records aliases
// frame: offsets and the leader epoch are written in place, and the tail ring keeps a reference to frame.
//
// Validation runs before the partition lock is acquired. The leadership, ISR size and producer sequence checks,
// offset assignment and a single write run under the lock.
//
// Invalid records yield a *record.Error. The other errors are those of a replica that does not lead (see Partition),
// POLICY_VIOLATION for a mirrored topic,
// NOT_ENOUGH_REPLICAS for acks=all while the ISR is below min.insync.replicas, and those of commitlog.Log.AppendLeader.
// Nothing was appended after an error, unless the log directory stalled during the write: the records may then survive,
// and only an idempotent producer's retry avoids a duplicate.
func (p *Partition) Append(records []byte, frame *protocol.Frame, o AppendOptions) (Appended,
	error,
) {
	cfg := p.config.Load()
	rules := cfg.rules
	rules.Now = o.Now
	rules.AllowZstd = o.Version >= 7
	v, err := record.Validate(records, &rules)
	if o.Validated != nil {
		o.Validated()
	}
	if err != nil {
		return Appended{}, err
	}
	if v.Recompressed {
		frame = nil // the recompressed bytes no longer alias the frame
	}
	if err := p.checkAppendStall(o.AllISR, commitlog.StalledReads|commitlog.StalledWrites); err != nil {
		return Appended{}, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	l, err := p.leaderLocked(-1)
	if err != nil {
		return Appended{}, err
	}
	if err := p.CheckNotBeingCopied(); err != nil {
		return Appended{}, err
	}
	if o.AllISR && len(p.state.ISRState.ISR) < p.minISRLocked() {
		return Appended{}, protocol.ErrNotEnoughReplicas
	}
	if !l.hasAbortedLost {
		if err := p.abortLostTransactionsLocked(l, 0); err != nil {
			p.checkLogFailureLocked()
			return Appended{}, err
		}
	}
	a, err := p.log.AppendLeader(v.Bytes, l.Epoch, commitlog.AppendOptions{
		Origin: commitlog.OriginClient, Verified: o.Verified, MayOvertake: o.MayOvertake, HasPredecessor: p.config.Load().restoredMs != 0,
	})
	if err != nil {
		p.checkLogFailureLocked()
		return Appended{Throttle: a.Throttle}, err
	}
	out := Appended{
		First: a.First, Last: a.Last, LogStart: p.visibleStart(a.LogStart), AppendTime: v.AppendTime,
		Duplicate: a.Duplicate, Throttle: a.Throttle, epoch: l.Epoch,
	}
	if a.Duplicate {
		out.AppendTime = a.MaxTimestamp // regardless of message.timestamp.type
	} else {
		p.replicas.ring.push(&p.tail, a.Generation, a.First, a.Last, v.Bytes, frame)
		l.recordAppend(p, a.First)
		p.advanceHighWatermarkLocked(l)
		p.Traffic.MessagesIn.Add(v.Records)
	}
	if err := p.checkAppendStall(o.AllISR, 0); err != nil { // leadership may have moved during the write
		return Appended{}, err
	}
	p.trackCommitLocked(l, &out, o.AllISR)
	if o.LeaderAck {
		out.wait = p.checkLeadershipLocked(l)
		out.Unconfirmed = out.wait != nil
	}
	out.Unflushed = cfg.log.FlushMessages == 1 && p.log.FlushedOffset() <= a.Last
	return out, nil
}

// trackCommitLocked sets a.Committed. If the append is not committed yet and await is set, it registers a wait.
func (p *Partition) trackCommitLocked(l *leader, a *Appended, await bool) {
	a.Committed = p.log.HighWatermark() > a.Last
	if await && p.state.NextElectionIsUnclean(p.config.Load().unclean) {
		// The leader commits on its own, so the commit does not show that it is still the leader.
		if a.wait = p.checkLeadershipLocked(l); a.wait != nil {
			a.wait.offset = a.Last + 1
			a.Committed = false
			return
		}
	}
	if await && !a.Committed {
		a.wait = l.addWaitLocked(a.Last + 1)
		if p.config.Load().log.Durable() && !a.Duplicate {
			a.wait.began, a.wait.flushTime = time.Now(), stillFlushing
		}
	}
}

// TxnOngoing reports whether the producer has an open transaction on this partition, in which case its batches need
// no verification. It fails only if this replica does not lead; see Partition.
func (p *Partition) TxnOngoing(id record.ProducerID, epoch record.ProducerEpoch) (bool, error) {
	log, err := p.leaderLog(-1)
	if err != nil {
		return false, err
	}
	return log.Ongoing(id, epoch), nil
}

// BeginVerification must be called before a producer's batch is verified with the transaction coordinator. See
// commitlog.Log.BeginVerification. It fails only if this replica does not lead; see Partition.
func (p *Partition) BeginVerification(id record.ProducerID, epoch record.ProducerEpoch,
	sequence int32, supportsEpochBump bool,
) (commitlog.Verified, error) {
	log, err := p.leaderLog(-1)
	if err != nil {
		return nil, err
	}
	return log.BeginVerification(id, epoch, sequence, supportsEpochBump), nil
}
