package controller

import (
	"context"
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Election types (KIP-460).
const (
	preferredElection = 0
	uncleanElection   = 1
)

// ElectLeaders triggers preferred or unclean leader elections.
func (c *Client) ElectLeaders(ctx context.Context,
	m *protocol.ElectLeadersRequest,
) *protocol.ElectLeadersResponse {
	resp, err := send[*protocol.ElectLeadersResponse](ctx, c, m, m.TimeoutMs)
	if err != nil {
		return &protocol.ElectLeadersResponse{
			ErrorCode:              protocol.CodeOf(err),
			ReplicaElectionResults: []protocol.ElectLeadersResponseReplicaElectionResult{},
		}
	}
	return resp
}

// handleElectLeaders handles an ElectLeaders request. Before an unclean election it queries the replicas' log end
// offsets.
func (c *Controller) handleElectLeaders(ctx context.Context, _ metadata.BrokerID,
	request protocol.Message,
) (protocol.Message, error) {
	if err := CheckRequestSize(request); err != nil { // the limits of the forwarding broker may differ
		return nil, err
	}
	if _, err := c.requireActive(ctx); err != nil {
		return nil, err
	}
	m := request.(*protocol.ElectLeadersRequest)
	var logs replicaLogs
	if m.ElectionType == uncleanElection {
		logs = c.queryLogEnds(ctx, c.Log.Image())
	}
	return submitRequest(ctx, c, func(img *metadata.Image) ([]metadata.Record, protocol.Message) {
		return electLeaders(img, m, c.diskStates(img), logs)
	})
}

// electLeaders processes an ElectLeaders request. A null list selects all partitions; the response then lists every
// topic but omits partitions that need no election.
func electLeaders(img *metadata.Image,
	m *protocol.ElectLeadersRequest, s *diskStates, logs replicaLogs,
) ([]metadata.Record, *protocol.ElectLeadersResponse) {
	if m.ElectionType != preferredElection && m.ElectionType != uncleanElection {
		return nil, rejectElectionType(m)
	}
	resp := &protocol.ElectLeadersResponse{ReplicaElectionResults: []protocol.ElectLeadersResponseReplicaElectionResult{}}
	var records []metadata.Record
	add := func(topic string, partitions []int32, quiet bool) {
		result := protocol.ElectLeadersResponseReplicaElectionResult{Topic: topic}
		for _, index := range partitions {
			record, err := electLeader(img, s, topic, index, m.ElectionType, logs)
			if quiet && protocol.CodeOf(err) == int16(protocol.ErrElectionNotNeeded) {
				continue
			}
			if record != nil { // partitions over the limit fail individually, so a retry makes progress
				err = CheckLimit(len(records)+1, MaxRecordsPerRequest, "elections")
			}
			if record != nil && err == nil {
				records = append(records, record)
			}
			code, text := protocol.CodeAndText(err)
			result.PartitionResult = append(result.PartitionResult,
				protocol.ElectLeadersResponsePartitionResult{
					PartitionId: index, ErrorCode: code,
					ErrorMessage: text,
				})
		}
		resp.ReplicaElectionResults = append(resp.ReplicaElectionResults, result)
	}
	if m.TopicPartitions == nil {
		for t := range img.Visible().Topics() {
			add(t.Name, partitionIndexes(t), true)
		}
		return records, resp
	}
	for i := range m.TopicPartitions {
		add(m.TopicPartitions[i].Topic, m.TopicPartitions[i].Partitions, false)
	}
	return records, resp
}

// rejectElectionType fails every listed partition, existing or not, for an unknown election type.
func rejectElectionType(m *protocol.ElectLeadersRequest) *protocol.ElectLeadersResponse {
	resp := &protocol.ElectLeadersResponse{ReplicaElectionResults: []protocol.ElectLeadersResponseReplicaElectionResult{}}
	if m.TopicPartitions != nil && len(m.TopicPartitions) == 0 {
		return resp // an empty request succeeds
	}
	code, text := protocol.CodeAndText(protocol.Reject(protocol.ErrInvalidRequest,
		fmt.Sprintf("Unknown election type %d", m.ElectionType)))
	resp.ErrorCode = code
	for _, t := range m.TopicPartitions {
		result := protocol.ElectLeadersResponseReplicaElectionResult{Topic: t.Topic}
		for _, index := range t.Partitions {
			result.PartitionResult = append(result.PartitionResult,
				protocol.ElectLeadersResponsePartitionResult{
					PartitionId: index, ErrorCode: code,
					ErrorMessage: text,
				})
		}
		resp.ReplicaElectionResults = append(resp.ReplicaElectionResults, result)
	}
	return resp
}

func partitionIndexes(t *metadata.Topic) []int32 {
	out := make([]int32, len(t.Partitions))
	for i := range out {
		out[i] = int32(i)
	}
	return out
}

func electLeader(img *metadata.Image, s *diskStates, topic string, index int32,
	kind int8, logs replicaLogs,
) (metadata.Record, error) {
	t := img.Topic(topic)
	if t == nil {
		return nil, protocol.Reject(protocol.ErrUnknownTopicOrPartition,
			fmt.Sprintf("No such topic as %.255s", topic)) // truncated: repeated for every partition
	}
	if index < 0 || int(index) >= len(t.Partitions) {
		return nil, protocol.Reject(protocol.ErrUnknownTopicOrPartition,
			fmt.Sprintf("No such partition as %s-%d", topic, index))
	}
	p := t.Partitions[index]
	if kind == uncleanElection && allLost(img, t, p, logs) {
		return electEmpty(img, t, p, logs)
	}
	if kind == uncleanElection {
		return electUnclean(img, t, p, logs, false)
	}
	preferred := p.Replicas[0]
	if p.Leader == preferred {
		return nil, protocol.ErrElectionNotNeeded
	}
	if !slices.Contains(p.ISR, preferred) || !alive(img, preferred) {
		return nil, protocol.ErrPreferredLeaderNotAvailable
	}
	if inMaintenance(img, preferred) {
		return nil, protocol.Reject(protocol.ErrPreferredLeaderNotAvailable, fmt.Sprintf("Broker %d is in maintenance.", preferred))
	}
	if s.rejectsWrites(img, p, preferred) {
		return nil, protocol.Reject(protocol.ErrPreferredLeaderNotAvailable, fmt.Sprintf(
			"The disk of broker %d is full, so it would reject produce requests.", preferred))
	}
	return &protocol.PartitionChangeRecord{
		TopicId: t.ID, PartitionId: p.ID,
		Leader: int32(preferred), LeaderRecoveryState: -1,
	}, nil
}

// electUnclean elects the live replica with the longest log for an offline partition. Records that only other
// replicas had are lost. Ties and unknown logs are resolved by uncleanOrder. A log outside the replica's
// assigned directory, as on a volume that returned after it was replaced, is a candidate only if logs has it.
// isLastISRIntact says that the replicas of the last ISR cannot have lost committed records.
func electUnclean(img *metadata.Image, t *metadata.Topic, p *metadata.Partition,
	logs replicaLogs, isLastISRIntact bool,
) (metadata.Record, error) {
	if p.Leader != metadata.NoLeader {
		return nil, protocol.ErrElectionNotNeeded
	}
	candidates := slices.DeleteFunc(liveBrokers(img, uncleanOrder(p)), func(id metadata.BrokerID) bool {
		key := replicaLog{t.ID, p.ID, id}
		return logs[key].unusable || !inOnlineDirOf(img.Broker(id))(p) && !logs.has(key)
	})
	if len(candidates) == 0 {
		return nil, protocol.ErrEligibleLeadersNotAvailable
	}
	if isLastISRIntact {
		candidates = withoutDiverged(t, p, logs, candidates)
	}
	return uncleanLeaderRecord(img, t, p, logs.longest(t.ID, p.ID, candidates)), nil
}

// withoutDiverged removes the candidates whose logs may lack committed records that another candidate has. A replica that had left the
// ISR can end with uncommitted records of a later leader epoch than any committed one, which would make its log the longest. So it stays
// a candidate only if it ends in no later epoch than the longest log of the last ISR, or if that log is empty.
func withoutDiverged(t *metadata.Topic, p *metadata.Partition, logs replicaLogs, candidates []metadata.BrokerID) []metadata.BrokerID {
	outsiders := minus(candidates, slices.Concat(p.ISR, p.ELR, p.LastKnownELR))
	members := minus(candidates, outsiders)
	if len(members) == 0 {
		return candidates
	}
	epochOf := func(id metadata.BrokerID) int32 { return logs.end(replicaLog{t.ID, p.ID, id}).epoch }
	lastEpoch := epochOf(logs.longest(t.ID, p.ID, members))
	return slices.DeleteFunc(candidates, func(id metadata.BrokerID) bool {
		return lastEpoch >= 0 && epochOf(id) > lastEpoch && slices.Contains(outsiders, id)
	})
}

// uncleanOrder returns a partition's replicas in preference order, with two exceptions. The last known ELR comes
// first, because other replicas may have missed a DeleteRecords. Replicas being added come last, because they may
// still be empty.
func uncleanOrder(p *metadata.Partition) []metadata.BrokerID {
	all := slices.Concat(minus(p.Replicas, p.Adding), p.Adding)
	behind := minus(all, p.LastKnownELR)
	return slices.Concat(minus(all, behind), behind)
}

// uncleanLeaderRecord elects next and gives up the records it lacks. Crashed replicas that were compared with it
// stay in the last known ELR, as in electEligible. If next lacks its assigned directory, the partition stops waiting
// for it, and the broker reports the directory of the log that it has or creates.
func uncleanLeaderRecord(img *metadata.Image, t *metadata.Topic, p *metadata.Partition, next metadata.BrokerID) metadata.Record {
	change := &protocol.PartitionChangeRecord{
		TopicId: t.ID, PartitionId: p.ID, Leader: int32(next), Isr: []int32{int32(next)},
		LeaderRecoveryState:    1,
		EligibleLeaderReplicas: []int32{},
		LastKnownElr:           metadata.WireIDs(liveBrokers(img, withOnlineDir(img, p, without(p.LastKnownELR, next)))),
	}
	if dir, _ := p.DirOf(next); dir != metadata.LostDir && !img.Broker(next).HasDir(dir) {
		change.Directories = dirsWith(p, next, metadata.LostDir)
	}
	return change
}

// liveBrokers returns the IDs of those brokers that are alive.
func liveBrokers(img *metadata.Image, ids []metadata.BrokerID) []metadata.BrokerID {
	return slices.DeleteFunc(slices.Clone(ids), func(id metadata.BrokerID) bool { return !alive(img, id) })
}

// allLost reports whether a partition is offline and every replica is alive and has reported its log lost.
func allLost(img *metadata.Image, t *metadata.Topic, p *metadata.Partition, logs replicaLogs) bool {
	return p.Leader == metadata.NoLeader && !slices.ContainsFunc(p.Replicas, func(b metadata.BrokerID) bool {
		dir, _ := p.DirOf(b)
		key := replicaLog{t.ID, p.ID, b}
		return !alive(img, b) || logs.has(key) || dir != metadata.LostDir && !logs[key].missing
	})
}

// electEmpty restarts a partition without records. It fails if a replica has a log that a salvage could make usable.
func electEmpty(img *metadata.Image, t *metadata.Topic, p *metadata.Partition, logs replicaLogs) (metadata.Record, error) {
	for _, id := range p.Replicas {
		if logs[replicaLog{t.ID, p.ID, id}].unusable {
			return nil, protocol.Reject(protocol.ErrEligibleLeadersNotAvailable, fmt.Sprintf(
				"The log on broker %d cannot be opened. `jocko partition recover %s:%d` salvages it.", id, t.Name, p.ID))
		}
	}
	return uncleanLeaderRecord(img, t, p, p.Replicas[0]), nil
}
