package group

import (
	"context"
	"errors"
	"unicode/utf16"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// Commit is one partition's offset in a CommitRequest.
type Commit struct {
	Topic       string
	TopicID     protocol.UUID
	Partition   int32
	Offset      int64
	LeaderEpoch int32 // -1: none
	Metadata    *string
}

// CommitRequest is an OffsetCommit or a TxnOffsetCommit.
type CommitRequest struct {
	Group    string
	Member   string
	Instance *string
	Epoch    int32 // generation or member epoch, -1: none
	// RetentionMs is the offset retention time, or -1 for the broker default.
	RetentionMs int64
	Offsets     []Commit
	// Txn is the enclosing transaction, or nil.
	Txn *coordinator.Txn
}

// CommitOffsets commits offsets and returns one error per offset: OFFSET_METADATA_TOO_LARGE, a stale epoch for a
// partition that the member has not owned since that epoch (KIP-1251), or UNKNOWN_TOPIC_OR_PARTITION for an
// offset in a topic that has just been deleted. The other offsets are committed.
//
// The second result rejects the whole request. It is GROUP_ID_NOT_FOUND, UNKNOWN_MEMBER_ID, FENCED_INSTANCE_ID,
// ILLEGAL_GENERATION, STALE_MEMBER_EPOCH, REBALANCE_IN_PROGRESS or UNSUPPORTED_VERSION if the sender may not commit, or
// an error from coordinator.Do or coordinator.DoTxn.
func (c *Coordinator) CommitOffsets(ctx context.Context, client Client,
	r *CommitRequest,
) ([]error, error) {
	sh, err := c.Shard(r.Group)
	if err != nil {
		return nil, err
	}
	decide := func(a *coordinator.Response[[]error]) ([]coordinator.Record, error) {
		return sh.StateMachine().(*StateMachine).commitOffsets(a, client, r)
	}
	if r.Txn != nil {
		return coordinator.DoTxn(ctx, sh, *r.Txn, decide)
	}
	return coordinator.Do(ctx, sh, decide)
}

func (m *StateMachine) commitOffsets(a *coordinator.Response[[]error], client Client,
	r *CommitRequest,
) ([]coordinator.Record, error) {
	check, err := m.checkCommit(client, r)
	if err != nil {
		return nil, err
	}
	now := m.sh.Now().UnixMilli()
	value := protocol.OffsetCommitValue{CommitTimestamp: now, ExpireTimestamp: -1}
	version := int16(4)
	if r.RetentionMs >= 0 {
		value.ExpireTimestamp, version = now+r.RetentionMs, 1 // the only version that has it
	}
	img := m.options.Store.Image()
	maxLen := int(config.OffsetMetadataMaxBytes.In(m.options.Config()))
	keys, values := make([]protocol.OffsetCommitKey, len(r.Offsets)),
		make([]protocol.OffsetCommitValue, len(r.Offsets))
	records, errs := make([]coordinator.Record, 0, len(r.Offsets)), make([]error, len(r.Offsets))
	for i := range r.Offsets {
		o := &r.Offsets[i]
		if errs[i] = o.check(check, maxLen); errs[i] != nil {
			continue
		}
		if img.IsDeleted(o.TopicID) { // The backup may already have read the topic's last offsets.
			errs[i] = protocol.ErrUnknownTopicOrPartition
			continue
		}
		keys[i] = protocol.OffsetCommitKey{Group: r.Group, Topic: o.Topic, Partition: o.Partition}
		values[i] = value
		o.fill(&values[i])
		records = append(records, coordinator.Record{
			Key: &keys[i], Value: &values[i],
			Version: version,
		})
	}
	if err := m.sh.Check(records); err != nil {
		return nil, err
	}
	if g := m.groups[r.Group]; g != nil && r.Txn == nil {
		g.onCommit(r.Member)
	}
	m.options.Offsets.Committed.Add(len(records))
	a.Set(errs)
	return records, nil
}

// partitionCheck validates the commit of one partition. A nil partitionCheck accepts all partitions.
type partitionCheck func(topicID protocol.UUID, topic string, partition int32) error

// checkCommit validates a commit against the group's state.
func (m *StateMachine) checkCommit(client Client, r *CommitRequest) (partitionCheck, error) {
	g := m.groups[r.Group]
	if g == nil {
		switch {
		case r.Epoch < 0: // commit by a non-member
			return nil, nil
		case r.Txn == nil && client.Version >= 9, r.Txn != nil && client.Version >= txnMemberEpochVersion:
			_, err := m.group(r.Group)
			return nil, err
		}
		return nil, protocol.ErrIllegalGeneration
	}
	check, err := g.checkCommit(committer{
		member: r.Member, instance: r.Instance, epoch: r.Epoch, txn: r.Txn != nil,
		apiVersion: client.Version,
	})
	if r.Txn == nil || client.Version >= txnMemberEpochVersion {
		return check, err
	}
	return legacyEpochCheck(check), legacyEpochError(err)
}

// txnMemberEpochVersion is the first TxnOffsetCommit version that supports member epochs. For OffsetCommit it is
// version 9.
const txnMemberEpochVersion = 6

// legacyEpochError translates STALE_MEMBER_EPOCH for clients that do not support member epochs.
func legacyEpochError(err error) error {
	if errors.Is(err, protocol.ErrStaleMemberEpoch) {
		return protocol.ErrIllegalGeneration
	}
	return err
}

func legacyEpochCheck(check partitionCheck) partitionCheck {
	if check == nil {
		return nil
	}
	return func(topicID protocol.UUID, topic string, partition int32) error {
		return legacyEpochError(check(topicID, topic, partition))
	}
}

func (o *Commit) check(check partitionCheck, maxLen int) error {
	if o.Metadata != nil && tooLong(*o.Metadata, maxLen) {
		return protocol.ErrOffsetMetadataTooLarge
	}
	if check == nil {
		return nil
	}
	return check(o.TopicID, o.Topic, o.Partition)
}

// tooLong reports whether s exceeds maxLen UTF-16 code units, which is how Kafka counts.
func tooLong(s string, maxLen int) bool {
	return len(s) > maxLen && len(utf16.Encode([]rune(s))) > maxLen
}

func (o *Commit) fill(v *protocol.OffsetCommitValue) {
	v.Offset, v.LeaderEpoch, v.TopicId = o.Offset, o.LeaderEpoch, o.TopicID
	if o.Metadata != nil {
		v.Metadata = *o.Metadata
	}
}
