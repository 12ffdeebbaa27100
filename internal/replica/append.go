package replica

import (
	"time"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
)

// Appended says where records went.
type Appended struct {
	First, Last record.Offset
	LogStart    record.Offset
	// AppendTime is the broker's time in ms where the topic keeps
	// message.timestamp.type=LogAppendTime, else -1; of a duplicate, the largest timestamp of the
	// batch that is there.
	AppendTime int64
	// Duplicate: the producer sent the batch before; the offsets are those it got then and nothing
	// was written.
	Duplicate bool
	// Committed: the high watermark has passed the records already.
	Committed bool
	// Unflushed: the topic is in durable mode and the records are not on disk yet, so that not even
	// acks=1 may be answered.
	Unflushed bool
	// Unconfirmed: the broker has no lease, and acks=1 must wait until the followers confirm its leadership.
	Unconfirmed bool
	// Throttle is how long the producer is to wait before it sends more, refused or not.
	Throttle time.Duration

	epoch record.LeaderEpoch // that the records were appended in
	wait  *wait              // for the commit (acks=all) or the leadership check (acks=1)
}

// AppendOptions are what a producer's request says of its records.
type AppendOptions struct {
	Version int16 // of the Produce request
	// AllISR is acks=all: enough replicas must be in sync, and somebody will ask AwaitCommitted.
	AllISR bool
	// LeaderAck is acks=1: the caller calls AwaitLeaderAck if the append is Unflushed or Unconfirmed.
	LeaderAck bool
	Now       time.Time // wall clock
	// Verified is what BeginVerification returned before the transaction coordinator was asked, for
	// a batch of a transaction. commitlog.NotOngoing refuses it unless the producer has the
	// transaction open here; nil lets it pass in any case.
	Verified commitlog.Verified
}

// Append validates records, one producer request's share of this partition, and writes them to the
// log as its leader. records alias frame; the offsets and the leader epoch are written into them in
// place, and the tail ring keeps a reference to frame.
//
// The validation happens before the partition's lock. Under it: leadership, the number of in-sync
// replicas, producer sequence, offsets, one write.
func (p *Partition) Append(records []byte, frame *protocol.Frame, o AppendOptions) (Appended,
	error,
) {
	cfg := p.config.Load()
	rules := cfg.rules
	rules.Now = o.Now
	rules.AllowZstd = o.Version >= 7
	v, err := record.Validate(records, &rules)
	if err != nil {
		return Appended{}, err
	}
	if v.Recompressed {
		frame = nil // the bytes are their own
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
	if o.AllISR && len(p.state.InSync.Agreed) < p.minISRLocked() {
		return Appended{}, protocol.ErrNotEnoughReplicas
	}
	a, err := p.log.AppendLeader(v.Bytes, l.Epoch,
		commitlog.AppendOptions{Origin: commitlog.OriginClient, Verified: o.Verified})
	if err != nil {
		p.logFailedLocked()
		return Appended{Throttle: a.Throttle}, err
	}
	out := Appended{
		First: a.First, Last: a.Last, LogStart: a.LogStart, AppendTime: v.AppendTime,
		Duplicate: a.Duplicate, Throttle: a.Throttle, epoch: l.Epoch,
	}
	if a.Duplicate {
		out.AppendTime = a.MaxTimestamp // whatever the topic keeps
	} else {
		p.replicas.ring.push(&p.tail, a.Generation, a.First, a.Last, v.Bytes, frame)
		l.grow(p, a.First)
		p.advanceLocked(l)
		p.Traffic.MessagesIn.Add(v.Records)
	}
	if err := p.checkAppendStall(o.AllISR, 0); err != nil { // leadership may have moved during the write
		return Appended{}, err
	}
	p.commitLocked(l, &out, o.AllISR)
	if o.LeaderAck {
		out.wait = p.checkLeadershipLocked(l)
		out.Unconfirmed = out.wait != nil
	}
	out.Unflushed = cfg.log.Durable() && p.log.FlushedOffset() <= a.Last
	return out, nil
}

// commitLocked says whether an append is committed, and if not registers the wait for it.
func (p *Partition) commitLocked(l *leader, a *Appended, await bool) {
	a.Committed = p.log.HighWatermark() > a.Last
	if await && !a.Committed {
		a.wait = l.awaitLocked(a.Last + 1)
	}
}

// TxnOngoing tells whether a producer's transaction is open here: its batches need no verification.
func (p *Partition) TxnOngoing(id record.ProducerID, epoch record.ProducerEpoch) (bool, error) {
	log, err := p.leaderLog(-1)
	if err != nil {
		return false, err
	}
	return log.Ongoing(id, epoch), nil
}

// BeginVerification is to be called before the transaction coordinator is asked about a producer's
// batch, see commitlog.Log.BeginVerification.
func (p *Partition) BeginVerification(id record.ProducerID, epoch record.ProducerEpoch,
	sequence int32, anew bool,
) (commitlog.Verified, error) {
	log, err := p.leaderLog(-1)
	if err != nil {
		return nil, err
	}
	return log.BeginVerification(id, epoch, sequence, anew), nil
}
