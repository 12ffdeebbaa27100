package group

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/travisjeffery/jocko/internal/config"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// copiedEpoch is stored as the leader epoch of an offset that a mirror copied, to distinguish it from local commits. Clients
// receive -1: with one of the source's epochs, they would detect a truncation (KIP-320) and stall or rewind.
const copiedEpoch = -1000

// isMirrored reports whether o was copied by a mirror or a restore that still has its topic. Such an offset does not expire,
// because a mirror cannot write it again while its source is down, which is when the offset is needed.
func (m *StateMachine) isMirrored(o *offset) bool {
	return o.leaderEpoch == copiedEpoch && m.options.Store.Image().IsBeingCopied(o.topicID)
}

// needsRenewal reports whether an unchanged copy of an offset is old enough to be written again. A copy ages from its last
// write, so it would otherwise expire soon after a promotion.
func (m *StateMachine) needsRenewal(o *offset, nowMs int64) bool {
	maxAge := min(time.Hour, config.OffsetsRetentionMinutes.In(m.options.Config())/10)
	return nowMs-o.committed >= maxAge.Milliseconds()
}

// CopyOffsets stores the offsets that a group has in a mirror's source or in a backup. An offset that was committed to a
// mirror's copy stays if the group has members or, except in a failover, if it is further. It fails like coordinator.Do or, for a
// share group, like AlterShareOffsets.
func (c *Coordinator) CopyOffsets(ctx context.Context, r *protocol.CopyGroupOffsetsRequest) (*protocol.CopyGroupOffsetsResponse, error) {
	if r.IsShareGroup {
		return c.copyShareOffsets(ctx, r)
	}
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
	for _, o := range slices.Concat(r.Offsets, m.listReadOnlyHere(r)) {
		if !img.IsBeingCopied(o.TopicId) { // the request was delayed past the promotion, or the end of the restore
			continue
		}
		current, exists := m.offsets.byGroup[r.GroupId][protocol.TopicPartition{Topic: o.Topic, Partition: o.Partition}]
		exists = exists && !isStaleTopicID(current.topicID, o.TopicId)
		// Only a mirrored topic has local consumers. A topic that is being restored is hidden, so an offset that was committed for
		// it is a position in the deleted topic of the same name, and the restored offset replaces it.
		mirrored := img.MirroredTopic(o.TopicId)
		isOwnCommit := exists && current.leaderEpoch != copiedEpoch
		isLocal := isOwnCommit && mirrored != nil && current.committed >= mirrored.SinceMs
		isSame := exists && current.offset == o.CommittedOffset
		switch {
		case isShareGroup, isLocal && (resp.IsActive || isSame || current.offset > o.CommittedOffset && !r.IsFailover):
			if !isSame {
				resp.KeptCount++
			}
		case isSame && current.metadata == o.Metadata && !m.needsRenewal(&current, now):
		default:
			records = append(records, copiedOffsetRecord(r.GroupId, o, now))
		}
	}
	return records, resp
}

// listReadOnlyHere returns the start of each partition that the group has read in a mirror's copy, but not in its source.
func (m *StateMachine) listReadOnlyHere(r *protocol.CopyGroupOffsetsRequest) (starts []protocol.CopyGroupOffsetsRequestOffset) {
	for _, u := range r.Unread {
		current, exists := m.offsets.byGroup[r.GroupId][protocol.TopicPartition{Topic: u.Topic, Partition: u.Partition}]
		mirrored := m.options.Store.Image().MirroredTopic(u.TopicId)
		isOwnCommit := exists && current.leaderEpoch != copiedEpoch
		if isOwnCommit && mirrored != nil && current.committed >= mirrored.SinceMs && current.offset > u.StartOffset {
			starts = append(starts, protocol.CopyGroupOffsetsRequestOffset{
				Topic: u.Topic, TopicId: u.TopicId, Partition: u.Partition, CommittedOffset: u.StartOffset,
			})
		}
	}
	return starts
}

func copiedOffsetRecord(group string, o protocol.CopyGroupOffsetsRequestOffset, nowMs int64) coordinator.Record {
	return coordinator.Record{
		Key: &protocol.OffsetCommitKey{Group: group, Topic: o.Topic, Partition: o.Partition},
		Value: &protocol.OffsetCommitValue{
			Offset: o.CommittedOffset, LeaderEpoch: copiedEpoch, Metadata: o.Metadata, TopicId: o.TopicId,
			CommitTimestamp: nowMs, ExpireTimestamp: -1,
		},
		Version: 4,
	}
}

// copyShareOffsets is CopyOffsets for start offsets. It leaves the mirrored topics alone that members consume here, and
// fails with NON_EMPTY_GROUP while it cannot tell whether they do.
func (c *Coordinator) copyShareOffsets(ctx context.Context, r *protocol.CopyGroupOffsetsRequest) (*protocol.CopyGroupOffsetsResponse, error) {
	change, err := c.beginShareChange(ctx, r.GroupId)
	if err != nil {
		return nil, err
	}
	defer c.shareLocks.unlock(r.GroupId)
	entries := make([]share.Entry, len(r.Offsets))
	for i, o := range r.Offsets {
		entries[i].Key = share.Key{Group: r.GroupId, TopicID: o.TopicId, Partition: o.Partition}
	}
	change.state.ReadSummary(ctx, entries)
	plan, err := view(ctx, c, r.GroupId, func(m *StateMachine) (*shareCopy, error) { return m.planShareCopy(r, entries) })
	if err != nil {
		return nil, err
	}
	if !plan.isDue {
		return &plan.response, nil
	}
	err = change.setOffsets(ctx, plan.offsets, plan.checkUnsubscribed)
	for _, o := range plan.offsets {
		err = cmp.Or(err, o.Err)
	}
	return &plan.response, err
}

