package controller

import (
	"math"
	"slices"

	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// How a broker that leaves its partitions was when it was last seen.
type departure int

const (
	// stopped: it has everything that it acknowledged.
	stopped departure = iota
	// crashed: it may lack what it acknowledged last (KIP-966).
	crashed
	// broken: its disk failed, or lost the log.
	broken
)

// unchangedLeader is the leader in a PartitionChangeRecord that changes something else.
const unchangedLeader = -2

// eachPartition collects what decide changes of each partition; nil is nothing.
func eachPartition(img *metadata.Image,
	decide func(*metadata.Partition) *protocol.PartitionChangeRecord,
) []metadata.Record {
	return firstPartitions(img, math.MaxInt, decide)
}

// firstPartitions is eachPartition until there are so many changes.
func firstPartitions(img *metadata.Image, most int,
	decide func(*metadata.Partition) *protocol.PartitionChangeRecord,
) (records []metadata.Record) {
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			r := decide(p)
			if r == nil {
				continue
			}
			r.TopicId = t.ID
			if records = append(records, r); len(records) == most {
				return records
			}
		}
	}
	return records
}

// withoutBroker takes a broker out of all that it leads and is in sync for.
func withoutBroker(img *metadata.Image, id metadata.BrokerID, how departure) []metadata.Record {
	return eachPartition(img, func(p *metadata.Partition) *protocol.PartitionChangeRecord {
		return leave(img, p, id, how)
	})
}

// withoutDirs takes a broker out of the partitions that it has in some log dirs, which have failed: what was
// on its way to such a disk may be lost.
func withoutDirs(img *metadata.Image, b *metadata.Broker, dirs []protocol.UUID) []metadata.Record {
	return eachPartition(img, func(p *metadata.Partition) *protocol.PartitionChangeRecord {
		if dir, _ := p.DirOf(b.ID); !slices.Contains(dirs, dir) {
			return nil
		}
		return leave(img, p, b.ID, broken)
	})
}

// handOver takes a broker that is about to stop out of the partitions that another one can lead. It
// leads the others until it is gone. That is done in about twenty parts: clients of a partition wait until all
// brokers have carried out the entry that moves it, and so only for a part of the work.
func handOver(img *metadata.Image, id metadata.BrokerID) []metadata.Record {
	return firstPartitions(img, max(maxBalanced, img.PartitionCount()/20), leaveToOthers(img, id))
}

// hasToHandOver tells whether there is a part left.
func hasToHandOver(img *metadata.Image, id metadata.BrokerID) bool {
	return len(firstPartitions(img, 1, leaveToOthers(img, id))) > 0
}

func leaveToOthers(img *metadata.Image, id metadata.BrokerID) func(*metadata.Partition) *protocol.PartitionChangeRecord {
	return func(p *metadata.Partition) *protocol.PartitionChangeRecord {
		if !slices.Contains(p.ISR, id) || firstAlive(img, p, without(p.ISR, id)) == metadata.NoLeader {
			return nil
		}
		return leave(img, p, id, stopped)
	}
}

