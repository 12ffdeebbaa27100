package replica

import (
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica/isr"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// ClientLocation identifies a consumer's rack and listener.
type ClientLocation struct {
	Rack     string // never ""
	Listener string // the listener through which the client connects
}

// readableLocked returns an error unless this replica may serve a client's fetch: as leader, or as follower
// for clients that read from followers. Both check the leader epoch (KIP-320). isolated reports that this
// is an isolated leader, which serves only the committed records that it has.
func (p *Partition) readableLocked(r ReadParams) (isolated bool, err error) {
	f, ok := p.role.(*follower)
	if !ok {
		l, err := p.localLeaderLocked(r.CurrentEpoch)
		return err == nil && p.isolatedLocked(l), err
	}
	switch {
	case !p.replicas.Leased(): // it may be far behind and not know the current leader
		return false, protocol.ErrNotLeaderOrFollower
	case r.CurrentEpoch == -1 || r.CurrentEpoch == f.epoch:
		if !r.AllowFollower { // a wrong epoch takes precedence, because it shows whose metadata is stale (KIP-320)
			return false, protocol.ErrNotLeaderOrFollower
		}
		return false, nil
	case r.CurrentEpoch < f.epoch:
		return false, protocol.ErrFencedLeaderEpoch
	}
	return false, protocol.ErrUnknownLeaderEpoch
}

// preferredReadReplicaLocked returns the preferred read replica for a client (KIP-392): the most caught-up live ISR
// member in the client's rack that has the fetch offset. There is none if the leader itself is in that rack, or if
// it has no lease, because a follower without a lease redirects clients to the leader.
func (p *Partition) preferredReadReplicaLocked(r ReadParams) (metadata.BrokerID, bool) {
	l, ok := p.role.(*leader)
	if !ok || r.Client == nil || !p.replicas.Leased() {
		return metadata.NoLeader, false
	}
	img := p.replicas.store.Image()
	if inClientRack(img.Broker(p.state.Leader), r.Client) {
		return metadata.NoLeader, false
	}
	var best *isr.Progress
	for _, o := range l.Followers {
		if !slices.Contains(p.state.ISRState.ISR, o.ID) || o.End < r.Offset || o.LogStart < 0 ||
			o.LogStart > r.Offset || !inClientRack(img.Broker(o.ID), r.Client) {
			continue
		}
		if best == nil || o.End > best.End || o.End == best.End && o.LastCaughtUp.After(best.LastCaughtUp) {
			best = o
		}
	}
	if best == nil {
		return metadata.NoLeader, false
	}
	return best.ID, true
}

// inClientRack reports whether a broker is unfenced, in the client's rack and reachable through its listener.
func inClientRack(b *metadata.Broker, client *ClientLocation) bool {
	if b == nil || b.Fenced || b.Rack == nil || *b.Rack != client.Rack {
		return false
	}
	_, reachable := b.Listener(client.Listener)
	return reachable
}
