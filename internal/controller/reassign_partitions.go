package controller

import (
	"context"
	"fmt"
	"slices"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// AlterPartitionReassignments begins to move partitions to other replicas, or ends that (KIP-455).
func (c *Client) AlterPartitionReassignments(ctx context.Context,
	m *protocol.AlterPartitionReassignmentsRequest,
) *protocol.AlterPartitionReassignmentsResponse {
	resp, err := send[*protocol.AlterPartitionReassignmentsResponse](ctx, c, m, m.TimeoutMs)
	if err != nil {
		return rejectReassignments(m, err)
	}
	return resp
}

func rejectReassignments(m *protocol.AlterPartitionReassignmentsRequest,
	err error,
) *protocol.AlterPartitionReassignmentsResponse {
	code, text := protocol.CodeAndText(err)
	return &protocol.AlterPartitionReassignmentsResponse{
		AllowReplicationFactorChange: m.AllowReplicationFactorChange, ErrorCode: code,
		ErrorMessage: text,
		Responses:    []protocol.AlterPartitionReassignmentsResponseReassignableTopicResponse{},
	}
}

func (c *Controller) decideReassignments(img *metadata.Image,
	m *protocol.AlterPartitionReassignmentsRequest,
) ([]metadata.Record, *protocol.AlterPartitionReassignmentsResponse) {
	return alterPartitionReassignments(img, m, c.Broker(img))
}

// alterPartitionReassignments decides on an AlterPartitionReassignments request.
func alterPartitionReassignments(img *metadata.Image,
	m *protocol.AlterPartitionReassignmentsRequest, broker config.Lookup) ([]metadata.Record,
	*protocol.AlterPartitionReassignmentsResponse,
) {
	resp := &protocol.AlterPartitionReassignmentsResponse{
		AllowReplicationFactorChange: m.AllowReplicationFactorChange,
		Responses:                    []protocol.AlterPartitionReassignmentsResponseReassignableTopicResponse{},
	}
	var records []metadata.Record
	for i := range m.Topics {
		t := &m.Topics[i]
		out := protocol.AlterPartitionReassignmentsResponseReassignableTopicResponse{Name: t.Name}
		for j := range t.Partitions {
			q := &t.Partitions[j]
			record, err := reassign(img, t.Name, q, m.AllowReplicationFactorChange, broker)
			if record != nil {
				records = append(records, record)
			}
			code, text := protocol.CodeAndText(err)
			out.Partitions = append(out.Partitions,
				protocol.AlterPartitionReassignmentsResponseReassignablePartitionResponse{
					PartitionIndex: q.PartitionIndex, ErrorCode: code, ErrorMessage: text,
				})
		}
		resp.Responses = append(resp.Responses, out)
	}
	if err := checkRecords(len(records), encodedSize(records)); err != nil {
		return nil, rejectReassignments(m, err)
	}
	return records, resp
}

// reassign begins to move a partition to other replicas, nil where nothing changes. Null replicas end
// what is under way: the partition stays where it was. Replicas that are to be added or removed are
// beside the others until every wanted one is in sync, see finishMoves.
//
// What is asked last counts: replicas that only an earlier reassignment wanted go at once.
func reassign(img *metadata.Image, topic string,
	q *protocol.AlterPartitionReassignmentsRequestReassignablePartition,
	allowChange bool, broker config.Lookup,
) (metadata.Record, error) {
	t := img.Topic(topic)
	if t == nil {
		return nil, protocol.Refuse(protocol.ErrUnknownTopicOrPartition,
			fmt.Sprintf("Unable to find a topic named %.255s.", topic)) // truncated: repeated for every partition
	}
	if q.PartitionIndex < 0 || int(q.PartitionIndex) >= len(t.Partitions) {
		return nil, protocol.Refuse(protocol.ErrUnknownTopicOrPartition,
			fmt.Sprintf("Unable to find partition %s:%d.", topic, q.PartitionIndex))
	}
	p := t.Partitions[q.PartitionIndex]
	target, err := wantedReplicas(img, p, q.Replicas, allowChange)
	if err != nil {
		return nil, err
	}
	before := minus(p.Replicas, p.Adding)
	adding, removing := minus(target, before), minus(before, target)
	replicas := slices.Concat(target, removing)
	if slices.Equal(replicas, p.Replicas) && len(adding) == len(p.Adding) &&
		len(removing) == len(p.Removing) {
		return nil, nil
	}
	change := regroup(img, p, replicas)
	if change == nil {
		return nil, protocol.Refuse(protocol.ErrInvalidReplicaAssignment,
			"The replicas that are in sync would all be removed.")
	}
	if err := checkCopies(p, replicas, minISR(img, t, p, broker)); err != nil {
		return nil, err
	}
	change.TopicId = t.ID
	change.AddingReplicas, change.RemovingReplicas = metadata.WireIDs(adding), metadata.WireIDs(removing)
	return change, nil
}

// checkCopies refuses a list of replicas that leaves fewer copies of the committed records than were promised. A
// replica that is being added counts for min.insync.replicas as soon as it is in sync.
func checkCopies(p *metadata.Partition, replicas []metadata.BrokerID, promised int) error {
	have := slices.Compact(slices.Sorted(slices.Values(slices.Concat(p.ISR, p.ELR, p.LastKnownELR))))
	gone := minus(have, replicas)
	if len(gone) == 0 || len(have)-len(gone) >= promised {
		return nil
	}
	return protocol.Refuse(protocol.ErrInvalidReplicaAssignment, fmt.Sprintf("Without the new replicas %v, acknowledged "+
		"records would have fewer copies than min.insync.replicas. Keep them in the list, or lower that config.", gone))
}

// wantedReplicas checks the replicas that a request gives a partition; nil are those that it had before
// it began to move.
func wantedReplicas(img *metadata.Image, p *metadata.Partition, ids []int32,
	allowChange bool,
) ([]metadata.BrokerID, error) {
	if ids == nil {
		if !isMoving(p) {
			return nil, protocol.ErrNoReassignmentInProgress
		}
		return minus(p.Replicas, p.Adding), nil
	}
	target, err := checkReplicas(img, ids)
	if now := len(p.Replicas) - len(p.Removing); err == nil && !allowChange && len(target) != now {
		err = protocol.Refuse(protocol.ErrInvalidReplicationFactor,
			fmt.Sprintf("The replication factor is changed from %d to %d", now, len(target)))
	}
	return target, err
}

func isMoving(p *metadata.Partition) bool { return len(p.Adding)+len(p.Removing) > 0 }

// finishMoves returns the ends of reassignments that a decision has made possible, in the image after
// it: every wanted replica is in sync, so the others go.
func finishMoves(next *metadata.Image, decided []metadata.Record) (records []metadata.Record) {
	seen := make(map[*metadata.Partition]bool)
	for _, r := range decided {
		r, ok := r.(*protocol.PartitionChangeRecord)
		if !ok {
			continue
		}
		t := next.TopicByID(r.TopicId)
		if t == nil || int(r.PartitionId) >= len(t.Partitions) {
			continue
		}
		p := t.Partitions[r.PartitionId]
		target := minus(p.Replicas, p.Removing)
		if !isMoving(p) || seen[p] || p.Leader == metadata.NoLeader || len(minus(target, p.ISR)) > 0 {
			continue
		}
		seen[p] = true
		change := regroup(next, p, target)
		if change == nil || change.Leader == int32(metadata.NoLeader) {
			continue // they are about to stop
		}
		change.TopicId = t.ID
		records = append(records, change)
	}
	return records
}

// regroup gives a partition another list of replicas, of which none is to be added or removed. Those
// that aren't in it lose their part in everything. It returns nil if nobody would be left who has what
// was committed.
//
// Where a replica goes, the leader epoch is another one, even with the same leader: nothing that the
// leader knew of it counts any more.
func regroup(img *metadata.Image, p *metadata.Partition,
	replicas []metadata.BrokerID,
) *protocol.PartitionChangeRecord {
	change := &protocol.PartitionChangeRecord{
		PartitionId: p.ID, Leader: unchangedLeader, LeaderRecoveryState: -1,
		Replicas: metadata.WireIDs(replicas), AddingReplicas: []int32{}, RemovingReplicas: []int32{},
	}
	for _, id := range replicas {
		dir, ok := p.DirOf(id)
		if !ok {
			dir = onlyDir(img, id)
		}
		change.Directories = append(change.Directories, dir)
	}
	gone := minus(p.Replicas, replicas)
	if len(gone) == 0 {
		return change
	}
	isr, elr := minus(p.ISR, gone), minus(p.ELR, gone)
	if len(isr) == 0 && (len(p.ISR) > 0 || len(elr) == 0) {
		return nil
	}
	change.Isr, change.Leader = metadata.WireIDs(isr), int32(p.Leader)
	if len(elr) < len(p.ELR) {
		change.EligibleLeaderReplicas = metadata.WireIDs(elr)
	}
	if last := minus(p.LastKnownELR, gone); len(last) < len(p.LastKnownELR) {
		change.LastKnownElr = metadata.WireIDs(last)
	}
	if slices.Contains(gone, p.Leader) {
		change.Leader = int32(firstAlive(img, &metadata.Partition{Replicas: replicas}, isr))
	}
	return change
}

// minus are the ids that others lack, in their order.
func minus(ids, others []metadata.BrokerID) []metadata.BrokerID {
	return slices.DeleteFunc(slices.Clone(ids), func(id metadata.BrokerID) bool {
		return slices.Contains(others, id)
	})
}

// ListPartitionReassignments lists the reassignments under way in an image.
func ListPartitionReassignments(img *metadata.Image,
	m *protocol.ListPartitionReassignmentsRequest,
) *protocol.ListPartitionReassignmentsResponse {
	resp := &protocol.ListPartitionReassignmentsResponse{Topics: []protocol.ListPartitionReassignmentsResponseOngoingTopicReassignment{}}
	add := func(t *metadata.Topic, indexes []int32) {
		var moving []protocol.ListPartitionReassignmentsResponseOngoingPartitionReassignment
		for _, i := range indexes {
			if i < 0 || int(i) >= len(t.Partitions) {
				continue
			}
			if p := t.Partitions[i]; len(p.Adding)+len(p.Removing) > 0 {
				moving = append(moving, protocol.ListPartitionReassignmentsResponseOngoingPartitionReassignment{
					PartitionIndex: i, Replicas: metadata.WireIDs(p.Replicas),
					AddingReplicas:   metadata.WireIDs(p.Adding),
					RemovingReplicas: metadata.WireIDs(p.Removing),
				})
			}
		}
		if len(moving) > 0 {
			resp.Topics = append(resp.Topics,
				protocol.ListPartitionReassignmentsResponseOngoingTopicReassignment{
					Name:       t.Name,
					Partitions: moving,
				})
		}
	}
	if m.Topics == nil {
		for t := range img.Topics() {
			add(t, partitionIndexes(t))
		}
		return resp
	}
	for i := range m.Topics {
		if t := img.Topic(m.Topics[i].Name); t != nil {
			add(t, m.Topics[i].PartitionIndexes)
		}
	}
	return resp
}
