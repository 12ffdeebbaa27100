package replica

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/metrics"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// A Partition is this broker's replica of one partition. The package comment describes its roles.
//
// mu guards the fields below it. It is held during the partition's own log write and during no other blocking
// operation. Lock order: Partition.mu, then Log.mu.
//
// A method that needs the leader returns NOT_LEADER_OR_FOLLOWER if the replica follows, is opening or has stopped,
// UNKNOWN_TOPIC_OR_PARTITION if it was deleted, and KAFKA_STORAGE_ERROR if its log is unavailable or its disk has
// stalled. If the method takes the caller's leader epoch, it returns FENCED_LEADER_EPOCH for an older one than the
// replica's, and UNKNOWN_LEADER_EPOCH for a newer one (KIP-320).
//
// A method for a follower checks the epoch in the same way, and returns NOT_LEADER_OR_FOLLOWER if the replica leads, is
// being truncated or is stale.
type Partition struct {
	Topic   string
	TopicID metadata.TopicID
	Index   int32

	Traffic *metrics.Topic // the topic's counters, resolved once
	// IsUploading is set while the backup copies the log. The cleaner then purges nothing, as for a replica that catches up.
	IsUploading atomic.Bool
	// IsRepairFailing is set while the replica cannot upload the records that tiered storage lacks; see TruncateFullyAndStartAt.
	IsRepairFailing atomic.Bool

	hadLog         bool // a log existed in an earlier run but was not found at startup
	isAddedAtStart bool // the partition may have a log from an earlier run
	// displacedEnd is the end of the records that were found outside the assigned log directory and have not been
	// truncated, or 0. After a crash, committed ones may be above the high watermark.
	displacedEnd atomic.Int64
	// applied is the metadata that state was derived from, or nil before the first role.
	applied atomic.Pointer[metadata.Partition]

	quarantined []quarantinedLog // accessed only by the queue worker
	leaderships atomic.Uint32    // see LeadershipCount

	requestedStart atomic.Pointer[requestedStart] // written under mu; see RequestedStart

	pin atomic.Pointer[Pin] // nil stands for the zero Pin

	salvage  atomic.Pointer[salvageRequest] // waits for the queue worker
	repaired atomic.Pointer[commitlog.Log]  // an offline log that waits for the queue worker to reload it
	repair   atomic.Pointer[repairVerdict]  // nil until a repair has been attempted

	replicas  *Replicas
	job       job                                 // guarded by Replicas.queue
	config    atomic.Pointer[topicConfig]         // effective config; replaced atomically
	adding    atomic.Pointer[[]metadata.BrokerID] // the replicas that a reassignment is adding, or nil
	tail      tail                                // guarded by Replicas.ring
	isOffline atomic.Bool                         // see Offline; written under mu
	removed   atomic.Bool                         // see Removed
	status    atomic.Pointer[status]              // written under mu; nil before the first role
	sharedLog atomic.Pointer[commitlog.Log]       // equals log, and can be read without mu

	// watchMu guards watches, so that a fetch can add and remove one while a write holds mu. It comes after mu.
	watchMu sync.Mutex
	watches []*Watch
	// followerWatches counts the watches that are marked on every append.
	followerWatches atomic.Int32

	mu sync.Mutex
	// log is nil until it is opened. It stores the high watermark (Log.HighWatermark), which only package isr
	// raises.
	log *commitlog.Log
	// role is never nil, and only setRoleLocked changes it.
	role role
	// state is the partition metadata that this replica has applied.
	state isr.State
	// unusedEpoch is the lowest leader epoch from which on this replica has neither led nor followed.
	unusedEpoch record.LeaderEpoch
	// endedEpochs holds the last maxEndedEpochs epochs that this replica led, oldest first.
	endedEpochs []endedEpoch
}

// endedEpoch is a past leader epoch and its final high watermark. Exactly the records below it were committed in
// that epoch.
type endedEpoch struct {
	epoch         record.LeaderEpoch
	highWatermark record.Offset
}

// maxEndedEpochs is the number of past epochs that a partition remembers. A request for an older one fails with
// NOT_LEADER_OR_FOLLOWER, which only costs a retry.
const maxEndedEpochs = 4

