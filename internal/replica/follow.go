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

// follower is the role of a replica whose partition another broker leads, or no broker. A fetcher
// drives it, from outside: it asks NextFetch from where to fetch, and hands on what the leader
// answered, always with the epoch it asked in. Answers of an older epoch are refused. Guarded by
// Partition.mu.
type follower struct {
	epoch  record.LeaderEpoch
	leader metadata.BrokerID // -1: there is none now
	// cut is closed when the truncation in hand is over; nil: there is none. The role doesn't end
	// before, so that no leader begins on a log that is being cut.
	cut chan struct{}
	// ahead is the leader's high watermark when it last answered.
	ahead record.Offset
	// stale is the reason why the log must be rebuilt, or nil.
	stale error
}

func (*follower) refusal() error { return protocol.ErrNotLeaderOrFollower }

// followerLocked returns the follower's role if its epoch is the given one. FENCED_LEADER_EPOCH
// says that the epoch is over, and whatever was fetched in it is to be dropped (KAFKA-18991).
func (p *Partition) followerLocked(epoch record.LeaderEpoch) (*follower, error) {
	if err := p.state.Fence(epoch); err != nil {
		return nil, err
	}
	f, ok := p.role.(*follower)
	switch {
	case ok && f.cut != nil:
		return nil, fmt.Errorf("%w: a truncation is under way", protocol.ErrNotLeaderOrFollower)
	case ok && f.stale != nil:
		return nil, errStale
	case ok:
		return f, nil
	}
	if err := p.role.refusal(); err != nil {
		return nil, err
	}
	return nil, protocol.ErrNotLeaderOrFollower // it leads
}

// NextFetch returns from where a follower in the epoch fetches next. ready is false while what it
// fetched last isn't flushed, in durable mode: to fetch from an offset is to say that everything
// below it is safe here. The partition's watches are marked when it is.
func (p *Partition) NextFetch(epoch record.LeaderEpoch) (at isr.FetchPosition, ready bool, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, err := p.followerLocked(epoch); err != nil {
		return isr.FetchPosition{}, false, err
	}
	at = isr.PositionOf(p.log)
	if s := commitlog.Compaction(p.log); s.CompactedTo > at.Offset && !isEmpty(p.log) {
		at.CompactedTo, at.CompactedEpoch = s.CompactedTo, s.Epoch
	}
	// The leader tells clients by this that records are deleted. It answers again until the start is on disk.
	at.LogStart = p.log.FlushedStart()
	return at, p.ownEndLocked() >= at.Offset, nil
}

// Fetched is what a leader answered to a follower's fetch.
type Fetched struct {
	// Records are whole batches, as the leader stored them, from the follower's end on; they may be
	// none. They alias Frame, or, if that is nil, are kept.
	Records       []byte
	Frame         *protocol.Frame
	HighWatermark record.Offset // the leader's
	LogStart      record.Offset // the leader's log start offset
	// Compaction is the leader's state if it extends beyond the fetch offset, and zero otherwise.
	Compaction commitlog.CompactionState
}

// ErrParted says that a follower's batches end inside its leader's first one. So the logs part among records that the
// leader has deleted, where no epoch tells it any more. The follower has to BeginAgain.
var ErrParted = errors.New("the logs part below the leader's log start offset")

// AppendAsFollower takes over a leader's answer to a fetch that was made in the epoch. The records
// come first, then the high watermark, as far as it lies within this log, and last the log start
// offset, which lies below it. A refused answer changes nothing.
func (p *Partition) AppendAsFollower(epoch record.LeaderEpoch, a Fetched) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	f, err := p.followerLocked(epoch)
	if err != nil {
		return err
	}
	f.ahead = a.HighWatermark
	if err := checkCompactionLocked(p, f, a.Compaction); err != nil {
		return err
	}
	if len(a.Records) >= record.HeaderSize && p.log.End() == a.LogStart &&
		record.Batch(a.Records).BaseOffset() < a.LogStart && p.log.Size() > 0 {
		return ErrParted
	}
	if len(a.Records) > 0 {
		if err := p.appendFetchedLocked(a.Records, a.Frame); err != nil {
			p.logFailedLocked()
			return err
		}
	}
	moved := isr.Follow(p.log, a.HighWatermark)
	if start := min(a.LogStart, p.log.HighWatermark()); start > p.log.Start() {
		if err := p.log.SetStart(start); err != nil {
			return err
		}
		moved = true
	}
	if moved {
		p.markLocked()
	}
	return nil
}

// appendFetchedLocked writes batches as they came, with one write, and keeps them in the ring: this
// replica may lead soon.
func (p *Partition) appendFetchedLocked(records []byte, frame *protocol.Frame) error {
	a, err := p.log.AppendFollower(records)
	if err != nil || metadata.IsInternal(p.Topic) {
		return err
	}
	for rest := records; len(rest) > 0; {
		b, tail, err := record.Next(rest)
		if err != nil {
			panic("BUG: a batch was checked, appended and is none: " + err.Error())
		}
		p.replicas.ring.push(&p.tail, a.Generation, b.BaseOffset(), b.LastOffset(), b, frame)
		rest = tail
	}
	return nil
}

// TruncateDiverging cuts off what this replica has and its leader in the epoch hasn't: diverging is
// what the leader answered to a fetch. The next fetch may diverge again, where an epoch is known to
// one side only (KIP-279). It blocks until what was cut off can't come back.
// A replica that diverges within its compacted range is scheduled for a rebuild instead.
func (p *Partition) TruncateDiverging(epoch record.LeaderEpoch, diverging isr.EpochEnd) error {
	if markIfCompactionDiverged(p, epoch, diverging) {
		return nil
	}
	return p.cut(epoch, func(log *commitlog.Log) error {
		return log.Truncate(isr.Parting(log, diverging))
	})
}

// BeginAgain drops everything and goes on at an offset: the log start offset of a leader that has
// nothing as old as what this replica wanted. It blocks until that is on disk.
func (p *Partition) BeginAgain(epoch record.LeaderEpoch, at record.Offset) error {
	return p.cut(epoch, func(log *commitlog.Log) error { return log.TruncateFully(at) })
}

// cut lets do truncate the log. It waits for the disk, so the partition's lock isn't held
// meanwhile; nothing is appended, and the role doesn't end, until it is over.
func (p *Partition) cut(epoch record.LeaderEpoch, do func(*commitlog.Log) error) error {
	p.mu.Lock()
	f, err := p.followerLocked(epoch)
	if err != nil {
		p.mu.Unlock()
		return err
	}
	f.cut = make(chan struct{})
	log := p.log
	p.mu.Unlock()
	err = do(log)
	p.mu.Lock()
	defer p.mu.Unlock()
	close(f.cut)
	f.cut = nil
	p.logFailedLocked()
	p.markLocked()
	return err
}

// settleCut returns with the lock held and no truncation under way. It waits for the disk.
func (p *Partition) settleCut() {
	p.mu.Lock()
	for {
		f, ok := p.role.(*follower)
		if !ok || f.cut == nil {
			return
		}
		over := f.cut
		p.mu.Unlock()
		<-over
		p.mu.Lock()
	}
}
