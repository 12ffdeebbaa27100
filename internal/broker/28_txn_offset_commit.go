package broker

import (
	"context"
	"errors"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/coordinator/txn"
	"github.com/travisjeffery/jocko/internal/protocol"
	"github.com/travisjeffery/jocko/internal/protocol/record"
	"github.com/travisjeffery/jocko/internal/storage/commitlog"
)

// TxnOffsetCommit (key 28)
//
//   - Commits a group's offsets within a transaction; they take effect when it commits. Group errors are as in
//     OffsetCommit, except that a stale epoch is ILLEGAL_GENERATION before v6.
//   - Before v5, the group's partition of __consumer_offsets must have been added with AddOffsetsToTxn, which is
//     verified. v5 adds it implicitly.
//   - v6 supports member epochs: STALE_MEMBER_EPOCH, and GROUP_ID_NOT_FOUND for a member of an unknown group.
//
// v2 leader epoch. v3 flexible, members. v5 transactions version 2 (KIP-890). v6 topic IDs (KIP-1319).
func (b *Broker) txnOffsetCommit(ctx context.Context, rq *Request,
	m *protocol.TxnOffsetCommitRequest,
) *protocol.TxnOffsetCommitResponse {
	resp := &protocol.TxnOffsetCommitResponse{Topics: make([]protocol.TxnOffsetCommitResponseTopic,
		0, len(m.Topics))}
	p := producer(m.ProducerId, m.ProducerEpoch)
	r := &group.CommitRequest{
		Group: m.GroupId, Member: m.MemberId, Instance: m.GroupInstanceId,
		Epoch: m.GenerationIdOrMemberEpoch, RetentionMs: -1,
		Txn: &coordinator.Txn{ProducerID: p.ID, ProducerEpoch: p.Epoch},
	}
	c := commitBatch{request: r, authErr: rq.check(toWriteTxnID, m.TransactionalId)}
	if c.authErr == nil {
		c.authErr = rq.check(toReadGroup, m.GroupId)
	}
	for i := range m.Topics {
		t := &m.Topics[i]
		topic, err := b.committedTopic(rq, 6, t.Name, t.TopicId)
		err = c.authorize(rq, topic, t.Name, err)
		if err == nil && len(t.Partitions) == 0 {
			continue
		}
		c.anyRejected = c.anyRejected || err != nil
		out := protocol.TxnOffsetCommitResponseTopic{
			Name: t.Name, TopicId: t.TopicId,
			Partitions: make([]protocol.TxnOffsetCommitResponsePartition, len(t.Partitions)),
		}
		for j := range t.Partitions {
			p := &t.Partitions[j]
			out.Partitions[j].PartitionIndex = p.PartitionIndex
			c.add(b, topic, err, &out.Partitions[j].ErrorCode, group.Commit{
				Partition: p.PartitionIndex, Offset: p.CommittedOffset,
				LeaderEpoch: p.CommittedLeaderEpoch, Metadata: p.CommittedMetadata,
			})
		}
		resp.Topics = append(resp.Topics, out)
	}
	b.commitInTxn(ctx, rq, m, r, c.codes)
	if c.anyRejected {
		resp.Topics = mergeTopics(resp.Topics, txnCommitTopicKey, mergeTxnCommitTopic)
	}
	return resp
}

func txnCommitTopicKey(t *protocol.TxnOffsetCommitResponseTopic) topicName {
	return topicName{t.Name, t.TopicId}
}

func mergeTxnCommitTopic(into, from *protocol.TxnOffsetCommitResponseTopic) {
	into.Partitions = append(into.Partitions, from.Partitions...)
}

// commitInTxn verifies the transaction, commits the offsets and fills in their error codes.
func (b *Broker) commitInTxn(ctx context.Context, rq *Request, m *protocol.TxnOffsetCommitRequest,
	r *group.CommitRequest, codes []*int16,
) {
	if len(codes) == 0 {
		return
	}
	var err error
	if r.Txn.Verified, err = b.verifyOffsetsTxn(ctx, rq, m, producer(m.ProducerId,
		m.ProducerEpoch)); err != nil {
		for _, code := range codes {
			*code = b.code(coordinator.ClientError(err))
		}
		return
	}
	b.commitOffsets(ctx, rq, r, codes)
}

// verifyOffsetsTxn ensures that the group's partition of __consumer_offsets is in the producer's transaction, as
// produce.verifyTxn does for other partitions. The returned guard admits the transaction's first records, unless it
// has ended in the meantime.
func (b *Broker) verifyOffsetsTxn(ctx context.Context, rq *Request, m *protocol.TxnOffsetCommitRequest,
	p txn.Producer,
) (commitlog.Verified, error) {
	if m.GroupId == "" {
		return nil, protocol.ErrInvalidGroupId
	}
	t := rq.Image.Topic(group.Topic)
	if t == nil {
		return nil, protocol.ErrCoordinatorNotAvailable
	}
	index := coordinator.PartitionFor(m.GroupId, len(t.Partitions))
	part, err := b.Replicas.ByName(group.Topic, index)
	if err != nil {
		return nil, protocol.ErrNotCoordinator
	}
	if open, err := part.TxnOngoing(p.ID, p.Epoch); open || err != nil {
		return commitlog.NotOngoing, err
	}
	if m.TransactionalId == "" {
		return nil, protocol.ErrInvalidRequest
	}
	implicit := rq.Version() >= 5
	if !implicit && !config.TransactionPartitionVerificationEnable.In(b.config(rq)) {
		return nil, nil
	}
	verified := commitlog.Verified(commitlog.NotOngoing)
	begin := func() {
		if v, err := part.BeginVerification(p.ID, p.Epoch, record.NoSequence, false); err == nil {
			verified = v
		}
	}
	err = b.addOrVerifyPartition(ctx, m.TransactionalId, p, txn.Partition{
		Topic: group.Topic,
		Index: index,
	}, implicit, begin)
	if errors.Is(err, protocol.ErrNetworkException) {
		err = protocol.ErrCoordinatorNotAvailable
	}
	return verified, verificationError(err, rq.Version() >= 4)
}

// addOrVerifyPartition adds a partition to a transaction, or verifies that it was added. It calls begin before
// contacting the coordinator.
func (b *Broker) addOrVerifyPartition(ctx context.Context, id string, p txn.Producer,
	partition txn.Partition, add bool, begin func(),
) error {
	partitions := []txn.Partition{partition}
	if add {
		return b.TxnClient.AddPartitions(ctx, id, p, partitions, begin)
	}
	begin()
	errs, err := b.TxnClient.Verify(ctx, id, p, partitions)
	if err == nil {
		err = errs[0]
	}
	return err
}
