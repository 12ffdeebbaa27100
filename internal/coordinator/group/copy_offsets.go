package group

import (
	"context"
	"errors"
	"time"

	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// copiedEpoch is stored as the leader epoch of an offset that a mirror copied, to distinguish it from local commits. Clients
// receive -1: with one of the source's epochs, they would detect a truncation (KIP-320) and stall or rewind.
const copiedEpoch = -1000

// copyRenewal is the age at which an unchanged copy is written again, so that it does not expire soon after a promotion.
const copyRenewal = time.Hour

// CopyOffsets stores the offsets that a group has in a mirror's source. An offset that was committed to the copy stays if
// it is further or the group has members. Errors are from coordinator.Do.
func (c *Coordinator) CopyOffsets(ctx context.Context, r *protocol.CopyGroupOffsetsRequest) (*protocol.CopyGroupOffsetsResponse, error) {
	sh, err := c.Shard(r.GroupId)
	if err != nil {
		return nil, err
	}
	return coordinator.Do(ctx, sh, func(a *coordinator.Response[*protocol.CopyGroupOffsetsResponse]) ([]coordinator.Record, error) {
		records, resp := sh.StateMachine().(*StateMachine).copyOffsets(r)
		a.Set(resp)
		return records, nil
	})
}

func (m *StateMachine) copyOffsets(r *protocol.CopyGroupOffsetsRequest) (records []coordinator.Record, resp *protocol.CopyGroupOffsetsResponse) {
	_, inUse := m.checkCommit(Client{Version: protocol.OffsetCommit.MaxVersion()}, &CommitRequest{Group: r.GroupId, Epoch: -1})
	isShareGroup := errors.Is(inUse, protocol.ErrGroupIdNotFound)
	resp = &protocol.CopyGroupOffsetsResponse{IsActive: inUse != nil}
	img := m.options.Store.Image()
	now := m.sh.Now().UnixMilli()
	for _, o := range r.Offsets {
		mirrored := img.MirroredTopic(o.TopicId)
		if mirrored == nil { // the request was delayed past the promotion
			continue
		}
		current, exists := m.offsets.byGroup[r.GroupId][protocol.TopicPartition{Topic: o.Topic, Partition: o.Partition}]
		exists = exists && !isStaleTopicID(current.topicID, o.TopicId)
		isLocal := exists && current.leaderEpoch != copiedEpoch && current.committed >= mirrored.SinceMs
		isSame := exists && current.offset == o.CommittedOffset
		switch {
		case isShareGroup, isLocal && (resp.IsActive || current.offset >= o.CommittedOffset):
			if !isSame {
				resp.KeptCount++
			}
		case isSame && current.metadata == o.Metadata && now-current.committed < copyRenewal.Milliseconds():
		default:
			records = append(records, coordinator.Record{
				Key: &protocol.OffsetCommitKey{Group: r.GroupId, Topic: o.Topic, Partition: o.Partition},
				Value: &protocol.OffsetCommitValue{
					Offset: o.CommittedOffset, LeaderEpoch: copiedEpoch, Metadata: o.Metadata, TopicId: o.TopicId,
					CommitTimestamp: now, ExpireTimestamp: -1,
				},
				Version: 4,
			})
		}
	}
	return records, resp
}
