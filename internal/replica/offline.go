package replica

import "github.com/travisjeffery/jocko/internal/protocol"

// offline is the role of a replica that neither leads nor follows.
type offline struct{ why reason }

// reason is why a replica is offline.
type reason int8

const (
	// opening: its log isn't open yet.
	opening reason = iota
	// failed: its log can't be used. The log dir is offline, or the log is damaged or missing.
	failed
	// lost: its log isn't there, though it was in an earlier run. It is begun anew only as a copy.
	lost
	// uncreated: its log could not be created, for the disks were full. It is tried again.
	uncreated
	// deleted: the topic is gone, or this broker has no replica any more, and its log with it. Only
	// late holders of the Partition see it.
	deleted
	// stopped: as deleted, but its log stays.
	stopped
)

// refusal: a replica that is still opened is not there yet, as far as clients are concerned. They
// ask again.
func (o *offline) refusal() error {
	switch o.why {
	case opening, stopped:
		return protocol.ErrNotLeaderOrFollower
	case deleted:
		return protocol.ErrUnknownTopicOrPartition
	}
	return protocol.ErrKafkaStorageError
}

func (p *Partition) offlineLocked(why reason) bool {
	o, ok := p.role.(*offline)
	return ok && o.why == why
}

// Fault is what is wrong with a replica's log.
type Fault int8

const (
	Sound   Fault = iota
	Damaged       // a part of it can't be read
	Lost          // it isn't there, or can't be opened
)

// Fault returns what is wrong with the partition's log here. An offline log dir says nothing of the logs in it.
func (p *Partition) Fault() Fault {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch {
	case p.offlineLocked(lost):
		return Lost
	case p.log == nil || p.log.Damage() == nil:
		return Sound
	case p.log.Err() != nil:
		return Lost
	}
	return Damaged
}

// Offline reports whether the partition's log can't be used: its log dir has failed, or the log is
// damaged or missing. It waits for nothing, also while a write of the partition hangs.
func (p *Partition) Offline() bool { return p.out.Load() }

// Gone reports whether the Partition's role has ended for good. If there is a replica here again,
// it is another Partition. It does not block.
func (p *Partition) Gone() bool {
	s := p.status.Load()
	return s != nil && s.gone
}