func (p *Partition) tp() commitlog.TP {
	return commitlog.TP{Topic: p.Topic, Partition: p.Index}
}

// Leader returns the leader and leader epoch from the metadata that this replica has applied. It does not block.
func (p *Partition) Leader() (metadata.BrokerID, record.LeaderEpoch) {
	if s := p.status.Load(); s != nil {
		return s.leader, s.epoch
	}
	return metadata.NoLeader, record.NoLeaderEpoch
}

// Log returns the partition's log, nil while it has none. It does not block.
func (p *Partition) Log() *commitlog.Log { return p.sharedLog.Load() }

// HighWatermark returns this replica's high watermark, regardless of the epoch.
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

// HighWatermarkIn returns the high watermark of an epoch that this broker leads or led. For an ended epoch it is the
// final value, regardless of later replication. It returns UNKNOWN_LEADER_EPOCH if the epoch has not begun on this
// broker, and NOT_LEADER_OR_FOLLOWER if this replica did not lead it or no longer remembers it.
func (p *Partition) HighWatermarkIn(epoch record.LeaderEpoch) (record.Offset, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if l, ok := p.role.(*leader); ok && l.Epoch == epoch {
		return p.highWatermarkLocked(), nil
	}
	for _, e := range p.endedEpochs {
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

// localLeaderLocked returns the leader role if the local metadata makes this broker the leader in the request's
// epoch. An epoch of -1 skips the check (KIP-320).
func (p *Partition) localLeaderLocked(current record.LeaderEpoch) (*leader, error) {
	l, ok := p.role.(*leader)
	if !ok {
		if p.offlineLocked(uncreated) {
			p.replicas.queue.requeue(p) // there may be free space now
		}
		return nil, p.role.clientError()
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
	if _, err := p.readableLocked(ReadParams{CurrentEpoch: current}); err != nil {
		return nil, err
	}
	return p.log, nil
}

// lastStableLocked returns the last stable offset: the first offset of the oldest open transaction, capped at the
// high watermark.
func (p *Partition) lastStableLocked() record.Offset {
	hw := p.log.HighWatermark()
	if first, open := p.log.FirstUnstable(); open && first < hw {
		return min(max(first, p.trimmedStart()), hw)
	}
	return hw
}

// logOwner returns the callbacks for the partition's log.
func logOwner(p *Partition) commitlog.Owner {
	return commitlog.Owner{Flushed: p.onFlush, LimitCleaner: p.limitCleaner, Tier: p.describeTier, Retained: func() {
		// A follower joins the ISR only once its log start offset reaches the leader's, so it must learn the new
		// offset even if nothing more is appended.
		p.mu.Lock()
		defer p.mu.Unlock()
		p.markWatchesLocked()
	}}
}

// limitCleaner implements commitlog.Owner.LimitCleaner.
func (p *Partition) limitCleaner() commitlog.CleanerLimits {
	c := p.config.Load()
	isCatchingUp := p.IsUploading.Load() || hasCatchingUpReplica(p)
	return commitlog.CleanerLimits{Below: p.compactionLimit(), KeepsTombstones: isCatchingUp || c.isRestoring || c.isDeleted, RestoredMs: c.restoredMs}
}

// onFlush is called by the log after a flush, with no lock held. In durable mode a flush lets a leader advance the
// high watermark and a follower send its next fetch.
func (p *Partition) onFlush(flushed record.Offset) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch r := p.role.(type) {
	case *leader:
		r.recordFlush(flushed)
		p.advanceHighWatermarkLocked(r)
	case *follower:
		if !r.flushingSince.IsZero() && flushed >= p.log.End() {
			p.Health().RecordCommitWait(commitlog.AsFollower, r.flushingSince, stillFlushing)
			r.flushingSince = time.Time{}
		}
		p.markWatchesLocked()
	}
}

// checkLogFailureLocked takes the partition offline if its log has failed.
func (p *Partition) checkLogFailureLocked() {
	if p.log != nil && p.log.Err() != nil {
		p.setRoleLocked(p.state.Epoch, newOffline(failed))
	}
}