// leave takes a broker out of a partition's ISR, and gives the partition another leader if the
// broker led it. One that has everything stays eligible to lead (KIP-966), for as long as nothing can
// be committed without it, see eligible.go. One that crashed stays eligible only if it was the only one, because all
// there is left of the partition is what it has. If others were before it, which of them has most is found out when a
// leader is needed, see crashedAlive. leave returns nil where nothing changes.
func leave(img *metadata.Image, p *metadata.Partition, id metadata.BrokerID,
	how departure,
) *protocol.PartitionChangeRecord {
	isr, elr := without(p.ISR, id), without(p.ELR, id)
	wasInSync, wasEligible := len(isr) < len(p.ISR), len(elr) < len(p.ELR)
	known := without(p.LastKnownELR, id)
	isOnly := len(isr) == 0 && len(elr) == 0 && len(known) == 0
	if !wasInSync && (!wasEligible || how == stopped || isOnly) {
		return nil
	}
	change := &protocol.PartitionChangeRecord{
		PartitionId: p.ID, Leader: unchangedLeader, LeaderRecoveryState: -1,
	}
	if wasInSync {
		change.Isr = metadata.WireIDs(isr)
	}
	if wasInSync && (how == stopped || isOnly) {
		elr = append(elr, id)
	}
	last := p.LastKnownELR
	if wasInSync && len(isr) == 0 || how == crashed {
		last = append(known, id)
	}
	if p.Leader == id {
		change.Leader = int32(firstAlive(img, p, isr))
		if next := firstAlive(img, p, without(elr, id)); len(isr) == 0 && next != metadata.NoLeader {
			change.Leader, change.Isr = int32(next), []int32{int32(next)}
			elr, last = without(elr, next), minus(last, elr)
		}
	}
	if !slices.Equal(last, p.LastKnownELR) {
		change.LastKnownElr = metadata.WireIDs(last)
	}
	if !slices.Equal(elr, p.ELR) {
		change.EligibleLeaderReplicas = metadata.WireIDs(elr)
	}
	return change
}

// leadAgain gives the partitions of a broker that is back, and that nobody else is in sync for, a
// leader in a new epoch: whatever the old incarnation promised to whom ended with it. A broker that
// was fenced or unregistered comes back to partitions without an ISR, for which it stayed eligible.
func leadAgain(img *metadata.Image, id metadata.BrokerID,
	has func(*metadata.Partition) bool,
) []metadata.Record {
	return eachPartition(img, func(p *metadata.Partition) *protocol.PartitionChangeRecord {
		if !has(p) {
			return nil
		}
		return comeBack(p, id)
	})
}

// comeBack makes a broker the leader of a partition that only it can lead. It returns nil for other
// partitions.
func comeBack(p *metadata.Partition, id metadata.BrokerID) *protocol.PartitionChangeRecord {
	change := &protocol.PartitionChangeRecord{
		PartitionId: p.ID, Leader: int32(id), LeaderRecoveryState: -1,
	}
	switch {
	case len(p.ISR) == 1 && p.ISR[0] == id:
	case len(p.ISR) == 0 && slices.Contains(p.ELR, id):
		return electEligible(p, id)
	default:
		return nil
	}
	return change
}

// electEligible makes an eligible replica the leader of a partition that has none in sync. Replicas that crashed stay
// known until enough are in sync again: the new leader may crash too, and lose more than they did.
func electEligible(p *metadata.Partition, id metadata.BrokerID) *protocol.PartitionChangeRecord {
	return &protocol.PartitionChangeRecord{
		PartitionId: p.ID, Leader: int32(id), LeaderRecoveryState: -1, Isr: []int32{int32(id)},
		EligibleLeaderReplicas: metadata.WireIDs(without(p.ELR, id)),
		LastKnownElr:           metadata.WireIDs(minus(p.LastKnownELR, p.ELR)),
	}
}

// anywhere is for a broker that has its partitions, whichever log dir they are assigned to.
func anywhere(*metadata.Partition) bool { return true }

// inDirsOf tells whether a broker has the log dir that its replica is assigned to.
func inDirsOf(b *metadata.Broker) func(*metadata.Partition) bool {
	return func(p *metadata.Partition) bool {
		dir, _ := p.DirOf(b.ID)
		return b.HasDir(dir)
	}
}

// firstAlive returns the replica that leads next, by preference, NoLeader if none of the ISR can.
func firstAlive(img *metadata.Image, p *metadata.Partition,
	isr []metadata.BrokerID,
) metadata.BrokerID {
	for _, b := range p.Replicas {
		if slices.Contains(isr, b) && alive(img, b) {
			return b
		}
	}
	return metadata.NoLeader
}

func alive(img *metadata.Image, id metadata.BrokerID) bool {
	b := img.Broker(id)
	return b != nil && !b.Fenced && !b.InControlledShutdown
}

func without(ids []metadata.BrokerID, id metadata.BrokerID) []metadata.BrokerID {
	return slices.DeleteFunc(slices.Clone(ids), func(b metadata.BrokerID) bool { return b == id })
}
