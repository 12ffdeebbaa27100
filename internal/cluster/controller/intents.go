package controller

import (
	"fmt"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/cluster/balance"
	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// An intent is a goal in the metadata log, such as "decommission broker 4" (decision 0035). An intent record replaces
// the previous one for its broker or topic, so the functions here copy the current intent and change the copy. They
// must clone a slice before they modify it, because images are immutable.

// newTopicIntent returns the record that lets the balancer manage a new topic. It returns nil for an explicit
// assignment.
func newTopicIntent(id metadata.TopicID, t *protocol.CreateTopicsRequestCreatableTopic) []metadata.Record {
	if len(t.Assignments) > 0 {
		return nil
	}
	// Only -1 is stored: a topic that was created with the default replication factor grows with the cluster.
	factor := min(t.ReplicationFactor, 0)
	return []metadata.Record{&protocol.TopicIntentRecord{TopicId: id, Managed: true, ReplicationFactor: factor}}
}

// pinPartitions returns the record that excludes explicitly assigned partitions from balancing, or nil if they already are.
func pinPartitions(img *metadata.Image, topic metadata.TopicID, partitions []int32) []metadata.Record {
	intent := img.TopicIntent(topic)
	all := slices.Compact(slices.Sorted(slices.Values(slices.Concat(intent.PinnedPartitions, partitions))))
	if !intent.Managed || len(all) == len(intent.PinnedPartitions) {
		return nil
	}
	intent.PinnedPartitions = all
	return []metadata.Record{&intent}
}

// startOperation validates an operation and returns the records that start it. It does not check that its moves are
// possible.
func startOperation(img *metadata.Image, cfg config.Lookup, op *balance.Operation) ([]metadata.Record, error) {
	switch op.Kind {
	case balance.Decommission, balance.Maintenance:
		return startBrokerOperation(img, op)
	case balance.ReplicationFactor:
		return startFactorChange(img, cfg, op)
	case balance.Assignment:
		return startAssignment(img, cfg, op)
	}
	records := []metadata.Record{&protocol.RebalanceRecord{Running: true, ShortenRetention: op.ShortenRetention}}
	for t := range img.Topics() {
		intent := img.TopicIntent(t.ID)
		hasPinned := !intent.Managed || len(intent.PinnedPartitions) > 0
		if op.Unpin && hasPinned {
			intent.Managed = true
			intent.PinnedPartitions = nil
			records = append(records, &intent)
		}
	}
	return records, nil
}

// startBrokerOperation returns the intent that starts a Decommission or Maintenance.
func startBrokerOperation(img *metadata.Image, op *balance.Operation) ([]metadata.Record, error) {
	id := metadata.BrokerID(op.Broker)
	intent := img.BrokerIntent(id)
	if op.Kind == balance.Maintenance {
		if intent.Decommission {
			return nil, protocol.Reject(protocol.ErrInvalidRequest, fmt.Sprintf("Broker %d is being decommissioned.", id))
		}
		intent.Maintenance = true
		return []metadata.Record{&intent}, nil
	}
	if !intent.Decommission && img.Broker(id) != nil && img.RemainingBrokerCount() == 1 {
		return nil, protocol.Reject(protocol.ErrInvalidRequest, fmt.Sprintf("Broker %d is the last broker of the cluster.", id))
	}
	// Maintenance ends, because it would pause the moves.
	intent.Decommission = true
	intent.Maintenance = false
	intent.ShortenRetention = op.ShortenRetention
	if node := img.Node(id); node != nil {
		intent.DirectoryId = node.Directory // distinguishes this node from a later one with the same ID
	}
	return []metadata.Record{&intent}, nil
}

// startFactorChange returns the intent that changes a topic's replication factor. It rejects lowering it below
// min.insync.replicas, because acks=all would then silently wait for fewer replicas than configured.
func startFactorChange(img *metadata.Image, cfg config.Lookup, op *balance.Operation) ([]metadata.Record, error) {
	t := img.Topic(op.Topic)
	if op.ReplicationFactor < 1 && op.ReplicationFactor != -1 {
		return nil, protocol.Reject(protocol.ErrInvalidReplicationFactor, "The replication factor must be at least 1, or -1 for the default.")
	}
	factor := resolveFactor(img, t, cfg, op.ReplicationFactor)
	if n := img.RemainingBrokerCount(); factor > n {
		return nil, protocol.Reject(protocol.ErrInvalidReplicationFactor, fmt.Sprintf(
			"A replication factor of %d needs as many brokers, but the cluster has %d.", factor, n))
	}
	own := config.Inherited{Overrides: img.Config(metadata.Resource{Type: metadata.TopicResource, Name: t.Name}), Broker: cfg}
	lowers := slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return len(targetOf(p)) > factor })
	if minISR := config.ConfiguredMinISR(own); lowers && factor < minISR {
		return nil, protocol.Reject(protocol.ErrPolicyViolation, fmt.Sprintf(
			"A replication factor of %d is below the topic's min.insync.replicas of %d. Lower that config first.", factor, minISR))
	}
	intent := img.TopicIntent(t.ID)
	intent.ReplicationFactor = op.ReplicationFactor
	intent.ChangingReplicationFactor = !hasFactor(t, factor)
	intent.ShortenRetention = op.ShortenRetention && intent.ChangingReplicationFactor
	return []metadata.Record{&intent}, nil
}

