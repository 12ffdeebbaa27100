package replica

import (
	"slices"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/replica/isr"
)

// Near is where a consumer is.
type Near struct {
	Rack     string // never ""
	Listener string // at which it reaches brokers
}

// readableLocked returns an error unless this replica may serve a client's fetch: as leader, or as follower
// for clients that read from followers. Both check the leader epoch (KIP-320). isolated reports that this
// is an isolated leader, which serves only the committed records that it has.
func (p *Partition) readableLocked(r ReadParams) (isolated bool, err error) {
	f, ok := p.role.(*follower)
	if !ok || !r.Anywhere {
		l, err := p.localLeaderLocked(r.CurrentEpoch)
		return err == nil && p.isolatedLocked(l), err
	}
	switch {
	case !p.replicas.Leased(): // it may be far behind, and not know who leads
		return false, protocol.ErrNotLeaderOrFollower
	case r.CurrentEpoch == -1 || r.CurrentEpoch == f.epoch:
		return false, nil
	case r.CurrentEpoch < f.epoch:
		return false, protocol.ErrFencedLeaderEpoch
	}
	return false, protocol.ErrUnknownLeaderEpoch
}

// nearerLocked returns the replica that a client reads from instead of this leader (KIP-392): one in
// its rack that is alive, in sync, and has the offset. The one that has most comes first. There is none
// if the leader is in the rack itself, or has no lease: a follower without one sends clients back.
func (p *Partition) nearerLocked(r ReadParams) (metadata.BrokerID, bool) {
	l, ok := p.role.(*leader)
	if !ok || r.Near == nil || !p.replicas.Leased() {
		return metadata.NoLeader, false
	}
	img := p.replicas.store.Image()
	if inRack(img.Broker(p.state.Leader), r.Near) {
		return metadata.NoLeader, false
	}
	var best *isr.Progress
	for _, o := range l.Others {
		if !slices.Contains(p.state.InSync.Agreed, o.ID) || o.End < r.Offset || o.LogStart < 0 ||
			o.LogStart > r.Offset || !inRack(img.Broker(o.ID), r.Near) {
			continue
		}
		if best == nil || o.End > best.End || o.End == best.End && o.CaughtUp.After(best.CaughtUp) {
			best = o
		}
	}
	if best == nil {
		return metadata.NoLeader, false
	}
	return best.ID, true
}

// inRack tells whether a client can read from a broker in its own rack.
func inRack(b *metadata.Broker, near *Near) bool {
	if b == nil || b.Fenced || b.Rack == nil || *b.Rack != near.Rack {
		return false
	}
	_, reached := b.Listener(near.Listener)
	return reached
}