// A shareCopy is the plan for one request of a mirror or a restore. It sets all offsets that follow the source, even unchanged ones, so that
// their state epochs equal the group epoch until a member joins. That distinguishes them from local progress.
type shareCopy struct {
	offsets  []*ShareOffset
	topics   []string // of the offsets that belong to a mirror
	isDue    bool
	response protocol.CopyGroupOffsetsResponse
}

// planShareCopy compares each offset of r with the local state that has the same index.
func (m *StateMachine) planShareCopy(r *protocol.CopyGroupOffsetsRequest, local []share.Entry) (*shareCopy, error) {
	g, ok := m.groups[r.GroupId].(*shareGroup)
	if !ok {
		g = newShareGroup(r.GroupId)
	}
	img := m.options.Store.Image()
	assignable := g.partitions.assignable() // the state of the others would be replaced when a member joins
	plan := new(shareCopy)
	for i, o := range r.Offsets {
		_, isInitialized := slices.BinarySearch(assignable[o.TopicId], o.Partition)
		isSame := isInitialized && local[i].StartOffset == o.CommittedOffset
		isLocal := isInitialized && local[i].StateEpoch != g.epoch
		copied := &ShareOffset{TopicID: o.TopicId, Partition: o.Partition, Offset: o.CommittedOffset}
		switch {
		case !img.IsBeingCopied(o.TopicId): // the request was delayed past the promotion, or the end of the restore
		case local[i].Err != nil:
			return nil, local[i].Err
		case img.IsRestoring(o.TopicId): // the topic is hidden, so even a subscribed member has consumed none of it
			plan.isDue = plan.isDue || !isSame
			plan.offsets = append(plan.offsets, copied)
		case g.subscribed(o.Topic) && isSame:
		case g.subscribed(o.Topic) && g.awaitsHeartbeat:
			return nil, protocol.ErrNonEmptyGroup
		case g.subscribed(o.Topic), isLocal && local[i].StartOffset > o.CommittedOffset && !r.IsFailover:
			plan.response.KeptCount++
			plan.response.IsActive = plan.response.IsActive || g.subscribed(o.Topic)
		default:
			plan.isDue = plan.isDue || !isSame || isLocal && g.empty()
			plan.offsets = append(plan.offsets, copied)
			plan.topics = append(plan.topics, o.Topic)
		}
	}
	return plan, nil
}

// checkUnsubscribed fails if a member has joined since the plan.
func (p *shareCopy) checkUnsubscribed(g *shareGroup) error {
	if slices.ContainsFunc(p.topics, g.subscribed) {
		return protocol.ErrNonEmptyGroup
	}
	return nil
}

// RaiseOffsets serves a request with LogStarts. A consumer without an offset in the log would apply auto.offset.reset, and might
// skip all of it. In a failover it also renews the copies that have aged while the source was down. Share groups need no help.
// It fails like coordinator.Do, possibly after some groups.
func (c *Coordinator) RaiseOffsets(ctx context.Context, r *protocol.CopyGroupOffsetsRequest) error {
	sh, err := c.ByPartition(r.OffsetsPartition)
	starts := make(logStarts)
	for _, s := range r.LogStarts {
		starts[s.Topic] = append(starts[s.Topic], s)
	}
	for isDone := false; !isDone && err == nil; {
		isDone, err = coordinator.Do(ctx, sh, func(a *coordinator.Response[bool]) ([]coordinator.Record, error) {
			records := sh.StateMachine().(*StateMachine).raiseOffsets(starts, r.IsFailover)
			a.Set(len(records) < maxRaisedOffsets)
			return records[:min(len(records), maxRaisedOffsets)], nil
		})
	}
	return err
}

// maxRaisedOffsets keeps the records of one operation within a batch, even with 4 KiB of metadata each.
const maxRaisedOffsets = 200

type logStarts map[string][]protocol.CopyGroupOffsetsRequestLogStart // by topic

// raiseOffsets stops after the group with which it reaches maxRaisedOffsets.
func (m *StateMachine) raiseOffsets(starts logStarts, isFailover bool) (records []coordinator.Record) {
	now := m.sh.Now().UnixMilli()
	for id, offsets := range m.offsets.byGroup {
		isCopied := make(map[string]bool) // for each topic of the group
		for tp, o := range offsets {
			isCopied[tp.Topic] = isCopied[tp.Topic] || o.leaderEpoch == copiedEpoch
		}
		for topic := range isCopied {
			for _, s := range starts[topic] {
				current, exists := offsets[protocol.TopicPartition{Topic: topic, Partition: s.Partition}]
				isBelowStart := exists && current.offset < s.Offset
				isMissing := !exists && isFailover && isCopied[topic]
				isAged := exists && isFailover && m.isMirrored(&current) && m.needsRenewal(&current, now)
				if isBelowStart || isMissing || isAged {
					records = append(records, copiedOffsetRecord(id, protocol.CopyGroupOffsetsRequestOffset{
						Topic: topic, TopicId: s.TopicId, Partition: s.Partition, CommittedOffset: max(current.offset, s.Offset),
						Metadata: current.metadata,
					}, now))
				}
			}
		}
		if len(records) >= maxRaisedOffsets {
			break
		}
	}
	return records
}
