package controller

import (
	"math"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// leaveReason is why a broker leaves an ISR.
type leaveReason int

const (
	// cleanShutdown means that the broker has every record it acknowledged.
	cleanShutdown leaveReason = iota
	// uncleanShutdown means that the broker may have lost its most recent records (KIP-966).
	uncleanShutdown
	// diskFailure means that the broker's disk failed or lost the log.
	diskFailure
)

// unchangedLeader is the Leader value of a PartitionChangeRecord that keeps the leader.
const unchangedLeader = -2

// collectChanges calls decide for every partition and returns the non-nil changes.
func collectChanges(img *metadata.Image,
	decide func(*metadata.Partition) *protocol.PartitionChangeRecord,
) []metadata.Record {
	return collectChangesUpTo(img, math.MaxInt, decide)
}

// collectChangesUpTo is like collectChanges but stops after limit changes.
func collectChangesUpTo(img *metadata.Image, limit int,
	decide func(*metadata.Partition) *protocol.PartitionChangeRecord,
) (records []metadata.Record) {
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			r := decide(p)
			if r == nil {
				continue
			}
			r.TopicId = t.ID
			if records = append(records, r); len(records) == limit {
				return records
			}
		}
	}
	return records
}

// removeFromAllISRs removes a broker from all leaderships and ISRs.
func removeFromAllISRs(img *metadata.Image, id metadata.BrokerID, reason leaveReason) []metadata.Record {
	return collectChanges(img, func(p *metadata.Partition) *protocol.PartitionChangeRecord {
		return removeFromISR(img, p, id, reason)
	})
}

// removeFromISRsInDirs removes a broker from the ISRs of its replicas in failed log directories. Unflushed writes to
// such a disk may be lost.
func removeFromISRsInDirs(img *metadata.Image, b *metadata.Broker, dirs []protocol.UUID) []metadata.Record {
	return collectChanges(img, func(p *metadata.Partition) *protocol.PartitionChangeRecord {
		if dir, _ := p.DirOf(b.ID); !slices.Contains(dirs, dir) {
			return nil
		}
		return removeFromISR(img, p, b.ID, diskFailure)
	})
}

// transferLeaderships removes a broker in controlled shutdown from the next batch of partitions that another broker
// can lead. It keeps leading the others until it stops. There are about twenty batches, because a partition's
// clients wait until all brokers have applied the whole entry that moves it.
func transferLeaderships(img *metadata.Image, id metadata.BrokerID) []metadata.Record {
	return collectChangesUpTo(img, max(maxLeaderMoves, img.PartitionCount()/20), shutdownChange(img, id))
}

// hasLeadershipsToTransfer reports whether transferLeaderships has another batch.
func hasLeadershipsToTransfer(img *metadata.Image, id metadata.BrokerID) bool {
	return len(collectChangesUpTo(img, 1, shutdownChange(img, id))) > 0
}

func shutdownChange(img *metadata.Image, id metadata.BrokerID) func(*metadata.Partition) *protocol.PartitionChangeRecord {
	return func(p *metadata.Partition) *protocol.PartitionChangeRecord {
		if !slices.Contains(p.ISR, id) || firstAlive(img, p, without(p.ISR, id)) == metadata.NoLeader {
			return nil
		}
		return removeFromISR(img, p, id, cleanShutdown)
	}
}

