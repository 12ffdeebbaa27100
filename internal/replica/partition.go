package replica

import (
	"sync"
	"sync/atomic"

	"github.com/travisjeffery/jocko/internal/commitlog"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/record"
	"github.com/travisjeffery/jocko/internal/replica/isr"
)

// A Partition is this broker's replica of one partition. The package comment draws what it may do.
//
// mu guards everything below it and is held over the partition's own write, and over nothing else
// that waits. Lock order: Partition.mu, then Log.mu.
type Partition struct {
	Topic   string
	TopicID metadata.TopicID
	Index   int32

	Traffic *metrics.Topic // the topic's counters, resolved once

	had bool // it had a log in an earlier run, which wasn't found at start

	quarantined []quarantinedLog // accessed only by the queue worker

	replicas  *Replicas
	job       job                           // guarded by Replicas.queue
	config    atomic.Pointer[topicConfig]   // in force; replaced as a whole
	tail      tail                          // guarded by Replicas.ring
	out       atomic.Bool                   // see Offline; written under mu
	status    atomic.Pointer[status]        // written under mu; nil before the first role
	sharedLog atomic.Pointer[commitlog.Log] // equals log, and can be read without mu

	// watchMu guards watches, so that a fetch can add and remove one while a write holds mu. It comes after mu.
	watchMu sync.Mutex
	watches []*Watch
	// followed counts the watches that want to know of appends.
	followed atomic.Int32

	mu sync.Mutex
	// log is nil until it is open, and stays nil where it can't be had. It holds the high watermark
	// (Log.HighWatermark), which only package isr raises.
	log *commitlog.Log
	// role is never nil, and only turnLocked changes it.
	role role
	// state is the metadata that this replica has adopted.
	state isr.State
	// ended are the epochs in which this replica led last, newest last, at most keptEnds.
	ended []endedEpoch
}

// endedEpoch is a leadership that is over, and the high watermark at its end: what is below was
// committed in it, and nothing else was.
type endedEpoch struct {
	epoch         record.LeaderEpoch
	highWatermark record.Offset
}

// keptEnds is how many ended epochs a partition remembers. Whoever asks for an older one is told
// that its leader is gone, which is true and costs a retry.
const keptEnds = 4

func (p *Partition) tp() commitlog.TP {
	return commitlog.TP{Topic: p.Topic, Partition: p.Index}
}

// Leader returns who leads the partition and since which epoch, as far as this replica has applied
// the metadata. It does not block.
func (p *Partition) Leader() (metadata.BrokerID, record.LeaderEpoch) {
	if s := p.status.Load(); s != nil {
		return s.leader, s.epoch
	}
	return metadata.NoLeader, record.NoLeaderEpoch
}

// Log returns the partition's log, nil while it has none. It does not block.
func (p *Partition) Log() *commitlog.Log { return p.sharedLog.Load() }

// HighWatermark returns the offset below which every record is committed, as far as this replica
// knows, in whichever epoch.
func (p *Partition) HighWatermark() record.Offset {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.highWatermarkLocked()
}

func (p *Partition) highWatermarkLocked() record.Offset {
	if p.log == nil {
		return 0
	}
	return p.log.HighWatermark()
}

// HighWatermarkIn returns the offset below which every record is committed in the epoch of this
// broker's leadership: the last high watermark of an epoch that has ended, whatever was replicated
// since then. UNKNOWN_LEADER_EPOCH says that the epoch has not begun here, NOT_LEADER_OR_FOLLOWER
// that this replica didn't lead in it, or not lately.
func (p *Partition) HighWatermarkIn(epoch record.LeaderEpoch) (record.Offset, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l, ok := p.role.(*leader); ok && l.Epoch == epoch {
		return p.highWatermarkLocked(), nil
	}
	for _, e := range p.ended {
		if e.epoch == epoch {
			return e.highWatermark, nil
		}
	}
	if epoch > p.state.Epoch {
		return -1, protocol.ErrUnknownLeaderEpoch
	}
	return -1, protocol.ErrNotLeaderOrFollower
}

// leaderLocked is localLeaderLocked for requests that an isolated leader must reject.
func (p *Partition) leaderLocked(current record.LeaderEpoch) (*leader, error) {
	l, err := p.localLeaderLocked(current)
	if err == nil && p.isolatedLocked(l) {
		return nil, protocol.ErrNotLeaderOrFollower
	}
	return l, err
}

// localLeaderLocked returns the leader's role if this broker's metadata makes it the leader in the
// request's leader epoch; -1 is a client that knows none (KIP-320).
func (p *Partition) localLeaderLocked(current record.LeaderEpoch) (*leader, error) {
	l, ok := p.role.(*leader)
	if !ok {
		if p.offlineLocked(uncreated) {
			p.replicas.queue.again(p) // there may be room by now
		}
		return nil, p.role.refusal()
	}
	if current == -1 || current == l.Epoch {
		return l, nil
	}
	if current < l.Epoch {
		return nil, protocol.ErrFencedLeaderEpoch
	}
	return nil, protocol.ErrUnknownLeaderEpoch
}

// leaderLog returns the log if this broker's metadata makes it the leader, even an isolated one.
func (p *Partition) leaderLog(current record.LeaderEpoch) (*commitlog.Log, error) {
	if err := p.lockForRead(); err != nil {
		return nil, err
	}
	defer p.mu.Unlock()
	if _, err := p.localLeaderLocked(current); err != nil {
		return nil, err
	}
	return p.log, nil
}

// lastStableLocked is the end of what a read_committed consumer may see: the first record of the
// oldest open transaction, or the high watermark.
func (p *Partition) lastStableLocked() record.Offset {
	hw := p.log.HighWatermark()
	if first, open := p.log.FirstUnstable(); open && first < hw {
		return first
	}
	return hw
}

// owner returns what a partition's log calls.
func owner(p *Partition) commitlog.Owner {
	catchingUp := func() bool { return hasCatchingUpReplica(p) }
	return commitlog.Owner{Flushed: p.flushed, CatchingUp: catchingUp, Retained: func() {
		// A follower comes in sync only when it has deleted as much as its leader. So it has to hear of the new
		// start, even if no record is written any more.
		p.mu.Lock()
		defer p.mu.Unlock()
		p.markLocked()
	}}
}

// flushed is called by the log after a flush, with no lock held. In durable mode a leader counts
// itself with what is flushed, and a follower fetches on from there.
func (p *Partition) flushed(record.Offset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch r := p.role.(type) {
	case *leader:
		p.advanceLocked(r)
	case *follower:
		p.markLocked()
	}
}

// logFailedLocked takes the partition offline if its log is.
func (p *Partition) logFailedLocked() {
	if p.log != nil && p.log.Err() != nil {
		p.turnLocked(p.state.Epoch, &offline{why: failed})
	}
}
