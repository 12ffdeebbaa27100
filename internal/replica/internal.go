package replica

import (
	"fmt"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
)

// InternalAppend says what a coordinator's batch is.
type InternalAppend struct {
	// Verified is called, with the log locked, for a batch of a transaction whose producer has none
	// open here: an error refuses it.
	Verified func(record.ProducerID, record.ProducerEpoch) error
	// TransactionVersion is of the transaction that a marker ends.
	TransactionVersion int16
	// Await says that somebody will ask AwaitCommitted.
	Await bool
}

// Writable tells whether a leader of the epoch may append now what is to be committed, and the
// log's end; -1 is whatever epoch is in hand. NOT_ENOUGH_REPLICAS says that fewer replicas are in
// sync than acks=all asks for.
func (p *Partition) Writable(epoch record.LeaderEpoch) (record.Offset, error) {
	if err := p.checkStall(commitlog.StalledReads | commitlog.StalledWrites); err != nil {
		return -1, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, err := p.leaderLocked(epoch); err != nil {
		return -1, err
	}
	if len(p.state.InSync.Agreed) < p.minISRLocked() {
		return -1, protocol.ErrNotEnoughReplicas
	}
	return p.log.End(), nil
}

// AppendInternal appends a batch of a coordinator of this broker, or a transaction's marker, as the
// leader of the epoch; -1 is whatever epoch is in hand. b is kept. It doesn't ask how many replicas
// are in sync: Writable did before the state was changed, and a coordinator whose append is refused
// afterwards loses its state. What is appended is committed when enough replicas are there again.
func (p *Partition) AppendInternal(b record.Batch, epoch record.LeaderEpoch, opt InternalAppend,
) (Appended, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	l, err := p.localLeaderLocked(epoch)
	if err != nil {
		return Appended{}, err
	}
	a, err := p.log.AppendLeader(b, l.Epoch, commitlog.AppendOptions{
		Origin: commitlog.OriginCoordinator, TransactionVersion: opt.TransactionVersion,
		Verified: opt.Verified,
	})
	if err != nil {
		p.logFailedLocked()
		return Appended{}, err
	}
	if !metadata.IsInternal(p.Topic) { // no client tails those
		p.replicas.ring.push(&p.tail, a.Generation, a.First, a.Last, b, nil)
	}
	l.grow(p, a.First)
	p.advanceLocked(l)
	out := Appended{
		First: a.First, Last: a.Last, LogStart: a.LogStart, AppendTime: -1, epoch: l.Epoch,
	}
	p.commitLocked(l, &out, opt.Await)
	return out, nil
}

// MaxBatchBytes is the largest batch that the topic takes.
func (p *Partition) MaxBatchBytes() int { return p.config.Load().log.MaxMessageBytes }

// Bounds are the log's start and its end; 0 and 0 without a log.
func (p *Partition) Bounds() (start, end record.Offset) {
	log := p.Log()
	if log == nil {
		return 0, 0
	}
	return log.Start(), log.End()
}

// LedBounds are the log's start and its end while this broker leads in the epoch.
// UNKNOWN_LEADER_EPOCH and NOT_LEADER_OR_FOLLOWER say that it doesn't yet, or doesn't any more.
func (p *Partition) LedBounds(epoch record.LeaderEpoch) (start, end record.Offset, err error) {
	log, err := p.leaderLog(epoch)
	if err != nil {
		return 0, 0, err
	}
	return log.Start(), log.End(), nil
}

// ReadInternal reads whole batches from the offset on, up to the log's end, committed or not, into
// buf; the first one in memory of its own if it is larger than that. next is behind them.
func (p *Partition) ReadInternal(buf []byte,
	from record.Offset,
) (batches []byte, next record.Offset, err error) {
	log, err := p.leaderLog(-1)
	if err != nil {
		return nil, from, err
	}
	f, err := log.Read(nil, from, len(buf), log.End(), true)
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
