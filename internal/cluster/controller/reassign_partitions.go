package controller

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// AlterPartitionReassignments starts or cancels partition reassignments (KIP-455).
func (c *Client) AlterPartitionReassignments(ctx context.Context,
	m *protocol.AlterPartitionReassignmentsRequest,
) *protocol.AlterPartitionReassignmentsResponse {
	resp, err := send[*protocol.AlterPartitionReassignmentsResponse](ctx, c, m, m.TimeoutMs)
	if err != nil {
		return rejectReassignments(m, err)
	}
	return resp
}

func (c *Controller) handleAlterReassignments(ctx context.Context, _ metadata.BrokerID, request protocol.Message,
) (protocol.Message, error) {
	m := request.(*protocol.AlterPartitionReassignmentsRequest)
	if err := CheckRequestSize(m); err != nil { // the limits of the forwarding broker may differ
		return nil, err
	}
	if len(m.Operation) > 0 {
		return c.servePreviousChange(ctx, m)
	}
	return submitRequest(ctx, c, func(img *metadata.Image) ([]metadata.Record, protocol.Message) {
		return alterPartitionReassignments(img, m, c.Broker(img))
	})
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

// alterPartitionReassignments processes an AlterPartitionReassignments request. The partitions that it assigns are
// pinned.
func alterPartitionReassignments(img *metadata.Image,
	m *protocol.AlterPartitionReassignmentsRequest, broker config.Lookup) ([]metadata.Record,
	*protocol.AlterPartitionReassignmentsResponse,
) {
	resp := &protocol.AlterPartitionReassignmentsResponse{
		AllowReplicationFactorChange: m.AllowReplicationFactorChange,
		Responses:                    []protocol.AlterPartitionReassignmentsResponseReassignableTopicResponse{},
	}
	var records []metadata.Record
	assigned := make(map[string][]int32)
	for i := range m.Topics {
		t := &m.Topics[i]
		out := protocol.AlterPartitionReassignmentsResponseReassignableTopicResponse{Name: t.Name}
		for j := range t.Partitions {
			q := &t.Partitions[j]
			record, err := reassign(img, t.Name, q, m.AllowReplicationFactorChange, broker)
			if record != nil {
				records = append(records, record)
			}
			if err == nil {
				assigned[t.Name] = append(assigned[t.Name], q.PartitionIndex)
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
	for _, name := range slices.Sorted(maps.Keys(assigned)) {
		records = append(records, pinPartitions(img, img.Topic(name).ID, assigned[name])...)
	}
	return records, resp
}

// reassign returns the record that starts a reassignment, or nil if nothing changes. A null replica list cancels the
// reassignment in progress. Old and new replicas coexist until all target replicas are in the ISR; see
// completeReassignments.
//
// The latest request wins: replicas added only by an earlier reassignment are removed immediately.
func reassign(img *metadata.Image, topic string,
	q *protocol.AlterPartitionReassignmentsRequestReassignablePartition,
	allowChange bool, broker config.Lookup,
) (metadata.Record, error) {
	t := img.Topic(topic)
	if t == nil {
		return nil, protocol.Reject(protocol.ErrUnknownTopicOrPartition,
			fmt.Sprintf("Unable to find a topic named %.255s.", topic)) // truncated: repeated for every partition
	}
	if q.PartitionIndex < 0 || int(q.PartitionIndex) >= len(t.Partitions) {
		return nil, protocol.Reject(protocol.ErrUnknownTopicOrPartition,
			fmt.Sprintf("Unable to find partition %s:%d.", topic, q.PartitionIndex))
	}
	p := t.Partitions[q.PartitionIndex]
	target, err := targetReplicas(img, p, q.Replicas, allowChange)
	if err != nil {
		return nil, err
	}
	return startReassignment(img, t, p, target, broker)
}

// startReassignment is reassign for a validated target.
func startReassignment(img *metadata.Image, t *metadata.Topic, p *metadata.Partition, target []metadata.BrokerID,
	broker config.Lookup,
) (metadata.Record, error) {
	before := minus(p.Replicas, p.Adding)
	adding, removing := minus(target, before), minus(before, target)
	replicas := slices.Concat(target, removing)
	if slices.Equal(replicas, p.Replicas) && len(adding) == len(p.Adding) &&
		len(removing) == len(p.Removing) {
		return nil, nil
	}
	change := setReplicas(img, p, replicas)
	if change == nil {
		return nil, protocol.Reject(protocol.ErrInvalidReplicaAssignment,
			"The reassignment would remove all in-sync replicas.")
	}
	if err := checkMinCopies(p, replicas, minISR(img, t, p, broker)); err != nil {
		return nil, err
	}
	change.TopicId = t.ID
	change.AddingReplicas, change.RemovingReplicas = metadata.WireIDs(adding), metadata.WireIDs(removing)
	return change, nil
}

// checkMinCopies rejects a replica list that leaves fewer than minCopies copies of the committed records. A replica
// being added counts toward min.insync.replicas as soon as it joins the ISR.
func checkMinCopies(p *metadata.Partition, replicas []metadata.BrokerID, minCopies int) error {
	have := slices.Compact(slices.Sorted(slices.Values(slices.Concat(p.ISR, p.ELR, p.LastKnownELR))))
	removed := minus(have, replicas)
	if len(removed) == 0 || len(have)-len(removed) >= minCopies {
		return nil
	}
	return protocol.Reject(protocol.ErrInvalidReplicaAssignment, fmt.Sprintf("Without the new replicas %v, acknowledged "+
		"records would have fewer copies than min.insync.replicas. Keep them in the list, or lower that config.", removed))
}

// targetReplicas validates and returns the requested replicas. For nil ids it returns the replicas from before the
// reassignment.
func targetReplicas(img *metadata.Image, p *metadata.Partition, ids []int32,
	allowChange bool,
) ([]metadata.BrokerID, error) {
	if ids == nil {
		if !isReassigning(p) {
			return nil, protocol.ErrNoReassignmentInProgress
		}
		return minus(p.Replicas, p.Adding), nil
	}
	target, err := checkReplicas(img, ids, p.Replicas)
	if current := len(p.Replicas) - len(p.Removing); err == nil && !allowChange && len(target) != current {
		err = protocol.Reject(protocol.ErrInvalidReplicationFactor,
			fmt.Sprintf("The replication factor is changed from %d to %d", current, len(target)))
	}
	return target, err
}

func isReassigning(p *metadata.Partition) bool { return len(p.Adding)+len(p.Removing) > 0 }

// targetOf returns the replicas that p has once its reassignment, if any, has finished. The caller must not modify them.
func targetOf(p *metadata.Partition) []metadata.BrokerID {
	if len(p.Removing) == 0 {
		return p.Replicas
	}
	return minus(p.Replicas, p.Removing)
}

// completeReassignments returns the records that complete reassignments whose target replicas are all in the ISR. It
// examines the partitions in changes; next is the image after those changes.
func completeReassignments(next *metadata.Image, changes []metadata.Record) (records []metadata.Record) {
	seen := make(map[*metadata.Partition]bool)
	for _, r := range changes {
		r, ok := r.(*protocol.PartitionChangeRecord)
		if !ok {
			continue
		}
		t := next.TopicByID(r.TopicId)
		if t == nil || int(r.PartitionId) >= len(t.Partitions) {
			continue
		}
		p := t.Partitions[r.PartitionId]
		target := targetOf(p)
		if !isReassigning(p) || seen[p] || p.Leader == metadata.NoLeader || len(minus(target, p.ISR)) > 0 {
			continue
		}
		seen[p] = true
		change := setReplicas(next, p, target)
		if change == nil || change.Leader == int32(metadata.NoLeader) {
			continue // the target replicas are shutting down
		}
		change.TopicId = t.ID
		records = append(records, change)
	}
	return records
}

// setReplicas replaces a partition's replica list and clears its adding and removing lists. Dropped replicas leave
// the ISR and ELR. It returns nil if no remaining replica would have the committed records.
//
// Dropping a replica bumps the leader epoch even if the leader stays, so that the leader discards its state for that
// replica.
func setReplicas(img *metadata.Image, p *metadata.Partition,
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
	removed := minus(p.Replicas, replicas)
	if len(removed) == 0 {
		return change
	}
	isr, elr := minus(p.ISR, removed), minus(p.ELR, removed)
	if len(isr) == 0 && (len(p.ISR) > 0 || len(elr) == 0) {
		return nil
	}
	change.Isr = metadata.WireIDs(isr)
	change.Leader = int32(p.Leader)
	if len(elr) < len(p.ELR) {
		change.EligibleLeaderReplicas = metadata.WireIDs(elr)
	}
	if last := minus(p.LastKnownELR, removed); len(last) < len(p.LastKnownELR) {
		change.LastKnownElr = metadata.WireIDs(last)
	}
	if slices.Contains(removed, p.Leader) {
		change.Leader = int32(firstAlive(img, &metadata.Partition{Replicas: replicas}, isr))
	}
	return change
}

// minus returns the IDs that are not in others, in their original order.
func minus(ids, others []metadata.BrokerID) []metadata.BrokerID {
	return slices.DeleteFunc(slices.Clone(ids), func(id metadata.BrokerID) bool {
		return slices.Contains(others, id)
	})
}

// ListPartitionReassignments lists the reassignments in progress in img.
func ListPartitionReassignments(img *metadata.Image,
	m *protocol.ListPartitionReassignmentsRequest,
) *protocol.ListPartitionReassignmentsResponse {
	resp := &protocol.ListPartitionReassignmentsResponse{Topics: []protocol.ListPartitionReassignmentsResponseOngoingTopicReassignment{}}
	add := func(t *metadata.Topic, indexes []int32) {
		var ongoing []protocol.ListPartitionReassignmentsResponseOngoingPartitionReassignment
		for _, i := range indexes {
			if i < 0 || int(i) >= len(t.Partitions) {
				continue
			}
			if p := t.Partitions[i]; len(p.Adding)+len(p.Removing) > 0 {
				ongoing = append(ongoing, protocol.ListPartitionReassignmentsResponseOngoingPartitionReassignment{
					PartitionIndex: i, Replicas: metadata.WireIDs(p.Replicas),
					AddingReplicas:   metadata.WireIDs(p.Adding),
					RemovingReplicas: metadata.WireIDs(p.Removing),
				})
			}
		}
		if len(ongoing) > 0 {
			resp.Topics = append(resp.Topics,
				protocol.ListPartitionReassignmentsResponseOngoingTopicReassignment{
					Name:       t.Name,
					Partitions: ongoing,
				})
		}
	}
	if m.Topics == nil {
		for t := range img.Visible().Topics() {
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
