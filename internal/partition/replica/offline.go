package replica

import (
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// offline is the role of a replica that neither leads nor follows.
type offline struct {
	reason offlineReason
	since  time.Time
	cause  error // why the log is uncreated
}

func newOffline(reason offlineReason) *offline { return &offline{reason: reason, since: time.Now()} }

// offlineReason is the reason why a replica is offline.
type offlineReason int8

const (
	// opening means that the log is not open yet.
	opening offlineReason = iota
	// failed means that the log is unusable: its directory is offline, or it is corrupt or missing.
	failed
	// lost means that the log existed in an earlier run and is missing. It can only be rebuilt from another replica.
	lost
	// uncreated means that the log could not be created, for example because the disks were full. Creation is retried.
	uncreated
	// deleted means that the topic was deleted or the replica reassigned, and the log removed. Only callers that
	// still hold the Partition see this state.
	deleted
	// stopped is like deleted, but the log is kept.
	stopped
)

// clientError returns the error for requests to the replica. A replica that is still opening returns a retriable
// error.
func (o *offline) clientError() error {
	switch o.reason {
	case opening, stopped:
		return protocol.ErrNotLeaderOrFollower
	case deleted:
		return protocol.ErrUnknownTopicOrPartition
	}
	return protocol.ErrKafkaStorageError
}

func (p *Partition) offlineLocked(reason offlineReason) bool {
	o, ok := p.role.(*offline)
	return ok && o.reason == reason
}

// Fault describes what is wrong with a replica's log.
type Fault int8

const (
	FaultNone       Fault = iota
	FaultRepairable       // part of the log is unreadable, and it stays in service while it is repaired
	FaultCorrupt          // part of the log is unreadable, and the replica must be rebuilt
	FaultLost             // the log is missing or cannot be opened
)

// Fault returns the fault of the local log. An offline log directory does not count as a fault of its logs.
func (p *Partition) Fault() Fault {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.offlineLocked(lost):
		return FaultLost
	case p.log == nil || p.log.Corruption() == nil:
		return FaultNone
	case p.log.Err() != nil:
		return FaultLost
	case p.repairState(p.log) == RepairByRebuild:
		return FaultCorrupt
	}
	return FaultRepairable
}

// Offline reports whether the log is unusable because its directory failed or it is corrupt or missing. It does not
// block, even while a write hangs.
func (p *Partition) Offline() bool { return p.isOffline.Load() }

// Removed reports whether the replica was permanently stopped or deleted, even if its log is still open. If the
// partition is assigned to this broker again, it gets a new Partition. Removed does not block.
func (p *Partition) Removed() bool { return p.removed.Load() }

// RecoverCommand returns the command that brings back a topic whose records are lost.
func RecoverCommand(topic string) string { return "jocko partition recover " + topic }

// ListLostTopics returns the sorted topics of the replicas with FaultLost that no other broker leads.
func (r *Replicas) ListLostTopics() (topics []string) {
	r.All(func(p *Partition) bool {
		mp := p.applied.Load()
		isLedElsewhere := mp != nil && mp.Leader != metadata.NoLeader && mp.Leader != r.store.Self()
		if p.Offline() && !isLedElsewhere && p.Fault() == FaultLost {
			topics = append(topics, p.Topic)
		}
		return true
	})
	slices.Sort(topics)
	return slices.Compact(topics)
}