// removeFromISR removes a broker from a partition's ISR and elects a new leader if necessary. It returns nil if
// nothing changes.
//
// After a clean shutdown the broker stays in the ELR (KIP-966) as long as nothing can be committed without it; see
// elr.go. After a crash it stays only if it was the sole candidate, because its log is all that remains of the
// partition. Otherwise the longest log is determined when a leader is needed; see lastISRStatus.
func removeFromISR(img *metadata.Image, p *metadata.Partition, id metadata.BrokerID,
	reason leaveReason,
) *protocol.PartitionChangeRecord {
	isr, elr := without(p.ISR, id), without(p.ELR, id)
	wasInSync, wasEligible := len(isr) < len(p.ISR), len(elr) < len(p.ELR)
	known := without(p.LastKnownELR, id)
	isOnly := len(isr) == 0 && len(elr) == 0 && len(known) == 0
	if !wasInSync && (!wasEligible || reason == cleanShutdown || isOnly) {
		return nil
	}
	change := &protocol.PartitionChangeRecord{
		PartitionId: p.ID, Leader: unchangedLeader, LeaderRecoveryState: -1,
	}
	if wasInSync {
		change.Isr = metadata.WireIDs(isr)
	}
	if wasInSync && (reason == cleanShutdown || isOnly) {
		elr = append(elr, id)
	}
	last := p.LastKnownELR
	if wasInSync && len(isr) == 0 || reason == uncleanShutdown {
		last = append(known, id)
	}
	if p.Leader == id {
		change.Leader = int32(firstAlive(img, p, isr))
		next := firstAlive(img, p, withOnlineDir(img, p, without(elr, id)))
		if len(isr) == 0 && next != metadata.NoLeader {
			change.Leader = int32(next)
			change.Isr = []int32{int32(next)}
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

// electReturningBroker makes a returning broker the leader of the partitions that only it can lead. Each gets a new
// leader epoch, because the old incarnation's leader state is gone. A broker that was fenced or unregistered finds
// these partitions with an empty ISR and itself in the ELR.
func electReturningBroker(img *metadata.Image, id metadata.BrokerID,
	hasLog func(*metadata.Partition) bool,
) []metadata.Record {
	return collectChanges(img, func(p *metadata.Partition) *protocol.PartitionChangeRecord {
		if !hasLog(p) {
			return nil
		}
		return electIfSoleCandidate(p, id)
	})
}

// electIfSoleCandidate elects a broker if it is the only ISR member, or is in the ELR while the ISR is empty.
// Otherwise it returns nil.
func electIfSoleCandidate(p *metadata.Partition, id metadata.BrokerID) *protocol.PartitionChangeRecord {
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

// electEligible elects an ELR member for a partition with an empty ISR. Crashed replicas stay in the last known ELR
// until the ISR is large enough again, because the new leader may also crash and lose more than they did.
func electEligible(p *metadata.Partition, id metadata.BrokerID) *protocol.PartitionChangeRecord {
	return &protocol.PartitionChangeRecord{
		PartitionId: p.ID, Leader: int32(id), LeaderRecoveryState: -1, Isr: []int32{int32(id)},
		EligibleLeaderReplicas: metadata.WireIDs(without(p.ELR, id)),
		LastKnownElr:           metadata.WireIDs(minus(p.LastKnownELR, p.ELR)),
	}
}

// electStandaloneBroker is electReturningBroker regardless of log directories, except that a lost replica does not lead
// until the broker reports its log. An unclean election in an earlier run is no consent to lose the log that it created.
func electStandaloneBroker(img *metadata.Image, id metadata.BrokerID) []metadata.Record {
	return collectChanges(img, func(p *metadata.Partition) *protocol.PartitionChangeRecord {
		if dir, _ := p.DirOf(id); dir == metadata.LostDir {
			return removeFromISR(img, p, id, cleanShutdown)
		}
		return electIfSoleCandidate(p, id)
	})
}

// inOnlineDirOf returns a predicate that reports whether b has the log directory its replica is assigned to.
func inOnlineDirOf(b *metadata.Broker) func(*metadata.Partition) bool {
	return func(p *metadata.Partition) bool {
		dir, _ := p.DirOf(b.ID)
		return b.HasDir(dir)
	}
}

// firstAlive returns the first live member of isr in preference order, or NoLeader. Brokers in maintenance come
// last.
func firstAlive(img *metadata.Image, p *metadata.Partition,
	isr []metadata.BrokerID,
) metadata.BrokerID {
	fallback := metadata.NoLeader
	for _, b := range p.Replicas {
		switch {
		case !slices.Contains(isr, b) || !alive(img, b):
		case !inMaintenance(img, b):
			return b
		case fallback == metadata.NoLeader:
			fallback = b
		}
	}
	return fallback
}

func alive(img *metadata.Image, id metadata.BrokerID) bool {
	b := img.Broker(id)
	return b != nil && !b.Fenced && !b.InControlledShutdown
}

func without(ids []metadata.BrokerID, id metadata.BrokerID) []metadata.BrokerID {
	return slices.DeleteFunc(slices.Clone(ids), func(b metadata.BrokerID) bool { return b == id })
}