// hasFactor reports whether every partition of t has n replicas and is not being reassigned.
func hasFactor(t *metadata.Topic, n int) bool {
	return !slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return len(p.Replicas) != n || isReassigning(p) })
}

// isChangingFactor reports whether a requested change of t's replication factor is unfinished.
func isChangingFactor(img *metadata.Image, cfg config.Lookup, t *metadata.Topic) bool {
	intent := img.TopicIntent(t.ID)
	return intent.ChangingReplicationFactor && !hasFactor(t, resolveFactor(img, t, cfg, intent.ReplicationFactor))
}

// startAssignment returns the records that pin a partition and start its reassignment. Without the pin, the automatic
// goals could move it back.
func startAssignment(img *metadata.Image, cfg config.Lookup, op *balance.Operation) (records []metadata.Record, err error) {
	t := img.Topic(op.Topic)
	if n := defaultFactor(img, t, cfg); metadata.IsInternal(t.Name) && len(op.Replicas) < n {
		return nil, protocol.Reject(protocol.ErrInvalidReplicationFactor, fmt.Sprintf(
			"The partition would grow back to %d replicas. Lower the replication factor of %s first.", n, t.Name))
	}
	change, err := reassign(img, t.Name, &protocol.AlterPartitionReassignmentsRequestReassignablePartition{
		PartitionIndex: op.Partition, Replicas: append([]int32{}, op.Replicas...), // nil would cancel (KIP-455)
	}, true, cfg)
	if err != nil {
		return nil, err
	}
	intent := img.TopicIntent(t.ID)
	if pinned := pinPartitions(img, t.ID, []int32{op.Partition}); pinned != nil {
		intent = *pinned[0].(*protocol.TopicIntentRecord)
		records = pinned
	}
	if op.ShortenRetention && !slices.Contains(intent.ShortenRetentionPartitions, op.Partition) {
		intent.ShortenRetentionPartitions = append(slices.Clone(intent.ShortenRetentionPartitions), op.Partition)
		records = []metadata.Record{&intent} // it includes the pin
	}
	if change != nil {
		records = append(records, change)
	}
	return records, nil
}

// cancelOperation returns the records that end an operation and revert its running moves. Finished moves stay.
func cancelOperation(img *metadata.Image, cfg config.Lookup, op *balance.Operation, running []balance.Move) (records []metadata.Record, err error) {
	id := metadata.BrokerID(op.Broker)
	switch intent := img.BrokerIntent(id); {
	case op.Kind == balance.Decommission && intent.Decommission:
		records = append(records, &protocol.BrokerIntentRecord{BrokerId: op.Broker})
		if node := img.Node(id); node != nil && node.NoVote && img.Load(id).Replicas == 0 { // retireBroker took its vote
			eligible := *node
			eligible.NoVote = false
			records = append(records, eligible.Record())
		}
	case op.Kind == balance.Maintenance && intent.Maintenance:
		records = append(records, &protocol.BrokerIntentRecord{BrokerId: op.Broker})
	case op.Kind == balance.Rebalance && img.Rebalance().Running:
		records = append(records, &protocol.RebalanceRecord{Canceled: true})
	case op.Kind == balance.ReplicationFactor && isChangingFactor(img, cfg, img.Topic(op.Topic)):
		intent := img.TopicIntent(img.Topic(op.Topic).ID)
		intent.ReplicationFactor = 0
		intent.ChangingReplicationFactor = false
		intent.ShortenRetention = false
		records = append(records, &intent)
	case op.Kind != balance.Rebalance && op.Kind != balance.Assignment:
		return nil, nil // it is not active, so the running moves belong to something else
	}
	for _, m := range running {
		// A request without replicas cancels the reassignment (KIP-455).
		cancel := &protocol.AlterPartitionReassignmentsRequestReassignablePartition{PartitionIndex: m.Partition}
		r, err := reassign(img, m.Topic, cancel, true, cfg)
		if err != nil && op.Kind == balance.Assignment {
			return nil, err
		}
		if r != nil { // otherwise it has finished, or must finish because the new replica is needed for min.insync.replicas
			records = append(records, r)
		}
	}
	return records, nil
}

