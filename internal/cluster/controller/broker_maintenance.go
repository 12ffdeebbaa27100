package controller

import (
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// inMaintenance reports whether a broker leads only the partitions that no other broker can lead.
func inMaintenance(img *metadata.Image, id metadata.BrokerID) bool {
	return img.BrokerIntent(id).Maintenance
}

// maintenanceSuccessor returns the ISR member that takes over p if its leader is in maintenance, or NoLeader.
func maintenanceSuccessor(img *metadata.Image, s *diskStates, p *metadata.Partition) metadata.BrokerID {
	return firstAlive(img, p, slices.DeleteFunc(slices.Clone(p.ISR), func(id metadata.BrokerID) bool {
		return inMaintenance(img, id) || s.rejectsWrites(img, p, id)
	}))
}

// moveLeadersOffMaintenance returns up to maxLeaderMoves elections that move leadership off the brokers in maintenance.
func moveLeadersOffMaintenance(img *metadata.Image, s *diskStates) []metadata.Record {
	if len(listBrokers(img, func(r *protocol.BrokerIntentRecord) bool { return r.Maintenance })) == 0 {
		return nil
	}
	return collectChangesUpTo(img, maxLeaderMoves, func(p *metadata.Partition) *protocol.PartitionChangeRecord {
		if !inMaintenance(img, p.Leader) {
			return nil
		}
		next := maintenanceSuccessor(img, s, p)
		if next == metadata.NoLeader {
			return nil
		}
		return &protocol.PartitionChangeRecord{PartitionId: p.ID, Leader: int32(next), LeaderRecoveryState: -1}
	})
}

// planMaintenance describes the leadership transfers off a broker in maintenance. From and To are the leaders.
func planMaintenance(img *metadata.Image, s *diskStates, id metadata.BrokerID) (plan balance.Plan) {
	for t := range img.Topics() {
		for _, p := range t.Partitions {
			if p.Leader != id {
				continue
			}
			if next := maintenanceSuccessor(img, s, p); next != metadata.NoLeader {
				plan.Moves = append(plan.Moves, balance.Move{
					Topic: t.Name, Partition: p.ID, From: []int32{int32(id)}, To: []int32{int32(next)}, Reason: balance.ReasonMaintenance,
				})
				continue
			}
			plan.Blocked = append(plan.Blocked, balance.Blocked{
				Topic: t.Name, Partition: p.ID, Broker: int32(id), Reason: balance.ReasonMaintenance,
				Cause: "no other in-sync replica can lead it",
			})
		}
	}
	return plan
}
