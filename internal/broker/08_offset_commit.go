package broker

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/coordinator/group"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// OffsetCommit (key 8)
//
//   - Commits each offset independently, and responds once they are committed in the group's partition of
//     __consumer_offsets.
//   - A member's generation or epoch must match the group's: ILLEGAL_GENERATION, UNKNOWN_MEMBER_ID,
//     STALE_MEMBER_EPOCH, FENCED_INSTANCE_ID, REBALANCE_IN_PROGRESS. With -1, any client may commit for a group that
//     has no members.
//   - An unknown topic or partition fails with UNKNOWN_TOPIC_OR_PARTITION, and metadata above
//     offset.metadata.max.bytes with OFFSET_METADATA_TOO_LARGE. A topic without partitions is omitted from the
//     response.
//
// v2 to v4 retention time. v6 leader epoch. v7 static members. v8 flexible. v9 member epochs (KIP-848). v10 topic
// IDs.
func (b *Broker) offsetCommit(ctx context.Context, rq *Request,
	m *protocol.OffsetCommitRequest,
) *protocol.OffsetCommitResponse {
	resp := &protocol.OffsetCommitResponse{Topics: make([]protocol.OffsetCommitResponseTopic, 0,
		len(m.Topics))}
	r := &group.CommitRequest{
		Group: m.GroupId, Member: m.MemberId, Instance: m.GroupInstanceId,
		Epoch: m.GenerationIdOrMemberEpoch, RetentionMs: -1,
	}
	if rq.Version() <= 4 {
		r.RetentionMs = m.RetentionTimeMs
	}
	c := commitBatch{request: r, authErr: rq.check(toReadGroup, m.GroupId)}
	for i := range m.Topics {
		t := &m.Topics[i]
		topic, err := b.committedTopic(rq, 10, t.Name, t.TopicId)
		err = c.authorize(rq, topic, t.Name, err)
		if err == nil && len(t.Partitions) == 0 {
			continue
		}
		c.anyRejected = c.anyRejected || err != nil
		out := protocol.OffsetCommitResponseTopic{
			Name: t.Name, TopicId: t.TopicId,
			Partitions: make([]protocol.OffsetCommitResponsePartition, len(t.Partitions)),
		}
		c.grow(len(t.Partitions))
		for j := range t.Partitions {
			p := &t.Partitions[j]
			out.Partitions[j].PartitionIndex = p.PartitionIndex
			partitionErr := err
			if err == nil {
				partitionErr = b.injectFault(rq, topicKey{name: topic.Name}, p.PartitionIndex)
			}
			c.add(b, topic, partitionErr, &out.Partitions[j].ErrorCode, group.Commit{
				Partition: p.PartitionIndex, Offset: p.CommittedOffset,
				LeaderEpoch: p.CommittedLeaderEpoch, Metadata: p.CommittedMetadata,
			})
		}
		resp.Topics = append(resp.Topics, out)
	}
	b.commitOffsets(ctx, rq, r, c.codes)
	if c.anyRejected {
		resp.Topics = mergeTopics(resp.Topics, commitTopicKey, mergeCommitTopic)
	}
	return resp
}

// commitBatch collects the valid offsets of a request for the coordinator, with pointers to their error codes in the
// response.
type commitBatch struct {
	request     *group.CommitRequest
	codes       []*int16
	authErr     error // fails the whole request
	anyRejected bool  // some offsets failed validation
}

// authorize returns the topic's authorization error if there is one, and otherwise err.
func (c *commitBatch) authorize(rq *Request, t *metadata.Topic, name string, err error) error {
	if c.authErr != nil {
		return c.authErr
	}
	if t != nil {
		name = t.Name
	} else if name == "" {
		return err
	}
	if denied := rq.check(toReadTopic, name); denied != nil {
		return denied
	}
	return err
}

func (c *commitBatch) grow(n int) {
	c.codes, c.request.Offsets = slices.Grow(c.codes, n), slices.Grow(c.request.Offsets, n)
}

// add validates an offset and adds it to the batch. A non-nil err is the topic's error.
func (c *commitBatch) add(b *Broker, topic *metadata.Topic, err error, code *int16, o group.Commit) {
	if *code = b.checkCommitted(topic, err, o.Partition); *code != 0 {
		c.anyRejected = true
		return
	}
	o.Topic, o.TopicID = topic.Name, topic.ID
	c.codes, c.request.Offsets = append(c.codes, code), append(c.request.Offsets, o)
}

// topicName identifies a topic by name or ID, depending on the request version.
type topicName struct {
	name string
	id   protocol.UUID
}

func commitTopicKey(t *protocol.OffsetCommitResponseTopic) topicName {
	return topicName{t.Name, t.TopicId}
}

func mergeCommitTopic(into, from *protocol.OffsetCommitResponseTopic) {
	into.Partitions = append(into.Partitions, from.Partitions...)
}

// committedTopic looks up a topic by name, or by ID from version byID on.
func (b *Broker) committedTopic(rq *Request, byID int16, name string,
	id protocol.UUID,
) (*metadata.Topic, error) {
	t, unknown := rq.Image.Topic(name), protocol.ErrUnknownTopicOrPartition
	if rq.Version() >= byID {
		t, unknown = rq.Image.TopicByID(id), protocol.ErrUnknownTopicId
	}
	if t == nil {
		return nil, unknown
	}
	return t, nil
}

func (b *Broker) checkCommitted(t *metadata.Topic, err error, partition int32) int16 {
	if err == nil && (partition < 0 || int(partition) >= len(t.Partitions)) {
		err = protocol.ErrUnknownTopicOrPartition
	}
	return b.code(err)
}

// commitOffsets sends the valid offsets to the coordinator and fills in their error codes.
func (b *Broker) commitOffsets(ctx context.Context, rq *Request, r *group.CommitRequest,
	codes []*int16,
) {
	if len(codes) == 0 {
		return
	}
	errs, err := b.Groups.CommitOffsets(ctx, rq.client(), r)
	for i, code := range codes {
		if err != nil {
			*code = b.code(err)
		} else {
			*code = b.code(errs[i])
		}
	}
}
