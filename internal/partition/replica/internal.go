package replica

import (
	"errors"
	"fmt"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// InternalAppend holds the options for appending a coordinator's batch.
type InternalAppend struct {
	// Verified is called with the log locked for a transactional batch whose producer has no open transaction on
	// this partition. An error rejects the batch.
	Verified func(record.ProducerID, record.ProducerEpoch) error
	// TransactionVersion is the version of the transaction that a marker ends.
	TransactionVersion int16
	// MarkerSequence is commitlog.AppendOptions.MarkerSequence.
	MarkerSequence int64
	// Await indicates that the caller will call AwaitCommitted.
	Await bool
}

// Writable checks that the leader of the given epoch (-1 for the current one) can accept an acks=all append, and
// returns the log end offset. It returns NOT_ENOUGH_REPLICAS if the ISR is below min.insync.replicas.
func (p *Partition) Writable(epoch record.LeaderEpoch) (record.Offset, error) {
	if err := p.checkStall(commitlog.StalledReads | commitlog.StalledWrites); err != nil {
		return -1, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, err := p.leaderLocked(epoch); err != nil {
		return -1, err
	}
	if len(p.state.ISRState.ISR) < p.minISRLocked() {
		return -1, protocol.ErrNotEnoughReplicas
	}
	return p.log.End(), nil
}

// AppendInternal appends a local coordinator's batch or a transaction marker as leader of the given epoch (-1 for
// the current one). It retains b. It does not check the ISR size: Writable did so before the coordinator changed its
// state, and a rejection now would force the coordinator to discard that state. The batch is committed once the ISR
// is large enough again.
//
// It fails, and appends nothing, if this replica does not lead in that epoch (see Partition), and with the errors of
// CheckNotBeingCopied and commitlog.Log.AppendLeader.
func (p *Partition) AppendInternal(b record.Batch, epoch record.LeaderEpoch, opt InternalAppend,
) (Appended, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l, err := p.localLeaderLocked(epoch)
	if err != nil {
		return Appended{}, err
	}
	if err := p.CheckNotBeingCopied(); err != nil && !(p.IsDeleted() && b.IsControl()) { // A transaction can outlast its topic.
		return Appended{}, err
	}
	a, err := p.log.AppendLeader(b, l.Epoch, commitlog.AppendOptions{
		Origin: commitlog.OriginCoordinator, TransactionVersion: opt.TransactionVersion,
		MarkerSequence: opt.MarkerSequence, Verified: opt.Verified,
	})
	if err != nil {
		p.checkLogFailureLocked()
		return Appended{}, err
	}
	if !metadata.IsInternal(p.Topic) { // clients do not tail internal topics
		p.replicas.ring.push(&p.tail, a.Generation, a.First, a.Last, b, nil)
	}
	l.recordAppend(p, a.First)
	p.advanceHighWatermarkLocked(l)
	out := Appended{
		First: a.First, Last: a.Last, LogStart: a.LogStart, AppendTime: -1, epoch: l.Epoch,
	}
	p.trackCommitLocked(l, &out, opt.Await)
	return out, nil
}

// MaxBatchBytes returns the topic's max.message.bytes.
func (p *Partition) MaxBatchBytes() int { return p.config.Load().log.MaxMessageBytes }

// Bounds returns the start and end offsets of the local log, or 0 and 0 if there is no log.
func (p *Partition) Bounds() (start, end record.Offset) {
	log := p.Log()
	if log == nil {
		return 0, 0
	}
	return log.Start(), log.End()
}

// BoundsAsLeader returns Start and the log end offset if this broker leads in the given epoch. It returns
// the errors listed at Partition otherwise.
func (p *Partition) BoundsAsLeader(epoch record.LeaderEpoch) (start, end record.Offset, err error) {
	log, err := p.leaderLog(epoch)
	if err != nil {
		return 0, 0, err
	}
	return p.visibleStart(log.Start()), log.End(), nil
}

// ReadInternal reads whole batches into buf, starting at from and including uncommitted records. If the first batch
// does not fit, it allocates a larger buffer. next is the offset after the returned batches. It fails if this replica
// does not lead (see Partition), and with the errors of commitlog.Log.Read. It waits for tiered storage if necessary.
func (p *Partition) ReadInternal(buf []byte,
	from record.Offset,
) (batches []byte, next record.Offset, err error) {
	log, err := p.leaderLog(-1)
	if err != nil {
		return nil, from, err
	}
	f, err := log.Read(nil, from, len(buf), log.End(), true)
	if errors.Is(err, protocol.ErrOffsetOutOfRange) && p.isEvicted(log, from) {
		f, err = p.awaitRemote(log, from, len(buf))
	}
	if err != nil {
		return nil, from, err
	}
	defer f.Records.Unpin()
	if f.Bytes > len(buf) {
		buf = make([]byte, f.Bytes)
	}
	n := 0
	for i := range f.Records {
		r := &f.Records[i]
		if r.File == nil {
			n += copy(buf[n:], r.Bytes)
			continue
		}
		if _, err := r.File.ReadAt(buf[n:n+int(r.Len)], r.Pos); err != nil {
			return nil, from, fmt.Errorf("%w: reading %v: %w", protocol.ErrKafkaStorageError,
				log.TP(), err)
		}
		n += int(r.Len)
	}
	return buf[:n], f.Next, nil
}
