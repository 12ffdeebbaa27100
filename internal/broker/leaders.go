package broker

import (
	"errors"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/partition/replica"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
)

// availability describes which of a partition's replicas a client can reach.
type availability struct {
	leader  metadata.BrokerID // NoLeader if err is set
	err     error             // LEADER_NOT_AVAILABLE or LISTENER_NOT_FOUND
	address metadata.Listener // of the leader
	offline []metadata.BrokerID
}

// partitionAvailability returns a partition's availability on the request's listener. A replica is offline if its
// broker is unregistered or fenced or lacks its log dir, or if it is local and its log is unusable.
func (b *Broker) partitionAvailability(rq *Request, t *metadata.Topic, p *metadata.Partition) availability {
	a := availability{leader: p.Leader, offline: b.offlineReplicas(rq, t, p)}
	br := rq.Image.Broker(p.Leader)
	if br == nil || slices.Contains(a.offline, p.Leader) {
		a.leader, a.err = metadata.NoLeader, protocol.ErrLeaderNotAvailable
		return a
	}
	var ok bool
	if a.address, ok = br.Listener(rq.Conn.Listener()); !ok {
		a.leader, a.err = metadata.NoLeader, protocol.ErrListenerNotFound
	}
	return a
}

func (b *Broker) offlineReplicas(rq *Request, t *metadata.Topic,
	p *metadata.Partition,
) (out []metadata.BrokerID) {
	for i, id := range p.Replicas {
		br := rq.Image.Broker(id)
		switch {
		case br == nil, br.Fenced,
			id == b.Store.Self() && b.logOffline(t, p.ID),
			(id != b.Store.Self() || p.Leader == metadata.NoLeader) && i < len(p.Dirs) && !br.HasDir(p.Dirs[i]):
			out = append(out, id)
		}
	}
	return out
}

// logOffline reports whether the local replica exists and its log is unusable. A log that is still being created is
// not offline, because clients retry. It must not block on disk I/O, since one Metadata request may cover every
// partition.
func (b *Broker) logOffline(t *metadata.Topic, index int32) bool {
	part, err := b.Replicas.ByID(t.ID, index)
	return err == nil && part.Offline()
}

// leaderInfo is a partition's leader with its epoch and address.
type leaderInfo struct {
	leader  metadata.BrokerID
	epoch   record.LeaderEpoch
	address metadata.Listener // port 0 if the leader lacks the client's listener
	rack    *string
}

// currentLeader returns a partition's leader if err means that the client's leader is stale (KIP-951), and false for
// other errors. The local replica, part, may be nil. It takes precedence if it has a later epoch than the request's
// image.
func (rq *Request) currentLeader(err error, key topicKey, byID bool, index int32,
	part *replica.Partition,
) (leaderInfo, bool) {
	if !errors.Is(err, protocol.ErrNotLeaderOrFollower) &&
		!errors.Is(err, protocol.ErrFencedLeaderEpoch) {
		return leaderInfo{}, false
	}
	at := leaderInfo{leader: metadata.NoLeader, epoch: -1}
	t := rq.Image.Topic(key.name)
	if byID {
		t = rq.Image.TopicByID(key.id)
	}
	if t != nil && index >= 0 && int(index) < len(t.Partitions) {
		at.leader, at.epoch = t.Partitions[index].Leader, t.Partitions[index].LeaderEpoch
	}
	if part != nil {
		if leader, epoch := part.Leader(); epoch > at.epoch {
			at.leader, at.epoch = leader, epoch
		}
	}
	if br := rq.Image.Broker(at.leader); br != nil && !br.Fenced {
		at.address, _ = br.Listener(rq.Conn.Listener())
		at.rack = br.Rack
	}
	return at, true
}