// updateIntents returns the records that follow from finished moves. rebalanced means that no move is left. Consent to
// shorten retention ends with the moves that it was given for, so that later moves need their own.
func (b *balancer) updateIntents(img *metadata.Image, cfg config.Lookup, rebalanced bool) (records []metadata.Record) {
	if rebalanced && img.Rebalance().Running {
		records = append(records, &protocol.RebalanceRecord{})
	}
	for r := range img.TopicIntents() {
		if !hasRequestedMoves(r) {
			continue
		}
		t := img.TopicByID(r.TopicId)
		next := *r
		next.ChangingReplicationFactor = isChangingFactor(img, cfg, t)
		next.ShortenRetention = r.ShortenRetention && next.ChangingReplicationFactor
		next.ShortenRetentionPartitions = slices.DeleteFunc(slices.Clone(r.ShortenRetentionPartitions), func(id int32) bool {
			return !isReassigning(t.Partitions[id])
		})
		if next.ChangingReplicationFactor != r.ChangingReplicationFactor ||
			len(next.ShortenRetentionPartitions) < len(r.ShortenRetentionPartitions) {
			records = append(records, &next)
		}
	}
	for r := range img.BrokerIntents() {
		records = append(records, b.retireBroker(img, r)...)
	}
	return records
}

// hasRequestedMoves reports whether an intent has state that must be cleared when its moves have finished.
func hasRequestedMoves(r *protocol.TopicIntentRecord) bool {
	return r.ChangingReplicationFactor || len(r.ShortenRetentionPartitions) > 0
}

// retireBroker returns the next step for a decommissioned broker that has no replicas left: it loses its vote, and is
// removed once it has stopped. The intent stays, so that the node receives no replicas if a supervisor restarts it.
//
// Each step follows from the image, so a new controller continues where the last one stopped. The vote goes before the
// membership, so a removed node is never a voter.
func (b *balancer) retireBroker(img *metadata.Image, intent *protocol.BrokerIntentRecord) (records []metadata.Record) {
	id := metadata.BrokerID(intent.BrokerId)
	node := img.Node(id)
	drained := img.Load(id).Replicas == 0
	isOtherNode := node != nil && node.Directory != intent.DirectoryId
	since, isDown := b.downSince[id]
	switch {
	case !intent.Decommission:
		return nil
	case isOtherNode && drained:
		// A new node has taken the ID, and may receive replicas.
		return []metadata.Record{&protocol.BrokerIntentRecord{BrokerId: intent.BrokerId}}
	case isOtherNode: // its disk was replaced in the meantime
		replaced := *intent
		replaced.DirectoryId = node.Directory
		return []metadata.Record{&replaced}
	case !drained:
		return nil
	case node != nil && !node.NoVote:
		barred := *node
		barred.NoVote = true
		return []metadata.Record{barred.Record()}
	case !isDown || time.Since(since) < removalDelay || b.t.c.isVoter(id) || img.Broker(id) == nil || !img.Broker(id).Fenced:
		return nil
	}
	records, _ = unregisterBroker(img, id) // it is registered
	if node != nil {
		records = append(records, &protocol.RemoveNodeRecord{NodeId: intent.BrokerId})
	}
	return records
}

// isVoter reports whether a node is a voter of the metadata quorum.
func (c *Controller) isVoter(id metadata.BrokerID) bool {
	return c.Quorum != nil && slices.ContainsFunc(c.Quorum().Voters, func(m metadata.QuorumMember) bool { return m.ID == id })
}

// listBrokers returns the IDs of the registered brokers whose intent matches. The result is not nil.
func listBrokers(img *metadata.Image, match func(*protocol.BrokerIntentRecord) bool) []int32 {
	ids := []int32{}
	for r := range img.BrokerIntents() {
		if match(r) && img.Broker(metadata.BrokerID(r.BrokerId)) != nil {
			ids = append(ids, r.BrokerId)
		}
	}
	return ids
}
