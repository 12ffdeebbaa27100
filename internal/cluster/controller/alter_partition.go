package controller

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// BrokerEpoch returns this broker's registration epoch, or -1 before it has registered.
func (c *Client) BrokerEpoch() int64 { return c.epoch.Load() }

// AlterPartition proposes ISR changes for partitions that this broker leads (KIP-497). It does not retry, because
// the proposals may be stale by then. After any error other than rpc.ErrUnreachable the outcome is unknown: the
// changes may have been committed, or may still be.
func (c *Client) AlterPartition(ctx context.Context,
	m *protocol.AlterPartitionRequest,
) (*protocol.AlterPartitionResponse, error) {
	m.BrokerId, m.BrokerEpoch = int32(c.store.Self()), c.epoch.Load()
	resp, err := c.call(ctx, c.active(), m)
	if err != nil {
		return nil, err
	}
	return resp.Message.(*protocol.AlterPartitionResponse), nil
}

// alterPartitions processes an AlterPartition request.
func alterPartitions(img *metadata.Image,
	m *protocol.AlterPartitionRequest,
) ([]metadata.Record, *protocol.AlterPartitionResponse) {
	resp := &protocol.AlterPartitionResponse{}
	if _, err := registeredBroker(img, m.BrokerId, m.BrokerEpoch); err != nil {
		resp.ErrorCode = protocol.CodeOf(err)
		return nil, resp
	}
	var records []metadata.Record
	for i := range m.Topics {
		t := img.TopicByID(m.Topics[i].TopicId)
		out := protocol.AlterPartitionResponseTopicData{TopicId: m.Topics[i].TopicId}
		for j := range m.Topics[i].Partitions {
			q := &m.Topics[i].Partitions[j]
			r, err := alterPartition(img, t, metadata.BrokerID(m.BrokerId), q)
			if r != nil {
				records = append(records, r)
			}
			out.Partitions = append(out.Partitions, protocol.AlterPartitionResponsePartitionData{
				PartitionIndex: q.PartitionIndex, ErrorCode: protocol.CodeOf(err),
			})
		}
		resp.Topics = append(resp.Topics, out)
	}
	return records, resp
}

// alterPartition validates the ISR that a leader proposes and returns the record that applies it. t is nil if the
// topic does not exist.
//
// A proposal is valid only in the partition epoch in which it was made, so any change the leader has not seen
// invalidates it, and a duplicate is applied only once.
func alterPartition(img *metadata.Image, t *metadata.Topic, leader metadata.BrokerID,
	q *protocol.AlterPartitionRequestPartitionData,
) (metadata.Record, error) {
	if t == nil {
		return nil, protocol.ErrUnknownTopicId
	}
	if q.PartitionIndex < 0 || int(q.PartitionIndex) >= len(t.Partitions) {
		return nil, protocol.ErrUnknownTopicOrPartition
	}
	p := t.Partitions[q.PartitionIndex]
	switch epoch := int32(p.LeaderEpoch); {
	case q.LeaderEpoch > epoch || q.PartitionEpoch > p.PartitionEpoch: // there is a newer controller
		return nil, protocol.ErrNotController
	case q.LeaderEpoch < epoch:
		return nil, protocol.ErrFencedLeaderEpoch
	case leader != p.Leader:
		return nil, protocol.ErrInvalidRequest
	case q.PartitionEpoch < p.PartitionEpoch:
		return nil, protocol.ErrInvalidUpdateVersion
	}
	isr, err := proposedISR(img, p, q)
	if err != nil {
		return nil, err
	}
	change := &protocol.PartitionChangeRecord{
		TopicId: t.ID, PartitionId: p.ID, Leader: unchangedLeader, Isr: isr, LeaderRecoveryState: 0,
		EligibleLeaderReplicas: []int32{},
	}
	for _, id := range slices.Concat(p.ELR, p.ISR) { // a removed replica has everything committed so far
		if !slices.Contains(isr, int32(id)) {
			change.EligibleLeaderReplicas = append(change.EligibleLeaderReplicas, int32(id))
		}
	}
	return change, nil
}

// proposedISR validates and returns the ISR of a proposal. It must consist of replicas and include the leader, and
// each member must be alive in the broker epoch that the leader reports (KIP-841, KIP-903). A replica in a failed
// log directory cannot join: the leader cannot detect the failure on an idle partition.
func proposedISR(img *metadata.Image, p *metadata.Partition,
	q *protocol.AlterPartitionRequestPartitionData,
) ([]int32, error) {
	isr := make([]int32, 0, len(q.NewIsrWithEpochs))
	for _, b := range q.NewIsrWithEpochs {
		if !p.HasReplica(metadata.BrokerID(b.BrokerId)) || slices.Contains(isr, b.BrokerId) {
			return nil, protocol.ErrInvalidRequest
		}
		isr = append(isr, b.BrokerId)
	}
	if q.LeaderRecoveryState != 0 || !slices.Contains(isr, int32(p.Leader)) {
		return nil, protocol.ErrInvalidRequest
	}
	for _, b := range q.NewIsrWithEpochs {
		id := metadata.BrokerID(b.BrokerId)
		known := img.Broker(id)
		isNew := !slices.Contains(p.ISR, id)
		if id != p.Leader && !alive(img, id) || isNew && !img.CanJoinISR(p, id, b.BrokerEpoch) ||
			b.BrokerEpoch >= 0 && known.Epoch != b.BrokerEpoch {
			return nil, protocol.ErrIneligibleReplica
		}
	}
	return isr, nil
}
