package group

import (
	"context"
	"slices"

	"github.com/travisjeffery/jocko/internal/cluster/metadata"
	"github.com/travisjeffery/jocko/internal/coordinator"
	"github.com/travisjeffery/jocko/internal/coordinator/share"
	"github.com/travisjeffery/jocko/internal/protocol"
)

// SharePartitions returns the initialized partitions of a share group by topic ID, in ascending order. The caller must
// not modify the result. An unknown group, or one of another kind, has none. It fails only with an error from
// coordinator.Do.
func (c *Coordinator) SharePartitions(ctx context.Context, id string) (map[protocol.UUID][]int32, error) {
	return view(ctx, c, id, func(m *StateMachine) (map[protocol.UUID][]int32, error) {
		if g, ok := m.groups[id].(*shareGroup); ok {
			return g.partitions.initialized, nil
		}
		return nil, nil
	})
}

// ShareOffset is a new start offset for a share group's partition, and the result of setting it.
type ShareOffset struct {
	TopicID   protocol.UUID
	Partition int32
	Offset    int64
	Err       error
}

// AlterShareOffsets sets start offsets of an empty share group, which it creates if necessary, and discards the
// delivery state of these partitions. It sets each offset's Err to the result of share.Client.Initialize.
//
// The result fails the whole request. NON_EMPTY_GROUP, and GROUP_ID_NOT_FOUND for a group of another kind, leave all
// offsets unchanged. After an error from coordinator.Do, some of them may have been set.
func (c *Coordinator) AlterShareOffsets(ctx context.Context, id string, offsets []*ShareOffset) error {
	change, err := c.beginShareChange(ctx, id)
	if err != nil {
		return err
	}
	defer c.shareLocks.unlock(id)
	return change.setOffsets(ctx, offsets, (*shareGroup).checkDelete)
}

// setOffsets implements AlterShareOffsets. check must reject a group whose members consume one of the partitions.
func (c shareChange) setOffsets(ctx context.Context, offsets []*ShareOffset, check func(*shareGroup) error) error {
	entries, err := c.runStep(ctx, true, func(s *shareStep) (entries []share.Entry, _ error) {
		if err := check(s.group); err != nil {
			return nil, err
		}
		if slices.ContainsFunc(offsets, func(o *ShareOffset) bool { return s.partitions.mayHaveState(o.TopicID, o.Partition) }) {
			s.epoch++ // fences the earlier requests, and a leader that has loaded the previous state
		}
		partitions := make(map[*metadata.Topic][]int32)
		for _, o := range offsets {
			entries = s.appendEntries(entries, o.TopicID, []int32{o.Partition}, o.Offset)
			if t := s.image.TopicByID(o.TopicID); t != nil && o.Partition >= 0 && int(o.Partition) < len(t.Partitions) {
				partitions[t] = append(partitions[t], o.Partition)
			}
		}
		for t, indexes := range partitions {
			s.partitions.beginInitialization(t.ID, s.image.KnownName(t), indexes)
		}
		return entries, nil
	})
	if err != nil || len(entries) == 0 {
		return err
	}
	if err := c.send(ctx, c.state.Initialize, entries); err != nil {
		return err
	}
	for i, o := range offsets {
		o.Err = entries[i].Err
	}
	return c.completeInitialization(ctx, entries)
}

// DeleteShareOffsets deletes an empty share group's state for the given topics. The first result has an entry for each
// topic: nil, UNKNOWN_TOPIC_OR_PARTITION if the group has no state for it, or an error of share.Client.Delete. A topic
// that failed stays marked as deleting, so a retry continues its deletion.
//
// The second result fails the whole request. It is GROUP_ID_NOT_FOUND, NON_EMPTY_GROUP, or an error from
// coordinator.Do, after which some of the state may have been deleted.
func (c *Coordinator) DeleteShareOffsets(ctx context.Context, id string,
	topics []protocol.UUID,
) (map[protocol.UUID]error, error) {
	change, err := c.beginShareChange(ctx, id)
	if err != nil {
		return nil, err
	}
	defer c.shareLocks.unlock(id)
	errs, err := change.deleteState(ctx, func(sharePartitions) []protocol.UUID { return topics })
	if err != nil {
		return nil, err
	}
	_, err = change.runStep(ctx, false, func(s *shareStep) ([]share.Entry, error) {
		for topic, err := range errs {
			if err == nil {
				s.partitions.dropTopic(topic)
			}
		}
		return nil, nil
	})
	if err != nil {
		return nil, err
	}
	out := make(map[protocol.UUID]error)
	for _, topic := range topics {
		err, found := errs[topic]
		if !found {
			err = protocol.Reject(protocol.ErrUnknownTopicOrPartition, "There is no offset information to delete.")
		}
		out[topic] = err
	}
	return out, nil
}

// deleteState marks the selected topics of an empty share group as deleting and deletes their state. The result has an
// entry, nil on success, for each of them that the group knew.
func (c shareChange) deleteState(ctx context.Context,
	selectTopics func(sharePartitions) []protocol.UUID,
) (map[protocol.UUID]error, error) {
	entries, err := c.runStep(ctx, false, func(s *shareStep) (entries []share.Entry, _ error) {
		if err := s.group.checkDelete(); err != nil {
			return nil, err
		}
		seen := make(map[protocol.UUID]bool)
		for _, topic := range selectTopics(s.partitions) {
			if s.partitions.has(topic) && !seen[topic] {
				seen[topic] = true
				s.partitions.beginDeletion(topic)
				entries = s.appendEntries(entries, topic, allPartitions(s.image.TopicByID(topic)), 0)
			}
		}
		if len(entries) > 0 {
			s.epoch++ // later state is out of this deletion's reach
		}
		return entries, nil
	})
	if err != nil || len(entries) == 0 {
		return nil, err
	}
	if err := c.send(ctx, c.state.Delete, entries); err != nil {
		return nil, err
	}
	errs := make(map[protocol.UUID]error)
	for _, e := range entries {
		if errs[e.TopicID] == nil {
			errs[e.TopicID] = e.Err
		}
	}
	return errs, nil
}

// deleteShareGroup deletes an empty share group's state and then the group. After a failure the group remains, and a
// retry continues the deletion.
func (c *Coordinator) deleteShareGroup(ctx context.Context, id string) error {
	change, err := c.beginShareChange(ctx, id)
	if err != nil {
		return err
	}
	defer c.shareLocks.unlock(id)
	errs, err := change.deleteState(ctx, func(s sharePartitions) []protocol.UUID { return sortedTopics(s.names) })
	if err != nil {
		return err
	}
	for _, topic := range sortedTopics(errs) {
		if errs[topic] != nil {
			return errs[topic]
		}
	}
	sh := change.shard
	_, err = coordinator.Do(ctx, sh, func(a *coordinator.Response[struct{}]) ([]coordinator.Record, error) {
		g, err := lookUp[*shareGroup](sh.StateMachine().(*StateMachine), id, shareKind)
		if err == nil {
			err = g.checkDelete()
		}
		if err != nil {
			return nil, err
		}
		a.Set(struct{}{})
		last := lastEpochRecord(id, lastEpoch{epoch: g.epoch, deletedMs: sh.Now().UnixMilli()})
		return append([]coordinator.Record{last}, g.tombstones()...), nil
	})
	return err
}
