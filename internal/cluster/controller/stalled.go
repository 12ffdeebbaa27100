package controller

import (
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

func (s *diskStates) anyStalled() bool {
	if s != nil {
		for _, b := range s.byBroker {
			if len(b.Stalled) > 0 {
				return true
			}
		}
	}
	return false
}

// isStalled reports whether a broker's replica of p is in a stalled log directory.
func (s *diskStates) isStalled(img *metadata.Image, p *metadata.Partition, id metadata.BrokerID) bool {
	stalled := s.byBroker[id].Stalled
	if len(stalled) == 0 {
		return false
	}
	dir, _ := p.DirOf(id)
	b := img.Broker(id)
	return slices.Contains(stalled, dir) || b != nil && allDirsIn(b, stalled)
}

// moveLeadersOffStalledDirs returns up to maxLeaderMoves changes that move leadership off stalled log directories and remove
// their replicas from the ISR.
func moveLeadersOffStalledDirs(img *metadata.Image, broker config.Lookup, s *diskStates) (records []metadata.Record) {
	if !s.anyStalled() {
		return nil
	}
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			if len(records) == maxLeaderMoves {
				return records
			}
			if r := excludeStalledReplicas(img, broker, s, t, p); r != nil {
				records = append(records, r)
			}
		}
	}
	return records
}

// excludeStalledReplicas returns the change for one partition, or nil if there is none.
//
// A partition without a healthy ISR member keeps its leader. The ISR never shrinks below
// min.insync.replicas, which would not help producers and would outlast a stall of all disks.
// Every change starts a new leader epoch. The leader then discards the follower's fetch position,
// and does not readmit it before it fetches again.
func excludeStalledReplicas(img *metadata.Image, broker config.Lookup, s *diskStates, t *metadata.Topic,
	p *metadata.Partition,
) *protocol.PartitionChangeRecord {
	stalled := func(id metadata.BrokerID) bool { return s.isStalled(img, p, id) }
	if p.Leader == metadata.NoLeader || !slices.ContainsFunc(p.ISR, stalled) {
		return nil
	}
	leader := p.Leader
	if stalled(leader) {
		healthy := slices.DeleteFunc(slices.Clone(p.ISR), func(id metadata.BrokerID) bool {
			return stalled(id) || s.shareDisk(id, p.Leader)
		})
		// If this replica's disk is full, moveLeadersOffFullDisks moves leadership again.
		if leader = firstAlive(img, p, healthy); leader == metadata.NoLeader {
			return nil
		}
	}
	isr := p.ISR
	minSize := minISR(img, t, p, broker)
	for _, id := range p.ISR {
		if stalled(id) && len(isr) > minSize {
			isr = without(isr, id)
		}
	}
	change := &protocol.PartitionChangeRecord{TopicId: t.ID, PartitionId: p.ID, Leader: int32(leader), LeaderRecoveryState: -1}
	if len(isr) < len(p.ISR) {
		change.Isr = metadata.WireIDs(isr)
	} else if leader == p.Leader {
		return nil
	}
	return change
}
