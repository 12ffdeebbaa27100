package controller

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Placement assigns one of this broker's replicas to a log directory.
type Placement struct {
	Topic     metadata.TopicID
	Partition int32
	Dir       protocol.UUID
}

// CorruptDir is the directory ID that a broker reports for a replica that it must rebuild, so that leadership moves to
// another replica if possible. It is in Kafka's reserved ID range but has no meaning in Kafka. A completely
// unreadable replica is assigned to metadata.LostDir.
var CorruptDir = protocol.UUID{15: 99}

// AssignReplicasToDirs records the log directories of this broker's replicas in the metadata (KIP-858). It returns
// the first per-replica error; the other replicas may still have been assigned. LEADER_NOT_AVAILABLE means that the
// partition waits for the replica's previous directory (see metadata.Image.AwaitsDir).
func (c *Client) AssignReplicasToDirs(ctx context.Context, placements []Placement) error {
	m := &protocol.AssignReplicasToDirsRequest{
		BrokerId: int32(c.store.Self()), BrokerEpoch: c.epoch.Load(),
	}
	for _, p := range placements {
		m.Directories = append(m.Directories, protocol.AssignReplicasToDirsRequestDirectoryData{
			Id: p.Dir, Topics: []protocol.AssignReplicasToDirsRequestTopicData{{
				TopicId: p.Topic, Partitions: []protocol.AssignReplicasToDirsRequestPartitionData{
					{PartitionIndex: p.Partition},
				},
			}},
		})
	}
	resp, err := send[*protocol.AssignReplicasToDirsResponse](ctx, c, m, defaultTimeoutMs)
	switch {
	case err != nil:
		return err
	case resp.ErrorCode != 0:
		return protocol.Error(resp.ErrorCode)
	}
	for _, d := range resp.Directories {
		for _, t := range d.Topics {
			for _, p := range t.Partitions {
				if p.ErrorCode != 0 {
					return protocol.Error(p.ErrorCode)
				}
			}
		}
	}
	return nil
}

func (c *Controller) decideAssignReplicasToDirs(img *metadata.Image,
	m *protocol.AssignReplicasToDirsRequest,
) ([]metadata.Record, *protocol.AssignReplicasToDirsResponse) {
	return assignReplicasToDirs(img, m, c.Broker(img))
}

// assignReplicasToDirs processes an AssignReplicasToDirs request. The broker must be registered in the request's
// epoch. Repeating an assignment is a no-op.
func assignReplicasToDirs(img *metadata.Image,
	m *protocol.AssignReplicasToDirsRequest, broker config.Lookup,
) ([]metadata.Record, *protocol.AssignReplicasToDirsResponse) {
	resp := &protocol.AssignReplicasToDirsResponse{}
	b, err := registeredBroker(img, m.BrokerId, m.BrokerEpoch)
	if err != nil {
		resp.ErrorCode = protocol.CodeOf(err)
		return nil, resp
	}
	var records []metadata.Record
	for _, d := range m.Directories {
		out := protocol.AssignReplicasToDirsResponseDirectoryData{Id: d.Id}
		for _, t := range d.Topics {
			topic := protocol.AssignReplicasToDirsResponseTopicData{TopicId: t.TopicId}
			for _, p := range t.Partitions {
				r, err := assignReplica(img, b, t.TopicId, p.PartitionIndex, d.Id, broker)
				if r != nil {
					records = append(records, r)
				}
				topic.Partitions = append(topic.Partitions,
					protocol.AssignReplicasToDirsResponsePartitionData{
						PartitionIndex: p.PartitionIndex, ErrorCode: protocol.CodeOf(err),
					})
			}
			out.Topics = append(out.Topics, topic)
		}
		resp.Directories = append(resp.Directories, out)
	}
	return records, resp
}

// assignReplica returns the record that assigns one replica, or nil if nothing changes.
func assignReplica(img *metadata.Image, b *metadata.Broker, topic metadata.TopicID, index int32,
	dir protocol.UUID, broker config.Lookup,
) (metadata.Record, error) {
	t := img.TopicByID(topic)
	if t == nil {
		return nil, protocol.ErrUnknownTopicId
	}
	if index < 0 || int(index) >= len(t.Partitions) {
		return nil, protocol.ErrUnknownTopicOrPartition
	}
	p := t.Partitions[index]
	before, isReplica := p.DirOf(b.ID)
	if !isReplica {
		return nil, protocol.ErrNotLeaderOrFollower
	}
	if img.AwaitsDir(p, b.ID) {
		return nil, protocol.ErrLeaderNotAvailable
	}
	switch dir {
	case CorruptDir:
		return demoteCorruptReplica(img, p, topic, b.ID, minISR(img, t, p, broker))
	case metadata.LostDir:
		return removeLostReplica(img, p, topic, b.ID), nil
	}
	if !b.HasDir(dir) {
		return nil, protocol.ErrLogDirNotFound
	}
	if before == dir {
		return nil, nil
	}
	change := &protocol.PartitionChangeRecord{
		PartitionId: index, Leader: unchangedLeader, LeaderRecoveryState: -1,
	}
	// Unlike a move, the new log is not a copy of the one that made the replica eligible.
	if !b.HasDir(before) && p.Leader != b.ID && p.Leader != metadata.NoLeader {
		change.EligibleLeaderReplicas = metadata.WireIDs(without(p.ELR, b.ID))
		change.LastKnownElr = metadata.WireIDs(without(p.LastKnownELR, b.ID))
	}
	// A partition that only this broker can lead is offline while its log is lost.
	if election := electIfSoleCandidate(p, b.ID); election != nil && p.Leader == metadata.NoLeader && alive(img, b.ID) {
		change = election
	}
	change.TopicId = topic
	change.Directories = dirsWith(p, b.ID, dir)
	return change, nil
}

// demoteCorruptReplica removes a corrupt replica from the ISR. If that would leave too few replicas to accept
// writes, the replica stays in the ISR and only loses leadership: the corrupt records were acknowledged earlier, so
// other replicas have them. It stays until the ISR grows, unless min.insync.replicas requires all replicas. The
// directory assignment is kept, because the rebuilt log will be in the same directory. A replica that is not electable
// anyway only gets the new leader epoch that its rebuild needs.
func demoteCorruptReplica(img *metadata.Image, p *metadata.Partition, topic metadata.TopicID,
	id metadata.BrokerID, minISR int,
) (metadata.Record, error) {
	others := without(p.ISR, id)
	next := firstAlive(img, p, others)
	belowMinISR := len(others) < min(minISR, len(p.Replicas)-1)
	var change *protocol.PartitionChangeRecord
	switch {
	case next == metadata.NoLeader:
		return nil, protocol.ErrEligibleLeadersNotAvailable
	case !slices.Contains(p.ISR, id) && !slices.Contains(p.ELR, id):
		change = &protocol.PartitionChangeRecord{PartitionId: p.ID, Leader: unchangedLeader, LeaderRecoveryState: -1}
	case belowMinISR && p.Leader != id:
		return nil, protocol.ErrNotEnoughReplicas
	case belowMinISR:
		change = &protocol.PartitionChangeRecord{
			PartitionId: p.ID, Leader: int32(next), LeaderRecoveryState: -1,
		}
	default:
		if change = removeFromISR(img, p, id, diskFailure); change == nil {
			return nil, nil
		}
	}
	if change.Leader == unchangedLeader { // bump the leader epoch so that the leader forgets the old log
		change.Leader = int32(p.Leader)
	}
	change.TopicId = topic
	return change, nil
}

// removeLostReplica removes a replica that has no log from the ISR and the ELR. If the ISR is then empty, there is
// no source to rebuild it from, so it is assigned to metadata.LostDir and is not elected until its log is back. It
// returns nil if nothing changes.
func removeLostReplica(img *metadata.Image, p *metadata.Partition, topic metadata.TopicID,
	id metadata.BrokerID,
) metadata.Record {
	change := removeFromISR(img, p, id, diskFailure)
	isrSize := len(p.ISR)
	if change != nil && change.Isr != nil {
		isrSize = len(change.Isr)
	}
	dir, _ := p.DirOf(id)
	lost := isrSize == 0 && dir != metadata.LostDir
	switch {
	case change == nil && !lost:
		return nil
	case change == nil:
		change = &protocol.PartitionChangeRecord{
			PartitionId: p.ID, Leader: unchangedLeader, LeaderRecoveryState: -1,
		}
	}
	if lost {
		change.Directories = dirsWith(p, id, metadata.LostDir)
	}
	if change.Leader == unchangedLeader { // bump the leader epoch; see demoteCorruptReplica
		change.Leader = int32(p.Leader)
	}
	change.TopicId = topic
	return change
}

// pinUnassignedReplicas assigns a restarting broker's unassigned replicas to a log directory that it no longer has, if
// there is one. They may have been in it, and would otherwise count as available on any directory. last is the previous
// registration, or nil.
func pinUnassignedReplicas(img *metadata.Image, last *metadata.Broker, dirs []protocol.UUID) []metadata.Record {
	if last == nil {
		return nil
	}
	missing := slices.IndexFunc(last.Dirs, func(dir protocol.UUID) bool { return !slices.Contains(dirs, dir) })
	if missing < 0 {
		return nil
	}
	return collectChanges(img, func(p *metadata.Partition) *protocol.PartitionChangeRecord {
		dir, isReplica := p.DirOf(last.ID)
		// After an unclean election, a lost replica may have a new log that the broker has not reported yet.
		elected := p.Recovering && (p.Leader == last.ID || slices.Contains(p.ELR, last.ID))
		if !isReplica || !metadata.ReservedDir(dir) || dir == metadata.LostDir && !elected {
			return nil
		}
		return &protocol.PartitionChangeRecord{
			PartitionId: p.ID, Leader: unchangedLeader, LeaderRecoveryState: -1,
			Directories: dirsWith(p, last.ID, last.Dirs[missing]),
		}
	})
}

// dirsWith returns the log directories of a partition's replicas, with that of broker id set to dir.
func dirsWith(p *metadata.Partition, id metadata.BrokerID, dir protocol.UUID) []protocol.UUID {
	dirs := make([]protocol.UUID, len(p.Replicas))
	copy(dirs, p.Dirs)
	dirs[slices.Index(p.Replicas, id)] = dir
	return dirs
}
